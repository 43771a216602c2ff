// SourceNodes: the primaries of a running source, which is one server, the master that a Sentinel
// names, or a Redis Cluster. It sends each read to the node that has the key, even while slots
// move.
//
// After an error, replies may be unread: call connect() before anything else.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/net/net.h"
#include "cli/import/backlog.h"
#include "cli/known_servers.h"
#include "cli/shard_finder.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// What a primary's INFO tells about where its data come from. A proxy may not tell anything.
struct SourceIdentity {
  static SourceIdentity of(std::string_view info);

  // The IDs of its process and of its streams of replication. A failover keeps one of them, and
  // another server at the same address has none.
  std::vector<std::string> ids;
  // One of those IDs. As long as it stays the same, only commands have changed the data.
  std::string life;
  bool started_empty = false;
  bool logs_writes = false;  // A restart does not take it back to a snapshot.
  // How far it is in its stream of replication, and where it left the stream before that one.
  struct Position {
    std::string id;
    uint64_t offset = 0;
  };
  std::optional<Position> position, fork;
};

// Describes the clients in a reply to CLIENT LIST that have just sent a write. Any text is safe.
std::vector<std::string> writers_in_client_list(std::string_view list);

class SourceNodes {
 public:
  using Words = std::vector<std::string>;
  struct Node {
    Node(Address at, const Credentials& credentials)
        : address(std::move(at)), client(credentials) {}

    const Address address;
    RespClient client;
    int db = 0;  // that is selected
    // Its place among the primaries, once it is replicated and its INFO has that stream's offset.
    std::optional<size_t> stream;
  };

  // `master`: its name, if `given` is a Sentinel. It may be empty if that watches only one.
  // `timeout_s`: the user's, which also limits each read; 0 if there is none.
  SourceNodes(const Address& given, Credentials credentials, std::string master, int timeout_s = 0)
      : credentials_(std::move(credentials)),
        timeout_s_(timeout_s),
        master_(std::move(master)),
        guides_(given) {}

  // From now on, a Holdfast that is given stands only for itself, even if it is a replica.
  void stay_at_given_holdfast() { stays_ = true; }
  // Finds the primaries, by any server that it has heard of, and makes new connections to them.
  Status connect();
  // Fails if other servers have become the primaries.
  Status check_primaries();
  // Says why the primaries may not have all keys just now: a slot is spread over two nodes, or
  // Sentinels are replacing the master. It is empty if nothing that this user may ask shows that.
  Result<std::string> describe_upheaval();
  // Whether a primary is itself the replica of some server.
  Result<bool> has_master();
  // Returns an identity for each primary.
  Result<std::vector<SourceIdentity>> identify();
  // Names some clients that write, as far as the source lets this user see them.
  Result<std::string> describe_writers();

  const Credentials& credentials() const { return credentials_; }
  const std::string& master() const { return master_; }
  const std::vector<Node*>& primaries() const { return primaries_; }
  Node& owner_of(std::string_view key) const;

  static Status select(Node& node, int db);
  // Whether the source has this command, and the user may run it.
  Result<bool> allows(const Words& read);
  // Runs reads of one key each. An error stays among the answers only if it means that the key has
  // changed its type or is gone, or that DUMP cannot give its value. `offsets` gets an element for
  // each read, which is empty unless a node with a `stream` has answered it at once.
  using Offsets = std::vector<std::optional<ReadOffsets>>;
  Result<std::vector<RespValue>> read(int db, std::span<const Words> reads,
                                      Offsets* offsets = nullptr);

 private:
  using Layout = std::vector<ServedSlots>;

  Result<Layout> find_layout();
  Result<std::unique_ptr<RespClient>> connect_guide(const Address& at, std::string* mode) const;
  std::string describe_failover(const Address& sentinel) const;
  Result<Layout> ask_guide();
  Result<Layout> ask_sentinel();
  Result<Layout> ask_cluster();
  Result<Node*> node_at(const Address& at);
  Status assign_slots(const Layout& layout);
  Status follow_redirects(int db, const Words& words, RespValue* answer);

  const Credentials credentials_;
  const int timeout_s_;
  std::string master_;
  bool stays_ = false;
  KnownServers guides_;  // servers that know the layout
  std::unique_ptr<RespClient> guide_;
  std::vector<Address> sentinels_;                      // the guide, and those that it reaches
  std::string mode_;                                    // of the guide: see ask_server_mode()
  std::map<std::string, std::unique_ptr<Node>> nodes_;  // by address
  std::vector<Node*> primaries_, by_slot_;
};

}  // namespace holdfast
