// See notices.h. docs/internals/ONDISK.md describes the bytes.
#include "resp/notices.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/text/shell_word.h"

namespace holdfast {
namespace {

constexpr uint8_t kNoticeVersion = 1;
constexpr int64_t kBackupLagsMs = 5 * 60'000;

int64_t read_moment(Reader& in) { return static_cast<int64_t>(in.varint() & INT64_MAX); }

}  // namespace

std::string rough_duration(int64_t ms) {
  const int64_t seconds = std::max<int64_t>(ms, 0) / 1000, minutes = seconds / 60;
  const int64_t hours = minutes / 60;
  if (minutes < 2) return fmt::format("{} s", seconds);
  if (hours < 2) return fmt::format("{} minutes", minutes);
  return hours < 48 ? fmt::format("{} hours", hours) : fmt::format("{} days", hours / 24);
}

std::string Notice::name() const {
  if (kind == kRetired) return fmt::format("{}-{}", kind, place);
  return fmt::format("{}-{:04x}", kind, crc32c(place.data(), place.size()) & 0xffff);
}

std::string Notice::command() const {
  if (kind == kRetired) return {};
  if (is_service()) return "sudo systemctl restart " + shell_word(arguments[0]);
  const size_t colon = host.find(":/");
  std::string line = colon == host.npos ? "" : "cd " + shell_word(host.substr(colon + 1)) + " && ";
  line += "holdfast " + kind;
  for (const std::string& argument : arguments) line += " " + shell_word(argument);
  return line;
}

std::optional<NoticeReport> Notice::report(int64_t now_ms) const {
  if (kind == kRetired) return std::nullopt;
  const std::string where = shell_word(place),
                    machine = shell_word(host.substr(0, host.find(":/")));
  const std::string ago = rough_duration(now_ms - heard_ms);
  const auto with_command = [&](const std::string& text, std::string_view purpose) {
    const char* login = is_service() ? "" : ", with the same HOLDFAST_* variables as before";
    return NoticeReport{name(), text, fmt::format("{} on {}{}", purpose, machine, login),
                        command()};
  };
  if (kind == kReplace && has_stopped(now_ms)) {
    return with_command(fmt::format("the replacement of {} stopped unfinished {} ago, so that "
                                    "machine may still be needed",
                                    where, ago),
                        "Finish it");
  }
  if (kind == kReplace) {
    return with_command(
        fmt::format("the replacement of {} has not finished; it was running on {} {} ago", where,
                    machine, ago),
        "Wait for it. If it has stopped, finish it");
  }
  if (kind != kBackup && has_stopped(now_ms)) {
    return with_command(fmt::format("the {} from {} stopped unfinished {} ago, so data may be "
                                    "missing",
                                    kind, where, ago),
                        "Finish it");
  }
  if (kind != kBackup) {
    return with_command(fmt::format("the {} from {} has not finished; it was running on {} {} ago",
                                    kind, where, machine, ago),
                        "Wait for it. If it has stopped, data is missing; then finish it");
  }
  if (has_stopped(now_ms)) {
    // A backup that ends says so in its last report. Of any other, only its silence is known.
    const std::string state =
        due_ms == heard_ms ? "stopped " + ago + " ago" : "has been silent for " + ago;
    return with_command(
        fmt::format("the continuous backup to {} {}, so new writes are not backed up", where,
                    state),
        "Start it");
  }
  if (moment_ms == 0 || heard_ms - moment_ms <= kBackupLagsMs) return std::nullopt;
  return NoticeReport{
      name(), fmt::format("the continuous backup to {} is {} behind; its log on {} says why", where,
                          rough_duration(heard_ms - moment_ms), machine)};
}

std::string Notice::encode() const {
  std::string out;
  put_fixed(out, kNoticeVersion);
  for (const std::string* text : {&kind, &place, &host}) put_bytes(out, *text);
  for (const int64_t ms : {heard_ms, due_ms, moment_ms}) put_varint(out, static_cast<uint64_t>(ms));
  put_varint(out, arguments.size());
  for (const std::string& argument : arguments) put_bytes(out, argument);
  return out;
}

std::optional<Notice> Notice::decode(std::string_view bytes) {
  Reader in(bytes);
  if (in.fixed<uint8_t>() != kNoticeVersion) return std::nullopt;
  Notice notice;
  for (std::string* text : {&notice.kind, &notice.place, &notice.host}) *text = in.sized_bytes();
  for (int64_t* ms : {&notice.heard_ms, &notice.due_ms, &notice.moment_ms}) *ms = read_moment(in);
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    notice.arguments.emplace_back(in.sized_bytes());
  }
  constexpr std::string_view kKinds[] = {kImport, kRestore, kBackup, kReplace, kRetired};
  if (!in.ok() || !in.at_end() || std::ranges::count(kKinds, notice.kind) == 0) return std::nullopt;
  return notice;
}

std::vector<Notice> notices_in(const SharedState& state) {
  std::vector<Notice> all;
  for (auto each = state.settings.lower_bound(Notice::kRemark);
       each != state.settings.end() && each->first.starts_with(Notice::kRemark); ++each) {
    if (std::optional<Notice> notice = Notice::decode(each->second)) all.push_back(*notice);
  }
  return all;
}

bool is_retired(const SharedState& state, uint32_t node, std::string_view address) {
  const auto kept =
      state.settings.find(fmt::format("{}{}-{}", Notice::kRemark, Notice::kRetired, node));
  if (kept == state.settings.end()) return false;
  const std::optional<Notice> notice = Notice::decode(kept->second);
  return notice && notice->host == address;
}

SharedState without_notices(SharedState state) {
  state.revision = 0;
  std::erase_if(state.settings,
                [](const auto& each) { return each.first.starts_with(Notice::kRemark); });
  return state;
}

}  // namespace holdfast
