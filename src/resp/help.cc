// See help.h.
#include "resp/help.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <limits>
#include <string>
#include <vector>

#include "resp/command_table.h"
#include "resp/long_double.h"
#include "resp/syntax.h"

namespace holdfast {
namespace {

constexpr size_t kShownBytes = 128;  // of an argument that is quoted in an error
constexpr std::string_view kNegativeTimeout = "ERR timeout is negative";
constexpr std::string_view kTimeoutOutOfRange = "ERR timeout is out of range";

bool check_timeout(Call& c, int64_t milliseconds) {
  if (milliseconds < 0) {
    c.fail(kNegativeTimeout);
    return false;
  }
  if (milliseconds > std::numeric_limits<int64_t>::max() - c.now_ms) {
    c.fail(kTimeoutOutOfRange);
    return false;
  }
  return true;
}

std::string in_capitals(std::string_view name) {
  std::string text(name);
  for (char& letter : text) {
    letter = static_cast<char>(std::toupper(static_cast<unsigned char>(letter)));
  }
  return text;
}

std::string container_name(const Call& c) {
  return in_capitals(c.command.full_name.substr(0, c.command.full_name.find('|')));
}

// Adds the summary, indented and broken into lines that fit a terminal.
void add_summary(std::string_view summary, std::vector<std::string>* lines) {
  constexpr size_t kWidth = 76;
  while (!summary.empty()) {
    const size_t end = summary.size() > kWidth ? summary.rfind(' ', kWidth) : summary.npos;
    lines->push_back("    " + std::string(summary.substr(0, end)));
    summary.remove_prefix(end == summary.npos ? summary.size() : end + 1);
  }
}

void reply_help_lines(Call& c, const auto& lines) {
  c.reply.array(lines.size() + 3);
  c.reply.simple(container_name(c) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const std::string_view line : lines) c.reply.simple(line);
  c.reply.simple("HELP");
  c.reply.simple("    Prints this help.");
}

void add_rows(std::vector<CommandSpec> rows, std::vector<std::string>* lines) {
  std::ranges::sort(rows, {}, &CommandSpec::name);
  for (const CommandSpec& row : rows) {
    if (row.name == "help") continue;
    lines->push_back(in_capitals(row.name));
    if (!row.syntax.empty()) lines->back() += " " + syntax_for_help(row.syntax);
    add_summary(row.summary, lines);
  }
}

}  // namespace

void subcommand_help(Call& c) { subcommand_help_without(c, nullptr); }

void subcommand_help_without(Call& c, Handler refuses) {
  const CommandSpec& container = c.client.clients().commands().find(container_name(c))->spec;
  std::vector<std::string> lines;
  if (container.handler) {
    lines.push_back(container.syntax.empty() ? "(no subcommand)"
                                             : syntax_for_help(container.syntax));
    add_summary(container.summary, &lines);
  }
  std::vector<CommandSpec> rows(container.subcommands.begin(), container.subcommands.end());
  std::erase_if(rows, [refuses](const CommandSpec& row) { return row.handler == refuses; });
  add_rows(std::move(rows), &lines);
  reply_help_lines(c, lines);
}

void reply_help_of(Call& c, std::span<const CommandSpec> rows) {
  std::vector<std::string> lines;
  add_rows({rows.begin(), rows.end()}, &lines);
  reply_help_lines(c, lines);
}

void reply_help(Call& c, std::initializer_list<std::string_view> lines) {
  reply_help_lines(c, lines);
}

void fail_subcommand(Call& c) {
  c.fail("ERR unknown subcommand or wrong number of arguments for '" +
         std::string(c.args[1].substr(0, kShownBytes)) + "'. Try " + container_name(c) + " HELP.");
}

bool timeout_argument(Call& c, size_t i, int64_t* milliseconds) {
  return c.integer(i, milliseconds, "ERR timeout is not an integer or out of range") &&
         check_timeout(c, *milliseconds);
}

bool timeout_in_seconds(Call& c, size_t i, int64_t* milliseconds) {
  long double seconds;
  if (!parse_long_double(c.args[i], &seconds)) {
    c.fail("ERR timeout is not a float or out of range");
    return false;
  }
  const long double rounded = std::ceil(seconds * 1000);
  constexpr auto kMost = static_cast<long double>(std::numeric_limits<int64_t>::max());
  if (rounded < 0) {
    c.fail(kNegativeTimeout);
    return false;
  }
  if (rounded >= kMost) {
    c.fail(kTimeoutOutOfRange);
    return false;
  }
  *milliseconds = static_cast<int64_t>(rounded);
  return check_timeout(c, *milliseconds);
}

}  // namespace holdfast
