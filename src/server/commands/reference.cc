// See reference.h.
#include "server/commands/reference.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/text/plain_text.h"
#include "server/all_commands.h"
#include "server/commands/families.h"

namespace holdfast {
namespace {

constexpr std::string_view kSectionMark = "## ";
constexpr std::string_view kEntryMark = "### ";

std::string lower_case_with(std::string_view heading, char for_space) {
  std::string text = lower_case(heading);
  std::ranges::replace(text, ' ', for_space);
  return text;
}

// The command that ACL rules know the entry as.
const Command& command_of_entry(std::string_view heading) {
  const Command* command = all_commands().find_full(
      heading.starts_with("DEBUG ") ? "debug" : lower_case_with(heading, '|'));
  HF_ASSERT(command != nullptr);  // a heading names no command
  return *command;
}

const CommandSpec& row_of_entry(std::string_view heading) {
  for (const CommandSpec& row : debug_subcommands()) {
    if (lower_case(heading) == "debug " + std::string(row.name)) return row;
  }
  return command_of_entry(heading).spec;
}

std::string syntax_and_summary(std::string_view heading) {
  const CommandSpec& row = row_of_entry(heading);
  return fmt::format("\n```text\n{}{}{}\n```\n\n{}\n", heading, row.syntax.empty() ? "" : " ",
                     row.syntax, row.summary);
}

std::string rights_line(const Command& command) {
  std::string rights = "those of the command behind it";
  if (command.full_name.starts_with("gateway|")) rights = "none of its own";
  if (!command.has(kNoAuth)) {
    rights = fmt::format("`{}`, which is in `{}`", command.full_name,
                         fmt::join(category_names(command.spec), "`, `"));
  }
  std::string places = command.has(kNoScript) ? "scripts" : "";
  if (command.has(kNoMulti)) places += places.empty() ? "transactions" : " or transactions";
  if (!places.empty()) rights += ". Not allowed in " + places;
  return "- **Rights:** " + rights + ".\n";
}

// A row for each section that has entries, with a link to each entry.
std::string table_of_entries() {
  std::string table = "| Subject | Commands |\n|---|---|";
  std::string_view section;  // the one whose row is still to begin
  for (const std::string_view line : lines_of(command_texts())) {
    if (line.starts_with(kSectionMark)) section = line.substr(kSectionMark.size());
    if (!line.starts_with(kEntryMark)) continue;
    const auto link = [](std::string_view heading) {
      return fmt::format("[{}](#{})", heading, lower_case_with(heading, '-'));
    };
    table += section.empty() ? ", " : "\n| " + link(section) + " | ";
    table += link(line.substr(kEntryMark.size()));
    section = {};
  }
  return table + "\n\n";
}

}  // namespace

std::string command_reference() {
  std::string page;
  std::string contents = table_of_entries();
  std::string_view entry;
  for (const std::string_view line : lines_of(command_texts())) {
    if (line.starts_with(kSectionMark)) page += std::exchange(contents, {});
    if (line.starts_with("- **Reply:**")) page += rights_line(command_of_entry(entry));
    page.append(line).append("\n");
    if (!line.starts_with(kEntryMark)) continue;
    entry = line.substr(kEntryMark.size());
    page += syntax_and_summary(entry);
  }
  return page;
}

}  // namespace holdfast
