// See checked_read.h. Both texts are numbers with a space before each: a flag, for a check the
// reader, and then four for each shard.
#include "server/cross_shard/checked_read.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "base/assert.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

constexpr std::string_view kStampsStatus = "+STAMPS";

std::string stamps_text(const ShardStamps& stamps) {
  std::string text;
  for (const auto& [shard, stamp] : stamps) {
    fmt::format_to(std::back_inserter(text), " {} {} {} {}", shard, stamp.epoch, stamp.shaped_at,
                   stamp.settlements);
  }
  return text;
}

bool take_spaced_number(std::string_view& text, auto* number) {
  if (!text.starts_with(' ')) return false;
  const std::string_view digits = text.substr(1, text.find(' ', 1) - 1);
  text.remove_prefix(1 + digits.size());
  return parse_number(digits, number) == std::errc();
}

bool take_spaced_flag(std::string_view& text, bool* flag) {
  unsigned number = 0;
  if (!take_spaced_number(text, &number) || number > 1) return false;
  *flag = number == 1;
  return true;
}

bool parse_stamps(std::string_view text, ShardStamps* stamps) {
  while (!text.empty()) {
    ShardId shard = 0;
    ShardStamp stamp;
    if (!take_spaced_number(text, &shard) || !take_spaced_number(text, &stamp.epoch) ||
        !take_spaced_number(text, &stamp.shaped_at) ||
        !take_spaced_number(text, &stamp.settlements) || stamps->size() == kSlotCount) {
      return false;
    }
    (*stamps)[shard] = stamp;
  }
  return true;
}

}  // namespace

std::string ReadCheck::text() const {
  return fmt::format("{} {:d} {}{}", kSeparator, probes, reader, stamps_text(stamps));
}

std::optional<ReadCheck> ReadCheck::parse(std::string_view text) {
  if (!text.starts_with(kSeparator)) return std::nullopt;
  text.remove_prefix(1);
  ReadCheck check;
  if (!take_spaced_flag(text, &check.probes) || !take_spaced_number(text, &check.reader) ||
      !parse_stamps(text, &check.stamps)) {
    return std::nullopt;
  }
  return check;
}

std::string StampsAnswer::reply() const {
  return fmt::format("{} {:d}{}\r\n", kStampsStatus, is_busy, stamps_text(stamps));
}

std::optional<StampsAnswer> StampsAnswer::parse(std::string_view reply) {
  if (!reply.starts_with(kStampsStatus) || !reply.ends_with("\r\n")) return std::nullopt;
  reply.remove_prefix(kStampsStatus.size());
  reply.remove_suffix(2);
  StampsAnswer answer;
  if (!take_spaced_flag(reply, &answer.is_busy) || !parse_stamps(reply, &answer.stamps)) {
    return std::nullopt;
  }
  return answer;
}

const std::string& CheckedRead::begin_round() {
  ++rounds_;
  text_ = ReadCheck{reader_, probes_, known_}.text();
  return text_;
}

// The first round may only have had old stamps, so the second is tried without holding any
// transaction back.
CheckedRead::Verdict CheckedRead::judge(std::span<const std::string_view> answers) {
  constexpr uint32_t kMostRounds = 200;
  HF_ASSERT(rounds_ > 0);
  bool has_stamps = false, is_busy = false;
  for (const std::string_view answer : answers) {
    const std::optional<StampsAnswer> told = StampsAnswer::parse(answer);
    if (!told) continue;
    has_stamps = true;
    is_busy = is_busy || told->is_busy;
    for (const auto& [shard, stamp] : told->stamps) known_[shard] = stamp;
  }
  if (!has_stamps) return {};
  const auto error = std::ranges::find_if(answers, [](auto one) { return one.starts_with('-'); });
  if (error != answers.end()) return {.error = *error};
  if (rounds_ == kMostRounds) {
    return {.error = "-TRYAGAIN Transactions over several shards kept changing the keys\r\n"};
  }
  probes_ = rounds_ > 1 && (is_busy || !probes_);
  return {.asks_again = true};
}

}  // namespace holdfast
