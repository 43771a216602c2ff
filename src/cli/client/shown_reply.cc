// See shown_reply.h.
#include "cli/client/shown_reply.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/quoted.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

bool is_nil_reply(const RespValue& reply) { return reply.type != ':' && reply.number < 0; }

bool has_elements(const RespValue& reply) {
  return std::string_view("*~%>").find(reply.type) != std::string_view::npos;
}

std::string bare_text(const RespValue& reply) {
  constexpr size_t kFormatBytes = 4;  // "txt:"
  if (reply.type == ':') return std::to_string(reply.number);
  if (reply.type == '#') return reply.text == "t" ? "(true)" : "(false)";
  return reply.text.substr(reply.type == '=' ? std::min(kFormatBytes, reply.text.size()) : 0);
}

// Lines after the first begin with `indent` blanks.
void append_formatted(const RespValue& reply, size_t indent, std::string* out) {
  if (is_nil_reply(reply)) {
    *out += "(nil)";
  } else if (reply.type == '$') {
    append_quoted(reply.text, out);
  } else if (!has_elements(reply)) {
    if (reply.error()) *out += "(error) ";
    if (reply.type == ':') *out += "(integer) ";
    if (reply.type == ',') *out += "(double) ";
    if (reply.type == '(') *out += "(big number) ";
    *out += bare_text(reply);
  } else if (reply.elements.empty()) {
    *out += reply.type == '%'   ? "(empty hash)"
            : reply.type == '~' ? "(empty set)"
                                : "(empty array)";
  }
  const size_t step = reply.type == '%' ? 2 : 1;
  const char mark = reply.type == '%' ? '#' : reply.type == '~' ? '~' : ')';
  const size_t digits = std::to_string(reply.elements.size() / step).size();
  for (size_t i = 0; i < reply.elements.size(); ++i) {
    if (i % step != 0) {
      *out += " => ";
    } else {
      if (i > 0) out->append("\n").append(indent, ' ');
      *out += fmt::format("{:>{}}{} ", i / step + 1, digits, mark);
    }
    const size_t start = out->size(), inner = indent + digits + 2;
    append_formatted(reply.elements[i], inner, out);
    // A map's value of several lines begins on a line of its own.
    if (i % step != 0 && has_elements(reply.elements[i]) && out->find('\n', start) != out->npos) {
      out->insert(start, "\n" + std::string(inner, ' '));
    }
  }
}

void append_raw(const RespValue& reply, std::string* out) {
  *out += bare_text(reply);
  for (size_t i = 0; i < reply.elements.size(); ++i) {
    if (i > 0) *out += reply.type == '%' && i % 2 == 1 ? ' ' : '\n';
    append_raw(reply.elements[i], out);
  }
}

}  // namespace

std::string formatted_reply(const RespValue& reply) {
  std::string out;
  append_formatted(reply, 0, &out);
  return out += '\n';
}

std::string raw_reply(const RespValue& reply) {
  std::string out;
  append_raw(reply, &out);
  return out += '\n';
}

bool answers_with_report(const std::vector<std::string>& words) {
  constexpr std::string_view kReports[] = {
      "info",          "lolwut",        "client info",        "client list",
      "cluster info",  "cluster nodes", "engine info",        "latency doctor",
      "latency graph", "memory doctor", "memory malloc-stats"};
  const std::string name = lower_case(words[0]);
  const std::string full = words.size() > 1 ? name + " " + lower_case(words[1]) : name;
  return std::ranges::any_of(kReports, [&](auto each) { return each == name || each == full; });
}

}  // namespace holdfast
