// A server that follows a Redis (redis_source.h): whose stream may do what, and what others may.
#include <utility>

#include "base/log.h"
#include "base/quoted.h"
#include "front/errors.h"
#include "resp/failover.h"
#include "resp/followers.h"
#include "resp/redis_source.h"
#include "resp/server.h"

namespace holdfast {

void Server::start_following(Net& net) {
  for (const char* rule : {"on", "allcommands", "allkeys", "allchannels"}) {
    source_user_.apply(rule, true);
  }
  source_ = std::make_unique<RedisSource>(RedisSourceHost{
      reactor_, net, options_, shards_, front_.clients(),
      [this](std::unique_ptr<Conn> conn, std::shared_ptr<SourceStream> stream) -> ClientConn& {
        auto& session = static_cast<Session&>(front_.clients().adopt(std::move(conn)));
        session.user = &source_user_;
        session.authenticated = true;
        session.state.db = stream->at.db;
        session.settings.reply_mode = ReplyMode::kOff;
        session.source = std::move(stream);
        return session;
      },
      [this] { followers_->thaw(); }});
  followers_ = std::make_unique<Followers>(reactor_, front_.clients());
  failover_ = std::make_unique<Failover>(
      FailoverHost{reactor_, [this](const Follower& one) { return followers_->is_connected(one); },
                   [this](bool pauses) {
                     if (!pauses) return end_pause();
                     front_.pause() = {INT64_MAX, true};
                   },
                   [this](Followed whom) { follow_next(std::move(whom)); }});
}

// The one that takes over from this server, which decides it by itself.
void Server::follow_next(Followed whom) {
  Shard& shard = *shards_.only();
  whom.decision = Followed::read(shard.keyspace().outcomes()).decision;
  shard.begin_command(clock().wall_ms());
  shard.emit(Effect::remember(whom.decide()));
  shard.end_own_command("failover");
  source_->look();
  source_->ask_to_lead();
}

bool Server::follows() const { return source_->follows(); }

bool Server::is_stream(const Session& session) const {
  return source_->is_stream(session.source.get());
}

// Of what other clients ask for; empty: they may.
std::string Server::refusal_of_follower(const Session& session, const Command& command,
                                        uint32_t flags) const {
  if (is_stream(session)) return {};
  if ((flags & kWrite) != 0) return std::string(errors::kFollows);
  if (source_->copies() && !command.has(kLoading) && !command.has(kStale)) {
    return std::string(errors::kLoading);
  }
  return {};
}

// A command that its own server has carried out: what is here differs from what is there.
void Server::unexpected(const Session& session, const Command* command, std::string_view error,
                        std::span<const std::string_view> args) {
  constexpr uint64_t kTold = 10;
  if (session.source == nullptr) return;
  if (command != nullptr && command->full_name == "select") session.source->no_such_db = true;
  if (!is_stream(session)) return;
  if (++session.source->at.failed > kTold) return;
  log_error("a command of the followed server failed",
            {{"command", command == nullptr ? "unknown" : command->full_name},
             {"error", quoted(error, kQuotedBytes)},
             {"key", quoted(args.size() > 1 ? args[1] : std::string_view(), kQuotedBytes)}});
}

}  // namespace holdfast
