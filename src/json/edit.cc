// See edit.h.
#include "json/edit.h"

#include <algorithm>
#include <cstring>

#include "json/text.h"

namespace holdfast::json {
namespace {

bool move_to(TextCursor& child, const Step& step) {
  return step.by_name() ? child.find(step.name) : child.advance(step.index + 1);
}

// The offsets in the following splices count from `origin`.
size_t offset_of(const char* at, const char* origin) { return static_cast<size_t>(at - origin); }

Splice add_last(std::string_view container, const char* origin, std::string_view text) {
  return {offset_of(&container.back(), origin), 0, container.size() > 2 ? "," : "", text};
}

std::optional<Splice> insert_at(std::string_view container, const char* origin, size_t index,
                                std::string_view text) {
  TextCursor child(container);
  if (!child.advance(index)) return std::nullopt;
  if (!child.next()) return add_last(container, origin, text);
  return Splice{offset_of(child.begin(), origin), 0, {}, text, ","};
}

// One of the commas around the children goes with them.
Splice remove_from(TextCursor child, const char* origin, uint64_t count) {
  const char* begin = child.begin();
  child.advance(count - 1);
  const char* end = child.value().data() + child.value().size();
  if (*end == ',') {
    ++end;
  } else if (begin[-1] == ',') {
    --begin;
  }
  return {offset_of(begin, origin), offset_of(end, begin)};
}

}  // namespace

std::string path_of(std::span<const Step> place) {
  std::string path = "$";
  for (const Step& step : place) {
    path += step.by_name() ? "[\"" + step.name + "\"]" : '[' + std::to_string(step.index) + ']';
  }
  return path;
}

void Edit::encode(std::string* out) const {
  put_varint(*out, place.size());
  for (const Step& step : place) {
    put_varint(*out, step.by_name() ? 2 * step.name.size() + 1 : 2 * step.index);
    out->append(step.name);
  }
  if (action == kRemove) return put_varint(*out, count);
  out->append(text);
}

Edit Edit::decode(Action action, Reader& in) {
  Edit edit{action};
  for (uint64_t steps = in.varint(); steps > 0 && in.ok(); --steps) {
    const uint64_t number = in.varint();
    edit.place.push_back(number % 2 == 0 ? Step{number / 2}
                                         : Step{.name = std::string(in.bytes(number / 2))});
  }
  if (action == kRemove) {
    edit.count = in.varint();
  } else {
    edit.text = in.bytes(in.left());
  }
  return edit;
}

void Splice::apply(char* data, size_t size) const {
  char* at = data + offset;
  std::memmove(at + added(), at + length, size - offset - length);
  for (const std::string_view piece : {std::string_view(before), text, after}) {
    at = std::ranges::copy(piece, at).out;
  }
}

void Splice::apply(std::string* to) const {
  const size_t size = to->size(), result = size - length + added();
  to->resize(std::max(size, result));
  apply(to->data(), size);
  to->resize(result);
  if (to->capacity() > 4 * result) to->shrink_to_fit();
}

std::optional<Splice> splice_for(std::string_view text, std::span<const Step> place,
                                 const Edit& edit) {
  const char* origin = text.data();
  for (const Step& step : place) {
    if (!opens(text[0])) return std::nullopt;
    const bool last = &step == &place.back(), is_object = text[0] == '{';
    if (last && edit.inserts()) {
      if (is_object != (edit.action == Edit::kRestore)) return std::nullopt;
      return insert_at(text, origin, step.index, edit.text);
    }
    if (step.by_name() != is_object) return std::nullopt;
    TextCursor child(text);
    if (!move_to(child, step)) {
      if (!last || edit.action != Edit::kPut || !is_object) return std::nullopt;
      Splice added = add_last(text, origin, edit.text);
      added.before += '"' + step.name + "\":";
      return added;
    }
    if (last && edit.action == Edit::kRemove) return remove_from(child, origin, edit.count);
    text = child.value();
  }
  if (edit.action == Edit::kPut) {
    return Splice{offset_of(text.data(), origin), text.size(), {}, edit.text};
  }
  if (edit.action != Edit::kAppend || text[0] != '"') return std::nullopt;
  return Splice{offset_of(&text.back(), origin), 0, {}, edit.text};
}

}  // namespace holdfast::json
