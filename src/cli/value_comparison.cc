// See value_comparison.h.
#include "cli/value_comparison.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>

#include "base/text/double_text.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/wait.h"
#include "json/parse.h"
#include "json/value.h"
#include "node/info_reply.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"
#include "store/rdb/rdb_module.h"
#include "store/rdb/rdb_value.h"
#include "store/types/bloom.h"
#include "store/types/stream/stream_tag.h"

namespace holdfast {
namespace {

constexpr uint64_t kFirstPart = 16, kLargestPart = 8192;  // elements
constexpr uint64_t kScanPart = 256;                       // of a set or hash, or pending entries
constexpr uint64_t kPartsBytes = 4 << 20;                 // that are asked for at once
constexpr int64_t kTtlSlackMs = 5000;  // between two questions, and of keys that came by MIGRATE

bool same(const RespValue& a, const RespValue& b) {
  return a.type == b.type && a.text == b.text && a.number == b.number &&
         std::ranges::equal(a.elements, b.elements, same);
}

// What SSCAN or HSCAN gave, in an order, each once.
using Members = std::vector<std::pair<std::string, std::string>>;
Members members_of(const RespValue& scanned, bool pairs) {
  Members members;
  const std::vector<RespValue>& elements = scanned.elements.back().elements;
  const size_t width = pairs ? 2 : 1;
  for (size_t i = 0; i + width <= elements.size(); i += width) {
    members.emplace_back(elements[i].text, pairs ? elements[i + 1].text : std::string());
  }
  std::ranges::sort(members);
  const auto again = std::ranges::unique(members);
  members.erase(again.begin(), again.end());
  return members;
}

std::vector<std::string> about_fields(const char* command, const std::string& key,
                                      const std::vector<std::string>& fields) {
  std::vector<std::string> words = {command, key, "FIELDS", std::to_string(fields.size())};
  words.insert(words.end(), fields.begin(), fields.end());
  return words;
}

// Versions write the same number in several ways.
void normalize_scores(RespValue& members) {
  for (size_t i = 1; i < members.elements.size(); i += 2) {
    double score = 0;
    char text[kMaxDoubleText];
    RespValue& said = members.elements[i];
    if (parse_double(said.text, &score)) said.text = format_double(score, text);
    said.number = 0;  // the length
  }
}

// Servers differ in how they write numbers and escapes, and in the order of an object's members.
bool same_document(std::string_view a, std::string_view b) {
  std::string x, y;
  return a == b || (json::parse(a, &x).ok() && json::parse(b, &y).ok() &&
                    json::equal(json::Value(x), json::Value(y)));
}

// A payload of DUMP also has its writer's version, and may be compressed.
bool same_filter(std::string_view a, std::string_view b) {
  const auto decode = [](std::string_view payload, BloomFilter* filter) {
    if (rdb_module::id_in(payload) != rdb_module::kBloomFilter) return false;
    Reader in(payload.substr(1));
    return filter->decode(in);
  };
  BloomFilter x, y;
  return a == b || (decode(a, &x) && decode(b, &y) && x.same_as(y));
}

// The elements of that place, or the fields of those names, of each element, as text.
std::vector<std::string> texts(const RespValue& list, std::initializer_list<const char*> fields) {
  std::vector<std::string> all;
  for (const RespValue& element : list.elements) {
    for (const char* name : fields) {
      const RespValue& value = element.field(name);
      all.push_back(value.text + std::to_string(value.number));
    }
  }
  return all;
}

// Takes the text of INFO. Valkey has a redis_version too, which is an old one.
bool is_newer_than_known(std::string_view info) {
  const auto is_after = [info](std::string_view field, std::pair<int, int> newest_known) {
    const std::string_view version = info_field(info, field);
    const std::string_view rest = version.substr(version.find('.') + 1);
    std::pair<int, int> release;
    (void)parse_number(version.substr(0, version.find('.')), &release.first);
    (void)parse_number(rest.substr(0, rest.find('.')), &release.second);
    return release > newest_known;
  };
  return is_after("redis_version", {8, 10}) || is_after("valkey_version", {9, 1});
}

bool is_known_payload(std::string_view payload) {
  return dump_is_intact(payload) && (dump_is_known(payload) || !as_known_dump(payload).empty());
}

}  // namespace

bool has_changed(const RespValue& answer) {
  return answer.text.starts_with("WRONGTYPE") || answer.text.starts_with("ERR no such key") ||
         answer.text.starts_with("NOGROUP");
}

bool is_lasting(const RespValue& time_left) {
  constexpr int64_t kForEver = -1, kClockSlackMs = 1000;
  return time_left.number == kForEver || time_left.number > kClockSlackMs;
}

const std::string& key_of_read(const std::vector<std::string>& words) {
  return words[words[0] == "MEMORY" || words[0] == "XINFO" || words[0] == "BLESS" ? 2 : 1];
}

Status refusal_of_read(const std::vector<std::string>& words, const RespValue& answer) {
  return with_context(words[0] + " " + quoted(key_of_read(words), kQuotedBytes), answer.status());
}

std::string next_stream_id(const std::string& id) {
  uint64_t seq = 0;
  const size_t dash = id.find('-');
  (void)parse_number(std::string_view(id).substr(dash + 1), &seq);
  return id.substr(0, dash + 1) + std::to_string(seq + 1);
}

uint64_t bytes_of_reply(const RespValue& reply) {
  uint64_t bytes = kBytesOfElement + reply.text.size();
  for (const RespValue& element : reply.elements) bytes += bytes_of_reply(element);
  return bytes;
}

// The size grows by steps, because a few small elements say little about the next ones.
uint64_t next_part_size(uint64_t size, uint64_t bytes, uint64_t wanted_bytes, uint64_t max_size) {
  constexpr uint64_t kMaxGrowth = 16;
  return std::clamp<uint64_t>(size * wanted_bytes / (bytes + 1), 1,
                              std::min(max_size, size * kMaxGrowth));
}

// --- asking ---

std::string ValueComparison::encode(const std::vector<Words>& questions) {
  std::string request;
  for (const Words& words : questions) {
    append_command(&request, std::vector<std::string_view>(words.begin(), words.end()));
  }
  return request;
}

Result<ValueComparison::Answers> ValueComparison::ask(RespClient& server,
                                                      const std::vector<Words>& questions) {
  Status status = between_reads_ ? between_reads_() : Status();
  if (status.ok()) status = server.send(encode(questions));
  return status.ok() ? receive(server, questions) : status;
}

Result<ValueComparison::Answers> ValueComparison::receive(RespClient& server,
                                                          const std::vector<Words>& questions) {
  Answers answers;
  answers.reserve(questions.size());
  for (size_t i = 0; i < questions.size(); ++i) {
    Result<RespValue> answer = server.receive_reply();
    if (!answer.ok()) return answer.status();
    if (answer.value().error() && !has_changed(answer.value())) {
      const Status refusal = refusal_of_read(questions[i], answer.value());
      if (!parse_redirect(answer.value().text)) return refusal;
      return Status::stale(refusal.message() + "; compare again when no slots are moving");
    }
    received_bytes_ += bytes_of_reply(answer.value());
    answers.push_back(std::move(answer.value()));
  }
  return answers;
}

// Both servers work at the same time.
Status ValueComparison::ask_both(const std::vector<Words>& questions, Answers* a, Answers* b) {
  const std::string request = encode(questions);
  Status status = between_reads_ ? between_reads_() : Status();
  if (status.ok()) status = a_.send(request);
  if (status.ok()) status = b_.send(request);
  if (!status.ok()) return status;
  for (const auto& [server, into] : {std::pair(&a_, a), std::pair(&b_, b)}) {
    Result<Answers> answers = receive(*server, questions);
    if (!answers.ok()) return answers.status();
    *into = std::move(answers.value());
  }
  return {};
}

Result<bool> ValueComparison::knows(RespClient& server, const Words& question) {
  const Result<RespValue> answer = server.ask(question);
  if (!answer.ok()) return answer.status();
  const RespValue& said = answer.value();
  if (!said.error() || has_changed(said) || parse_redirect(said.text)) return true;
  if (said.text.starts_with("ERR unknown command")) return false;
  return with_context(question.front(), said.status());
}

Status ValueComparison::begin(std::function<Status()> between_reads) {
  between_reads_ = std::move(between_reads);
  const Words field_time = {"HPEXPIRETIME", "no such key", "FIELDS", "1", "f"};
  const Result<bool> a = knows(a_, field_time), b = knows(b_, field_time);
  if (!a.ok() || !b.ok()) return a.ok() ? b.status() : a.status();
  a_fields_ = a.value();
  b_fields_ = b.value();
  if (&a_ == &b_) return {};
  const Result<RespValue> info = a_.ask({"INFO", "server"});
  if (!info.ok()) return info.status();
  a_is_newer_ = is_newer_than_known(info.value().text);
  const Result<bool> blesses = a_is_newer_ ? knows(a_, {"BLESS", "GET", "no such key"}) : false;
  a_blesses_ = blesses.ok() && blesses.value();
  return blesses.status();
}

// --- comparing ---

Result<std::vector<ValueComparison::Difference>> ValueComparison::find(
    const std::vector<std::string>& keys, bool values) {
  Result<std::vector<Reading>> readings = compare_types(keys);
  if (!readings.ok()) return readings.status();
  std::vector<Reading*> all, hashes, streams;
  Status status;
  for (Reading& one : readings.value()) {
    if (values && !one.settled()) all.push_back(&one);
    if (!status.ok() || !one.is_lone_hash) continue;
    // A hash goes with its last field, but not at the same moment on both sides.
    std::string where = std::exchange(one.differs, {});
    status = compare_members(one);
    if (!one.differs.empty()) one.differs = std::move(where);
  }
  std::vector<Reading*> open = all;
  for (uint64_t size = kFirstPart; status.ok() && !open.empty();) {
    received_bytes_ = 0;
    status = compare_parts(open, size);
    for (Reading* one : open) {
      const bool is_scanned = one->type == "set" || one->type == "hash";
      if (!one->settled() && (is_scanned || one->at > kScanPart)) one->is_large = true;
    }
    size = next_part_size(size, received_bytes_, kPartsBytes, kLargestPart);
    std::erase_if(open, [](const Reading* one) {
      return one->settled() || one->type == "set" || one->type == "hash";
    });
  }
  for (Reading* one : all) {
    if (status.ok() && !one->settled()) status = compare_members(*one);
    if (one->differs.empty() && !one->fields.empty()) hashes.push_back(one);
    if (one->differs.empty() && one->type == "stream") streams.push_back(one);
  }
  if (status.ok()) status = compare_field_times(hashes);
  if (status.ok()) status = compare_groups(streams);
  // A large value is asked for by itself, so that no more than one is in memory.
  std::vector<Reading*> small;
  for (Reading* one : all) {
    if (!a_is_newer_ || !one->differs.empty()) continue;
    if (!one->is_large) small.push_back(one);
    if (one->is_large && status.ok()) status = look_for_unknown({one});
  }
  if (status.ok() && !small.empty()) status = look_for_unknown(small);
  if (!status.ok()) return status;
  std::vector<Difference> found;
  for (const Reading& one : readings.value()) {
    if (!one.differs.empty()) found.push_back({one.key, one.differs});
  }
  return found;
}

Result<std::vector<ValueComparison::Reading>> ValueComparison::compare_types(
    const std::vector<std::string>& keys) {
  std::vector<Words> questions;
  for (const std::string& key : keys) {
    questions.push_back({"TYPE", key});
    questions.push_back({"PTTL", key});
  }
  Answers a, b;
  if (const Status asked = ask_both(questions, &a, &b); !asked.ok()) return asked;
  std::vector<Reading> readings;
  for (size_t i = 0; i < keys.size(); ++i) {
    const size_t type = 2 * i, time = type + 1;
    Reading one{.key = keys[i], .type = a[type].text, .differs = {}, .fields = {}};
    const int64_t left = a[time].number, other = b[time].number;
    const std::string &there = a[type].text, &here = b[type].text;
    if (there != here) {
      one.differs = here == "none" ? "only there" : there == "none" ? "only here" : "type";
      one.is_lone_hash =
          excuses_expiry() && one.differs != "type" && (there == "hash" || here == "hash");
      if (one.is_lone_hash) one.type = "hash";
    } else if ((left < 0) != (other < 0) || std::abs(left - other) > kTtlSlackMs) {
      one.differs = "expiry";
    }
    one.whole = one.type == "none";
    readings.push_back(std::move(one));
  }
  return readings;
}

// The next part of each. Of sets and hashes, which have no order, only one that is all.
Status ValueComparison::compare_parts(const std::vector<Reading*>& readings, uint64_t size) {
  const std::string count = std::to_string(size), scanned = std::to_string(kScanPart);
  const uint64_t bytes = size * kBytesOfElement;
  std::vector<Words> questions;
  for (const Reading* one : readings) {
    const std::string &key = one->key, &type = one->type, from = std::to_string(one->at);
    const std::string last = std::to_string(one->at + (type == "string" ? bytes : size) - 1);
    questions.push_back(type == "string"      ? Words{"GETRANGE", key, from, last}
                        : type == "list"      ? Words{"LRANGE", key, from, last}
                        : type == "zset"      ? Words{"ZRANGE", key, from, last, "WITHSCORES"}
                        : type == "stream"    ? Words{"XRANGE", key, one->id, "+", "COUNT", count}
                        : type == "set"       ? Words{"SSCAN", key, "0", "COUNT", scanned}
                        : type == "hash"      ? Words{"HSCAN", key, "0", "COUNT", scanned}
                        : type == "ReJSON-RL" ? Words{"JSON.GET", key}
                                              : Words{"DUMP", key});
  }
  Answers a, b;
  if (const Status asked = ask_both(questions, &a, &b); !asked.ok()) return asked;
  for (size_t i = 0; i < readings.size(); ++i) {
    Reading& one = *readings[i];
    bool equal = !a[i].error() && !b[i].error();
    if (equal && (one.type == "set" || one.type == "hash")) {
      if (a[i].elements[0].text != "0" || b[i].elements[0].text != "0") continue;
      const Members members = members_of(a[i], one.type == "hash");
      equal = members == members_of(b[i], one.type == "hash");
      if (!equal && one.type == "hash" && excuses_expiry()) continue;  // for a closer look
      for (const auto& [field, value] : members) {
        if (equal && one.type == "hash") one.fields.push_back(field);
      }
      one.whole = true;
    } else if (equal) {
      if (one.type == "zset") normalize_scores(a[i]), normalize_scores(b[i]);
      equal = one.type == "ReJSON-RL"   ? same_document(a[i].text, b[i].text)
              : one.type == "MBbloom--" ? same_filter(a[i].text, b[i].text)
                                        : same(a[i], b[i]);
      const uint64_t got =
          one.type == "string" ? a[i].text.size() / kBytesOfElement : a[i].elements.size();
      one.whole = got < (one.type == "zset" ? 2 * size : size);
      one.at += one.type == "string" ? bytes : size;
      if (one.type == "stream" && got > 0)
        one.id = next_stream_id(a[i].elements.back().elements[0].text);
    }
    if (!equal) one.differs = "value";
  }
  return {};
}

// Sides of the same size are equal if one has all members of the other. But HLEN also counts fields
// that have expired, so a hash may have to be scanned on both sides.
Status ValueComparison::compare_members(Reading& reading) {
  const bool hash = reading.type == "hash";
  Answers a, b;
  const Status asked = ask_both({{hash ? "HLEN" : "SCARD", reading.key}}, &a, &b);
  if (!asked.ok()) return asked;
  reading.whole = true;
  const bool has_same_size = same(a[0], b[0]), may_expire = hash && excuses_expiry();
  if (!has_same_size && !may_expire) {
    reading.differs = "value";
    return {};
  }
  const Result<int64_t> common = look_up_members(reading, a_, b_);
  if (!common.ok() || !may_expire || !reading.differs.empty()) return common.status();
  if (has_same_size && common.value() == b[0].number) return {};
  return look_up_members(reading, b_, a_).status();
}

// Scans one side until a member differs. Returns how many the other side has too.
Result<int64_t> ValueComparison::look_up_members(Reading& reading, RespClient& from,
                                                 RespClient& other) {
  const bool hash = reading.type == "hash";
  const std::string& key = reading.key;
  int64_t common = 0;
  std::string cursor = "0";
  do {
    const Result<Answers> part =
        ask(from, {{hash ? "HSCAN" : "SSCAN", key, cursor, "COUNT", std::to_string(kScanPart)}});
    if (!part.ok()) return part.status();
    if (part.value()[0].error()) {
      reading.differs = "type";
      break;
    }
    cursor = part.value()[0].elements[0].text;
    const Members members = members_of(part.value()[0], hash);
    std::vector<Words> questions;
    for (const auto& [member, value] : members) {
      questions.push_back({hash ? "HGET" : "SISMEMBER", key, member});
    }
    const Result<Answers> there = ask(other, questions);
    if (!there.ok()) return there.status();
    Words equal, unequal;
    for (size_t i = 0; i < members.size(); ++i) {
      const RespValue& found = there.value()[i];
      const bool is_equal =
          hash ? found.type == '$' && found.number >= 0 && found.text == members[i].second
               : found.number == 1;
      (is_equal ? equal : unequal).push_back(members[i].first);
    }
    common += std::ssize(equal);
    Status status = note_unequal(reading, unequal, "value");
    if (status.ok() && hash && reading.differs.empty() && !equal.empty()) {
      reading.fields = std::move(equal);
      status = compare_field_times({&reading});
      reading.fields.clear();
    }
    if (!status.ok()) return status;
  } while (reading.differs.empty() && cursor != "0");
  return common;
}

// These members make the key differ, unless they are fields that last on neither side.
Status ValueComparison::note_unequal(Reading& reading, const Words& members, const char* what) {
  if (members.empty()) return {};
  if (reading.type == "hash" && excuses_expiry()) {
    Answers a, b;
    const Status asked = ask_both({about_fields("HPTTL", reading.key, members)}, &a, &b);
    if (!asked.ok()) return asked;
    const auto lasts = [](const RespValue& times) {
      return times.error() || std::ranges::any_of(times.elements, is_lasting);
    };
    if (!lasts(a[0]) && !lasts(b[0])) return {};
  }
  reading.differs = what;
  return {};
}

Status ValueComparison::compare_field_times(const std::vector<Reading*>& hashes) {
  if (!a_fields_ && !b_fields_) return {};
  std::vector<Words> questions;
  for (const Reading* one : hashes) {
    questions.push_back(about_fields("HPEXPIRETIME", one->key, one->fields));
  }
  const auto times = [&](RespClient& server, bool known) -> Result<Answers> {
    return known ? ask(server, questions) : Answers(questions.size());
  };
  const Result<Answers> a = times(a_, a_fields_), b = times(b_, b_fields_);
  if (!a.ok() || !b.ok()) return a.ok() ? b.status() : a.status();
  const auto time_of = [](const RespValue& all, size_t field) {
    constexpr int64_t kNever = -1;
    return field < all.elements.size() ? std::max(all.elements[field].number, kNever) : kNever;
  };
  for (size_t i = 0; i < hashes.size(); ++i) {
    Reading& hash = *hashes[i];
    Words unequal;
    for (size_t field = 0; field < hash.fields.size(); ++field) {
      if (time_of(a.value()[i], field) == time_of(b.value()[i], field)) continue;
      unequal.push_back(hash.fields[field]);
    }
    if (const Status noted = note_unequal(hash, unequal, "expiry of fields"); !noted.ok()) {
      return noted;
    }
  }
  return {};
}

// How far groups have read a stream, and what they have not confirmed. Versions differ in which
// consumers they keep that have nothing.
Status ValueComparison::compare_groups(const std::vector<Reading*>& streams) {
  if (streams.empty()) return {};
  std::vector<Words> questions;
  for (const Reading* one : streams) {
    questions.push_back({"XINFO", "STREAM", one->key});
    questions.push_back({"XINFO", "GROUPS", one->key});
  }
  Answers a, b;
  if (const Status asked = ask_both(questions, &a, &b); !asked.ok()) return asked;
  const auto groups = [](const RespValue& list) {
    return texts(list, {"name", "pending", "last-delivered-id"});
  };
  for (size_t i = 0; i < streams.size(); ++i) {
    Reading& stream = *streams[i];
    const size_t about = 2 * i, list = about + 1;
    if (a[about].field("last-generated-id").text != b[about].field("last-generated-id").text) {
      stream.differs = "last ID";
    } else if (groups(a[list]) != groups(b[list])) {
      stream.differs = "groups";
    }
    for (const RespValue& group : a[list].elements) {
      if (!stream.differs.empty() || group.field("pending").number == 0) continue;
      const Status compared = compare_pending(stream, group.field("name").text);
      if (!compared.ok()) return compared;
    }
  }
  return {};
}

Status ValueComparison::compare_pending(Reading& stream, const std::string& group) {
  size_t got = kScanPart;
  for (std::string id = "-"; got == kScanPart && stream.differs.empty();) {
    Answers a, b;
    const Status asked =
        ask_both({{"XPENDING", stream.key, group, id, "+", std::to_string(kScanPart)}}, &a, &b);
    if (!asked.ok()) return asked;
    for (RespValue* list : {&a[0], &b[0]}) {
      for (RespValue& entry : list->elements) {
        RespValue& owner = entry.elements[1];  // After XNACK, Redis gives an empty name.
        if (owner.text.empty() || owner.text == kStreamNobody || owner.text == kStreamNobodyOf02)
          owner = {};
        entry.elements[2] = {};  // how long it is idle
      }
    }
    if (!same(a[0], b[0])) stream.differs = "pending entries";
    got = a[0].elements.size();
    if (got > 0) id = next_stream_id(a[0].elements.back().elements[0].text);
  }
  return {};
}

// A string has nothing but its bytes, and a module's value has been read whole already. The
// protection that BLESS gives is in no payload.
Status ValueComparison::look_for_unknown(const std::vector<Reading*>& readings) {
  constexpr std::array kCollections = {"list", "set", "zset", "hash", "stream"};
  std::vector<Words> questions;
  std::vector<Reading*> about;
  for (Reading* one : readings) {
    if (std::ranges::contains(kCollections, one->type)) questions.push_back({"DUMP", one->key});
    if (a_blesses_) questions.push_back({"BLESS", "GET", one->key});
    about.resize(questions.size(), one);
  }
  const Result<Answers> answers = ask(a_, questions);
  if (!answers.ok()) return answers.status();
  for (size_t i = 0; i < questions.size(); ++i) {
    const RespValue& answer = answers.value()[i];
    if (!answer.elements.empty()) {
      about[i]->differs = "protection by BLESS, which Holdfast lacks";
    } else if (!answer.error() && !answer.text.empty() && !is_known_payload(answer.text)) {
      about[i]->differs = "something that Holdfast lacks, such as members that expire";
    }
  }
  return {};
}

}  // namespace holdfast
