// `holdfast import` from files: see import_command.h.

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "base/clock.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/backup/aof_files.h"
#include "cli/backup/moment.h"
#include "cli/import/bulk_sender.h"
#include "cli/import/import_command.h"
#include "cli/import/import_report.h"
#include "cli/notice.h"
#include "cli/server_url.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "resp/protocol/errors.h"
#include "resp/protocol/parser.h"
#include "script/functions.h"
#include "store/effects/entry_text.h"
#include "store/glob.h"
#include "store/key.h"
#include "store/rdb/rdb_file.h"
#include "store/rdb/rdb_key_command.h"

namespace holdfast {
namespace {

constexpr size_t kReadBytes = 1 << 20;
constexpr size_t kMostCommandBytes = 512 << 20;  // what servers take by default
constexpr int64_t kAbsentKeyMs = -2;             // as PEXPIRETIME says it

bool is_passing_refusal(const RespValue& answer) {
  return answer.status().code() == Code::kUnavailable;
}

// The code is never kInvalid, which would blame the file.
Status refusal_of(std::string_view key, const RespValue& answer) {
  return {is_passing_refusal(answer) ? Code::kUnavailable : Code::kIo,
          "the server refused " + quoted(key, kQuotedBytes) + ": " + answer.text};
}

class Import {
 public:
  // With a `place`, the import is resumable.
  explicit Import(const ImportCommand& command, ImportPlace* place = nullptr)
      : command_(command),
        place_(place),
        sender_(command.server, command.live.timeout_s(),
                [this](std::string_view key, const RespValue& answer) {
                  return answered(key, answer);
                }) {
    if (place != nullptr) report_ = place->report;
    if (!command.leaves_notice) return;
    std::vector<std::string> repeat_with;
    if (!command.replace && !command.missing) repeat_with = {"--missing"};
    notice_.emplace(command.server, Notice::kImport, command.path, repeat_with);
  }

  // After an error, the report counts only the keys that the server has confirmed.
  Status run();
  const ImportReport& report() const { return report_; }
  const std::string& path() const { return path_; }
  double seconds() const { return to_seconds(clock_.mono() - begun_at_); }

 private:
  Status take_files();
  Status open(const std::string& path, bool last);
  Result<bool> read_more();
  Status take_file(bool last);
  Status take_keys(bool last);
  Status settle();
  Status end_keys();
  Status keep_order();
  Status take_commands(bool last);
  bool is_later(std::string_view note) const;
  Status take(RdbFile::Found found);
  Status put_definitions();
  Status put_library(const std::string& code);
  Status put_index(const std::vector<std::string>& create);
  Status take_key(bool large);
  Status put_key();
  Result<bool> fails_with(std::string_view error, const std::vector<RdbPiece::Command>& commands);
  Result<bool> takes_pieces(const std::string& staged);
  Result<bool> is_in_feed(std::string_view name);
  Status begin_large_key();
  Status put_piece(bool last);
  Status end_large_key();
  Status give_up_large_key(const std::string& why);
  Result<RespValue> run_on_key(const std::vector<RdbPiece::Command>& commands);
  uint64_t target_db() const { return command_.db >= 0 ? 0 : file_.key().db; }
  Status answered(std::string_view key, const RespValue& answer);
  void tell_progress();

