// QueuedTransaction: MULTI, EXEC and WATCH of one client of a gateway.
//
// G8 What is queued stays here until EXEC, which sends all of it to one node at once. Until then
//    nothing has happened anywhere, so a node that is lost meanwhile costs nothing.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gateway/session/forwarder.h"

namespace holdfast {

class QueuedTransaction {
 public:
  struct Queue {
    std::string bytes;  // of the commands for the node
    uint32_t count = 0;
    int slot = -1;       // of their first key; -1: none yet
    bool spans = false;  // They may use other slots too.
    bool writes = false, runs_scripts = false, publishes = false;
    bool roams = false;  // A script may use keys that it has not declared.
    std::vector<std::shared_ptr<KnownScript>> scripts;
    int selected = -1;  // the database of the last SELECT; -1: there was none

    // A command that the gateway runs itself (commands/mixed_exec.cc), behind so many of the
    // node's.
    struct Own {
      uint32_t behind;
      int database;
      std::vector<std::string> words;
    };
    std::vector<Own> own;
    size_t own_bytes = 0;
    bool reads_all_slots = false, writes_all_slots = false;  // One of those does.
    bool changes_tracking = false;

    bool is_mixed() const { return !own.empty() || selected >= 0; }
  };

  // All outlive the object.
  QueuedTransaction(FrontClient& client, Nodes& nodes, ReplyQueue& replies, OwnLinks& links,
                    Delivery& delivery, Fanouts& fanouts, Forwarder& forwarder)
      : client_(client),
        nodes_(nodes),
        replies_(replies),
        links_(links),
        delivery_(delivery),
        fanouts_(fanouts),
        forwarder_(forwarder) {}

  const Queue& queue() const { return queue_; }
  // The database in which the client's next command runs.
  int database() const { return queue_.selected < 0 ? client_.settings.db : queue_.selected; }
  void add(ClientRequest& request);
  void discard();

  // False: EXEC has to wait; see Forwarder.
  bool may_execute();
  // Ends the transaction, and sends the node's commands, if there are any. Their reply goes to
  // `*result`, or to the client if that is null. Returns nothing if EXEC has been answered instead.
  std::optional<Queue> execute(std::string* result);

  void watch(CommandArgs keys);
  void unwatch();

 private:
  void add_own(const ClientRequest& request);
  bool spans() const;
  std::string_view refusal() const;
  void send(const Queue& queue, bool spans, std::string* result);

  FrontClient& client_;
  Nodes& nodes_;
  ReplyQueue& replies_;
  OwnLinks& links_;
  Delivery& delivery_;
  Fanouts& fanouts_;
  Forwarder& forwarder_;
  Queue queue_;
};

}  // namespace holdfast
