// See passed_change.h.
#include "server/gateways/passed_change.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/assert.h"
#include "base/net/memory_conn.h"
#include "base/text/parse_number.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/resp_conn.h"
#include "server/cluster_admin.h"
#include "server/server.h"

namespace holdfast {
namespace {

constexpr std::string_view kChangeUnconfirmed =
    "-ERR the primary has not confirmed this change for all nodes: see `holdfast status`, and "
    "send it again";

// Returns an empty text if the map names nobody.
std::string primary_of_shared(const ClusterMap& map) {
  const ClusterShard* shard = map.shard(SlotOwners(map).owner(kSharedSlot));
  const NodeRecord* node = shard == nullptr ? nullptr : map.node(shard->primary().node);
  return node == nullptr ? "" : node->resp_address;
}

bool has_peers(const Options& options) {
  return options.mode != Mode::kStandalone || options.replication != Replication::kNone;
}

class PassedChange {
 public:
  PassedChange(Server& server, std::span<const std::string_view> args)
      : server_(server), clients_(server.front().clients()) {
    std::vector<std::string_view> words = {"SHARE"};
    words.append_range(args);
    append_command(&request_, words);
    if (const ClusterAdmin* coordinator = server.hooks().admin) {  // It redirects nobody.
      dial(primary_of_shared(coordinator->map()));
      return;
    }
    auto [dials, accepts] = connect_in_memory(server.reactor(), Address::unix_socket("node"));
    auto& session = static_cast<FrontClient&>(clients_.adopt(std::move(accepts)));
    session.user = &server.front().access().unrestricted_user();  // The client's right is checked.
    session.authenticated = true;
    conn_ = std::make_unique<RespConn>(std::move(dials), server.clock());
    conn_->send(request_);
  }

  // Returns the line that SHARE has replied, or nothing while the client has to wait.
  std::optional<std::string> outcome() {
    if (conn_ == nullptr) return std::string(kChangeUnconfirmed);
    while (const std::optional<std::string> line = conn_->take_line()) {
      const bool failed = line->starts_with('-');
      if (line->empty()) return std::string(kChangeUnconfirmed);
      if (stage_ == Stage::kSpreads) return reply_;
      if (stage_ == Stage::kChanges && !failed) {
        stage_ = Stage::kSpreads;  // The change is committed only now.
        reply_ = *line;
        std::string wait;
        append_command(&wait, {"SHARE", "WAIT"});
        conn_->send(std::move(wait));
      } else if (stage_ == Stage::kLogsIn && !failed) {
        stage_ = Stage::kChanges;
        conn_->send(request_);
      } else if (stage_ == Stage::kLogsIn) {
        if (!log_in()) return std::string(kChangeUnconfirmed);
      } else if (!line->starts_with("-MOVED ")) {
        return line;
      } else if (!dial(line->substr(line->rfind(' ') + 1))) {
        return std::string(kChangeUnconfirmed);
      }
    }
    if (!conn_->closed()) return std::nullopt;
    return stage_ == Stage::kSpreads ? reply_ : std::string(kChangeUnconfirmed);
  }

 private:
  enum class Stage : uint8_t { kLogsIn, kChanges, kSpreads };
  static constexpr int kMaxRedirects = 3;

  bool dial(const std::string& primary) {
    const Result<Address> address = Address::parse(primary);
    if (!address.ok() || ++redirects_ > kMaxRedirects) return false;
    Result<std::unique_ptr<Conn>> conn = clients_.net().connect(address.value());
    if (!conn.ok()) return false;
    conn_ = std::make_unique<RespConn>(std::move(conn.value()), server_.clock());
    stage_ = Stage::kLogsIn;
    untried_ = server_.front().access().own_passwords();
    return log_in();
  }

  // The change follows only a login that has succeeded, so it reaches no open stranger.
  bool log_in() {
    if (untried_.empty() || !conn_->sent_all()) return false;
    std::string login;
    append_command(&login, auth_command(kGatewayName, untried_.front()));
    untried_.erase(untried_.begin());
    conn_->send(std::move(login));
    return true;
  }

  Server& server_;
  Clients& clients_;
  std::string request_, reply_;
  std::unique_ptr<RespConn> conn_;
  Stage stage_ = Stage::kChanges;
  std::vector<std::string> untried_;  // passwords
  int redirects_ = 0;
};

}  // namespace

bool passes_on_user(const CommandContext& c, std::string_view user) {
  if (c.server.hooks().shared == nullptr || !c.options().resp_shared_users) return false;
  return has_peers(c.options()) || c.server.front().access().shared().users.contains(user);
}

bool passes_on_setting(const CommandContext& c, std::string_view name) {
  // Machines differ in these, and an operator may need them for a node that has no primary.
  constexpr std::string_view kOfMachine[] = {"memory.limit", "data.", "engine.", "log."};
  if (name == "resp.password") return passes_on_user(c, "default");
  const Options& options = c.options();
  const OptionSpec* option = find_option(name);
  if (c.server.hooks().shared == nullptr || (option != nullptr && !is_shareable(*option)) ||
      !takes_shared(options, name)) {
    return false;
  }
  const auto is_of = [name](std::string_view start) { return name.starts_with(start); };
  return (has_peers(options) && std::ranges::none_of(kOfMachine, is_of)) ||
         c.server.front().access().shared().settings.contains(name);
}

void pass_on(CommandContext& c, std::span<const std::string_view> command,
             std::function<void()> on_shared) {
  constexpr int64_t kPatienceMs = 10'000;
  HF_ASSERT(c.server.hooks().shared != nullptr);
  if (!c.may_block()) {
    return c.fail("ERR this change holds for all nodes, so send it outside of a transaction");
  }
  const auto change = std::make_shared<PassedChange>(c.server, command);
  const auto answered = [change, on_shared = std::move(on_shared)](ReplyWriter& reply) {
    const std::optional<std::string> line = change->outcome();
    if (!line) return false;
    if (line->starts_with('-')) {
      reply.error(line->substr(1));
      return true;
    }
    if (on_shared) on_shared();
    int64_t count = 0;
    parse_number(line->substr(1), &count) == std::errc() ? reply.integer(count) : reply.ok();
    return true;
  };
  session_of(c).wait_until(BlockReason::kSleep, answered, kPatienceMs,
                           [](ReplyWriter& reply) { reply.error(kChangeUnconfirmed.substr(1)); });
}

}  // namespace holdfast
