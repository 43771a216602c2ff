// How an ImportTarget notices the writes of other clients: see import_target.h.
//
// The watch names each key that changes, but not who has changed it. Each write of the import
// accounts for one such name. Any other name is another client's, unless the target may have
// changed the key by itself. Then the key is only in doubt, and a comparison with the source has to
// decide.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/text/quoted.h"
#include "cli/import/import_target.h"
#include "cli/key_scan.h"
#include "node/info_reply.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

Result<std::vector<std::string>> ask_types(RespClient& server, std::span<const std::string> keys) {
  constexpr size_t kAskedAtOnce = 1000;
  std::vector<std::string> types;
  while (types.size() < keys.size()) {
    const size_t end = std::min(keys.size(), types.size() + kAskedAtOnce);
    std::string request;
    for (size_t i = types.size(); i < end; ++i) append_command(&request, {"TYPE", keys[i]});
    if (const Status sent = server.send(request); !sent.ok()) return sent;
    while (types.size() < end) {
      Result<RespValue> type = server.receive_reply();
      const Status told = type.ok() ? type.value().status() : type.status();
      if (!told.ok()) return with_context("TYPE", told);
      types.push_back(std::move(type.value().text));
    }
  }
  return types;
}

}  // namespace

// An import with other terms has a first copy of its own.
std::string ImportTarget::name_of_copy() const {
  return fmt::format("{} {}", databases_.only, exact_);
}

Status ImportTarget::check_watch() const {
  const Status read = TargetWatch(primary_).read(true, [](const std::string&) {});
  if (read.code() != Code::kInvalid && read.code() != Code::kDenied) return {};
  return Status::invalid(read.message() + "; --follow needs CLIENT TRACKING there, in order not " +
                         "to undo the writes of other clients");
}

Status ImportTarget::end_first_copy() {
  if (is_copied_) return {};
  if (const Status flushed = flush(); !flushed.ok()) return flushed;
  watch_.emplace(primary_);
  is_copied_ = true;
  return note_brought(Ledger::kCopies, name_of_copy(), true);
}

// Nobody may have watched since the last attempt, but a new key shows that a client was here.
Status ImportTarget::resume_guard() {
  is_copied_ = has_brought(Ledger::kCopies, name_of_copy());
  if (!is_copied_) {
    watch_.reset();
    return {};
  }
  if (!watch_) {
    watch_.emplace(primary_);
    has_timed_fields_ = true;  // An earlier run may have brought some.
  }
  Status status = find_streams_of_feeds();
  if (status.ok()) status = look_for_others(true);
  if (!status.ok() || !exact_) return status;
  return scan([this](int db, const std::vector<std::string>& keys) {
    for (const std::string& key : keys) {
      if (has_brought(db, key) || excludes(key)) continue;
      if (const Status goes_on = give_way({db, key}); !goes_on.ok()) return goes_on;
    }
    return Status();
  });
}

void ImportTarget::note_own_write(int db, const std::string& key, bool is_transaction) {
  own_databases_.insert(databases_.at_target(db));
  if (!watch_) return;
  OwnWrites& own = own_writes_[NameSet::hash_of(0, key)];
  own = {own.unnamed + 1, round_, own.has_transaction || is_transaction};
  new_doubts_.erase({db, key});
  taken_doubts_.erase({db, key});
}

void ImportTarget::read_watch(bool all) {
  const Status read = watch_->read(all, [this](const std::string& key) {
    const auto own = own_writes_.find(NameSet::hash_of(0, key));
    if (own != own_writes_.end() && own->second.unnamed > 0) {
      --own->second.unnamed;
    } else if (key != kImportMarker && !excludes(key)) {
      named_.insert(key);
    }
  });
  if (!read.ok()) gap_ = read;
  if (read.code() == Code::kUnavailable) watch_.emplace(primary_);
}

// A write that has changed nothing is never named, so the import's writes are forgotten after a few
// rounds. REQUIRES: all of them are answered.
Status ImportTarget::look_for_others(bool all) {
  constexpr uint32_t kRememberedRounds = 2;
  if (!watch_) return {};
  const MonoTime now = RealClock().mono();
  const bool ends_round = now - round_at_ >= 1s;
  read_watch(false);  // What has arrived counts even if the connection is lost by now.
  if (all || ends_round) read_watch(true);
  const Status judged = named_.empty() ? Status() : judge_named();
  if (!judged.ok() || !ends_round) return judged;
  round_at_ = now;
  ++round_;
  info_.clear();
  std::erase_if(own_writes_, [this](const auto& each) {
    return each.second.round + kRememberedRounds < round_;
  });
  return {};
}