  const ImportCommand command_;
  ImportPlace* const place_;
  std::string path_;  // that is being read
  BulkSender sender_;
  mutable RealClock clock_;
  const MonoTime begun_at_ = clock_.mono();
  ProgressLine progress_;
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> opened_{nullptr, std::fclose};
  int fd_ = STDIN_FILENO;
  uint64_t size_ = 0;  // 0: not known
  RdbFile file_;
  std::string buffer_;
  size_t taken_ = 0;  // of the buffer
  uint64_t read_ = 0;
  uint64_t left_ = UINT64_MAX;  // that may be read of this file
  RdbKeyCommand key_;
  uint64_t keys_read_ = 0;      // with those that are passed over
  uint64_t settled_bytes_ = 0;  // that were read when the place was last noted
  uint64_t unanswered_ = 0;     // keys of the report
  std::string staged_;          // the name under which the current key grows; empty: it does not
  int64_t staged_until_ms_ = kAbsentKeyMs;  // its expiry time, by which it is recognized
  bool in_order_ = false;
  std::vector<std::string> library_codes_;                          // of the current file
  std::map<std::string, std::vector<std::string>> index_commands_;  // likewise, by name
  std::set<std::string> seen_;  // Each primary of a cluster saves the same libraries and indexes.
  ImportReport report_;
  std::optional<NoticeKeeper> notice_;
};

Status Import::open(const std::string& path, bool last) {
  path_ = path;
  buffer_.clear();
  taken_ = 0;
  fd_ = STDIN_FILENO;
  if (path == "-") return {};
  // Without O_NONBLOCK, this would wait in silence for the writer of a named pipe.
  fd_ = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  if (fd_ < 0) return Status::from_errno("open " + path, errno);
  opened_.reset(::fdopen(fd_, "r"));
  std::error_code error;
  const auto size = std::filesystem::file_size(path, error);
  size_ = error ? 0 : read_ + size;
  left_ = last ? command_.log_bytes : UINT64_MAX;
  return {};
}

// A value larger than the buffer makes it twice as large, so that no byte is looked at too often.
// Returns false at the end of the file.
Result<bool> Import::read_more() {
  constexpr int kPollMs = 500;
  buffer_.erase(0, std::exchange(taken_, 0));
  const size_t before = buffer_.size();
  const size_t more = std::min<uint64_t>(left_, std::max(kReadBytes, before));
  buffer_.resize(before + more);
  Wait wait("more input", {.seconds = command_.live.timeout_s()});
  size_t got = 0;
  while (got < more) {
    pollfd input{.fd = fd_, .events = POLLIN, .revents = 0};
    const bool has_input = ::poll(&input, 1, kPollMs) > 0;
    const Status waited = wait.note(
        has_input ? Status() : Status::unavailable("nothing is sent, and the input is still open"));
    if (!waited.ok()) return waited;
    if (!has_input) continue;
    const ssize_t bytes = ::read(fd_, buffer_.data() + before + got, more - got);
    if (bytes < 0) return Status::from_errno("read", errno);
    if (bytes == 0) break;
    got += static_cast<size_t>(bytes);
  }
  buffer_.resize(before + got);
  read_ += got;
  left_ -= got;
  return got > 0;
}

// What people take for a file of Redis.
Status what_else(std::string_view begin) {
  if (begin.empty()) return Status::invalid("the file is empty");
  if (begin.starts_with("\x1f\x8b") || begin.starts_with("\x28\xb5\x2f\xfd")) {
    return Status::invalid(
        "the file is compressed; pipe it through zcat or zstdcat into 'holdfast import -'");
  }
  return Status::invalid("this is neither an RDB file nor an append-only file of Redis");
}

Status Import::run() {
  const Status done = take_files();
  // A server that is out of reach would only make the tool wait again.
  const bool is_reached =
      done.code() != Code::kUnavailable || done.message().contains(errors::kOutOfMemory);
  if (!staged_.empty() && is_reached) (void)run_on_key({{"UNLINK", staged_}});
  report_.keys -= unanswered_;
  if (command_.missing) {
    if (auto there = report_.left_out.extract(std::string(kAlreadyThere)))
      report_.kept = there.mapped();
  }
  if (done.ok() && notice_) notice_->finish();
  if (place_ == nullptr) return done;
  place_->has_failed = place_->has_failed || !done.ok();
  place_->confirmed = std::max(place_->confirmed, report_.keys);
  place_->read_bytes = std::max(place_->read_bytes, read_);
  return done;
}

Status Import::take_files() {
  std::vector<std::string> paths = command_.more_paths, files;
  paths.insert(paths.begin(), command_.path);
  for (const std::string& path : paths) {
    path_ = path;
    const auto found = files_of_redis(path);
    if (!found.ok()) return found.status();
    if (path != "-" && ::access(path.c_str(), R_OK) != 0) return Status::from_errno("open", errno);
    files.insert(files.end(), found.value().begin(), found.value().end());
  }
  if (!command_.check) {
    if (const Status connected = sender_.connect(); !connected.ok()) return connected;
  }
  for (const std::string& file : files) {
    const bool last = paths.size() > 1 || &file == &files.back();
    Status taken = open(file, last);
    if (taken.ok()) taken = take_file(last);
    if (!taken.ok()) return taken;
  }
  if (!command_.then.empty()) {
    buffer_ = command_.then;
    taken_ = left_ = 0;
    if (const Status taken = take_commands(false); !taken.ok()) return taken;
  }
  const Result<uint64_t> evicted = sender_.count_evicted();
  if (evicted.ok()) report_.evicted = evicted.value();
  return evicted.status();
}

Status Import::take_file(bool last) {
  file_ = {};
  if (const Result<bool> more = read_more(); !more.ok()) return more.status();
  if (RdbFile::begins(buffer_)) {
    if (const Status taken = take_keys(last); !taken.ok()) return taken;
    // Redis, too, looks at nothing behind the end of a dump: tools add line feeds.
    if (!file_.is_base()) return {};
    const Result<bool> more = taken_ == buffer_.size() ? read_more() : true;
    return more.ok() && more.value() ? take_commands(last) : more.status();
  }
  // An increment may be empty.
  if (buffer_.starts_with('*') || buffer_.starts_with('#') || (in_order_ && buffer_.empty())) {
    return take_commands(last);
  }
  return what_else(buffer_);
}

Status Import::take_keys(bool last) {
  while (true) {
    std::string_view input = std::string_view(buffer_).substr(taken_);
    const Result<RdbFile::Found> found = file_.next(&input);
    taken_ = buffer_.size() - input.size();
    if (!found.ok()) return found.status();
    report_.foreign_indexes = report_.foreign_indexes || file_.has_foreign_indexes();
    if (found.value() == RdbFile::Found::kEnd) return end_keys();
    if (found.value() == RdbFile::Found::kNothing) {
      const Result<bool> more = read_more();
      if (!more.ok()) return more.status();
      if (!more.value()) return Status::corrupt("the file ends too early: a part of it is missing");
      continue;
    }
    Status taken;
    if (!last || file_.is_base()) taken = keep_order();
    if (taken.ok()) taken = take(found.value());
    if (!taken.ok()) return taken;
  }
}

// Waits for the answers to all keys so far, so that another attempt can begin behind them.
Status Import::settle() {
  if (place_ == nullptr) return {};
  if (const Status finished = sender_.finish(); !finished.ok()) return finished;
  HF_ASSERT(unanswered_ == 0 && keys_read_ >= place_->settled);
  place_->settled = keys_read_;
  place_->report = report_;
  settled_bytes_ = read_;
  return {};
}

Status Import::end_keys() {
  if (const Status settled = settle(); !settled.ok()) return settled;
  if (place_ != nullptr && place_->has_failed && place_->there_before) {
    NameTally& there = report_.left_out[std::string(kAlreadyThere)];
    if (there.count > place_->there_before->count) {
      report_.keys += there.count - place_->there_before->count;
      there = *place_->there_before;
    }
    if (there.count == 0) report_.left_out.erase(std::string(kAlreadyThere));
  }
  return put_definitions();
}

// Commands follow, or have come: they are about what the file says, and nothing else.
Status Import::keep_order() {
  if (!command_.more_paths.empty()) {
    return Status::invalid("an append-only file cannot go with other files; name only RDB files");
  }
  if (std::exchange(in_order_, true) || command_.check) return {};
  if (command_.db >= 0)
    return Status::invalid("--db works only with an RDB file, not with an append-only file");
  return sender_.keep_order();
}

Status Import::take_commands(bool last) {
  if (const Status kept = keep_order(); !kept.ok()) return kept;
  if (notice_) notice_->begin();
  RequestParser parser;
  std::vector<std::string_view> words;
  while (true) {
    const std::string_view input = std::string_view(buffer_).substr(taken_);
    const size_t line_end = input.find('\n');
    if (input.starts_with('#') && line_end != std::string_view::npos) {
      if (is_later(input.substr(0, line_end))) return {};
      taken_ += line_end + 1;
      continue;
    }
    if (!input.empty() && !input.starts_with('*') && !input.starts_with('#')) {
      return Status::corrupt("after its first " + std::to_string(report_.commands) +
                             " commands, the file has something that is not a command");
    }
    size_t end = 0;
    words.clear();
    const auto outcome = parser.parse(input, &end, &words, {.max_bulk_bytes = UINT32_MAX});
    if (outcome == RequestParser::Outcome::kError) return Status::corrupt(parser.error());
    if (outcome == RequestParser::Outcome::kIncomplete) {
      parser.reset();
      const Result<bool> more = read_more();
      if (!more.ok()) return more.status();
      if (more.value()) continue;
      report_.cut_off = buffer_.size();
      return last || report_.cut_off == 0
                 ? Status()
                 : Status::corrupt("the file ends in the middle of a command");
    }
    taken_ += end;
    if (++report_.commands % 1024 == 0) tell_progress();
    if (command_.check) continue;
    const std::string_view key = words[words.size() > 1 ? 1 : 0];
    if (const Status sent = sender_.add_as_it_is(input.substr(0, end), key); !sent.ok())
      return sent;
  }
}

// "#TS:SECONDS" of a Redis, "#AT:EPOCH:SEQ:CRC:MS" of a backup: what follows it is of that time.
bool Import::is_later(std::string_view note) const {
  if (note.ends_with('\r')) note.remove_suffix(1);
  const std::string_view last = note.substr(note.rfind(':') + 1);
  int64_t time = 0;
  if (parse_number(last, &time) != std::errc()) return false;
  if (note.starts_with("#TS:")) return time * 1000 > command_.to_ms;
  LogPosition at;
  constexpr size_t kName = 4;
  if (!note.starts_with("#AT:") ||
      !parse_position(note.substr(kName, note.size() - last.size() - 1 - kName), &at)) {
    return false;
  }
  return time > command_.to_ms || at.seq > command_.to_entry;
}

Status Import::take(RdbFile::Found found) {
  using Found = RdbFile::Found;
  if (notice_) notice_->begin();
  if (found == Found::kKey || found == Found::kLargeKey) return take_key(found == Found::kLargeKey);
  if (found == Found::kFunctions) {
    if (seen_.insert(file_.value().payload).second) library_codes_.push_back(file_.value().payload);
  } else if (found != Found::kIndex) {
    return put_piece(found == Found::kLastPiece);
  } else if (command_.indexes && command_.db <= 0 && seen_.insert(file_.value().payload).second) {
    const std::vector<std::string_view> words = index_command(file_);
    index_commands_.try_emplace(std::string(words[1]), words.begin(), words.end());
  }
  return {};
}

// Libraries and indexes go before the commands of an append-only log, which may change them.
Status Import::put_definitions() {
  report_.libraries += library_codes_.size();
  report_.indexes += index_commands_.size();
  Status status;
  for (const std::string& code : std::exchange(library_codes_, {})) {
    if (status.ok() && !command_.check) status = put_library(code);
  }
  for (const auto& [name, create] : std::exchange(index_commands_, {})) {
    if (status.ok() && !command_.check) status = put_index(create);
  }
  return status;
}

Status Import::put_library(const std::string& code) {
  std::vector<std::string> words = {"FUNCTION", "LOAD"};
  if (command_.replace || command_.replace_libraries || in_order_) words.emplace_back("REPLACE");
  words.push_back(code);
  const Result<RespValue> answer = sender_.run_everywhere(words);
  if (!answer.ok() || !answer.value().error()) return answer.status();
  --report_.libraries;
  std::string name, error;
  std::string_view body;
  if (!read_library_header(code, &name, &body, &error)) name = words[0];
  const std::string& text = answer.value().text;
  if (!text.starts_with("ERR ")) return refusal_of(name, answer.value());
  if (!text.ends_with("already exists")) {
    report_.leave_out("refused with " + text, name);
  } else if (text.starts_with("ERR Library ")) {
    const Result<RespValue> there = sender_.run_everywhere({"FUNCTION", "LIST", "WITHCODE"});
    if (!there.ok()) return there.status();
    const auto is_same = [&](const auto& one) { return one.field("library_code").text == code; };
    if (std::ranges::none_of(there.value().elements, is_same))
      report_.leave_out(kAlreadyThere, name);
  } else {
    report_.leave_out("a library that clashes with one on the server (" + text +
                          "; FUNCTION DELETE removes the other)",
                      name);
  }
  return {};
}

// The first `create` leaves an existing index alone, but shows that the server takes the new one.
Status Import::put_index(const std::vector<std::string>& create) {
  const std::string& name = create[1];
  const Result<RespValue> list = sender_.run_everywhere({"FT._LIST"});
  const Result<RespValue> info = list.ok() ? sender_.run_everywhere({"FT.INFO", name}) : list;
  if (!info.ok()) return info.status();
  const bool exists =  // FT._LIST leaves out aliases.
      std::ranges::count(list.value().elements, name, &RespValue::text) > 0 ||
      !info.value().error();
  std::vector<std::vector<std::string>> steps = {create};
  if (command_.replace) {
    steps.push_back({"FT._DROPINDEXIFX", name});
    steps.push_back(create);
  } else if (exists) {
    report_.kept_indexes.push_back(quoted(name, kQuotedBytes));
  }
  for (const std::vector<std::string>& words : steps) {
    const Result<RespValue> answer = sender_.run_everywhere(words);
    if (!answer.ok()) return answer.status();
    if (!answer.value().error()) continue;
    if (is_passing_refusal(answer.value())) return refusal_of(name, answer.value());
    const std::string& text = answer.value().text;
    report_.leave_out(text.starts_with("ERR unknown command")
                          ? "an index, which this server cannot have"
                          : "an index, refused with " + text,
                      name);
    --report_.indexes;
    break;
  }
  return {};
}

Status Import::take_key(bool large) {
  constexpr uint64_t kUnsettledBytes = 4 * kReadBytes;
  const RdbFile::Key& key = file_.key();
  file_.want(RdbPiece::Wanted::kNothing);
  const bool is_settled = place_ != nullptr && keys_read_ < place_->settled;
  if (!is_settled && (large || read_ - settled_bytes_ >= kUnsettledBytes)) {
    if (const Status settled = settle(); !settled.ok()) return settled;
  }
  ++keys_read_;
  if (is_settled) return {};
  if (command_.db >= 0 && key.db != static_cast<uint64_t>(command_.db)) return {};
  if (command_.passed_over.contains({key.db, key.name})) return {};
  const std::string& payload = file_.value().payload;
  if (payload.empty() && !large) {
    report_.leave_out(file_.value().foreign, key.name);
  } else if (!in_order_ && key.expire_at_ms != 0 && key.expire_at_ms <= clock_.wall_ms()) {
    ++report_.expired;
  } else if (payload.size() > kMostCommandBytes) {
    report_.leave_out("too large to send in one command", key.name);
  } else if (large && !command_.check) {
    return begin_large_key();
  } else {
    if (++report_.keys % 1024 == 0) tell_progress();
    if (!command_.check) return put_key();
  }
  return {};
}

Status Import::put_key() {
  if (!in_order_) ++unanswered_;
  key_.documents_as_strings = command_.json_as_strings;
  if (!key_.make(file_, command_.replace)) {
    return Status::corrupt("the value of " + quoted(file_.key().name, kQuotedBytes) +
                           " is not a valid string");
  }
  return sender_.add(target_db(), key_.words);
}

// --- a large key, which goes in pieces ---
//
// The value grows under another name in the key's slot, and gets its own only when it is whole. So
// it appears at once, as a small one does. What a crash leaves of it expires, unless a repetition
// removes it first. Only where a feed would have to copy the whole value for that rename does it
// grow under its own name, marked as incomplete.

// Indexes and feeds choose keys by their beginnings, so the name should not begin as the key does.
// A user's key patterns may demand that, though.
std::string staging_name(std::string_view key, bool begins_as_key) {
  const SlotId slot = slot_of(key);
  for (uint64_t number = 0;; ++number) {
    std::string name = begins_as_key ? fmt::format("{}:holdfast:loading:{}", key, number)
                                     : fmt::format("holdfast:loading:{}:{}", number, key);
    if (slot_of(name) == slot) return name;
  }
}

// An answer that begins with ERR is about the commands. Any other error ends the import.
Result<RespValue> Import::run_on_key(const std::vector<RdbPiece::Command>& commands) {
  const std::string& key = file_.key().name;
  Result<RespValue> answer = sender_.run(target_db(), key, commands);
  if (!answer.ok() || !answer.value().error() || answer.value().text.starts_with("ERR ")) {
    return answer;
  }
  return refusal_of(key, answer.value());
}

Result<bool> Import::fails_with(std::string_view error,
                                const std::vector<RdbPiece::Command>& commands) {
  const std::string& key = file_.key().name;
  const Result<RespValue> answer = sender_.run(target_db(), key, commands);
  if (!answer.ok()) return answer.status();
  if (is_passing_refusal(answer.value())) return refusal_of(key, answer.value());
  return answer.value().text.starts_with(error);
}

// Whether pieces give the same as the whole value does, and the user may send them.
Result<bool> Import::takes_pieces(const std::string& staged) {
  const std::string& key = file_.key().name;
  // Only a server that knows the option gets as far as the payload.
  Result<bool> knows =
      fails_with("ERR DUMP payload", {{"EXISTS", key}, {"RESTORE", staged, "0", "", "ADDGROUPS"}});
  if (!knows.ok() || !knows.value()) return knows;
  // Rights are checked as commands are queued. The last one keeps the transaction from running.
  return fails_with("ERR wrong number", {{"UNLINK", staged},
                                         {"RPUSH", staged, ""},
                                         {"SADD", staged, ""},
                                         {"ZADD", staged, "0", ""},
                                         {"HSET", staged, "", ""},
                                         {"HPEXPIREAT", staged, "0", "FIELDS", "1", ""},
                                         {"XADD", staged, "*", "", ""},
                                         {"XSETID", staged, "0"},
                                         {"PEXPIRE", staged, "0"},
                                         {"PEXPIREAT", staged, "0"},
                                         {"PEXPIRETIME", key},
                                         {"PERSIST", staged},
                                         {command_.replace ? "RENAME" : "RENAMENX", staged, key},
                                         {"EXISTS"}});
}

// For a rename, the feeds of all databases count. A server that does not tell is taken to have
// none.
Result<bool> Import::is_in_feed(std::string_view name) {
  const std::vector<RdbPiece::Command> list = {{"FEED", "LIST"}};
  const Result<RespValue> feeds = sender_.run(target_db(), name, list);
  if (!feeds.ok()) return feeds.status();
  return std::ranges::any_of(feeds.value().elements, [&](const RespValue& feed) {
    return glob_match(feed.field("match").text, name);
  });
}

Status Import::begin_large_key() {
  const std::string& key = file_.key().name;
  std::string staged = staging_name(key, false);
  Result<bool> is_exact = takes_pieces(staged);
  if (is_exact.ok() && !is_exact.value()) {
    staged = staging_name(key, true);
    is_exact = takes_pieces(staged);
  }
  if (!is_exact.ok()) return is_exact.status();
  if (!is_exact.value() && file_.want_whole(kMostCommandBytes)) {
    --keys_read_;  // The key comes again.
    return {};
  }
  Result<RespValue> expiry = run_on_key({{"UNLINK", staged}, {"PEXPIRETIME", key}});
  Result<bool> in_place = is_in_feed(key);
  if (in_place.ok() && !in_place.value()) in_place = is_in_feed(staged);
  if (!in_place.ok()) return in_place.status();
  if (in_place.value()) staged = key;
  if (expiry.ok() &&
      (expiry.value().number == kIncompleteKeyMs || (staged == key && command_.replace))) {
    expiry = run_on_key({{"UNLINK", key}, {"PEXPIRETIME", key}});
  }
  if (!expiry.ok()) return expiry.status();
  if (expiry.value().error()) {
    report_.leave_out("refused with " + expiry.value().text, key);
  } else if (expiry.value().number != kAbsentKeyMs && !command_.replace) {
    report_.leave_out(kAlreadyThere, key);
  } else {
    file_.want(is_exact.value() ? RdbPiece::Wanted::kExact : RdbPiece::Wanted::kStandard);
    staged_ = std::move(staged);
    staged_until_ms_ = kAbsentKeyMs;
  }
  return {};
}

// If the value is evicted or deleted between two pieces, it comes back without its expiry time. It
// is absent after a piece only if it is a hash whose fields have all expired.
Status Import::put_piece(bool last) {
  constexpr const char* kDayMs = "86400000";
  if (staged_.empty()) return {};
  if (file_.piece().damaged) return give_up_large_key("damaged");
  std::vector<RdbPiece::Command> commands = file_.piece().commands;
  if (last && file_.key().expire_at_ms != 0) {
    HF_ASSERT(commands.back()[0] == "PEXPIREAT");
    commands.pop_back();
  }
  for (RdbPiece::Command& words : commands) words[words[0] == "XGROUP" ? 2 : 1] = staged_;
  const bool has_elements = !commands.empty();
  if (staged_until_ms_ == kAbsentKeyMs) {
    commands.push_back(
        staged_ == file_.key().name
            ? RdbPiece::Command{"PEXPIREAT", staged_, std::to_string(kIncompleteKeyMs)}
            : RdbPiece::Command{"PEXPIRE", staged_, kDayMs});
  }
  // A lone command stays out of a transaction, so that it can read its pages in turns.
  const bool is_lone = commands.size() == 1;
  const RdbPiece::Command question = {"PEXPIRETIME", staged_};
  if (!is_lone) commands.push_back(question);
  Result<RespValue> answer = run_on_key(commands);
  if (is_lone && answer.ok() && !answer.value().error()) answer = run_on_key({question});
  if (!answer.ok()) return answer.status();
  if (answer.value().error()) return give_up_large_key("refused with " + answer.value().text);
  const int64_t until_ms = answer.value().number;
  const int64_t before_ms = std::exchange(staged_until_ms_, until_ms);
  if (before_ms != kAbsentKeyMs && until_ms != before_ms &&
      (until_ms != kAbsentKeyMs || !has_elements || is_lone)) {
    return give_up_large_key("evicted or deleted while it was being sent");
  }
  tell_progress();
  return last ? end_large_key() : Status();
}

// Within a transaction, the rename would copy the value while the shard is being copied. The last
// command finds something to delete only if another client has taken the key meanwhile.
Status Import::end_large_key() {
  const RdbFile::Key& key = file_.key();
  const bool is_renamed = staged_ != key.name;
  Result<RespValue> answer =
      run_on_key({key.expire_at_ms == 0
                      ? RdbPiece::Command{"PERSIST", staged_}
                      : RdbPiece::Command{"PEXPIREAT", staged_, std::to_string(key.expire_at_ms)}});
  for (const RdbPiece::Command& next :
       {RdbPiece::Command{command_.replace ? "RENAME" : "RENAMENX", staged_, key.name},
        RdbPiece::Command{"UNLINK", staged_}}) {
    if (is_renamed && answer.ok() && !answer.value().error()) answer = run_on_key({next});
  }
  if (!answer.ok()) return answer.status();
  if (answer.value().error()) {
    const bool is_due = key.expire_at_ms != 0 && key.expire_at_ms <= clock_.wall_ms();
    if (!is_due && staged_until_ms_ != kAbsentKeyMs) {
      return give_up_large_key("refused with " + answer.value().text);
    }
    ++report_.expired;
  } else if (is_renamed && answer.value().number != 0) {
    report_.leave_out(kAlreadyThere, key.name);
  } else {
    ++report_.keys;
    if (file_.piece().inexact) ++report_.inexact;
  }
  staged_.clear();
  return settle();
}

Status Import::give_up_large_key(const std::string& why) {
  const std::string& key = file_.key().name;
  const Result<RespValue> deleted = run_on_key({{"UNLINK", std::exchange(staged_, {})}});
  if (!deleted.ok()) return deleted.status();
  if (deleted.value().error()) return refusal_of(key, deleted.value());
  file_.want(RdbPiece::Wanted::kNothing);
  report_.leave_out(why, key);
  return {};
}

// --- answers and progress ---

Status Import::answered(std::string_view key, const RespValue& answer) {
  const std::string& text = answer.text;
  if (in_order_) {
    // Of what the server cannot do now, there will be more.
    const bool final = text.starts_with("ERR ") || text.starts_with("WRONGTYPE");
    for (const RespValue& part : answer.elements) {  // of EXEC
      if (const Status taken = answered(key, part); !taken.ok()) return taken;
    }
    if (!answer.error()) return {};
    if (!final) return refusal_of(key, answer);
    report_.leave_out("refused with " + text, key);
    return {};
  }
  --unanswered_;
  const bool not_set = answer.type == '$' && answer.number < 0;
  if (not_set || text.starts_with("BUSYKEY")) {
    report_.leave_out(kAlreadyThere, key);
  } else if (text.starts_with("ERR Bad data format")) {
    report_.leave_out(
        "damaged, or in a form that this server does not read (for Valkey, see export "
        "--for-valkey)",
        key);
  } else if (!answer.error()) {
    return {};
  } else {
    --report_.keys;
    return refusal_of(key, answer);
  }
  --report_.keys;
  return {};
}

void Import::tell_progress() {
  if (!progress_.due()) return;
  std::string line =
      fmt::format("{} keys, {:.0f}/s", report_.keys, static_cast<double>(report_.keys) / seconds());
  if (size_ != 0 && read_ != 0) {
    const double part = static_cast<double>(read_) / static_cast<double>(size_);
    line += fmt::format(", {:.0f} %, {:.0f} s left ", 100 * part, seconds() * (1 - part) / part);
  }
  ProgressLine::show(line);
}

}  // namespace

Result<ImportReport> resume_import(const ImportCommand& command, ImportPlace* place) {
  HF_ASSERT(command.more_paths.empty() && !command.check);
  Import import(command, place);
  const Status done = import.run();
  ProgressLine::clear();
  return done.ok() ? Result<ImportReport>(import.report()) : done;
}

ExitCode run_import(const ImportCommand& given) {
  if (ServerUrl::is_meant(given.path)) {
    return run_live_import(given.path, static_cast<int>(given.db), given.server, given.live);
  }
  ImportCommand command = given;
  if (!command.moment.empty() && !parse_moment(command.moment, &command.to_ms)) {
    return fail(ExitCode::kUsage, not_a_time(command.moment));
  }
  Import import(command);
  const Status done = import.run();
  ProgressLine::clear();
  const ImportReport& report = import.report();
  const bool has_result = done.ok() || report.took_something();
  if ((has_result && !command.quiet) || report.left_something_out())
    report.print(command.check, import.seconds());
  if (done.ok()) return report.left_something_out() ? ExitCode::kUnhealthy : ExitCode::kOk;
  const bool of_file = done.code() == Code::kCorrupt || done.code() == Code::kInvalid;
  return fail(of_file ? ExitCode::kDataError : ExitCode::kUnavailable,
              import.path() + ": " + done.message());
}

}  // namespace holdfast
