// See value.h.
#include "json/value.h"

namespace holdfast::json {
namespace {

// Integers are compared exactly, because IDs of 64 bits do not fit into doubles.
std::partial_ordering compare_numbers(std::string_view a, std::string_view b) {
  if (!is_integer(a) || !is_integer(b) || a == "-0" || b == "-0") {
    return to_double(a) <=> to_double(b);
  }
  const bool negative = a[0] == '-';
  if (negative != (b[0] == '-')) return !negative <=> negative;
  if (negative) std::swap(a, b);
  return a.size() != b.size() ? a.size() <=> b.size() : a <=> b;
}

std::optional<Edit> inverse_of_removal(const Edit& edit, const Value& parent, std::string* text) {
  const Step& step = edit.place.back();
  Children child(parent, step.by_name() ? 0 : step.index);
  Edit back{step.by_name() ? Edit::kRestore : Edit::kInsert, edit.place};
  if (step.by_name()) {
    while (child.next() && child.name() != step.name) continue;
    back.place.back() = {child.index()};
    *text = '"' + step.name + "\":";
    child.value().append_to(text);
  }
  for (uint64_t i = 0; !step.by_name() && i < edit.count && child.next(); ++i) {
    if (i > 0) text->push_back(',');
    child.value().append_to(text);
  }
  back.text = *text;
  return back;
}

}  // namespace

std::string_view Value::text(std::string* scratch) const {
  if (tree_ == nullptr) return text_;
  scratch->clear();
  append_to(scratch);
  return *scratch;
}

void Value::append_to(std::string* out) const {
  if (tree_ != nullptr) return tree_->append_to(out);
  out->append(text_);
}

std::optional<Value> Value::member(std::string_view name) const {
  if (kind() != Kind::kObject) return std::nullopt;
  const Tree::Run* run = tree_ == nullptr ? nullptr : tree_->run_of(name);
  if (run != nullptr && run->tree != nullptr) return Value(*run->tree);
  TextCursor child(run == nullptr ? text_ : run->text);
  return child.find(name) ? std::optional(Value(child.value())) : std::nullopt;
}

std::optional<Value> Value::element(size_t index) const {
  if (kind() != Kind::kArray) return std::nullopt;
  Children child(*this, index);
  return child.next() ? std::optional(child.value()) : std::nullopt;
}

std::optional<Value> Value::at(std::span<const Step> place) const {
  std::optional<Value> value = *this;
  for (const Step& step : place) {
    if (value) value = step.by_name() ? value->member(step.name) : value->element(step.index);
  }
  return value;
}

bool equal(const Value& a, const Value& b, Numbers numbers, int64_t* bytes_left) {
  // A tree is not read as a whole: it finds a child in one run.
  const auto read = [bytes_left](const Value& value) {
    constexpr size_t kRunBytes = 4 << 10;
    *bytes_left -= static_cast<int64_t>(value.tree() != nullptr ? kRunBytes : value.bytes());
  };
  if (*bytes_left < 0 || a.kind() != b.kind()) return false;
  if (a.kind() == Kind::kNumber) {
    read(a);
    read(b);
    return compare_numbers(a.scalar(), b.scalar()) == 0 &&
           (numbers == Numbers::kByValue || is_integer(a.scalar()) == is_integer(b.scalar()));
  }
  if (!a.is_container()) return a.scalar() == b.scalar();
  for (Children of_a(a), of_b(b);;) {
    const bool a_goes_on = of_a.next(), b_goes_on = of_b.next();
    if (a_goes_on) read(of_a.value());
    if (b_goes_on) read(of_b.value());
    *bytes_left -= std::ssize(of_a.name()) + std::ssize(of_b.name());
    if (!a_goes_on || !b_goes_on) return a_goes_on == b_goes_on;
    const bool is_in_order = of_a.name() == of_b.name();
    if (!is_in_order) read(b);
    const std::optional<Value> other = is_in_order ? of_b.value() : b.member(of_a.name());
    if (!other || !equal(of_a.value(), *other, numbers, bytes_left)) return false;
  }
}

bool less(const Value& a, const Value& b) {
  if (a.kind() != b.kind()) return false;
  if (a.kind() == Kind::kNumber) return compare_numbers(a.scalar(), b.scalar()) < 0;
  std::string of_a, of_b;
  return a.kind() == Kind::kString && a.string(&of_a) < b.string(&of_b);
}

Children::Children(const Value& parent, size_t first) : tree_(parent.tree_), next_index_(first) {
  if (tree_ == nullptr) {
    if (parent.is_container()) cursor_ = TextCursor(parent.text_);
    cursor_.advance(first);
  } else if (first < tree_->count()) {
    const Tree::Position position = tree_->position_of(first);
    enter(position.run);
    cursor_.advance(position.index);
  } else {
    tree_ = nullptr;
  }
}

void Children::enter(size_t run) {
  run_ = run;
  cursor_ = TextCursor(tree_->runs()[run]->text);
  large_ = tree_->runs()[run]->tree.get();
}

bool Children::next() {
  while (!cursor_.next()) {
    if (tree_ == nullptr || run_ + 1 == tree_->runs().size()) return false;
    enter(run_ + 1);
  }
  ++next_index_;
  return true;
}

std::optional<Edit> inverse_of(const Edit& edit, const Value& root, std::string* text) {
  text->clear();
  const std::optional<Value> old = root.at(edit.place);
  if (old && (edit.action == Edit::kPut || edit.action == Edit::kAppend)) {
    old->append_to(text);
    return Edit{Edit::kPut, edit.place, *text};
  }
  if (edit.place.empty() || edit.action == Edit::kAppend) return std::nullopt;
  const std::optional<Value> parent = root.at(std::span(edit.place).first(edit.place.size() - 1));
  if (edit.action == Edit::kRemove) {
    return old ? inverse_of_removal(edit, *parent, text) : std::nullopt;
  }
  if (!parent) return std::nullopt;
  const Step& step = edit.place.back();
  if (edit.action == Edit::kPut) return Edit{Edit::kRemove, edit.place};
  if (parent->kind() != Kind::kArray || step.index > parent->length()) return std::nullopt;
  return Edit{Edit::kRemove, edit.place, {}, count_children('[' + std::string(edit.text) + ']')};
}

}  // namespace holdfast::json
