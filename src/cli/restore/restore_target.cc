// See restore_target.h.
#include "cli/restore/restore_target.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/io/real_disk.h"
#include "base/text/plain_text.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/file_visitors.h"
#include "cli/import/bulk_sender.h"
#include "cli/key_scan.h"
#include "cli/shared_copy.h"
#include "cli/tool_output.h"
#include "node/child_server.h"
#include "node/info_reply.h"
#include "store/collection.h"
#include "store/rdb/rdb_key_command.h"

namespace holdfast {
namespace {

// Any other refusal counts as an empty list, because the user may lack the right.
Result<RespValue> ask_unless_passing(RespClient& server, const std::vector<std::string>& words) {
  Result<RespValue> answer = server.ask(words);
  const bool passes = answer.ok() && answer.value().status().code() == Code::kUnavailable;
  return passes ? answer.value().status() : answer;
}

// INFO leaves out a shard that the node does not serve yet, whereas DBSIZE is then refused.
Result<std::string> ask_keyspace(RespClient& primary) {
  const Result<RespValue> size = ask_unless_passing(primary, {"DBSIZE"});
  return size.ok() ? ask_whole_info(primary) : size.status();
}

// For check_allows(): the commands that restore a key.
std::vector<std::vector<std::string>> trial_writes(const std::string& key) {
  return {{"SET", key, "", "NX", "XX"}, {"RESTORE", key, "0", ""}};
}

}  // namespace

// --- connections ---

// Says which node leads which shard. It is empty if the user may not ask.
Result<std::string> RestoreTarget::ask_layout() {
  const Result<std::vector<ShardFinder::Found>> shards = finder_->find();
  if (shards.status().code() == Code::kDenied) return std::string();
  if (!shards.ok()) return as_passing(shards.status());
  std::string layout;
  for (const ShardFinder::Found& found : shards.value()) {
    layout += fmt::format("{} {}\n", found.shard, found.primary.to_string());
  }
  return layout;
}

Status RestoreTarget::open() {
  const Result<Credentials> credentials = server_.credentials();
  if (!credentials.ok()) return credentials.status();
  if (!finder_) finder_.emplace(server_, credentials.value());
  const Result<std::string> layout = ask_layout();
  const Result<std::vector<Address>> addresses =
      layout.ok() ? finder_->primaries() : layout.status();
  if (!addresses.ok()) return as_passing(addresses.status());
  layout_ = layout.value();
  primaries_.clear();
  for (const Address& address : addresses.value()) {
    auto client = std::make_unique<RespClient>(credentials.value());
    const Status connected = client->connect(address.host, address.port);
    if (!connected.ok()) return primary_lost(address, connected);
    client->wait_up_to(request_limit_s(BulkSender::kPatienceS, timeout_s_));
    if (const Status found = find_definitions(*client); !found.ok()) return found;
    primaries_.push_back(std::move(client));
  }
  RespClient& first = *primaries_.front();
  can_fail_over_ = can_fail_over_ || !layout_.starts_with("0 ") || members_of_group(first) > 0;
  const Result<RespValue> taken = first.ask({"CLIENT", "IMPORT-SOURCE", "ON"});
  if (!taken.ok()) return taken.status();
  takes_logs_ = !taken.value().error();
  return first.ask({"CLIENT", "IMPORT-SOURCE", "OFF"}).status();
}

Status RestoreTarget::find_definitions(RespClient& primary) {
  const Result<RespValue> feeds = ask_unless_passing(primary, {"FEED", "LIST"});
  const auto libraries = feeds.ok() ? ask_unless_passing(primary, {"FUNCTION", "LIST"}) : feeds;
  const auto indexes = libraries.ok() ? ask_unless_passing(primary, {"FT._LIST"}) : libraries;
  if (!indexes.ok()) return indexes.status();
  for (const RespValue& feed : feeds.value().elements) {
    has_.feeds.insert(feed.field("name").text);
    streams_.emplace(static_cast<uint64_t>(feed.field("db").number), feed.field("stream").text);
  }
  for (const RespValue& library : libraries.value().elements) {
    has_.libraries.insert(library.field("library_name").text);
  }
  for (const RespValue& name : indexes.value().elements) has_.indexes.insert(name.text);
  return {};
}

// A node runs a command without keys on the shards that it leads just then. So a shard that has
// changed hands during the step may have been missed, though no command has failed.
Status RestoreTarget::attempt(const Step& step) {
  Status status = open();
  if (status.ok()) status = step();
  if (!status.ok() || !can_fail_over_) return status;
  const Result<std::string> layout = ask_layout();
  if (!layout.ok() || layout.value().empty() || layout.value() == layout_) return layout.status();
  return Status::unavailable("a primary has changed");
}

Status RestoreTarget::persist(const Step& step) {
  wait_.emplace("the target", Wait::Terms{.seconds = timeout_s_});
  while (true) {
    const Status tried = attempt(step);
    const Status over = can_fail_over_ ? wait_->pause_after(tried) : tried;
    if (!over.ok() && over.code() != Code::kCorrupt) return Status::unavailable(over.message());
    if (!over.ok() || tried.ok()) return over;
    has_failed_ = true;
  }
}

ServerChoice RestoreTarget::primary() const {
  HF_ASSERT(!primaries_.empty());
  ServerChoice server = server_;
  server.host = primaries_.front()->address().host;
  server.port = primaries_.front()->address().port;
  return server;
}

// --- keys ---

Result<RestoreTarget::Counts> RestoreTarget::count() {
  Counts all;
  const Status counted = persist([&]() -> Status {
    all = {};
    for (const auto& primary : primaries_) {
      const Result<std::string> info = ask_keyspace(*primary);
      if (!info.ok()) return info.status();
      for (const std::string_view line : lines_of(info.value())) {
        if (!line.starts_with("db")) continue;
        all.keys += number_after(":keys=", line);
        all.expiring += number_after(",expires=", line);
      }
    }
    return {};
  });
  return counted.ok() ? Result<Counts>(all) : counted;
}

// Each primary gets a connection of its own, so that the others stay in database 0.
Status RestoreTarget::scan(const TakeKey& take) {
  constexpr size_t kKeysAtOnce = 1000;
  for (const auto& primary : primaries_) {
    const Result<std::string> info = ask_keyspace(*primary);
    RespClient client(primary->credentials());
    Status status = info.ok() ? client.connect(primary->address()) : info.status();
    if (!status.ok()) return status;
    client.wait_up_to(request_limit_s(BulkSender::kPatienceS, timeout_s_));
    for (const auto& each : keys_by_database(info.value())) {
      const auto db = static_cast<uint64_t>(each.first);
      const auto take_all = [&](const std::vector<std::string>& keys) {
        Status taken;
        for (const std::string& key : keys) {
          if (taken.ok() && !streams_.contains({db, key})) taken = take(db, key);
        }
        return taken;
      };
      if (status.ok() && db != 0) status = select_at_node(client, db);
      if (status.ok()) status = scan_keys(client, kKeysAtOnce, take_all);
    }
    if (!status.ok()) return status;
  }
  return {};
}

Status RestoreTarget::delete_keys(const std::function<bool(std::string_view key)>& goes) {
  ProgressLine progress;
  uint64_t deleted = 0;
  const auto note = [&](std::string_view, const RespValue& answer) {
    if (answer.number > 0) {
      ++deleted;
      note_progress();
    }
    if (progress.due()) ProgressLine::show(fmt::format("{} keys deleted", deleted));
    return with_context("UNLINK", answer.status());
  };
  return persist([&] {
    BulkSender sender(server(), timeout_s_, note);
    Status status = sender.connect();
    const auto unlink = [&](uint64_t db, std::string_view key) {
      return goes(key) ? sender.add(db, std::array<std::string_view, 2>{"UNLINK", key}) : Status();
    };
    if (status.ok()) status = scan(unlink);
    if (status.ok()) status = sender.finish();
    ProgressLine::clear();
    return status;
  });
}

// --- checks ---

// Each command must be a read, or have a wrong argument. A server looks at the user's rights and at
// its own state before the arguments, so the error tells whether the right command would have run.
Status RestoreTarget::check_allows(const std::vector<Words>& commands) {
  constexpr std::string_view kRefusals[] = {
      "NOPERM", "READONLY", "MISCONF", "NOREPLICAS", "LOADING", "BUSY ", "ERR unknown command"};
  for (const auto& primary : primaries_) {
    for (const Words& words : commands) {
      const Result<RespValue> answer = primary->ask(words);
      if (!answer.ok()) return primary_lost(primary->address(), answer.status());
      const std::string& text = answer.value().text;
      if (std::ranges::any_of(kRefusals, [&text](auto word) { return text.starts_with(word); })) {
        return with_context("the server refuses " + words[0], answer.value().status());
      }
    }
  }
  return {};
}

Status RestoreTarget::check_item(const RdbFile& file, RdbFile::Found found) {
  using Found = RdbFile::Found;
  constexpr uint64_t kMinBytesPerKey = 20;  // an object's header, and its place in a table
  if (found == Found::kFunctions) {
    return check_allows({{"FUNCTION", "LIST"}, {"FUNCTION", "LOAD", ""}});
  }
  if (found == Found::kIndex)
    return check_allows({{"FT._LIST"}, {"FT._CREATEIFNX", "", "", "", ""}});
  if (found != Found::kKey && found != Found::kLargeKey) return {};
  needs_select_ = needs_select_ || file.key().db != 0;
  sizes_.keys += kMinBytesPerKey + file.key().name.size();
  if (found == Found::kKey && !file.value().payload.empty()) {
    const std::string& value = file.value().payload;
    RdbKeyCommand command;  // It sends a string uncompressed.
    if (!command.make(file, true)) return Status::invalid("a string in the backup is damaged");
    const uint64_t bytes = command.words[command.words[0] == "SET" ? 2 : 3].size();
    sizes_.values += bytes;
    sizes_.largest = std::max(sizes_.largest, bytes);
    ObjectType type = {};
    if (!knows_documents_ && type_of_rdb(value, &type) && type >= ObjectType::kDocument) {
      return Status::invalid("the backup has JSON or Bloom filters, which the server cannot hold");
    }
  }
  return allows_any_key_ ? Status() : check_allows(trial_writes(file.key().name));
}

// The sizes are lower bounds, so that data which fits is not refused.
Status RestoreTarget::check_room() {
  uint64_t room = 0;
  bool limited = true, all_in_memory = true;
  for (const auto& primary : primaries_) {
    const Result<RespValue> info = primary->ask_ok({"INFO"});
    const Result<RespValue> bulk =
        info.ok() ? primary->ask({"CONFIG", "GET", "proto-max-bulk-len"}) : info;
    if (!bulk.ok()) return bulk.status();
    const uint64_t max_bytes = number_after("", bulk.value().field("proto-max-bulk-len").text);
    if (max_bytes != 0 && sizes_.largest > max_bytes) {
      return Status::invalid(fmt::format(
          "a value has {} bytes; raise the server's proto-max-bulk-len", sizes_.largest));
    }
    const uint64_t limit = number_after("\nmaxmemory:", info.value().text);
    room += limit;
    limited = limited && limit != 0;
    all_in_memory = all_in_memory && info_field(info.value().text, "engine") == "mem";
  }
  const uint64_t needed = sizes_.keys + (all_in_memory ? sizes_.values : 0);
  if (!limited || needed <= room) return {};
  return Status::invalid(
      fmt::format("the backup needs more than {} MB of memory; raise memory.limit", needed >> 20));
}

Status RestoreTarget::check_file(const std::string& path) {
  allows_any_key_ = check_allows(trial_writes("")).ok();  // Only the pattern * matches that name.
  const Result<RespValue> known = primaries_.front()->ask({"COMMAND", "INFO", "JSON.SET"});
  if (!known.ok()) return known.status();
  knows_documents_ = known.value().elements.empty() || known.value().elements[0].number >= 0;
  RealDisk disk;
  Status status = visit_rdb(disk, path, [this](const RdbFile& file, auto found, size_t bytes) {
    if (found != RdbFile::Found::kKey) sizes_.values += bytes;
    return check_item(file, found);
  });
  if (status.ok() && needs_select_) status = check_allows({{"SELECT", ""}});
  return status.ok() ? check_room() : status;
}

Status RestoreTarget::check_takes(const std::string& path) {
  const Sizes before = sizes_;
  return persist([&] {
    sizes_ = before;
    return check_file(path);
  });
}

Status RestoreTarget::check_clears(bool everything) {
  return persist([&] {
    std::vector<Words> trials = {{"SCAN", ""}};
    if (everything) trials = flush_commands(true);
    for (Words& words : trials) words.emplace_back("TRIAL");
    // UNLINK takes any argument, so it gets a key that nobody has.
    if (!everything && allows_any_key_) trials.push_back({"UNLINK", random_secret()});
    return check_allows(trials);
  });
}

// --- changes ---

std::vector<RestoreTarget::Words> RestoreTarget::flush_commands(bool with_keys) const {
  std::vector<Words> commands;
  for (const std::string& name : has_.indexes) commands.push_back({"FT._DROPINDEXIFX", name});
  if (!has_.libraries.empty()) commands.push_back({"FUNCTION", "FLUSH"});
  if (with_keys) commands.push_back({"FLUSHALL"});
  return commands;
}

Status RestoreTarget::run_everywhere(const std::vector<Words>& commands) {
  for (const auto& primary : primaries_) {
    for (const Words& words : commands) {
      if (const Result<RespValue> done = primary->ask_ok(words); !done.ok()) return done.status();
    }
  }
  return {};
}

Status RestoreTarget::flush(bool with_keys) {
  return persist([&] { return run_everywhere(flush_commands(with_keys)); });
}

Result<std::string> RestoreTarget::make(const std::vector<std::string>& feed) {
  std::vector<Words> commands = {
      {"FEED", "CREATE", feed[2], "MATCH", feed[3], "MAXLEN", feed[4], "VALUES", feed[5]}};
  if (feed[1] != "0") commands.insert(commands.begin(), {"SELECT", feed[1]});
  Status made;
  const Status tried = persist([&] {
    made = run_everywhere(commands);
    return made.code() == Code::kUnavailable ? made : Status();
  });
  return tried.ok() ? Result<std::string>(made.message()) : tried;
}

Result<std::vector<std::string>> RestoreTarget::changed_logins(const SharedState& state) {
  Result<std::vector<std::string>> lines = std::vector<std::string>();
  const Status tried =
      persist([&] { return (lines = login_changes(state, *primaries_.front())).status(); });
  return tried.ok() ? lines : tried;
}

Result<std::vector<std::string>> RestoreTarget::share(const SharedState& state) {
  Result<std::vector<std::string>> refused = std::vector<std::string>();
  const Status tried = persist([&] { return (refused = put_shared(state, primaries_)).status(); });
  return tried.ok() ? refused : tried;
}

}  // namespace holdfast
