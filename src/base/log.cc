// See log.h.
//
// What must hold: one event is one line, whatever bytes a message or a field has, and a JSON line
// is valid JSON in valid UTF-8. A line leaves in one write, so those of several threads or
// processes do not mix. If that write fails, there is nobody to tell.
//
// The journal of systemd has a time for each line and takes its priority from "<N>" in front of it
// (sd-daemon(3)). $JOURNAL_STREAM names the file that goes there, which standard error may not be.
#include "base/log.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/log_hook.h"
#include "base/text/escape.h"

namespace holdfast {
namespace {

constexpr std::string_view kLevelNames[] = {"debug", "info", "warning", "error"};
constexpr std::string_view kPriorities[] = {"<7>", "<6>", "<4>", "<3>"};

bool stderr_is_journal() {
  const char* journal = std::getenv("JOURNAL_STREAM");
  struct stat file{};
  return journal != nullptr && ::fstat(STDERR_FILENO, &file) == 0 &&
         fmt::format("{}:{}", file.st_dev, file.st_ino) == journal;
}

struct LogState {
  std::atomic<LogLevel> level = LogLevel::kInfo;
  std::atomic<bool> json = false;
  std::atomic<bool> hides_keys = false;
  std::atomic<LogHook> hook = nullptr;
  std::string process;  // empty: lines do not name it
  std::function<bool(LogLevel, std::string_view)> is_detail;
  std::mutex mutex;
  std::atomic<bool> to_journal = stderr_is_journal();
  std::string file;            // under mutex
  std::FILE* output = stderr;  // under mutex
};

// Never destroyed: objects with static lifetime may log in their destructors.
LogState& state() {
  static auto* kept = new LogState;
  return *kept;
}

Status open_log(const std::string& file) {
  std::error_code ignored;  // If the folder cannot be made, fopen() says why.
  std::filesystem::create_directories(std::filesystem::path(file).parent_path(), ignored);
  std::FILE* const output = file.empty() ? stderr : std::fopen(file.c_str(), "ae");
  if (output == nullptr) return Status::from_errno("open log file " + file, errno);
  std::setvbuf(output, nullptr, _IONBF, 0);
  std::lock_guard lock(state().mutex);
  state().file = file;
  state().to_journal = file.empty() && stderr_is_journal();
  if (std::FILE* old = std::exchange(state().output, output); old != stderr) std::fclose(old);
  return {};
}

std::string timestamp() {
  const int64_t wall_ms = RealClock().wall_ms();
  const std::tm utc = fmt::gmtime(static_cast<std::time_t>(wall_ms / 1000));
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", utc, wall_ms % 1000);
}

// JSON has no NaN and no infinity.
bool is_json_literal(const LogField& field) {
  return !field.quoted && field.value.find("nan") == std::string::npos &&
         field.value.find("inf") == std::string::npos;
}

std::string json_line(LogLevel level, std::string_view message, std::span<const LogField> fields) {
  std::string out = "{\"time\":\"" + timestamp() + "\",\"level\":\"";
  out += kLevelNames[static_cast<size_t>(level)];
  out += "\",\"message\":";
  append_json_string(out, message);
  for (const LogField& field : fields) {
    out += ',';
    append_json_string(out, field.key);
    out += ':';
    if (is_json_literal(field)) {
      out += field.value;
    } else {
      append_json_string(out, field.value);
    }
  }
  if (!state().process.empty()) {
    out += ",\"process\":";
    append_json_string(out, state().process);
  }
  return out + "}";
}

// A value that reads as one word stands bare.
bool is_bare(std::string_view value) {
  if (value.empty()) return false;
  for (const char c : value) {
    if (c <= ' ' || c == 0x7f || c == '"' || c == '=' || c == '\\') return false;
  }
  return true;
}

std::string text_line(LogLevel level, std::string_view message, std::span<const LogField> fields) {
  std::string out = state().to_journal ? std::string() : timestamp() + " ";
  out += kLevelNames[static_cast<size_t>(level)];
  out += ' ';
  append_escaped(out, message, false);
  for (const LogField& field : fields) {
    out += ' ';
    out += field.key;
    out += '=';
    if (is_bare(field.value)) {
      out += field.value;
      continue;
    }
    out += '"';
    append_escaped(out, field.value, false);
    out += '"';
  }
  if (!state().process.empty()) out += " process=" + state().process;
  return out;
}

constexpr std::string_view kHidden = "(hidden)";

// A key can have quotes of its own, so all from the first opening one to the last one goes.
std::string without_quoted(std::string_view text) {
  const size_t single = text.find(" '");
  const size_t first = std::min(text.find('"'), single == text.npos ? single : single + 1);
  if (first == text.npos) return std::string(text);
  const size_t last = text.find_last_of("\"'");
  return fmt::format("{}{}{}", text.substr(0, first), kHidden,
                     last == first ? std::string_view() : text.substr(last + 1));
}

std::string formatted_line(LogLevel level, std::string_view message,
                           std::span<const LogField> fields) {
  const auto format = state().json ? json_line : text_line;
  if (!state().hides_keys) return format(level, message, fields);
  std::vector<LogField> shown(fields.begin(), fields.end());
  for (LogField& field : shown) {
    field.value = field.key == "key" ? std::string(kHidden) : without_quoted(field.value);
  }
  return format(level, without_quoted(message), shown);
}

}  // namespace

Status configure_log(const LogOptions& options) {
  if (Status status = open_log(options.file); !status.ok()) return status;
  state().json = options.json;
  set_log_level(options.level);
  hide_keys_in_log(options.hides_keys);
  return {};
}

void set_log_level(LogLevel level) { state().level.store(level, std::memory_order_relaxed); }

void hide_keys_in_log(bool hidden) { state().hides_keys = hidden; }

LogLevel log_level() { return state().level.load(std::memory_order_relaxed); }

void reopen_log() {
  std::string file;
  {
    std::lock_guard lock(state().mutex);
    file = state().file;
  }
  if (file.empty()) return;
  if (Status status = open_log(file); !status.ok()) {
    log_error("log file not reopened", {{"reason", status.message()}});  // goes to the old one
  }
}

void set_log_hook(LogHook hook) { state().hook = hook; }

void set_log_process(std::string_view name) { state().process = name; }

void set_log_details(std::function<bool(LogLevel, std::string_view)> is_detail) {
  state().is_detail = std::move(is_detail);
}

void log_line(LogLevel level, std::string_view message, std::initializer_list<LogField> fields) {
  if (const LogHook hook = state().hook) hook(level, message, fields);
  if (state().is_detail && state().is_detail(level, message)) level = LogLevel::kDebug;
  if (level < log_level() || level >= LogLevel::kOff) return;
  std::string line = formatted_line(level, message, fields);
  if (state().to_journal) line.insert(0, kPriorities[static_cast<size_t>(level)]);
  line += '\n';
  std::lock_guard lock(state().mutex);
  std::fwrite(line.data(), 1, line.size(), state().output);
}

}  // namespace holdfast
