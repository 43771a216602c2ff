// See repairs.h.
#include "replica/repairs.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/reactor/beacon.h"
#include "store/collection.h"
#include "store/parts/in_parts.h"

namespace holdfast {
namespace {

std::string shown(std::string_view key) { return std::string(key.substr(0, 64)); }

// A collection that can be made of it, if it is to be one.
bool sound(const RecordImage& image, const Keyspace& keyspace) {
  if (image.type == ObjectType::kString) return true;
  ObjectType type;
  Collection value;
  if (!decode_collection(image.value, keyspace.limits(), &type, &value)) return false;
  destroy_collection(type, value);
  return type == image.type;
}

}  // namespace

Repairs::Repairs(Host host) : host_(std::move(host)) {}

// --- what is wanted ---

Repairs::Map::iterator Repairs::add(DbId db, std::string_view key, RecordRef ref) {
  const auto [at, fresh] = wanted_.try_emplace({db, std::string(key)});
  Wanted& wanted = at->second;
  if (fresh || wanted.ref != ref) {
    wanted.ref = ref;
    wanted.from = host_.committed.last.seq;
    wanted.since = host_.reactor.clock().mono();
    wanted.answer.reset();
    wanted.slow = false;
    if (fresh) {
      log_warning("a record is damaged: the other members are asked for it",
                  {{"database", db}, {"key", shown(key)}, {"from", wanted.from}});
    }
  }
  tick_later();
  return at;
}

void Repairs::want(DbId db, std::string_view key, RecordRef ref, Done done) {
  const bool known = wanted_.contains({db, std::string(key)});
  const bool in_vain = !host_.replica.core().has_others();
  if (!known && (in_vain || wanted_.size() >= kMostWanted)) {
    if (done) host_.reactor.post(done);
    return;
  }
  const auto at = add(db, key, ref);
  Wanted& wanted = at->second;
  if (done && wanted.slow) {
    host_.reactor.post(done);
  } else if (done) {
    wanted.done.push_back(std::move(done));
  }
  if (!known) ask(at->first, wanted);
}

void Repairs::want_missing(DbId db, std::string_view key, RecordRef ref) {
  const auto at = add(db, key, ref);
  if (!at->second.missing) ++missing_;
  at->second.missing = true;
  host_.keyspace.parts().withhold_released(true);
}

void Repairs::forget() {
  for (auto& [name, wanted] : wanted_) run_done(wanted);
  wanted_.clear();
  renamed_at_.clear();
  searched_ = {};
  missing_ = 0;
  host_.keyspace.parts().withhold_released(false);
  held_up_ = rewrite_ = false;
}

// It is still the record that is missing or damaged.
bool Repairs::needed(const Name& name, const Wanted& wanted) const {
  if (wanted.missing) return true;
  const Object* object = host_.keyspace.find(name.first, host_.keyspace.key(name.second));
  return object != nullptr && object->cold() && object->ref() == wanted.ref;
}

void Repairs::tick_later() {
  if (ticking_) return;
  ticking_ = true;
  host_.reactor.run_after(kTick, lifetime_.guard([this] {
    ticking_ = false;
    tick();
    if (!wanted_.empty() || rewrite_) tick_later();
  }));
}

void Repairs::tick() {
  const MonoTime now = host_.reactor.clock().mono();
  size_t questions = 0;
  for (auto at = wanted_.begin(); at != wanted_.end();) look_at(at++, now, &questions);
  if (!rewrite_ || !wanted_.empty() || host_.checkpoint.running()) return;
  rewrite_ = false;
  host_.checkpoint.start();
}

void Repairs::look_at(Map::iterator at, MonoTime now, size_t* questions) {
  Wanted& wanted = at->second;
  if (!needed(at->first, wanted)) {
    drop(at);
    return;
  }
  if (!wanted.slow && now - wanted.since > from_ms(kPatienceMs)) {
    wanted.slow = true;
    log_error("a damaged record could not be repaired yet; the members are asked again",
              {{"database", at->first.first}, {"key", shown(at->first.second)}});
    run_done(wanted);
  }
  if (wanted.ask_at <= now && *questions < kMostAsked) {
    ++*questions;
    wanted.answer.reset();  // what did not fit by now is asked for anew
    ask(at->first, wanted);
    return;
  }
  if (wanted.answer != nullptr) try_answer(at);
}

void Repairs::ask(const Name& name, Wanted& wanted) {
  const ReplicaCore& core = host_.replica.core();
  std::vector<Member> members = core.membership().voters;
  const std::vector<Member>& learners = core.membership().learners;
  members.insert(members.end(), learners.begin(), learners.end());
  // Of a view only who leads it knows the members; the others ask that one.
  if (members.empty())
    members = core.leader() == core.self() ? core.members() : std::vector{core.leader()};
  std::erase(members, core.self());
  const int64_t patience = wanted.slow ? kSlowMs : kAnswerMs;
  wanted.ask_at = host_.reactor.clock().mono() + from_ms(patience);
  if (members.empty()) return;
  const Member& to = members[wanted.asked++ % members.size()];
  if (!to.valid()) return;
  host_.replica.send(GetRecord{name.first, name.second, wanted.from}, to);
}

// --- what others want ---

void Repairs::receive(const Message& message) {
  if (const auto* get = std::get_if<GetRecord>(&message.body)) {
    answer(message, *get);
  } else if (const auto* is = std::get_if<RecordIs>(&message.body)) {
    take(message, *is);
  }
}

void Repairs::answer(const Message& message, const GetRecord& get) {
  const LogPosition& at = host_.committed.last;
  RecordIs is{get.db, get.key, {}, RecordIs::kUnknown, nullptr};
  const bool able = host_.exact() && !holds_up() && at.seq >= get.from;
  const KeyRef key = host_.keyspace.key(get.key);
  const Object* object = able ? host_.keyspace.find(get.db, key) : nullptr;
  if (object != nullptr && is_too_large(*object) &&
      host_.links.share_parts(message.from, host_.engine.info().parts)) {
    is.state = RecordIs::kInParts;
  } else if (object != nullptr && object->mod_seq() <= at.seq &&  // P4
             (!is_too_large(*object) || host_.keyspace.parts().has_room(object->memory()))) {
    if (object->cold() && !in_parts(*object, host_.keyspace.parts(), host_.keyspace.limits())) {
      answer_from_device(message, get, *object);
      return;
    }
    try {
      std::string image;
      encode_record(*host_.keyspace.find_value(get.db, key), &image);
      is = {get.db, get.key, at, RecordIs::kThere,
            std::make_shared<const std::string>(std::move(image))};
      ++stats_.answered;
    } catch (const ValueUnreadable&) {
      is.state = RecordIs::kUnknown;
    }
  } else if (able && object == nullptr && host_.serves() &&
             host_.keyspace.erased_at(get.db, key) <= at.seq &&
             host_.keyspace.replaced_at(get.db) <= at.seq) {
    is.at = at;
    is.state = RecordIs::kAbsent;
  }
  host_.replica.send(std::move(is), message.from);
}

bool Repairs::is_too_large(const Object& object) const {
  constexpr uint64_t kMostLarge = 16;  // times the size from which values are in parts
  const CollectionLimits& limits = host_.keyspace.limits();
  return in_parts(object, host_.keyspace.parts(), limits) &&
         (object.cold() ? object.cold_size().bytes : object.memory()) >
             kMostLarge * limits.large_bytes;
}

// Nothing has changed the object since its record was written, so it is what it was at this
// position, whatever happens while it is read.
void Repairs::answer_from_device(const Message& message, const GetRecord& get,
                                 const Object& object) {
  const uint64_t size = object.string_size();
  const RecordKey place{get.db, host_.keyspace.key(get.key).slot, get.key, object.ref(),
                        size == 0 ? 0 : kRecordImageHead + size};
  host_.engine.fetch_record(
      host_.shard, place,
      lifetime_.guard([this, to = message.from, db = get.db, key = get.key, ref = object.ref(),
                       at = host_.committed.last](const Result<std::string>& image) {
        RecordIs is{db, key, {}, RecordIs::kUnknown, nullptr};
        if (image.ok() && decode_record(key, image.value()).ok()) {
          is.at = at;
          is.state = RecordIs::kThere;
          is.image = std::make_shared<const std::string>(image.value());
          ++stats_.answered;
        } else {
          want(db, key, ref, {});
        }
        host_.replica.send(std::move(is), to);
      }));
}

// --- answers ---

void Repairs::take(const Message& message, const RecordIs& is) {
  const auto at = wanted_.find({is.db, is.key});
  if (at == wanted_.end() || at->second.answer != nullptr) return;
  Wanted& wanted = at->second;
  if (is.state == RecordIs::kInParts) host_.give_up_copy();
  if (is.state == RecordIs::kUnknown || is.state == RecordIs::kInParts) {
    if (!wanted.slow) wanted.ask_at = host_.reactor.clock().mono() + kTick;
    return;
  }
  if (is.at.seq < wanted.from) return;  // P1
  // A log that has lost its end may lack a rename that the records show, and only the leader is
  // certain to be beyond that (N4).
  const ReplicaCore& core = host_.replica.core();
  if (wanted.missing && !core.trusted() && message.from != core.leader()) return;
  wanted.answer = std::make_shared<const RecordIs>(is);
  wanted.answerer = message.from;
  try_answer(at);
}

void Repairs::applied() {
  for (auto at = wanted_.begin(); at != wanted_.end();) {
    const auto next = std::next(at);
    if (at->second.answer != nullptr) try_answer(at);
    at = next;
  }
}

void Repairs::try_answer(Map::iterator at) {
  Wanted& wanted = at->second;
  const RecordIs& is = *wanted.answer;
  if (!needed(at->first, wanted)) {
    drop(at);
    return;
  }
  const ReplicaCore& core = host_.replica.core();
  if (is.at.seq > core.last().seq) return;  // the log is on its way
  const Result<LogPosition> own = core.tail().position(is.at.seq);
  if (!own.ok()) {  // not kept any more: a newer answer is needed
    wanted.answer.reset();
    return;
  }
  if (own.value() != is.at) {
    refuse(at, "it is of another log");
    return;
  }
  RecordImage image;
  if (is.state == RecordIs::kThere) {
    const Result<RecordImage> decoded = decode_record(is.key, *is.image);
    if (!decoded.ok() || !sound(decoded.value(), host_.keyspace)) {
      refuse(at, "it cannot be decoded");
      return;
    }
    image = decoded.value();
  }
  const bool applied = is.at.seq <= host_.committed.last.seq;
  const bool takes_place = wanted.missing || (held_up_ && !applied);
  if (takes_place && awaits_rename(at->first) && !mutant(Mutant::kRepairRenamedKey)) {
    host_.give_up_copy();
  } else if (takes_place) {
    take_place(at, is.state == RecordIs::kThere ? &image : nullptr);
  } else if (applied && is.state == RecordIs::kThere) {
    take_value(at, image);
  } else if (applied) {
    refuse(at, "it says that there is no such key");
  }
}

// Whether an entry that is not applied yet renames that key, or another one to it. Waits for the
// device, but reads each entry only once.
bool Repairs::awaits_rename(const Name& name) {
  constexpr uint64_t kSliceBytes = 1 << 20;
  const LogTail& tail = host_.replica.core().tail();
  const LogPosition& applied = host_.committed.last;
  const Result<LogPosition> kept = tail.position(searched_.seq);
  if (searched_.seq <= applied.seq || !kept.ok() || kept.value() != searched_) {
    renamed_at_.clear();
    searched_ = applied;
  }
  while (searched_.seq < tail.last().seq) {
    begin_long_task();
    const Result<LogSlice> slice = tail.slice(searched_.seq + 1, kSliceBytes);
    if (!slice.ok()) return true;
    const Bytes entries = slice.value().entries.together();
    visit_entries(*entries, [this](const EntryHeader& header, std::string_view entry) {
      visit_renames(entry, host_.keyspace, [&](const Effect& effect) {
        renamed_at_[{effect.db, std::string(effect.key.bytes)}] = header.seq;
        renamed_at_[{effect.db, std::string(effect.value)}] = header.seq;
      });
      return true;
    });
    searched_ = slice.value().last;
  }
  const auto found = renamed_at_.find(name);
  return found != renamed_at_.end() && found->second > applied.seq;
}

// P2.
void Repairs::take_value(Map::iterator at, const RecordImage& image) {
  const auto& [db, name] = at->first;
  const KeyRef key = host_.keyspace.key(name);
  const RecordRef ref = at->second.ref;
  const Object* object = host_.keyspace.find(db, key);
  const uint64_t size = object->is_collection() ? 0 : object->string_size();
  const bool fits = image.type == object->type() && image.expire_at_ms == object->expire_at_ms() &&
                    (size == 0 || size == image.value.size());
  if (fits) host_.keyspace.cold().warm(db, key, ref, image.value);
  if (!fits || host_.keyspace.find(db, key)->cold()) {
    refuse(at, "it is not the object that is here");
    return;
  }
  host_.checkpoint.rewrite(db, key, ref);
  repaired(at);
}

// P3. The damaged record is given back by the checkpoint that writes the key anew.
void Repairs::take_place(Map::iterator at, const RecordImage* image) {
  const auto& [db, name] = at->first;
  const KeyRef key = host_.keyspace.key(name);
  const Seq seq = at->second.answer->at.seq;
  Effect effect = Effect::erase(db, key);
  if (image != nullptr && image->type == ObjectType::kString) {
    effect = Effect::put_string(db, key, image->value, image->expire_at_ms);
  } else if (image != nullptr) {
    effect = Effect::put_value(db, key, image->value, image->expire_at_ms);
  }
  apply(effect, seq, host_.keyspace);
  if (at->second.missing) {
    host_.keyspace.replace_record(db, key, at->second.ref, host_.committed.last.seq);
  }
  repaired(at);
}

void Repairs::refuse(Map::iterator at, std::string_view why) {
  ++stats_.refused;
  log_error("another member's answer for a damaged record is refused",
            {{"database", at->first.first},
             {"key", shown(at->first.second)},
             {"node", uint64_t{at->second.answerer.node}},
             {"reason", std::string(why)}});
  at->second.answer.reset();
}

void Repairs::repaired(Map::iterator at) {
  ++stats_.repaired;
  rewrite_ = true;
  log_info("a damaged record was repaired from another member",
           {{"database", at->first.first},
            {"key", shown(at->first.second)},
            {"node", uint64_t{at->second.answerer.node}},
            {"at", at->second.answer->at.seq}});
  drop(at);
}

void Repairs::drop(Map::iterator at) {
  const bool held = holds_up();
  if (at->second.missing) host_.keyspace.parts().withhold_released(--missing_ > 0);
  run_done(at->second);
  wanted_.erase(at);
  held_up_ = false;
  tick_later();
  if (!held || holds_up()) return;
  host_.reactor.post(lifetime_.guard([this] { host_.resume(); }));
}

void Repairs::run_done(Wanted& wanted) {
  for (Done& done : wanted.done) host_.reactor.post(std::move(done));
  wanted.done.clear();
}

}  // namespace holdfast
