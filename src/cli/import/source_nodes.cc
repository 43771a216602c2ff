// See source_nodes.h.
#include "cli/import/source_nodes.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <set>
#include <utility>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "base/text/quoted.h"
#include "cli/key_scan.h"
#include "cli/sentinels.h"
#include "cli/shard_finder.h"
#include "cli/value_comparison.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "resp/command_table.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"
#include "server/all_commands.h"
#include "store/key.h"

namespace holdfast {
namespace {

// "standalone", "cluster" or "sentinel", in a field that Valkey has renamed. A Holdfast is a
// "holdfast", or a "node" of a cluster. Its gateway stands for one server, with all databases.
Result<std::string> ask_server_mode(RespClient& server) {
  const Result<RespValue> info = server.ask_ok({"INFO", "server"});
  if (!info.ok()) return info.status();
  const std::string_view role = info_field(info.value().text, "holdfast_role");
  if (role == "gateway") return std::string("standalone");
  if (!role.empty()) return std::string(role == "standalone" ? "holdfast" : "node");
  const std::string_view mode = info_field(info.value().text, "redis_mode");
  return std::string(mode.empty() ? info_field(info.value().text, "server_mode") : mode);
}

Result<Address> address_from_sentinel(const std::string& host, const std::string& port_text) {
  uint16_t port = 0;
  if (parse_number(port_text, &port) == std::errc()) return Address::tcp(host, port);
  return Status::unavailable("the Sentinel names no address");
}

// The reads that go to one node. If their offsets are wanted, an INFO comes before and after each
// few. Redis mostly runs so few without a break, and the two offsets are then equal.
class NodeReads {
 public:
  NodeReads(SourceNodes::Node& node, SourceNodes::Offsets* offsets)
      : node_(node), offsets_(node.stream ? offsets : nullptr) {}

  void add(size_t index, std::span<const std::string_view> words) {
    if (indexes_.size() % kBetweenOffsets == 0) ask_offset();
    indexes_.push_back(index);
    append_command(&request_, words);
  }
  Status send(int db) {
    ask_offset();
    const Status selected = SourceNodes::select(node_, db);
    return selected.ok() ? node_.client.send(request_) : selected;
  }
  Status receive(std::vector<RespValue>& answers) {
    Result<Offset> before = receive_offset();
    for (std::span<const size_t> rest = indexes_; before.ok() && !rest.empty();) {
      const auto some = rest.first(std::min(rest.size(), kBetweenOffsets));
      rest = rest.subspan(some.size());
      for (const size_t index : some) {
        Result<RespValue> answer = node_.client.receive_reply();
        if (!answer.ok()) return answer.status();
        answers[index] = std::move(answer.value());
      }
      const Offset first = before.value();
      before = receive_offset();
      const Offset last = before.ok() ? before.value() : Offset();
      if (!node_.stream || !first || !last || *first > *last) continue;
      for (const size_t index : some) {
        if (!answers[index].error()) offsets_->at(index) = {*node_.stream, *first, *last};
      }
    }
    return before.status();
  }

 private:
  using Offset = std::optional<uint64_t>;
  static constexpr size_t kBetweenOffsets = 64;

  void ask_offset() {
    if (offsets_ != nullptr) append_command(&request_, {"INFO", "replication"});
  }
  Result<Offset> receive_offset() {
    if (offsets_ == nullptr) return Offset();
    const Result<RespValue> info = node_.client.receive_reply();
    if (!info.ok()) return info.status();
    uint64_t offset = 0;
    const std::string_view text = info_field(info.value().text, "master_repl_offset");
    return parse_number(text, &offset) == std::errc() ? offset : Offset();
  }

