// JsonWriter: a JSON text, part by part; commas come by themselves. Texts may be any bytes: what is
// no UTF-8 becomes U+FFFD.
#pragma once

#include <concepts>
#include <string>
#include <string_view>
#include <utility>

#include "base/text/escape.h"

namespace holdfast {

class JsonWriter {
 public:
  // Calls `fields()`, which writes what is in it.
  template <typename Fields>
  void object(Fields fields) {
    in('{', '}', std::move(fields));
  }
  // Calls `each` for every one, which writes one value.
  template <typename List, typename Each>
  void list(const List& all, Each each) {
    in('[', ']', [&] {
      for (const auto& one : all) each(one);
    });
  }
  // The next value is that field's.
  JsonWriter& at(std::string_view name) {
    value(name);
    out_ += ':';
    first_ = true;
    return *this;
  }

  void value(std::string_view text) {
    comma();
    append_json_string(out_, text);
  }
  void value(const char* text) { value(std::string_view(text)); }
  void value(bool yes) { raw(yes ? "true" : "false"); }
  void value(std::integral auto number) { raw(std::to_string(number)); }
  void null() { raw("null"); }
  template <typename Value>
  void field(std::string_view name, const Value& of) {
    at(name).value(of);
  }

  std::string take() { return std::move(out_); }

 private:
  template <typename Inside>
  void in(char open, char close, Inside inside) {
    comma();
    out_ += open;
    first_ = true;
    inside();
    out_ += close;
    first_ = false;
  }
  void raw(std::string_view text) {
    comma();
    out_ += text;
  }
  void comma() {
    if (!first_) out_ += ',';
    first_ = false;
  }

  std::string out_;
  bool first_ = true;  // nothing stands before the next value
};

}  // namespace holdfast
