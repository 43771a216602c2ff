// See migration.h.
#include "server/sync/migration.h"

#include <algorithm>
#include <optional>

#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {

Migration::Migration(const MigrationHost& host, Shard& shard, int db, MigrationTerms how,
                     const std::vector<std::string_view>& names, MigrationLink link)
    : terms(std::move(how)),
      host_(host),
      shard_(shard),
      db_(db),
      keys_(names.size()),
      conn_(std::move(link.conn)) {
  for (size_t i = 0; i < names.size(); ++i) {
    keys_[i].name = names[i];
    to_encode_.push_back(&keys_[i]);
  }
  if (conn_ == nullptr) {
    end_with("IOERR error or timeout connecting to the client");
  } else {
    greet(link.db);
  }
}

Migration::~Migration() {
  for (Key& key : keys_) host_.watched_keys.unwatch_all(key.watch);
}

// A connection that was kept knows who asks.
void Migration::greet(int64_t selected_db) {
  std::string text = conn_->connected() ? "" : terms.target.login();
  if (!text.empty()) ++greetings_;
  if (selected_db != terms.db) {
    ++greetings_;
    append_command(&text, {"SELECT", std::to_string(terms.db)});
  }
  if (!text.empty()) conn_->send(std::move(text));
}

void Migration::turn() {
  while (!over_) {
    const std::optional<std::string> answer = conn_->take_line();
    if (!answer) break;
    hear(*answer);
  }
  if (over_ || greetings_ > 0) return look_at_target();
  if (sends()) encode_part();
  if (!part_.empty() && part_shows_.committed()) conn_->send(std::exchange(part_, {}));
  look_at_target();
}

void Migration::hear(std::string_view answer) {
  const bool refuses = answer.starts_with('-');
  const auto refusal = [answer] {
    return "ERR Target instance replied with error: " + std::string(answer.substr(1));
  };
  if (greetings_ > 0) {
    if (refuses) return end_with(refusal());
    --greetings_;
    return;
  }
  // Whoever says anything else is no such server.
  if (unanswered_.empty() || (!refuses && answer != "+OK")) {
    return end_with("IOERR error or timeout reading to target instance");
  }
  Key& key = *unanswered_.front();
  unanswered_.pop_front();
  key.taken = !refuses;
  // Asking what the target is would cost every migration a round trip, and its user a permission.
  if (key.expiring_hash && !key.for_valkey && answer.starts_with("-ERR Bad data format")) {
    key.for_valkey = true;
    to_encode_.push_back(&key);
  } else if (refuses && error_.empty()) {
    error_ = refusal();
    if (key.for_valkey) error_ += " (a hash with expiring fields needs Redis 7.4 or Valkey 9)";
  }
}

void Migration::encode_part() {
  try {
    for (; !to_encode_.empty() && part_.size() < kPartBytes; to_encode_.pop_front()) {
      encode(*to_encode_.front());
    }
  } catch (const ValueUnreadable&) {
    return end_with(std::string(errors::kUnreadable));
  } catch (const ValueTooLarge&) {
    return end_with(std::string(errors::kValueTooLarge));
  }
  part_shows_ = {&shard_, shard_.last_seq()};
}

void Migration::encode(Key& key) {
  Keyspace& keyspace = shard_.keyspace();
  const KeyRef ref = keyspace.key(key.name);
  const Object* object = keyspace.find_value(keyspace.physical(db_), ref);
  if (object == nullptr) return;
  const int64_t now_ms = host_.reactor.clock().wall_ms();
  key.expire_at_ms = object->expire_at_ms();
  const int64_t left_ms = key.expire_at_ms == 0 ? 0 : key.expire_at_ms - now_ms;
  if (left_ms < 0) return;
  std::string value = dump_value(*object);
  unanswered_.push_back(&key);
  if (!terms.copies) host_.watched_keys.watch(key.watch, db_, ref, now_ms);
  const std::string ttl = std::to_string(key.expire_at_ms == 0 ? 0 : std::max<int64_t>(left_ms, 1));
  key.expiring_hash = is_expiring_hash(value);
  if (key.expiring_hash && key.for_valkey) {
    value = for_valkey_9(std::string_view(value).substr(0, value.size() - kDumpFooterBytes));
    put_dump_footer(kRdbVersionOfValkey9, &value);
  }
  if (terms.replaces) {
    append_command(&part_, {"RESTORE", key.name, ttl, value, "REPLACE"});
  } else {
    append_command(&part_, {"RESTORE", key.name, ttl, value});
  }
}

// Whether it is over, and whether the other server still does something.
void Migration::look_at_target() {
  if (over_) return;
  const bool owes = greetings_ > 0 || !unanswered_.empty();
  if (!owes && to_encode_.empty() && part_.empty()) {
    over_ = true;
    return;
  }
  const bool silent = (owes || !conn_->sent_all()) && part_.empty() &&
                      (host_.reactor.clock().mono() - conn_->active_at()) / 1ms > terms.timeout_ms;
  if (!conn_->closed() && !silent) return;
  if (!conn_->connected() && !conn_->closed()) {
    return end_with("IOERR error or timeout connecting to the client");
  }
  end_with(conn_->sent_all() ? "IOERR error or timeout reading to target instance"
                             : "IOERR error or timeout writing to target instance");
}

void Migration::end_with(std::string error) {
  error_ = std::move(error);
  part_.clear();
  conn_ = nullptr;
  over_ = true;
}

// --- of a server ---

void Migrations::begin(uint64_t session, KeyWait& wait, int db, MigrationTerms terms,
                       const std::vector<std::string_view>& names) {
  MigrationLink link = connect(terms.target);
  wait.migration =
      std::make_shared<Migration>(host_, wait.shard, db, std::move(terms), names, std::move(link));
  running_.emplace_back(session, wait.migration);
}

MigrationLink Migrations::connect(const Target& target) {
  const auto found = std::ranges::find_if(
      kept_, [&target](const auto& link) { return link.target == target && !link.conn->closed(); });
  if (found == kept_.end()) return {target, target.connect(host_.net, host_.reactor.clock())};
  MigrationLink link = std::move(*found);
  kept_.erase(found);
  return link;
}

void Migrations::turn() {
  std::erase_if(kept_, [this](const auto& link) {
    return link.conn->closed() || !link.conn->input().empty() ||
           host_.reactor.clock().mono() - link.conn->active_at() > kKeptTime;
  });
  bool another = false;
  std::erase_if(running_, [this, &another](const Running& which) {
    const std::shared_ptr<Migration> migration = which.second.lock();
    if (migration == nullptr) return true;  // its client waits no more
    migration->turn();
    another = another || migration->wants_turn();
    if (!migration->over()) return false;
    MigrationLink link = migration->take_link();
    if (link.conn != nullptr && kept_.size() < kMostKept) kept_.push_back(std::move(link));
    host_.reactor.post(lifetime_.guard([this, which] { tell(which); }));
    return true;
  });
  if (another) host_.reactor.post([] {});
}

// In a turn of its own: what it deletes there belongs to an entry.
void Migrations::tell(const Running& which) {
  if (which.second.expired() || host_.run_again(which.first)) return;
  host_.reactor.run_after(from_ms(kPauseMs), lifetime_.guard([this, which] { tell(which); }));
}

}  // namespace holdfast
