// A server that follows a Redis (redis_source.h): how that, its own followers and FAILOVER
// are tied together.
#include <algorithm>
#include <utility>

#include "options/option_lists.h"
#include "server/copies.h"
#include "server/server.h"
#include "server/sync/failover.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"

namespace holdfast {

std::unique_ptr<RedisSource> Server::make_source(Net& net) {
  for (const char* rule : {"on", "allcommands", "allkeys", "allchannels"}) {
    source_user_.apply(rule, true);
  }
  return std::make_unique<RedisSource>(RedisSourceHost{
      reactor_, net, options_, hooks_, shards_, front_.clients(),
      [this](std::unique_ptr<Conn> conn, std::shared_ptr<SourceStream> stream) -> ClientConn& {
        auto& session = static_cast<Session&>(front_.clients().adopt(std::move(conn)));
        session.user = &source_user_;
        session.authenticated = true;
        session.settings.db = stream->at.db;
        session.settings.reply_mode = ReplyMode::kOff;
        session.source = std::move(stream);
        return session;
      },
      [this] { followers_->thaw(); },
      [this](std::string_view lineage) {
        const std::string members = group_members(*this);
        if (!members.empty() && lineage.find(members) != lineage.npos) return true;
        return std::ranges::any_of(kinds::split_words(lineage), [this](std::string_view id) {
          return id == run_id_ || followers_->find(id) != nullptr;
        });
      }});
}

void Server::prepare_for_followers(Net& net) {
  followers_ = std::make_unique<Followers>(
      reactor_, net, front_.clients(), [this]() -> std::optional<Address> {
        if (shards_.in_cluster() || follows()) return std::nullopt;
        const std::optional<Master> primary = master_of(*this);
        if (!primary || !primary->connected() || primary->host.empty()) return std::nullopt;
        return Address::tcp(primary->host, primary->port);
      });
  failover_ = std::make_unique<Failover>(
      FailoverHost{reactor_, net, options_, front_, *followers_, *source_});
}

bool Server::follows() const { return source_->follows(); }

}  // namespace holdfast