  SourceNodes::Node& node_;
  SourceNodes::Offsets* const offsets_;
  std::string request_;
  std::vector<size_t> indexes_;
};

}  // namespace

// A master gets a new replication ID with its first replica. A replica keeps its process when a
// full copy replaces its data.
SourceIdentity SourceIdentity::of(std::string_view info) {
  SourceIdentity identity;
  for (const char* name : {"run_id", "master_replid", "master_replid2"}) {
    const std::string_view id = info_field(info, name);
    if (id.find_first_not_of('0') != id.npos) identity.ids.emplace_back(id);
  }
  identity.life =
      info_field(info, info_field(info, "role") == "slave" ? "master_replid" : "run_id");
  identity.logs_writes =
      info_field(info, "aof_enabled") == "1" || !info_field(info, "holdfast_version").empty();
  identity.started_empty = info_field(info, "rdb_last_load_keys_loaded") == "0" &&
                           info_field(info, "aof_enabled") == "0" && !identity.logs_writes;
  const auto position = [info](const char* id, const char* offset) -> std::optional<Position> {
    Position at{std::string(info_field(info, id))};
    const bool is_told = parse_number(info_field(info, offset), &at.offset) == std::errc();
    return is_told && !at.id.empty() ? std::optional(at) : std::nullopt;
  };
  identity.position = position("master_replid", "master_repl_offset");
  // INFO has the first byte that is not of the old stream.
  identity.fork = position("master_replid2", "second_repl_offset");
  if (identity.fork && identity.fork->offset > 0) --identity.fork->offset;
  return identity;
}

// "id=7 addr=10.0.0.5:40312 name=health idle=0 cmd=set user=default"
std::vector<std::string> writers_in_client_list(std::string_view list) {
  constexpr int kMaxIdleS = 10;
  std::vector<std::string> writers;
  for (const std::string_view line : lines_of(list)) {
    const auto field = [line](std::string_view name) {
      const size_t at = line.find(name);
      const std::string_view rest = at == line.npos ? "" : line.substr(at + name.size());
      return rest.substr(0, rest.find(' '));
    };
    const std::string_view name = field(" cmd=");
    const auto* command = all_commands().find_full(name);
    const bool writes = name == "exec" || name == "eval" || name == "evalsha" || name == "fcall" ||
                        (command != nullptr && (command->spec.flags & kWrite) != 0);
    int idle_s = 0;
    (void)parse_number(field(" idle="), &idle_s);
    if (!writes || idle_s > kMaxIdleS) continue;
    writers.push_back(fmt::format(
        "{} (name {}, user {}, {})", quoted(field(" addr="), kQuotedBytes),
        quoted(field(" name="), kQuotedBytes), quoted(field(" user="), kQuotedBytes), name));
  }
  return writers;
}

// --- where the primaries are ---

Status SourceNodes::connect() {
  // The last guide may be cut off from the others, and know only an old layout.
  if (guide_ != nullptr) guides_.rotate();
  guide_ = nullptr;
  primaries_.clear();
  by_slot_.assign(kSlotCount, nullptr);
  nodes_.clear();
  const Result<Layout> layout = find_layout();
  const Status assigned = layout.ok() ? assign_slots(layout.value()) : layout.status();
  if (!assigned.ok()) return assigned;
  for (const auto& [address, node] : nodes_) primaries_.push_back(node.get());
  return {};
}

Status SourceNodes::check_primaries() {
  const Result<Layout> layout = find_layout();
  if (!layout.ok()) return layout.status();
  std::set<std::string> before, now;
  for (const Node* node : primaries_) before.insert(node->address.to_string());
  for (const ServedSlots& range : layout.value()) now.insert(range.nodes.front().to_string());
  if (now == before) return assign_slots(layout.value());
  return Status::unavailable(fmt::format("its primaries are now {}", fmt::join(now, " ")));
}

// Only the node that gives a slot away shows it, as "[SLOT->-ID]". Likewise, only the Sentinel that
// leads a failover shows that.
Result<std::string> SourceNodes::describe_upheaval() {
  for (const Address& sentinel : sentinels_) {
    if (std::string failover = describe_failover(sentinel); !failover.empty()) return failover;
  }
  if (mode_ != "cluster") return std::string();
  for (Node* node : primaries_) {
    const Result<RespValue> nodes = node->client.ask({"CLUSTER", "NODES"});
    if (!nodes.ok()) return nodes.status();
    if (nodes.value().text.find("->-") != std::string::npos) {
      return std::string("a slot is moving; 'redis-cli --cluster fix' ends a stuck move");
    }
  }
  return std::string();
}

// A Sentinel that cannot be asked must not hold up the import, since the others do without it too.
std::string SourceNodes::describe_failover(const Address& sentinel) const {
  std::string mode;
  const auto client = connect_guide(sentinel, &mode);
  const auto masters =
      client.ok() ? client.value()->ask_ok({"SENTINEL", "MASTERS"}) : client.status();
  if (!masters.ok()) return {};
  for (const RespValue& master : masters.value().elements) {
    if (master.field("name").text != master_ || !is_failing_over(master)) continue;
    return fmt::format("the Sentinel {} has not finished its failover", sentinel.to_string());
  }
  return {};
}

Result<bool> SourceNodes::has_master() {
  for (Node* node : primaries_) {
    const Result<RespValue> info = node->client.ask_ok({"INFO", "replication"});
    if (!info.ok()) return info.status();
    if (info_field(info.value().text, "role") == "slave") return true;
  }
  return false;
}

Result<std::vector<SourceIdentity>> SourceNodes::identify() {
  std::vector<SourceIdentity> identities;
  for (Node* node : primaries_) {
    const Result<RespValue> info = node->client.ask_ok({"INFO", "all"});
    if (!info.ok()) return info.status();
    identities.push_back(SourceIdentity::of(info.value().text));
  }
  return identities;
}

Result<std::string> SourceNodes::describe_writers() {
  constexpr size_t kShownWriters = 5;
  Words shown;
  for (Node* node : primaries_) {
    const Result<RespValue> list = node->client.ask({"CLIENT", "LIST"});
    if (!list.ok()) return list.status();
    if (list.value().error()) return std::string("unknown, because CLIENT LIST is refused");
    for (std::string& writer : writers_in_client_list(list.value().text)) {
      if (shown.size() < kShownWriters) shown.push_back(std::move(writer));
    }
  }
  if (shown.empty()) return std::string("none in CLIENT LIST, but MONITOR would show them");
  return fmt::format("{}", fmt::join(shown, ", "));
}

Status SourceNodes::assign_slots(const Layout& layout) {
  for (const ServedSlots& range : layout) {
    const Result<Node*> node = node_at(range.nodes.front());
    if (!node.ok()) return node.status();
    std::fill_n(by_slot_.begin() + range.first, range.last - range.first + 1, node.value());
  }
  const auto unserved = static_cast<size_t>(std::ranges::count(by_slot_, nullptr));
  if (unserved == 0) return {};
  return Status::unavailable(
      fmt::format("the cluster serves only {} of {} slots; see its CLUSTER INFO",
                  kSlotCount - unserved, kSlotCount));
}

Result<SourceNodes::Layout> SourceNodes::find_layout() {
  if (guide_ != nullptr) {
    if (Result<Layout> layout = ask_guide(); layout.ok()) return layout;
    guides_.rotate();
  }
  return guides_.ask_any<Layout>([this](const Address& at) {
    auto guide = connect_guide(at, &mode_);
    if (guide.ok()) guide_ = std::move(guide.value());
    Result<Layout> layout = guide.ok() ? ask_guide() : guide.status();
    if (!layout.ok()) guide_ = nullptr;
    return layout;
  });
}

// A Sentinel has a password of its own, or none, so it may refuse that of the master.
Result<std::unique_ptr<RespClient>> SourceNodes::connect_guide(const Address& at,
                                                               std::string* mode) const {
  Credentials of_sentinel = credentials_;
  of_sentinel.user = of_sentinel.password = "";
  if (const char* password = std::getenv("SENTINEL_PASSWORD")) of_sentinel.password = password;
  Status refusal;
  for (const Credentials& credentials : {credentials_, of_sentinel}) {
    auto guide = std::make_unique<RespClient>(credentials);
    const Status connected = guide->connect(at);
    const Result<std::string> told = connected.ok() ? ask_server_mode(*guide) : connected;
    if (told.ok() && (refusal.ok() || told.value() == "sentinel")) {
      *mode = told.value();
      return guide;
    }
    if (refusal.ok()) refusal = told.status();
    if (refusal.code() != Code::kDenied) break;
  }
  return refusal;
}

Result<SourceNodes::Layout> SourceNodes::ask_guide() {
  if (mode_ == "sentinel") return ask_sentinel();
  if (!master_.empty()) return Status::invalid("it is not a Sentinel; leave out --master");
  if (mode_ == "cluster") return ask_cluster();
  if (mode_ == "node" && !stays_) {
    return Status::invalid("it is one node of a Holdfast cluster; give the port of a gateway");
  }
  const Layout itself = {{0, kSlotCount - 1, {guide_->address()}}};
  if (mode_ != "holdfast" || stays_) return itself;
  // Only the primary of a group serves all reads.
  const Result<RespValue> info = guide_->ask({"INFO", "replication"});
  if (!info.ok()) return info.status();
  if (info_field(info.value().text, "role") != "slave") return itself;
  const Result<Address> primary = ShardFinder(guide_->address(), credentials_).primary(0);
  if (!primary.ok()) return primary.status();
  guides_.add(primary.value());
  return Layout{{0, kSlotCount - 1, {primary.value()}}};
}

// SENTINEL MASTERS has the old master until all replicas follow the new one, which can take
// minutes. Clients ask by name, and are sent to the new master as soon as it is promoted.
Result<SourceNodes::Layout> SourceNodes::ask_sentinel() {
  const Result<RespValue> masters = guide_->ask_ok({"SENTINEL", "MASTERS"});
  if (!masters.ok()) return masters.status();
  std::vector<std::string> names;
  for (const RespValue& one : masters.value().elements) names.push_back(one.field("name").text);
  if (master_.empty() && names.size() == 1) master_ = names.front();
  if (std::ranges::count(names, master_) == 0) {
    return Status::invalid(fmt::format(
        "it is a Sentinel; choose one of its masters with --master: {}", fmt::join(names, " ")));
  }
  const Result<RespValue> others = guide_->ask({"SENTINEL", "SENTINELS", master_});
  if (!others.ok()) return others.status();
  sentinels_ = {guide_->address()};
  for (const RespValue& other : others.value().elements) {
    const auto address = address_from_sentinel(other.field("ip").text, other.field("port").text);
    if (!address.ok()) continue;
    guides_.add(address.value());
    if (other.field("flags").text.find("s_down") == std::string::npos) {
      sentinels_.push_back(address.value());
    }
  }
  const Result<RespValue> named = guide_->ask_ok({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", master_});
  if (!named.ok()) return named.status();
  const std::vector<RespValue>& parts = named.value().elements;
  if (parts.size() != 2) return Status::unavailable("the Sentinel names no master");
  const Result<Address> master = address_from_sentinel(parts[0].text, parts[1].text);
  if (!master.ok()) return master.status();
  return Layout{{0, kSlotCount - 1, {master.value()}}};
}

Result<SourceNodes::Layout> SourceNodes::ask_cluster() {
  Result<Layout> layout = ask_slots(*guide_);
  if (!layout.ok()) return layout;
  for (const ServedSlots& range : layout.value()) {
    for (const Address& node : range.nodes) guides_.add(node);
  }
  return layout;
}

Result<SourceNodes::Node*> SourceNodes::node_at(const Address& at) {
  constexpr int kLongestReadS = 30;
  if (const auto known = nodes_.find(at.to_string()); known != nodes_.end()) {
    return known->second.get();
  }
  auto node = std::make_unique<Node>(at, credentials_);
  if (const Status connected = node->client.connect(at); !connected.ok()) return connected;
  node->client.wait_up_to(request_limit_s(kLongestReadS, timeout_s_));
  node->client.expect_replies_of(kLargestElement);
  // Where the source knows this, reads do not change which keys it evicts.
  const Result<RespValue> untouched = node->client.ask({"CLIENT", "NO-TOUCH", "ON"});
  if (!untouched.ok()) return untouched.status();
  return nodes_.emplace(at.to_string(), std::move(node)).first->second.get();
}

// --- reading ---

SourceNodes::Node& SourceNodes::owner_of(std::string_view key) const {
  Node* owner = by_slot_[slot_of(key)];
  HF_ASSERT(owner != nullptr);
  return *owner;
}

Status SourceNodes::select(Node& node, int db) {
  return std::exchange(node.db, db) == db ? Status() : select_database(node.client, db);
}

Result<bool> SourceNodes::allows(const Words& read) {
  const Result<RespValue> answer = owner_of(key_of_read(read)).client.ask(read);
  if (!answer.ok()) return answer.status();
  return !answer.value().error() || !has_error_code(answer.value().text, {"ERR", "NOPERM"});
}

Result<std::vector<RespValue>> SourceNodes::read(int db, std::span<const Words> reads,
                                                 Offsets* offsets) {
  if (offsets != nullptr) offsets->assign(reads.size(), std::nullopt);
  std::map<Node*, NodeReads> by_node;
  std::vector<std::string_view> views;
  for (size_t i = 0; i < reads.size(); ++i) {
    Node& node = owner_of(key_of_read(reads[i]));
    views.assign(reads[i].begin(), reads[i].end());
    by_node.try_emplace(&node, node, offsets).first->second.add(i, views);
  }
  for (auto& [node, its_reads] : by_node) {
    if (const Status sent = its_reads.send(db); !sent.ok()) return sent;
  }
  std::vector<RespValue> answers(reads.size());
  for (auto& [node, its_reads] : by_node) {
    if (const Status received = its_reads.receive(answers); !received.ok()) return received;
  }
  for (size_t i = 0; i < reads.size(); ++i) {
    if (!answers[i].error()) continue;
    const Status followed = follow_redirects(db, reads[i], &answers[i]);
    if (!followed.ok()) return followed;
    const Status refusal = answers[i].status();
    if (refusal.ok() || has_changed(answers[i])) continue;
    if (reads[i][0] == "DUMP" && refusal.code() == Code::kInvalid) continue;
    return refusal_of_read(reads[i], answers[i]);
  }
  return answers;
}

// Two nodes redirect to each other for a moment while a slot changes its owner.
Status SourceNodes::follow_redirects(int db, const Words& words, RespValue* answer) {
  constexpr int kAtOnce = 2;
  Wait wait("the source to agree on the owner of a slot", {.seconds = 2, .max_pause_ms = 20});
  for (int redirects = 0; answer->error(); ++redirects) {
    const std::optional<Redirect> to = parse_redirect(answer->text);
    if (!to || to->address.port == 0) break;
    const Status waited = redirects < kAtOnce ? Status() : wait.pause_after(answer->status());
    if (!waited.ok()) return waited;
    const Result<Node*> node = node_at(to->address);
    Status ready = node.ok() ? select(*node.value(), db) : node.status();
    if (ready.ok() && to->asks) ready = node.value()->client.ask_ok({"ASKING"}).status();
    Result<RespValue> next = ready.ok() ? node.value()->client.ask(words) : ready;
    if (!next.ok()) return next.status();
    *answer = std::move(next.value());
  }
  return {};
}

}  // namespace holdfast
