// See redact.h.
#include "resp/redact.h"

#include <algorithm>
#include <array>

#include "options/option_table.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

bool is_secret(std::string_view setting) {
  const OptionSpec* option = find_option(setting);
  if (option != nullptr) return option->type == "secret";
  return std::ranges::any_of(
      std::array{"tls-key-file-pass", "tls-client-key-file-pass"},
      [setting](const char* each) { return equals_ignoring_case(setting, each); });
}

// Returns where the command begins that this one takes as its arguments, or 0 if it takes none.
size_t inner_command_at(std::span<const std::string_view> args) {
  if (args.size() < 3) return 0;
  const auto is = [args](size_t i, std::string_view word) {
    return equals_ignoring_case(args[i], word);
  };
  if (is(0, "TRACE")) return 1;
  if (is(0, "COMMAND") && (is(1, "GETKEYS") || is(1, "GETKEYSANDFLAGS"))) return 2;
  return is(0, "ACL") && is(1, "DRYRUN") ? 3 : 0;
}

}  // namespace

std::vector<std::string_view> redact(std::span<const std::string_view> args) {
  std::vector<std::string_view> all(args.begin(), args.end());
  while (const size_t inner = inner_command_at(args)) args = args.subspan(inner);
  const std::span<std::string_view> shown = std::span(all).last(args.size());
  const auto is = [args](size_t i, std::string_view word) {
    return i < args.size() && equals_ignoring_case(args[i], word);
  };
  const auto hide = [&shown](size_t from, size_t to) {
    for (size_t i = from; i < std::min(to, shown.size()); ++i) shown[i] = kRedacted;
  };
  if (is(0, "AUTH")) {
    hide(1, shown.size());
  } else if (is(0, "HELLO")) {
    for (size_t i = 2; i < args.size(); ++i) {
      if (!is(i, "AUTH")) continue;
      hide(i + 1, i + 3);
      i += 2;
    }
  } else if (is(0, "MIGRATE")) {
    for (size_t i = 6; i < args.size() && !is(i, "KEYS"); ++i) {
      const size_t secrets = is(i, "AUTH") ? 1 : is(i, "AUTH2") ? 2 : 0;
      hide(i + 1, i + 1 + secrets);
      i += secrets;
    }
  } else if (is(0, "ACL") && (is(1, "SETUSER") || is(1, "DELUSER") || is(1, "GETUSER"))) {
    hide(2, shown.size());
  } else if (is(0, "SHARE") || is(0, "GATEWAY")) {
    hide(3, shown.size());
  } else if (is(0, "CONFIG") && is(1, "SET")) {
    for (size_t i = 2; i + 1 < args.size(); i += 2) {
      if (is_secret(args[i])) hide(i + 1, i + 2);
    }
  }
  return all;
}

}  // namespace holdfast
