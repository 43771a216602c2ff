// See import_target.h.
#include "cli/import/import_target.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/text/plain_text.h"
#include "base/text/quoted.h"
#include "cli/key_scan.h"
#include "cli/value_comparison.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"
#include "store/glob.h"

namespace holdfast {
namespace {

constexpr const char* kMarkerIsLost = "the target has lost this import's key";

// A payload begins with its type. Those of hashes whose fields expire are among the newest.
bool may_time_fields(const Backlog::Command& words) {
  constexpr uint8_t kFirstTimedHash = 22;
  if (words[0] == "RESTORE") return static_cast<uint8_t>(words[3][0]) >= kFirstTimedHash;
  return equals_ignoring_case(words[0], "hpexpireat") || equals_ignoring_case(words[0], "hsetex");
}

}  // namespace

// "db0:keys=3,expires=1,avg_ttl=0"
void KeyTotals::add(std::string_view info, int db) {
  const std::string_view line = info_field(info, "db" + std::to_string(db));
  keys += number_after("keys=", line);
  expiring += number_after("expires=", line);
}

void KeyTotals::subtract(const RespValue& time_left) {
  constexpr int64_t kNoSuchKey = -2;
  if (time_left.number != kNoSuchKey && keys > 0) --keys;
  if (time_left.number >= 0 && expiring > 0) --expiring;
}

Status ImportTarget::connect() {
  held_.clear();
  held_bytes_ = 0;
  taken_.clear();
  reserved_.reset();
  const ServerChoice before = std::exchange(primary_, finder_.at_primary(server_));
  if (watch_ && (primary_.host != before.host || primary_.port != before.port)) {
    read_watch(false);
    watch_.emplace(primary_);
  }
  auto client = connect_to(primary_);
  if (!client.ok()) return client.status();
  client_ = std::move(client.value());
  client_->wait_up_to(request_limit_s(BulkSender::kPatienceS, timeout_s_));
  client_->expect_replies_of(kLargestElement);
  selected_ = 0;
  const Result<RespValue> info = client_->ask_ok({"INFO"});
  if (!info.ok()) return info.status();
  if (info_field(info.value().text, "cluster_enabled") == "1" &&
      info_field(info.value().text, "holdfast_role") != "gateway") {
    return Status::invalid("the target is one node of a cluster; give the port of a gateway");
  }
  sender_.emplace(primary_, timeout_s_, [this](std::string_view key, const RespValue& answer) {
    return take_answer_ ? take_answer_(key, answer) : note_write(key, answer);
  });
  return sender_->connect();
}

bool ImportTarget::excludes(std::string_view key) const {
  return std::ranges::any_of(excluded_,
                             [key](const std::string& each) { return glob_match(each, key); });
}

Result<std::string> ImportTarget::read_info() {
  const Status flushed = flush();
  return flushed.ok() ? ask_whole_info(*client_) : flushed;
}

Result<uint64_t> ImportTarget::count_evicted() {
  const Result<std::string> info = read_info();
  if (!info.ok()) return info.status();
  return info_figure(info.value(), "evicted_keys");
}

Result<std::map<int, uint64_t>> ImportTarget::count_keys() {
  const Status flushed = flush();
  auto counts = flushed.ok() ? ask_databases(*client_, selected_) : flushed;
  if (!counts.ok() || databases_.only < 0) return counts;
  const uint64_t keys = counts.value()[databases_.at_target(databases_.only)];
  return std::map<int, uint64_t>{{databases_.only, keys}};
}

Result<KeyTotals> ImportTarget::count_totals() {
  const Result<std::string> info = read_info();
  if (!info.ok()) return info.status();
  KeyTotals totals;
  for (const auto& [db, keys] : keys_by_database(info.value())) {
    if (databases_.only < 0 || db == databases_.at_target(databases_.only)) {
      totals.add(info.value(), db);
    }
  }
  return totals;
}

Status ImportTarget::scan(const TakeKeysOf& take) {
  constexpr size_t kKeysAtOnce = 1000;
  const auto counts = count_keys();
  if (!counts.ok()) return counts.status();
  for (const auto& each : counts.value()) {
    const int db = each.first;
    if (const Status ready = client(db).status(); !ready.ok()) return ready;
    const Status scanned = scan_keys(*client_, kKeysAtOnce, [&](std::vector<std::string> keys) {
      std::erase(keys, kImportMarker);
      const Status taken = take(db, keys);
      return taken.ok() ? client(db).status() : taken;
    });
    if (!scanned.ok()) return scanned;
  }
  return {};
}

// --- the marker ---

Result<RespValue> ImportTarget::ask_marker(const char* command,
                                           std::vector<std::string> arguments) {
  if (const Status selected = select(databases_.first()); !selected.ok()) return selected;
  arguments.insert(arguments.begin(), {command, std::string(kImportMarker)});
  return client_->ask_ok(arguments);
}

Result<std::string> ImportTarget::marker() {
  const Result<RespValue> first = ask_marker("LINDEX", {"0"});
  if (!first.ok()) return first.status();
  return first.value().text;
}

Status ImportTarget::set_marker(const std::string& value) {
  if (value.empty()) return ask_marker("UNLINK", {}).status();
  const Result<std::string> before = marker();
  if (!before.ok()) return before.status();
  return (before.value().empty() ? ask_marker("RPUSH", {value}) : ask_marker("LSET", {"0", value}))
      .status();
}

Status ImportTarget::update_marker(const std::string& value) {
  const Status set = ask_marker("LSET", {"0", value}).status();
  return set.code() == Code::kInvalid ? Status() : set;
}

Status ImportTarget::load_ledger() {
  constexpr size_t kPagesAtOnce = 256;
  ledger_ = {};
  const Result<RespValue> announced = ask_marker("LINDEX", {"1"});
  if (!announced.ok()) return announced.status();
  earlier_writes_ = FirstWrite::read_all(announced.value().text);
  has_announced_ = !announced.value().text.empty();
  if (announced.value().number < 0) return ask_marker("RPUSHX", {""}).status();
  for (size_t first = 2;; first += kPagesAtOnce) {
    const Result<RespValue> pages =
        ask_marker("LRANGE", {std::to_string(first), std::to_string(first + kPagesAtOnce - 1)});
    if (!pages.ok()) return pages.status();
    if (pages.value().elements.empty()) return adopt_earlier_writes();
    for (const RespValue& page : pages.value().elements) ledger_.load(page.text);
  }
}

// Enters the keys that an interrupted import has written without learning of it. The values are
// read one by one, because those of other clients may be large.
Status ImportTarget::adopt_earlier_writes() {
  for (const FirstWrite& write : earlier_writes_) {
    if (!databases_.has(write.db) || has_brought(write.db, write.key)) continue;
    const Status selected = select(write.db);
    const Result<RespValue> dump = selected.ok() ? client_->ask_ok({"DUMP", write.key}) : selected;
    if (!dump.ok()) return dump.status();
    if (write.has_made(dump.value().text)) ledger_.add(write.db, write.key);
  }
  return {};
}

Status ImportTarget::announce(const std::string& first_writes) {
  if (!std::exchange(has_announced_, !first_writes.empty()) && !has_announced_) return {};
  const Status set = ask_marker("LSET", {"1", first_writes}).status();
  if (set.code() != Code::kInvalid) return set;
  const Result<std::string> head = marker();
  return head.ok() && head.value().empty() ? Status::unavailable(kMarkerIsLost) : set;
}

Status ImportTarget::append_pages(std::string_view records) {
  for (size_t at = 0; at < records.size(); at += Ledger::kPageBytes) {
    const Result<RespValue> length =
        ask_marker("RPUSHX", {std::string(records.substr(at, Ledger::kPageBytes))});
    if (!length.ok()) return length.status();
    if (length.value().number == 0) return Status::unavailable(kMarkerIsLost);
  }
  return {};
}

// A bloated ledger is written anew behind the old pages and a copy of the list's head. Until the
// old pages are cut off, that copy is read as records, which match no name.
// REQUIRES: no first write is under way.
Status ImportTarget::save_ledger() {
  Status status = append_pages(ledger_.take_news());
  if (!status.ok() || !ledger_.is_bloated()) return status;
  const Result<std::string> head = marker();
  const Result<RespValue> length =
      head.ok() ? ask_marker("RPUSHX", {head.value(), ""}) : head.status();
  if (!length.ok()) return length.status();
  const std::string first = std::to_string(length.value().number - 2);
  status = append_pages(ledger_.take_all());
  return status.ok() ? ask_marker("LTRIM", {first, "-1"}).status() : status;
}

Status ImportTarget::note_brought(int db, std::string_view name, bool is_brought) {
  HF_ASSERT(held_.empty());
  is_brought ? ledger_.add(db, name) : ledger_.remove(db, name);
  return save_ledger();
}

// This import's marker goes last, so that it can resume until then.
Status ImportTarget::delete_markers() {
  const auto counts = count_keys();
  if (!counts.ok()) return counts.status();
  for (const auto& [db, count] : counts.value()) {
    if (db == databases_.first()) continue;
    const Result<RespClient*> target = client(db);
    if (!target.ok()) return target.status();
    const Result<RespValue> deleted = target.value()->ask_ok({"DEL", std::string(kImportMarker)});
    if (!deleted.ok()) return deleted.status();
  }
  return set_marker({});
}

// --- keys ---

// Commands are held back, so that one announcement serves many of them.
Status ImportTarget::put(int db, std::span<const std::string_view> words) {
  constexpr size_t kMaxHeld = 4096, kMaxHeldBytes = 4 << 20;
  HF_ASSERT(databases_.wants(db, words[1]));
  HF_ASSERT(words[0] != "RESTORE" || words.back() == "REPLACE");
  if (db != held_db_) {
    if (const Status sent = send_held(); !sent.ok()) return sent;
    held_db_ = db;
  }
  held_[std::string(words[1])].assign(words.begin(), words.end());
  for (const std::string_view word : words) held_bytes_ += word.size();
  return held_.size() < kMaxHeld && held_bytes_ < kMaxHeldBytes ? Status() : send_held();
}

// The target works on these commands while the next ones gather.
Status ImportTarget::send_held() {
  if (held_.empty()) return {};
  Status status = settle();
  if (status.ok()) status = look_for_others(false);
  std::string first_writes;
  for (auto& [key, words] : held_) {
    if (words[0] == "UNLINK" || has_brought(held_db_, key)) continue;
    FirstWrite::of(held_db_, words).append_to(&first_writes);
    if (!may_overwrite(held_db_, key)) words[0] == "SET" ? words.push_back("NX") : words.pop_back();
  }
  if (status.ok()) status = announce(first_writes);
  sent_db_ = held_db_;
  std::vector<std::string_view> views;
  for (const auto& [key, words] : held_) {
    if (!status.ok() || (words[0] == "UNLINK" && !may_overwrite(sent_db_, key))) continue;
    has_timed_fields_ = has_timed_fields_ || may_time_fields(words);
    note_own_write(sent_db_, key, false);
    views.assign(words.begin(), words.end());
    status = sender_->add(databases_.at_target(sent_db_), views);
  }
  held_.clear();
  held_bytes_ = 0;
  return status;
}

// Only UNLINK answers with a number, and only SET NX with a null.
Status ImportTarget::note_write(std::string_view key, const RespValue& answer) {
  if (answer.type == '+') {
    ledger_.add(sent_db_, key);
  } else if (answer.type == ':') {
    ledger_.remove(sent_db_, key);
  } else if (!answer.error() || has_error_code(answer.text, {"BUSYKEY"})) {
    taken_.emplace_back(key);
  } else {
    return note_answer(key, answer);
  }
  return {};
}

// Waits for the commands that were sent, and saves what they have done. A key that was in the way
// may come from a write of an interrupted import that has arrived late.
Status ImportTarget::settle() {
  Status status = sender_->finish();
  if (status.ok() && !taken_.empty()) status = adopt_earlier_writes();
  if (status.ok()) status = save_ledger();
  for (const std::string& key : std::exchange(taken_, {})) {
    if (!status.ok() || has_brought(sent_db_, key)) continue;
    status = announce({});
    if (status.ok() && exact_) status = give_way({sent_db_, key});
    if (!status.ok()) break;
    return Status::invalid(
        fmt::format("another client has written the key {} to database {} of the target, and the "
                    "source has it too; delete it there, or add --exact to overwrite it",
                    quoted(key, kQuotedBytes), databases_.at_target(sent_db_)));
  }
  return status;
}

Status ImportTarget::flush() {
  const Status sent = send_held();
  return sent.ok() ? settle() : sent;
}

// No command that adds a piece can demand that its key be new. So a new key is taken with an empty
// string, which makes way in the transaction of the first piece.
Result<bool> ImportTarget::clear(const DbKey& key) {
  reserved_.reset();
  Status status = flush();
  if (!status.ok()) return status;
  if (has_brought(key.db, key.name)) {
    return run(key, std::vector<Backlog::Command>{{"UNLINK", key.name}});
  }
  status = put(key.db, std::vector<std::string_view>{"SET", key.name, ""});
  if (status.ok()) status = flush();
  if (!status.ok()) return status;
  reserved_ = key;
  return has_brought(key.db, key.name);
}

Result<bool> ImportTarget::run(const DbKey& key, std::span<const Backlog::Command> commands) {
  HF_ASSERT(databases_.wants(key.db, key.name));
  constexpr size_t kMaxInTransaction = 4096;  // whose answers fit into any socket's buffers
  Status ready = flush();
  if (ready.ok()) ready = look_for_others(false);
  if (!ready.ok()) return ready;
  if (!has_brought(key.db, key.name)) return false;
  std::vector<Backlog::Command> first_piece;
  if (reserved_ == key) {
    reserved_.reset();
    first_piece.push_back({"UNLINK", key.name});
    first_piece.insert(first_piece.end(), commands.begin(), commands.end());
    commands = first_piece;
  }
  while (!commands.empty()) {
    const auto some = commands.first(std::min(commands.size(), kMaxInTransaction));
    commands = commands.subspan(some.size());
    note_transaction(key.db, key.name, some);
    const Result<RespValue> answer = sender_->run(databases_.at_target(key.db), key.name, some);
    const Status noted = answer.ok() ? note_answer(key.name, answer.value()) : answer.status();
    if (!noted.ok()) return noted;
    if (answer.value().error()) return false;
  }
  return true;
}

Status ImportTarget::run_each(int db, const Transactions& transactions, BulkSender::OnAnswer take) {
  Status status = flush();
  if (status.ok()) status = look_for_others(false);
  take_answer_ = std::move(take);
  for (const auto& [key, commands] : transactions) {
    if (!status.ok()) break;
    HF_ASSERT(has_brought(db, key));
    note_transaction(db, key, commands);
    status = sender_->add(databases_.at_target(db), key, commands);
  }
  if (status.ok()) status = sender_->finish();
  take_answer_ = nullptr;
  return status;
}

void ImportTarget::note_transaction(int db, const std::string& key,
                                    std::span<const Backlog::Command> commands) {
  has_timed_fields_ = has_timed_fields_ || std::ranges::any_of(commands, may_time_fields);
  note_own_write(db, key, true);
}

Status ImportTarget::select(int db) {
  db = databases_.at_target(db);
  return std::exchange(selected_, db) == db ? Status() : select_database(*client_, db);
}

Result<RespClient*> ImportTarget::client(int db) {
  Status status = flush();
  if (status.ok()) status = select(db);
  if (!status.ok()) return status;
  return client_.get();
}

// A value that is refused does not stop the others; the last comparison finds its key.
Status ImportTarget::note_answer(std::string_view key, const RespValue& answer) {
  if (!answer.error()) return {};
  if (!has_error_code(answer.text, {"ERR", "WRONGTYPE", "NOGROUP", "BUSYGROUP"})) {
    return with_context("the target refused " + quoted(key, kQuotedBytes), answer.status());
  }
  note_refusal(key, "refused with " + answer.text);
  return {};
}

void ImportTarget::note_refusal(std::string_view key, std::string why) {
  constexpr size_t kMaxRefusals = 1000;
  if (refusals_.size() < kMaxRefusals) refusals_[std::string(key)] = std::move(why);
}

std::string ImportTarget::refusal_of(const std::string& key) const {
  const auto found = refusals_.find(key);
  return found == refusals_.end() ? std::string() : found->second;
}

}  // namespace holdfast
