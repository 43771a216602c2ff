// See rdb_saved_value.h.
#include "store/rdb/rdb_saved_value.h"

#include <algorithm>
#include <bit>
#include <map>
#include <utility>

#include "store/collection.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_module.h"
#include "store/rdb/rdb_types.h"
#include "store/types/listpack.h"
#include "store/types/stream/stream_tag.h"

namespace holdfast {
namespace {

using namespace rdb_types;

constexpr size_t kSavedIdBytes = 16;

RdbSavedValue value_of(uint8_t type, std::string_view bytes) {
  std::string payload(1, static_cast<char>(type));
  return {payload.append(bytes), {}};
}

// Scores of the oldest form: a length, then digits; the greatest lengths are infinities and NaN.
void skip_score(RdbWalk& in) {
  constexpr uint8_t kFirstWithoutDigits = 253;
  const auto length = in.fixed<uint8_t>();
  if (length < kFirstWithoutDigits) in.bytes(length);
}

// Goes over a value that is taken as it lies; false: its type is none of these.
bool skip_plain(uint8_t type, bool of_valkey, RdbWalk& in, bool* empty) {
  const auto each = [&in, empty](auto element) {
    const uint64_t count = in.length();
    *empty = count == 0;
    for (uint64_t i = 0; i < count && in.ok(); ++i) element();
  };
  if (of_valkey && type == kValkeyHash) {
    each([&in] { in.strings(2), in.bytes(sizeof(int64_t)); });
    return true;
  }
  switch (type) {
    case kString:
    case kListpackHash:
    case kListpackZset:
    case kListpackSet:
      in.strings(1);
      return true;
    case kList:
    case kSet:
    case kQuicklist:
      each([&in] { in.strings(1); });
      return true;
    case kZset:
      each([&in] { in.strings(1), skip_score(in); });
      return true;
    case kHash:
      each([&in] { in.strings(2); });
      return true;
    case kZset2:
      each([&in] { in.strings(1), in.bytes(sizeof(double)); });
      return true;
    case kQuicklist2:
      each([&in] { in.lengths(1), in.strings(1); });
      return true;
    case kExpiringHash:
      in.bytes(sizeof(int64_t));
      each([&in] { in.lengths(1), in.strings(2); });
      return true;
    case kExpiringListpack:
      in.bytes(sizeof(int64_t));
      in.strings(1);
      return true;
    default:
      if (type < kZipmap || type > kZiplistHash) return false;
      in.strings(1);
      return true;
  }
}

// --- streams ---

void skip_pending(RdbWalk& in) {
  for (uint64_t count = in.length(); count > 0 && in.ok(); --count) {
    in.bytes(kSavedIdBytes + sizeof(int64_t));
    in.lengths(1);
  }
}

// Gives the ids, without their number.
std::string_view take_raw_ids(RdbWalk& in) {
  const uint64_t count = in.length();
  const size_t start = in.at();
  for (uint64_t i = 0; i < count && in.ok(); ++i) in.bytes(kSavedIdBytes);
  return in.since(start);
}

// Appends a group's pending entries. Those in `released`, which Redis lists in the order in which
// it hands them out, get their turns for times.
void put_pending_with_turns(std::string_view pending, std::string_view released, std::string* out) {
  std::map<std::string_view, int64_t> turns;
  for (int64_t turn = 1; released.size() >= kSavedIdBytes; released.remove_prefix(kSavedIdBytes)) {
    turns.emplace(released.substr(0, kSavedIdBytes), turn++);
  }
  RdbWalk in(pending);
  size_t copied = 0;
  for (uint64_t left = turns.empty() ? 0 : in.length(); left > 0 && in.ok(); --left) {
    const auto turn = turns.find(in.bytes(kSavedIdBytes));
    if (turn != turns.end()) {
      out->append(in.since(copied));
      put_fixed(*out, turn->second);
    }
    in.bytes(sizeof(int64_t));
    if (turn != turns.end()) copied = in.at();
    in.lengths(1);
  }
  out->append(pending.substr(copied));
}

// Entries without an owner go to the consumer kStreamNobody. A group that was once in a Holdfast
// may have that consumer already.
void take_group(uint8_t type, RdbWalk& in, std::string* out) {
  size_t start = in.at();
  in.strings(1);
  in.lengths(type >= kStream2 ? 3 : 2);  // last entry, and how many were read
  out->append(in.since(start));
  start = in.at();
  skip_pending(in);
  const std::string_view pending = in.since(start);
  uint64_t count = 0;
  std::string consumers, nobody, unowned;  // `nobody`: that consumer's name and times
  for (uint64_t left = in.length(); left > 0 && in.ok(); --left) {
    start = in.at();
    const bool is_nobody = in.string() == kStreamNobody;
    in.bytes(type >= kStream3 ? 2 * sizeof(int64_t) : sizeof(int64_t));
    if (is_nobody) {
      nobody = in.since(start);
      unowned += take_raw_ids(in);
    } else {
      take_raw_ids(in);
      consumers += in.since(start);
      ++count;
    }
  }
  const std::string_view released = type >= kStream5 ? take_raw_ids(in) : std::string_view();
  put_pending_with_turns(pending, released, out);
  unowned += released;
  if (nobody.empty() && !unowned.empty()) {
    put_rdb_string(kStreamNobody, &nobody);
    put_fixed(nobody, int64_t{0});   // seen
    put_fixed(nobody, int64_t{-1});  // never active
  }
  if (!nobody.empty()) {
    put_rdb_length(unowned.size() / kSavedIdBytes, &nobody);
    ++count;
  }
  put_rdb_length(count, out);
  out->append(consumers).append(nobody).append(unowned);
}

}  // namespace

std::string take_saved_producers(RdbWalk& in) {
  const uint64_t duration = in.length(), most = in.length();
  std::map<std::string, StreamTag> sent;  // by entry, as pending ones are written
  std::string consumers;
  const uint64_t producers = in.length();
  for (uint64_t i = 0; i < producers && in.ok(); ++i) {
    const std::string name = in.string();
    std::string ids;
    uint64_t own = 0;
    for (uint64_t count = in.length(); count > 0 && in.ok(); --count) {
      const StreamTag tag = StreamTag::of(name, in.string());
      std::string id;
      put_fixed(id, std::byteswap(in.length()));
      put_fixed(id, std::byteswap(in.length()));
      if (!sent.emplace(id, tag).second) continue;
      ids += id;
      ++own;
    }
    put_rdb_string(name, &consumers);
    put_fixed(consumers, int64_t{0});  // seen
    put_fixed(consumers, int64_t{0});  // active
    put_rdb_length(own, &consumers);
    consumers += ids;
  }
  const uint64_t added = in.length();
  in.lengths(1);  // how many were sent again
  const bool by_default = duration == kProducersDuration && most == kProducersMaxSize;
  std::string out;
  if (!in.ok() || (producers == 0 && added == 0 && by_default)) return out;
  put_rdb_string(kStreamProducers, &out);
  for (const uint64_t number : {duration, most, added, sent.size()}) put_rdb_length(number, &out);
  for (const auto& [id, tag] : sent) {
    out += id;
    put_fixed(out, tag.time);
    put_rdb_length(tag.deliveries, &out);
  }
  put_rdb_length(producers, &out);
  return out + consumers;
}

namespace {

RdbSavedValue take_stream(uint8_t type, RdbWalk& in) {
  const size_t start = in.at();
  for (uint64_t blocks = in.length(); blocks > 0 && in.ok(); --blocks) in.strings(2);
  in.lengths(type >= kStream2 ? 8 : 3);  // its length, and its first, last, deleted entries
  RdbSavedValue value = value_of(std::min<uint8_t>(type, kStream3), in.since(start));
  const uint64_t count = in.length();
  std::string groups;
  for (uint64_t i = 0; i < count && in.ok(); ++i) take_group(type, in, &groups);
  const std::string producers = type >= kStream4 ? take_saved_producers(in) : std::string();
  put_rdb_length(count + (producers.empty() ? 0 : 1), &value.payload);
  value.payload.append(groups).append(producers);
  return value;
}

// --- hashes with templates ---

// The elements of a listpack; the walk refuses what is none.
std::vector<std::string> take_listpack(RdbWalk& in) {
  const std::string bytes = in.string();
  std::vector<std::string> elements;
  if (!in.ok()) return elements;
  if (!Listpack::valid(bytes)) {
    in.refuse("a listpack is none");
    return elements;
  }
  char* block = Listpack::copy(bytes);
  const Listpack pack(block);
  IntScratch scratch;
  for (Listpack::Pos at = pack.first(); at != pack.end(); at = pack.next(at)) {
    elements.emplace_back(pack.text(at, scratch));
  }
  Listpack::destroy(block);
  return elements;
}

std::vector<std::string> take_strings(uint64_t count, RdbWalk& in) {
  std::vector<std::string> strings;
  for (uint64_t i = 0; i < count && in.ok(); ++i) strings.push_back(in.string());
  return strings;
}

std::vector<std::string> take_names(RdbWalk& in) {
  const uint64_t form = in.length();
  if (form > 1) in.refuse("the fields of a hash have an unknown form");
  return form == 0 ? take_listpack(in) : take_strings(in.length(), in);
}

RdbSavedValue take_template_hash(uint8_t type, const RdbTemplates& templates, RdbWalk& in) {
  const bool refers = type == kTemplateListpackRef || type == kTemplateArrayRef;
  const bool packed = type == kTemplateListpack || type == kTemplateListpackRef;
  std::vector<std::string> names, values;
  if (!refers) names = take_names(in);
  std::string id;
  if (packed) {
    values = take_listpack(in);
    if (values.empty()) in.refuse("a hash has no template");
    if (!in.ok()) return {};
    id = std::move(values.front());
    values.erase(values.begin());
  } else if (refers) {
    id = std::to_string(in.length());
  }
  if (refers && in.ok()) {
    int64_t number = -1;
    const bool known = parse_int64(id, &number) && number >= 0;
    const auto found = templates.find(static_cast<uint64_t>(number));
    if (!known || found == templates.end()) {
      in.refuse("a hash has a template that is not in the file");
      return {};
    }
    names = found->second;
  }
  if (!packed) values = take_strings(names.size(), in);
  if (in.ok() && values.size() != names.size()) in.refuse("a hash does not fit its template");
  if (!in.ok()) return {};
  RdbSavedValue value = value_of(kHash, {});
  put_rdb_length(names.size(), &value.payload);
  for (size_t i = 0; i < names.size(); ++i) {
    put_rdb_string(names[i], &value.payload);
    put_rdb_string(values[i], &value.payload);
  }
  return value;
}

// --- what is not of ours ---

void skip_array(RdbWalk& in) {
  enum Tag : uint8_t { kText, kInteger, kFloat, kShortText };
  const uint64_t count = in.length();
  if (in.length() != 0) in.lengths(1);  // where the next one goes
  for (uint64_t i = 0; i < count && in.ok(); ++i) {
    in.lengths(1);
    const uint64_t tag = in.length();
    if (tag > kShortText) in.refuse("an element of an array has an unknown type");
    if (tag == kInteger || tag == kFloat) {
      in.bytes(sizeof(int64_t));
    } else {
      in.strings(1);
    }
  }
}

RdbSavedValue take_module(RdbWalk& in) {
  const size_t start = in.at();
  const uint64_t id = in.length();
  skip_module_parts(in);
  if (!in.ok()) return {};
  RdbSavedValue value = value_of(kModule, in.since(start));
  if (ObjectType type; type_of_rdb(value.payload, &type)) return value;
  return {{}, "a value of the module " + rdb_module_name(id)};
}

}  // namespace

std::string rdb_module_name(uint64_t id) {
  using rdb_module::kLetters;
  std::string name(9, ' ');
  id /= rdb_module::kVersions;
  for (size_t i = name.size(); i > 0; --i, id /= kLetters.size()) {
    name[i - 1] = kLetters[id % kLetters.size()];
  }
  return name;
}

void skip_module_parts(RdbWalk& in) {
  while (in.ok()) {
    switch (in.length()) {
      case rdb_module::kEnd:
        return;
      case rdb_module::kSigned:
      case rdb_module::kUnsigned:
        in.lengths(1);
        break;
      case rdb_module::kFloat:
        in.bytes(sizeof(float));
        break;
      case rdb_module::kDouble:
        in.bytes(sizeof(double));
        break;
      case rdb_module::kText:
        in.strings(1);
        break;
      default:
        in.refuse("a part of a module's value has an unknown type");
    }
  }
}

RdbSavedValue take_saved_value(uint8_t type, bool of_valkey, const RdbTemplates& templates,
                               RdbWalk& in) {
  if (of_valkey && type > kValkeyHash) {
    in.refuse("a value has type " + std::to_string(type) + ", which a newer Valkey writes");
    return {};
  }
  const size_t start = in.at();
  bool empty = false;
  if (skip_plain(type, of_valkey, in, &empty)) {
    return empty ? RdbSavedValue() : value_of(type, in.since(start));
  }
  if (type == kStream || type == kStream2 || type == kStream3) return take_stream(type, in);
  if (type == kModule) return take_module(in);
  switch (type) {
    case kCandidatesHash: {
      const uint64_t count = in.length();
      for (uint64_t i = 0; i < count && in.ok(); ++i) in.lengths(1), in.strings(2);
      // Its times are absolute: as if counted from the first millisecond on.
      std::string head;
      put_fixed(head, int64_t{1});
      return value_of(kExpiringHash, head.append(in.since(start)));
    }
    case kCandidatesListpack:
      in.strings(1);
      return value_of(kExpiringListpack,
                      std::string(sizeof(int64_t), '\0').append(in.since(start)));
    case kStream4:
    case kStream5:
      return take_stream(type, in);
    case kArray:
      skip_array(in);
      return {{}, "an array, which Redis has since 8.8"};
    case kTemplateListpack:
    case kTemplateListpackRef:
    case kTemplateArray:
    case kTemplateArrayRef:
      return take_template_hash(type, templates, in);
    default:
      in.refuse("a value has type " + std::to_string(type) + ", whose end is not known");
      return {};
  }
}

}  // namespace holdfast
