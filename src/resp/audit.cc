// See audit.h.
#include "resp/audit.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/text/plain_text.h"
#include "base/text/quoted.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "resp/front_client.h"
#include "resp/redact.h"

namespace holdfast {
namespace {

bool has_word(std::span<const std::string_view> args, size_t i, std::string_view word) {
  return i < args.size() && equals_ignoring_case(args[i], word);
}

bool is_rule_without_password(std::string_view rule) {
  constexpr std::string_view kKeywords[] = {
      "on",        "off",         "nopass",        "resetpass",   "reset",      "allkeys",
      "resetkeys", "allchannels", "resetchannels", "allcommands", "nocommands", "clearselectors"};
  const auto is = [rule](std::string_view word) { return equals_ignoring_case(rule, word); };
  const bool grants = rule.find_first_of("+-~%&(") == 0 && rule.find_first_of("<>#!") == rule.npos;
  return grants || std::ranges::any_of(kKeywords, is);
}

// The words have not been checked yet, so whatever could be a misplaced password is left out too.
std::vector<std::string_view> audited_words(std::span<const std::string_view> args) {
  if (has_word(args, 0, "SHARE")) {
    std::vector<std::string_view> inner = audited_words(args.subspan(1));
    inner.insert(inner.begin(), args[0]);
    return inner;
  }
  std::vector<std::string_view> words = redact(args);
  for (size_t i = 2; i < args.size(); ++i) {
    if (has_word(args, 0, "ACL")) {
      const bool is_name = i == 2 || has_word(args, 1, "DELUSER");
      const bool follows_sign = args[i - 1] == ">" || args[i - 1] == "<";
      const bool shown = is_name ? args[i].find_first_of("<>#! ") == args[i].npos
                                 : !follows_sign && is_rule_without_password(args[i]);
      words[i] = shown ? args[i] : kRedacted;
    } else if (has_word(args, 0, "CONFIG")) {
      const std::string_view name = args[i - i % 2];
      if (find_option(name) == nullptr && find_redis_setting(name) == nullptr) words[i] = kRedacted;
    }
  }
  return words;
}

std::string audit_text(std::span<const std::string_view> args) {
  constexpr size_t kMaxBytes = 4096;
  const auto is_visible = [](char c) { return c > ' ' && c <= '~' && c != '"'; };
  std::string text;
  for (const std::string_view whole : audited_words(args)) {
    const std::string_view word = whole.substr(0, kMaxBytes);
    if (!text.empty()) text += ' ';
    if (!word.empty() && std::ranges::all_of(word, is_visible)) {
      text += word;
    } else {
      append_quoted(word, &text);
    }
    if (text.size() > kMaxBytes) return text.substr(0, kMaxBytes) + "...";
  }
  return text;
}

// SHARD BALANCE also answers questions, one of which `holdfast status` asks each time.
bool only_asks(std::span<const std::string_view> args) {
  return has_word(args, 0, "SHARD") && has_word(args, 1, "BALANCE") && !has_word(args, 2, "ON") &&
         !has_word(args, 2, "OFF");
}

}  // namespace

void audit_request(const FrontClient& client, std::span<const std::string_view> args) {
  if (only_asks(args)) return;
  log_info("change requested", {{"command", audit_text(args)},
                                {"user", client.facts().user},
                                {"address", client.address().to_string()},
                                {"name", client.settings.name},
                                {"db", client.settings.db}});
}

void audit_failure(const FrontClient& client, std::span<const std::string_view> args,
                   std::string_view code) {
  if (only_asks(args)) return;
  log_info("change failed", {{"command", audit_text(args)},
                             {"user", client.facts().user},
                             {"address", client.address().to_string()},
                             {"error", code}});
}

}  // namespace holdfast
