// Direct: runs one client's requests at the node of this process while that is a group's primary.
// They are neither sent nor numbered, and their replies wait for the commit in the client's own
// output, as at the node's port.
//
// G10 A direct request runs once, and in order. It is kept until its reply may leave, and nothing
//     else of its client runs meanwhile. If the node ceases to lead, the log of the next primary
//     tells which writes have lasted. The replies up to the last of those are true, and the
//     requests behind it have left no trace, so they are sent as usual.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/command_plan.h"
#include "gateway/session/forwarder.h"
#include "server/batch.h"
#include "server/request/guest.h"

namespace holdfast {

class Server;
class Session;

class Direct final : private Guest {
 public:
  struct Lost {
    const Command* command;
    std::vector<std::string> words;
    bool held_node;  // It has computed for so long that its node was replaced.
  };

  // All outlive the object.
  Direct(FrontClient& client, Nodes& nodes, const CommandPlans& plans, OwnLinks& links,
         Delivery& delivery, Forwarder& forwarder)
      : client_(client),
        nodes_(nodes),
        plans_(plans),
        links_(links),
        delivery_(delivery),
        forwarder_(forwarder) {}

  // Runs requests from the start of `input`, of which `first` are the first words, and returns how
  // many bytes they took. After 0, the request goes the usual way as soon as idle() holds. `node`
  // may be null.
  size_t run(Server* node, std::string_view input, CommandArgs first);
  bool idle() const { return kept_.empty(); }
  size_t memory() const { return input_.size() + kept_.size() * sizeof(Kept); }
  // The client's next request is likely to be direct too.
  bool is_usual() const { return host_.session != nullptr; }
  void prefetch(Server& node, int pass, std::string_view input);
  // Forgets the requests whose replies may leave now.
  void release();

  // --- when the node may never commit what the replies wait for ---
  // Takes those replies out of the output. False: there are none.
  bool take_back();
  bool is_taken_back() const { return replies_ != nullptr; }
  Epoch epoch() const { return epoch_; }
  Seq last_write() const;  // 0: none of the requests has written
  // Gives the replies that are true if the entries up to `lasted` have, and returns the rest.
  std::vector<Lost> settle(Seq lasted);

 private:
  struct Kept {
    const Command* command;
    uint64_t input_end, reply_end;  // among all of the client's direct requests, and in its output
    Seq wrote;
    MonoTime came_at;
    bool failed, held_node;
  };
  // Only another kind of request can change what find_host() checks, so its result is kept.
  struct Host {
    Session* session = nullptr;
    uint64_t ended = 0;  // Server::sessions_ended
    MonoTime until;
  };

  ClientConn& client() override { return client_; }
  bool passes(const Command& command, CommandArgs args) override;
  void has_run(const Run& run) override;
  Session* find_host(Server& node);
  std::span<const Kept> upto_write(Seq newest) const;
  void forget(size_t count);

  FrontClient& client_;
  Nodes& nodes_;
  const CommandPlans& plans_;
  OwnLinks& links_;
  Delivery& delivery_;
  Forwarder& forwarder_;
  Host host_;
  std::vector<Kept> kept_;
  std::string input_;                // of those requests
  uint64_t input_start_ = 0;         // as Kept::input_end counts
  Epoch epoch_ = 0;                  // of their entries
  std::unique_ptr<Output> replies_;  // that were taken back, up to that of the last write
  MonoTime rests_until_;
  NextKey next_key_;
};

}  // namespace holdfast