// INFO is slow at a gateway, so one serves a whole round. Only a new one may stop the import.
Status ImportTarget::judge_named() {
  Result<std::vector<DbKey>> written = std::vector<DbKey>();
  if (!info_.empty()) written = find_written();
  if (written.ok() && (info_.empty() || !written.value().empty())) {
    Result<std::string> info = ask_whole_info(*client_);
    if (!info.ok()) return info.status();
    info_ = std::move(info.value());
    written = find_written();
  }
  if (!written.ok()) return written.status();
  for (const DbKey& key : written.value()) {
    if (const Status goes_on = give_way(key); !goes_on.ok()) return goes_on;
  }
  named_.clear();
  return {};
}

// Gives the named keys that a client must have written, and puts the others in doubt. A name stands
// for the keys of all databases.
Result<std::vector<DbKey>> ImportTarget::find_written() {
  const std::map<int, uint64_t> used = keys_by_database(info_);
  const bool loses_keys = has_timed_fields_ || info_figure(info_, "evicted_keys") > 0 ||
                          info_figure(info_, "expired_keys") > 0;
  const bool has_other_databases = std::ranges::any_of(
      used, [this](const auto& each) { return !own_databases_.contains(each.first); });
  std::vector<DbKey> written, changed;
  std::set<std::string> unsure;
  for (int db = databases_.first(); databases_.has(db) && databases_.at_target(db) < kDbCount;
       ++db) {
    std::vector<std::string> keys;
    for (const std::string& key : named_) {
      if (used.contains(databases_.at_target(db)) || has_brought(db, key)) keys.push_back(key);
    }
    const Status selected = keys.empty() ? Status() : select(db);
    const auto types = selected.ok() ? ask_types(*client_, keys) : selected;
    if (!types.ok()) return types.status();
    for (size_t i = 0; i < keys.size(); ++i) {
      const std::string& type = types.value()[i];
      if (has_brought(db, keys[i])) {
        changed.push_back({db, keys[i]});
        const bool may_expire = type == "none" ? loses_keys : type == "hash" && has_timed_fields_;
        if (may_expire) unsure.insert(keys[i]);
      } else if (type != "none") {
        unsure.insert(keys[i]);
        if (exact_) written.push_back({db, keys[i]});
      }
    }
  }
  for (const DbKey& key : changed) {
    // A key may have expired just before the import wrote it, and a transaction may take turns.
    const auto own = own_writes_.find(NameSet::hash_of(0, key.name));
    const bool may_be_own = own != own_writes_.end() && (loses_keys || own->second.has_transaction);
    const bool is_unsure = may_be_own || unsure.contains(key.name);
    if (is_unsure || has_other_databases) {
      new_doubts_.insert(key);
      if (!is_unsure) suspected_.insert(key);
    } else {
      written.push_back(key);
    }
  }
  return written;
}

// A key that was evicted looks just like one that a client has deleted.
Result<std::map<int, std::vector<std::string>>> ImportTarget::take_doubts() {
  Status status = flush();
  if (status.ok()) status = look_for_others(true);
  if (!status.ok()) return status;
  const Result<uint64_t> evicted = new_doubts_.empty() ? uint64_t{0} : count_evicted();
  if (!evicted.ok()) return evicted.status();
  if (evicted.value() > 0) {
    gap_ = Status::stale("it evicts keys");
    new_doubts_.clear();
  }
  taken_doubts_ = std::exchange(new_doubts_, {});
  std::erase_if(suspected_, [this](const DbKey& key) { return !is_in_doubt(key); });
  std::map<int, std::vector<std::string>> keys;
  for (const DbKey& key : taken_doubts_) keys[key.db].push_back(key.name);
  return keys;
}

// A user who may not list the feeds finds none.
Status ImportTarget::find_streams_of_feeds() {
  const Result<RespValue> feeds = client_->ask({"FEED", "LIST"});
  if (!feeds.ok()) return feeds.status();
  for (const RespValue& feed : feeds.value().elements) {
    streams_of_feeds_.insert(feed.field("stream").text);
  }
  return {};
}

Status ImportTarget::give_way(const DbKey& key) {
  HF_ASSERT(is_copied_);
  const Status found = streams_of_feeds_.contains(key.name) ? Status() : find_streams_of_feeds();
  if (!found.ok() || streams_of_feeds_.contains(key.name)) return found;
  is_in_use_ = true;
  return Status::invalid(
      fmt::format("another client has written the key {} in database {} of the target",
                  quoted(key.name, kQuotedBytes), databases_.at_target(key.db)));
}

}  // namespace holdfast
