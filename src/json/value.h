// Value: a view of a document or of a part of one, whether that is kept as text or as a tree. It
// lives until the document changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "json/edit.h"
#include "json/text.h"
#include "json/tree.h"

namespace holdfast::json {

class Value {
 public:
  Value() = default;  // null
  explicit Value(std::string_view text) : text_(text) {}
  explicit Value(const Tree& tree) : text_(tree.is_object() ? "{}" : "[]"), tree_(&tree) {}

  Kind kind() const { return kind_of(text_[0]); }
  bool is_container() const { return opens(text_[0]); }
  const Tree* tree() const { return tree_; }  // null: it is text

  // REQUIRES: !is_container().
  std::string_view scalar() const { return text_; }
  // What a string says; it may be put into `scratch`. REQUIRES: kind() is kString.
  std::string_view string(std::string* scratch) const {
    return unescaped(without_quotes(text_), scratch);
  }
  // The text of any value; that of a tree is put into `scratch`.
  std::string_view text(std::string* scratch) const;
  void append_to(std::string* out) const;
  // Identifies the place of this value in its document, as long as the document does not change.
  const void* address() const {
    return tree_ == nullptr ? static_cast<const void*>(text_.data()) : tree_;
  }
  size_t bytes() const { return tree_ == nullptr ? text_.size() : tree_->bytes(); }

  // The number of children. REQUIRES: is_container().
  size_t length() const { return tree_ == nullptr ? count_children(text_) : tree_->count(); }
  // Nothing if there is no such child, or the value is of another kind.
  std::optional<Value> member(std::string_view name) const;
  std::optional<Value> element(size_t index) const;
  std::optional<Value> at(std::span<const Step> place) const;

 private:
  friend class Children;

  std::string_view text_ = "null";
  const Tree* tree_ = nullptr;
};

// Whether 3 equals 3.0, or an integer equals only integers.
enum class Numbers : uint8_t { kByValue, kByTypeAndValue };
// Objects are equal whatever the order of their members. The bytes that are read are taken from
// `bytes_left`, and the result means nothing once that is negative.
bool equal(const Value& a, const Value& b, Numbers numbers, int64_t* bytes_left);
inline bool equal(const Value& a, const Value& b) {
  int64_t unlimited = INT64_MAX;
  return equal(a, b, Numbers::kByValue, &unlimited);
}
// Only two numbers or two strings have an order.
bool less(const Value& a, const Value& b);

// Goes through the children of a value. A scalar has none.
class Children {
 public:
  explicit Children(const Value& parent, size_t first = 0);

  // Moves to the next child; false after the last one.
  bool next();
  size_t index() const { return next_index_ - 1; }
  std::string_view name() const { return cursor_.name(); }  // as it stands between quotes
  Value value() const { return large_ == nullptr ? Value(cursor_.value()) : Value(*large_); }

 private:
  void enter(size_t run);

  const Tree* tree_;
  size_t run_ = 0;
  const Tree* large_ = nullptr;  // the only child of that run
  TextCursor cursor_;
  size_t next_index_;
};

// The edit that takes back `edit`, which is about to be applied to `root`. Its text is put into
// `text`. Nothing if `edit` will change nothing.
std::optional<Edit> inverse_of(const Edit& edit, const Value& root, std::string* text);

}  // namespace holdfast::json
