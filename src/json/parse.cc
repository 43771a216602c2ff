// See parse.h. simdjson's On Demand interface finds the tokens and checks the structure. It is
// given the input within brackets, so that a lone scalar is read like any other.
#include "json/parse.h"

#include <fmt/format.h>
#include <simdjson.h>
#include <utf8proc.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <memory>
#include <unordered_map>
#include <vector>

#include "base/codec.h"
#include "json/text.h"

namespace holdfast::json {
namespace {

namespace ondemand = simdjson::ondemand;

constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
constexpr std::string_view kWhiteSpace = " \t\r\n";
constexpr std::string_view kUnexpected = "this is not valid JSON";
constexpr std::string_view kBadEscape = "a string has a wrong escape, or half of a surrogate pair";

struct Fault {
  size_t offset = 0;  // in the input
  std::string_view what;
};

// simdjson checks these before it looks at any token, and so cannot say where they are.
Fault find_bad_character(std::string_view input) {
  size_t quote = std::string_view::npos;  // of the string that is open
  bool escaped = false;
  for (size_t at = 0; at < input.size();) {
    utf8proc_int32_t c = 0;
    const auto length = utf8proc_iterate(reinterpret_cast<const uint8_t*>(&input[at]),
                                         static_cast<utf8proc_ssize_t>(input.size() - at), &c);
    if (length < 0) return {at, "the text is not UTF-8"};
    const bool in_string = quote != std::string_view::npos;
    if (in_string && c < ' ') return {at, "a control character in a string needs an escape"};
    if (c == '"' && !escaped) quote = in_string ? std::string_view::npos : at;
    escaped = c == '\\' && !escaped;
    at += static_cast<size_t>(length);
  }
  if (quote == std::string_view::npos) return {0, kUnexpected};
  return {quote, "a string does not end"};
}

Status refusal(std::string_view input, const Fault& fault) {
  const std::string_view before = input.substr(0, fault.offset);
  const std::string_view line = before.substr(before.rfind('\n') + 1);
  const auto begins_character = [](char c) { return (c & 0xc0) != 0x80; };
  return Status::invalid(fmt::format("{}, at line {} column {}", fault.what,
                                     std::ranges::count(before, '\n') + 1,
                                     std::ranges::count_if(line, begins_character) + 1));
}

// Gives the object each name once.
std::string without_repeats(std::string_view object) {
  std::unordered_map<std::string_view, std::string_view> last;
  for (TextCursor member(object); member.next();) last[member.name()] = member.value();
  std::string once;
  for (TextCursor member(object); member.next();) {
    const auto found = last.find(member.name());
    if (found == last.end()) continue;
    once.append(once.empty() ? "{\"" : ",\"").append(found->first).append("\":");
    once.append(found->second);
    last.erase(found);
  }
  return once + '}';
}

class Normalizer {
 public:
  Result<size_t> run(std::string_view input, std::string* out) {
    padded_.assign(1, '[').append(input).append(1, ']').append(simdjson::SIMDJSON_PADDING, ' ');
    if (parser_.iterate(padded_.data(), input.size() + 2, padded_.size()).get(document_) != 0) {
      return refusal(input, find_bad_character(input));
    }
    const size_t start = out->size();
    out->resize(start + input.size() + 2);  // The normal form is never longer.
    out_ = out->data() + start;
    names_.clear();
    deepest_ = 0;
    const bool read = take_only_value();
    out->resize(read ? static_cast<size_t>(out_ - out->data()) : start);
    if (read) return deepest_;
    return refusal(input, fault_);
  }

 private:
  struct Name {
    uint64_t digest;
    std::string_view text;
    auto operator<=>(const Name&) const = default;
  };

  bool fail(std::string_view what, const char* at = nullptr) {
    if (at == nullptr && document_.current_location().get(at) != 0) at = &padded_.back();
    const size_t end = padded_.size() - simdjson::SIMDJSON_PADDING - 2;
    const auto offset = static_cast<size_t>(std::max<ptrdiff_t>(at - padded_.data() - 1, 0));
    fault_ = {std::min(offset, end), offset >= end ? "the JSON ends too early" : what};
    return false;
  }
  void put(std::string_view text) { out_ = std::ranges::copy(text, out_).out; }
  // Takes the place of the comma after the last child.
  void close(char bracket) {
    if (out_[-1] == ',') --out_;
    *out_++ = bracket;
  }

  bool take_only_value() {
    ondemand::array all;
    if (document_.get_array().get(all) != 0) return fail(kUnexpected);
    size_t count = 0;
    for (auto element : all) {
      if (element.error() != 0 || ++count > 1) return fail(kUnexpected);
      if (!take_value(element.value_unsafe(), 0)) return false;
    }
    return (count == 1 && document_.current_location().error() != 0) || fail(kUnexpected);
  }

