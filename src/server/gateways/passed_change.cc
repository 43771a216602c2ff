// See passed_change.h.
#include "server/gateways/passed_change.h"

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/assert.h"
#include "base/net/memory_conn.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "resp/protocol/resp_conn.h"
#include "server/server.h"

namespace holdfast {
namespace {

constexpr std::string_view kChangeUnconfirmed =
    "ERR the primary has not confirmed this change for all nodes: see `holdfast status`, and "
    "send it to a gateway";

class PassedChange {
 public:
  PassedChange(Server& server, std::span<const std::string_view> args)
      : server_(server), clients_(server.front().clients()) {
    std::vector<std::string_view> words = {"SHARE"};
    words.append_range(args);
    append_command(&request_, words);
    auto [dials, accepts] = connect_in_memory(server.reactor(), Address::unix_socket("node"));
    auto& session = static_cast<FrontClient&>(clients_.adopt(std::move(accepts)));
    session.user = &server.front().access().unrestricted_user();  // The client's right is checked.
    session.authenticated = true;
    conn_ = std::make_unique<RespConn>(std::move(dials), server.clock());
    conn_->send(request_);
  }

  // Returns the error, or an empty text for success; nothing while that is not known.
  std::optional<std::string> outcome() {
    while (const std::optional<std::string> line = conn_->take_line()) {
      const bool failed = line->starts_with('-');
      if (stage_ == Stage::kSpreads) return "";
      if (stage_ == Stage::kChanges && !failed) {
        stage_ = Stage::kSpreads;  // The change is committed only now.
        std::string wait;
        append_command(&wait, {"SHARE", "WAIT"});
        conn_->send(std::move(wait));
      } else if (stage_ == Stage::kLogsIn && !failed) {
        stage_ = Stage::kChanges;
        conn_->send(request_);
      } else if (stage_ == Stage::kLogsIn) {
        if (!log_in()) return std::string(kChangeUnconfirmed);
      } else if (!line->starts_with("-MOVED ")) {
        return line->substr(1);
      } else if (!dial(line->substr(line->rfind(' ') + 1))) {
        return std::string(kChangeUnconfirmed);
      }
    }
    if (!conn_->closed()) return std::nullopt;
    return std::string(stage_ == Stage::kSpreads ? "" : kChangeUnconfirmed);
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
  std::string request_;
  std::unique_ptr<RespConn> conn_;
  Stage stage_ = Stage::kChanges;
  std::vector<std::string> untried_;  // passwords
  int redirects_ = 0;
};

}  // namespace

// A coordinator has no data, so the users of its own files are nobody else's concern.
bool is_passed_on(CommandContext& c, std::string_view user, bool shuts_out) {
  const Options& options = c.options();
  if (c.server.hooks().shared == nullptr || !options.resp_shared_users) return false;
  const bool has_peers =
      options.mode == Mode::kStorage ||
      (options.mode == Mode::kStandalone && options.replication != Replication::kNone);
  return c.server.front().access().shared().users.contains(user) || (shuts_out && has_peers);
}

void pass_on(CommandContext& c, std::span<const std::string_view> command, FinishChange finish) {
  constexpr int64_t kPatienceMs = 10'000;
  HF_ASSERT(c.server.hooks().shared != nullptr);
  if (!c.may_block()) {
    return c.fail("ERR this changes a user on all nodes, so send it outside of a transaction");
  }
  const auto change = std::make_shared<PassedChange>(c.server, command);
  const auto answered = [change, finish = std::move(finish)](ReplyWriter& reply) {
    const std::optional<std::string> error = change->outcome();
    if (!error) return false;
    if (error->empty() || *error == errors::kFollows) {
      finish(reply, error->empty());
    } else {
      reply.error(*error);
    }
    return true;
  };
  session_of(c).wait_until(BlockReason::kSleep, answered, kPatienceMs,
                           [](ReplyWriter& reply) { reply.error(kChangeUnconfirmed); });
}

}  // namespace holdfast
