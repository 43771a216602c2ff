// See config.h: the reference file and the manual page, made from the option table.
#include <fmt/format.h>

#include <string>

#include "node/config/config.h"
#include "node/config/yaml.h"
#include "options/option_kinds.h"
#include "options/option_lists.h"
#include "options/option_table.h"

namespace holdfast {
namespace {

constexpr std::string_view kHead =
    "# Every option of Holdfast, with its default. `holdfast reference` prints this file.\n"
    "#\n"
    "# A configuration file needs only the options that differ from these defaults.\n"
    "# `resp: {port: 1}` and `resp.port: 1` mean the same. HOLDFAST_RESP_PORT=1 in the "
    "environment\n"
    "# overrides the file, and --set resp.port=1 on the command line overrides both. To read a\n"
    "# secret from a file, use HOLDFAST_RESP_PASSWORD_FILE=FILE or --set resp.password@=FILE.\n"
    "#\n"
    "# Sizes take the units k, m, g (powers of 1000) and kb, mb, gb (powers of 1024). Options "
    "marked\n"
    "# \"at run time: yes\" can be changed with CONFIG SET, under this name or the Redis name, "
    "and\n"
    "# saved with CONFIG REWRITE.\n";

void add_comment(std::string& out, const std::string& indent, std::string_view text) {
  constexpr size_t kColumns = 100;
  while (!text.empty()) {
    const size_t room = kColumns - indent.size() - 2;
    size_t end = text.size();
    if (end > room) end = text.rfind(' ', room);
    out.append(indent).append("# ").append(text.substr(0, end)).append("\n");
    text.remove_prefix(std::min(text.size(), end + 1));
  }
}

std::string default_text(const OptionSpec& option, const Options& defaults) {
  const std::string text = option.get(defaults);
  if (text.empty()) return "empty";
  if (option.type != "size") return text;
  const uint64_t bytes = parse_bytes(text).value();
  constexpr uint64_t kMega = 1 << 20;
  if (bytes == 0 || bytes % kMega != 0) return text;
  return text + " (" + std::to_string(bytes / kMega) + "mb)";
}

constexpr std::string_view kManHead =
    ".TH HOLDFAST.YAML 5 \"\" \"Holdfast\"\n"
    ".SH NAME\nholdfast.yaml \\- configuration of holdfast\n"
    ".SH DESCRIPTION\n"
    "A YAML file that lists the options that differ from the defaults:\n"
    ".PP\n.nf\n.RS\nresp:\n  port: 6380\ndata:\n  dir: /var/lib/holdfast/main\n.RE\n.fi\n"
    ".PP\nSizes take the units k, m, g (powers of 1000) and kb, mb, gb (powers of 1024).\n"
    "Options marked \"at run time: yes\" can be changed with CONFIG SET, under this name or the\n"
    "Redis name, and saved with CONFIG REWRITE. A redis.conf can be used instead of this file.\n"
    ".PP\nThe environment and the command line override the file; see\n.BR holdfast (1).\n"
    ".B holdfast check\nprints the resulting settings, or the mistakes in them.\n"
    ".SH OPTIONS\n";
constexpr std::string_view kManTail = ".SH SEE ALSO\n.BR holdfast (1)\n";

// A line of text for troff, which takes some characters as its own.
std::string man_text(std::string_view text) {
  std::string out = text.starts_with('.') || text.starts_with('\'') ? "\\&" : "";
  for (const char c : text) {
    if (c == '\\') {
      out += "\\e";
    } else {
      out.append(c == '-' ? "\\" : "").push_back(c);
    }
  }
  return out + "\n";
}

std::string facts(const OptionSpec& option, const Options& defaults) {
  std::string out = "Type: " + std::string(option.type);
  if (!option.unit.empty()) out.append("; unit: ").append(option.unit);
  out.append("; default: ").append(default_text(option, defaults));
  if (!option.redis_name.empty()) out.append("; Redis: ").append(option.redis_name);
  if (!option.redis_old_name.empty()) out.append(", ").append(option.redis_old_name);
  return out.append(option.runtime ? "; at run time: yes" : "; at run time: no");
}

}  // namespace

std::string yaml_value(const OptionSpec& option, const Options& options) {
  const std::string text = option.get(options);
  if (!option.list) return yaml_scalar(text);
  std::vector<std::string> items;
  for (const std::string_view word : kinds::split_words(text)) items.push_back(yaml_scalar(word));
  return fmt::format("[{}]", fmt::join(items, ", "));
}

std::string reference_yaml() {
  const Options defaults;
  std::string out(kHead);
  std::string_view section;
  for (const OptionSpec& option : option_table()) {
    const size_t dot = option.name.find('.');
    const bool nested = dot != std::string_view::npos;
    const std::string_view its = nested ? option.name.substr(0, dot) : std::string_view();
    out.push_back('\n');
    if (nested && its != section) out.append(its).append(":\n");
    section = its;
    const std::string indent = nested ? "  " : "";
    add_comment(out, indent, option.doc);
    add_comment(out, indent, facts(option, defaults));
    add_comment(out, indent, "Allowed: " + option.allowed);
    out.append(indent).append(nested ? option.name.substr(dot + 1) : option.name);
    out.append(": ").append(yaml_value(option, defaults)).append("\n");
  }
  return out;
}

std::string reference_man() {
  const Options defaults;
  std::string out(kManHead);
  for (const OptionSpec& option : option_table()) {
    out.append(".TP\n.B ").append(man_text(option.name)).append(man_text(option.doc));
    out.append(".br\n").append(man_text(facts(option, defaults)));
    out.append(".br\n").append(man_text("Allowed: " + option.allowed));
  }
  return out.append(kManTail);
}

}  // namespace holdfast