  bool take_value(ondemand::value& value, size_t depth) {
    std::string_view token = value.raw_json_token();
    if (token.empty()) return fail(kUnexpected);
    if (opens(token[0])) {
      if (depth == kMaxDepth) return fail("arrays and objects nest more than 128 deep");
      deepest_ = std::max(deepest_, depth + 1);
      *out_++ = token[0];
      return token[0] == '[' ? take_array(value, depth + 1) : take_object(value, depth + 1);
    }
    while (static_cast<unsigned char>(token.back()) <= ' ' && token.size() > 1 &&
           kWhiteSpace.find(token.back()) != std::string_view::npos) {
      token.remove_suffix(1);
    }
    if (token[0] != '"') return take_literal(token);
    ondemand::raw_json_string string;
    if (value.get_raw_json_string().get(string) != 0) return fail(kUnexpected);
    return take_string(token, string);
  }

  bool take_literal(std::string_view token) {
    constexpr size_t kSureToFit = 300;  // digits, in a double
    if (number_length(token) == token.size()) {
      const bool may_be_large =
          token.size() > kSureToFit || std::ranges::any_of(token, [](char c) { return c > '9'; });
      if (may_be_large && std::isinf(to_double(token))) {
        return fail("a number is too large", token.data());
      }
    } else if (token != "true" && token != "false" && token != "null") {
      return fail(kUnexpected, token.data());
    }
    put(token);
    return true;
  }

  bool take_string(std::string_view token, ondemand::raw_json_string string) {
    if (token.find('\\') == std::string_view::npos) {
      put(token);
      return true;
    }
    plain_.resize(token.size() + simdjson::SIMDJSON_PADDING);
    auto* room = reinterpret_cast<uint8_t*>(plain_.data());
    std::string_view text;
    if (parser_.unescape(string, room).get(text) != 0) return fail(kBadEscape, token.data());
    escaped_.clear();
    append_string(text, &escaped_);
    put(escaped_);
    return true;
  }

  bool take_array(ondemand::value& value, size_t depth) {
    ondemand::array array;
    if (value.get_array().get(array) != 0) return fail(kUnexpected);
    for (auto element : array) {
      if (element.error() != 0) return fail(kUnexpected);
      if (!take_value(element.value_unsafe(), depth)) return false;
      *out_++ = ',';
    }
    close(']');
    return true;
  }

  bool take_object(ondemand::value& value, size_t depth) {
    ondemand::object object;
    if (value.get_object().get(object) != 0) return fail(kUnexpected);
    char* const begin = out_ - 1;
    const size_t first_name = names_.size();
    for (auto member : object) {
      if (member.error() != 0) return fail(kUnexpected);
      ondemand::field& field = member.value_unsafe();
      const char* quote = field.key().raw() - 1;
      const char* name = out_;
      if (!take_string({quote, skip_value(quote, &padded_.back())}, field.key())) return false;
      note_name({name, out_});
      *out_++ = ':';
      if (!take_value(field.value(), depth)) return false;
      *out_++ = ',';
    }
    close('}');
    if (has_repeats(first_name)) {
      const std::string once = without_repeats({begin, out_});
      out_ = begin;
      put(once);
    }
    names_.resize(first_name);
    return true;
  }

  // The digest is the name's last bytes, which tell nearly all names of an object apart.
  void note_name(std::string_view name) {
    uint64_t digest = 0;
    if (name.size() >= sizeof digest) {
      digest = load_fixed<uint64_t>(name.data() + name.size() - sizeof digest);
    } else {
      for (const char c : name) digest = digest << 8 | static_cast<uint8_t>(c);
    }
    names_.push_back({digest, name});
  }

  bool has_repeats(size_t first_name) {
    constexpr ptrdiff_t kFew = 32;
    const auto first = names_.begin() + static_cast<ptrdiff_t>(first_name);
    if (names_.end() - first > kFew) {
      std::sort(first, names_.end());
      return std::adjacent_find(first, names_.end()) != names_.end();
    }
    for (auto name = first; name != names_.end(); ++name) {
      if (std::find(first, name, *name) != name) return true;
    }
    return false;
  }

  ondemand::parser parser_;
  ondemand::document document_;
  std::string padded_, plain_, escaped_;
  std::vector<Name> names_;  // of the objects that are open
  char* out_ = nullptr;
  size_t deepest_ = 0;
  Fault fault_;
};

}  // namespace

Result<size_t> parse(std::string_view input, std::string* out) {
  if (input.starts_with(kByteOrderMark)) input.remove_prefix(kByteOrderMark.size());
  if (input.size() > kMaxBytes) return Status::invalid("a document may have at most 64 MiB");
  // The buffers take several times the input's size, so only those of small inputs are kept.
  constexpr size_t kKeptFor = 64 << 10;
  thread_local Normalizer kept;
  return input.size() <= kKeptFor ? kept.run(input, out) : Normalizer().run(input, out);
}

}  // namespace holdfast::json
