// See refusal.h.
#include "gateway/refusal.h"

#include <algorithm>
#include <charconv>

#include "base/net/net.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

std::string_view take_word(std::string_view* line) {
  const size_t end = line->find(' ');
  const std::string_view word = line->substr(0, end);
  line->remove_prefix(end == std::string_view::npos ? line->size() : end + 1);
  return word;
}

}  // namespace

NodeRefusal classify_refusal(std::string_view line) {
  if (!line.empty() && line[0] == '-') line.remove_prefix(1);
  while (!line.empty() && (line.back() == '\r' || line.back() == '\n')) line.remove_suffix(1);
  NodeRefusal refusal;
  if (!invites_retry(line)) return refusal;
  const std::string_view code = take_word(&line);
  if (code == "MOVED" || code == "ASK") {
    const std::string_view slot = take_word(&line);
    uint32_t number = kSlotCount;
    std::from_chars(slot.data(), slot.data() + slot.size(), number);
    if (number >= kSlotCount) return refusal;
    refusal.kind = code == "MOVED" ? RefusalKind::kMoved : RefusalKind::kAsk;
    refusal.slot = static_cast<SlotId>(number);
    const Result<Address> address = Address::parse(take_word(&line));
    if (address.ok() && address.value().port != 0) refusal.address = address.value().to_string();
  } else {
    refusal.kind = RefusalKind::kLater;
  }
  return refusal;
}

std::string without_execabort(std::string_view error) {
  constexpr std::string_view kAborted = "-EXECABORT Transaction discarded because of: ";
  if (!error.starts_with(kAborted)) return std::string(error);
  const std::string_view reason = error.substr(kAborted.size());
  const std::string_view code = reason.substr(0, reason.find(' '));
  const bool has_code = std::ranges::all_of(code, [](char c) { return c >= 'A' && c <= 'Z'; });
  return (has_code ? "-" : "-ERR ") + std::string(reason);
}

bool is_refusal_of_redis(std::string_view line) {
  constexpr std::string_view kBeginnings[] = {"MOVED ",
                                              "ASK ",
                                              "TRYAGAIN Multiple keys request",
                                              "CLUSTERDOWN The cluster is down",
                                              errors::kNotServed,
                                              errors::kNoReplicas,
                                              "LOADING Redis is",
                                              "LOADING Valkey is",
                                              "READONLY You can't write",
                                              "READONLY Can not run",
                                              "MASTERDOWN Link with"};
  return std::ranges::any_of(kBeginnings, [line](auto words) { return line.starts_with(words); });
}

}  // namespace holdfast
