// See front.h.
#include "front/front.h"

#include <algorithm>
#include <cstdio>

#include "base/assert.h"
#include "base/quoted.h"
#include "front/redact.h"

namespace holdfast {

Front::Front(Reactor& reactor, Net& net, const Options& options, const CommandTable& commands,
             ServerStats& stats, Disk* disk, Relay::Send publish, uint64_t hash_seed,
             MakeClient make)
    : options_(options),
      stats_(stats),
      clients_(
          reactor, net, options,
          {.name = "server",
           .commands = commands,
           .open_to_all = [this] { return access_.acl().default_user().no_password(); },
           .is_user = [this](std::string_view name) { return access_.acl().find(name) != nullptr; },
           .make =
               [this, make = std::move(make)](uint64_t id, std::unique_ptr<Conn> conn) {
                 auto client = make(id, std::move(conn));
                 access_.reset_user(*client);
                 return client;
               }}),
      access_(clients_, stats, disk),
      pubsub_(hash_seed, deliveries_),
      relay_(std::move(publish)),
      tracking_(reactor, clients_, deliveries_, hash_seed) {}

ClientName Front::client_name(uint64_t id) const {
  if (const ClientConn* found = clients_.find(id)) {
    return {found->conn().peer().to_string(), found->settings.name};
  }
  const auto gone = std::find_if(gone_.begin(), gone_.end(),
                                 [id](const auto& client) { return client.first == id; });
  return gone == gone_.end() ? ClientName{} : gone->second;
}

void Front::apply_setting(std::string_view name) {
  if (name == "tracking.table_max_keys") tracking_.trim();
  if (name == "resp.password") access_.acl().set_default_password(options_.resp_password);
  if (name == "resp.acl_log_max_len") access_.acl_log().trim(options_.resp_acl_log_max_len);
  if (name == "resp.acl_pubsub_default") {
    access_.acl().set_all_channels_by_default(options_.resp_acl_all_channels);
  }
}

// --- replies ---

// False when the client wants none. What SUBSCRIBE and its kin answer are pushes, which are never
// unwanted.
bool Front::wants_reply(ClientConn& client, const Command* ran) {
  const auto pushes = [ran] { return ran != nullptr && ran->answers_with_pushes(); };
  switch (client.settings.reply_mode) {
    case ReplyMode::kOn:
      return true;
    case ReplyMode::kSkipNext:  // CLIENT REPLY SKIP itself
      client.settings.reply_mode = ReplyMode::kSkip;
      return false;
    case ReplyMode::kSkip:
      client.settings.reply_mode = ReplyMode::kOn;
      return pushes();
    case ReplyMode::kOff:
      break;
  }
  return pushes();
}

void Front::finish_reply(ClientConn& client, const Command* ran, uint64_t start,
                         const Dependency& depends_on) {
  if (!wants_reply(client, ran)) {
    client.output.rewind(start);
    return;
  }
  send_reply(client, start, depends_on);
}

void Front::send_reply(ClientConn& client, uint64_t start, const Dependency& depends_on) {
  if (!depends_on.committed()) {
    if (depends_on.lost()) {
      client.close_now("the log failed: the outcome is unknown");
      return;
    }
    depends_on.visit([&](const CommitPoint& point) {
      if (!point.committed()) client.output.hold_from(start, point);
    });
    ++stats_.replies_held;
  }
  client.flush_soon();
  client.check_output_limit(start);
}

// Only clients whose first held reply waits for this shard are written; the others would find
// nothing new.
void Front::committed(const Shard& shard) {
  std::erase_if(held_, [&shard](ClientConn* client) {
    const CommitPoint* what = client->output.waits_for();
    if (what != nullptr && what->shard != &shard) return false;
    client->in_held_list = false;
    client->flush_soon();
    return true;
  });
}

void Front::note_if_held(ClientConn* client) {
  if (client->output.held() && !std::exchange(client->in_held_list, true)) held_.push_back(client);
}

void Front::close_waiting_for(const Shard& shard, std::string_view reason) {
  for (ClientConn* client : clients_.to_flush) note_if_held(client);  // answered in this turn
  for (ClientConn* client : held_) {
    if (client->output.waits_for(shard)) client->close_now(reason);
  }
}

void Front::flush() {
  // By index: a flush may add a client again (for its close).
  std::vector<ClientConn*>& to_flush = clients_.to_flush;
  for (size_t i = 0; i < to_flush.size(); ++i) {
    to_flush[i]->flush();
    note_if_held(to_flush[i]);
  }
  to_flush.clear();
}

void Front::free_closed() {
  clients_.free_closed([this](ClientConn& closed) {
    auto& client = static_cast<FrontClient&>(closed);
    set_monitor(client, false);
    pubsub_.leave(client.subscriptions);
    tracking_.disable(client);
    if (client.in_held_list) std::erase(held_, &client);
    gone_.emplace_back(client.id(), client_name(client.id()));
    if (gone_.size() > kGoneKept) gone_.pop_front();
  });
}

bool Front::drained() const {
  return std::ranges::all_of(clients_.all(), [](const auto& entry) {
    // A traced reply is made when it may leave.
    return entry.second->sent_all() && !entry.second->output.held();
  });
}

// --- what clients are told without asking ---

uint64_t Front::publish(std::string_view channel, std::string_view message) {
  if (!is_event_channel(channel)) relay_.add(channel, message);
  return pubsub_.publish(channel, message);
}

void Front::published_elsewhere(const Published& message) {
  HF_ASSERT(!deliveries_.pending());  // whatever pushes settles what it pushed
  ++stats_.messages_from_nodes;
  pubsub_.publish(message.channel(), message.message());
  deliveries_.settle({});  // it was committed there
}

void Front::key_event(NotifyClass what, std::string_view event, int db, std::string_view key) {
  const NotifyMask asked = options_.notify_events;
  if ((asked & mask_of(what)) != 0) pubsub_.publish_event(asked, db, event, key);
  tracking_.changed(key, nullptr);
}

void Front::fields_expired(int db, std::string_view key, bool emptied) {
  key_event(NotifyClass::kHash, "hexpired", db, key);
  if (emptied) key_event(NotifyClass::kGeneric, "del", db, key);
}

void Front::settle_pushes_of(const Shard& shard) {
  if (!deliveries_.pending()) return;
  Dependency all(&shard);
  all.add(&shard, shard.last_seq());
  deliveries_.settle(all);
}

void Front::set_monitor(FrontClient& client, bool on) {
  if (client.monitor == on) return;
  client.monitor = on;
  if (on) {
    monitors_.push_back(client.id());
  } else {
    std::erase(monitors_, client.id());
  }
}

void Front::show_to_monitors(const Caller& call, int db, bool in_script) {
  if (monitors_.empty()) return;
  const int64_t now_us = clients_.clock().wall_us();
  char head[64];
  std::snprintf(head, sizeof head, "%lld.%06lld [%d ", static_cast<long long>(now_us / 1000000),
                static_cast<long long>(now_us % 1000000), db);
  std::string line = head + (in_script ? "lua" : call.client.conn().peer().to_string()) + "]";
  for (const std::string_view arg : redact(call.args)) {
    line.push_back(' ');
    append_quoted(arg, &line);
  }
  for (const uint64_t id : monitors_) {
    ClientConn* monitor = clients_.find(id);
    if (monitor == nullptr || monitor->closing()) continue;
    const uint64_t start = monitor->output.position();
    monitor->reply.simple(line);
    monitor->flush_soon();
    monitor->check_output_limit(start);
  }
}

}  // namespace holdfast
