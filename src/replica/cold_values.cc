// See cold_values.h.
#include "replica/cold_values.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "store/effects/effect.h"
#include "store/effects/entry_replay.h"

namespace holdfast {

ColdValues::ColdValues(Reactor& reactor, Engine& engine, Keyspace& keyspace, ShardId shard)
    : reactor_(reactor), engine_(engine), keyspace_(keyspace), shard_(shard) {
  keyspace_.cold().set_source([this](DbId db, const KeyRef& key, const Object& object) {
    ++stats_.waited;
    return read_now(db, key, object);
  });
  keyspace_.parts().set_device({
      .read =
          [this](const RecordKey& part) {
            ++stats_.waited;
            return engine_.read_record(shard_, part);
          },
      .fetch =
          [this](const RecordKey& part, const Engine::RecordRead& done) {
            ++stats_.fetched;
            engine_.fetch_record(shard_, part, done);
          },
      .on_device = [this](RecordRef ref) { return engine_.on_device(ref); },
      .damaged =
          [this](std::string_view key, const Status& status) {
            report(key, status);
            if (part_damaged_) part_damaged_();
          },
  });
}

ColdValues::~ColdValues() {
  keyspace_.cold().set_source({});
  keyspace_.parts().set_device({});
}

void ColdValues::report(std::string_view key, const Status& status) {
  ++stats_.unreadable;
  log_error("a value cannot be read back; the record is left as it is",
            {{"key", std::string(key.substr(0, 64))}, {"reason", status.message()}});
}

RecordKey ColdValues::place_of(DbId db, const KeyRef& key, const Object& object) const {
  const uint64_t size = object.string_size();
  return {db, key.slot, key.bytes, object.ref(), size == 0 ? 0 : kRecordImageHead + size};
}

Result<std::string> ColdValues::read_now(DbId db, const KeyRef& key, const Object& object) {
  const Result<std::string> image = engine_.read_record(shard_, place_of(db, key, object));
  Status status = image.status();
  if (image.ok()) {
    const Result<RecordImage> record = decode_record(key.bytes, image.value());
    if (record.ok()) return std::string(record.value().value);
    status = record.status();
  }
  report(key.bytes, status);
  if (damaged_) damaged_(db, key.bytes, object.ref(), {});
  return status;
}

void ColdValues::fetch(DbId db, const KeyRef& key, const Object& object, Done done, Until until) {
  const RecordRef ref = object.ref();
  const auto [at, fresh] = fetches_.try_emplace(ref);
  if (at->second.is_damaged && until == Until::kRead) return reactor_.post(std::move(done));
  if (done) at->second.waiters.emplace_back(std::move(done), until);
  if (!fresh) return;
  if (const PartStore::StoredHead* head = keyspace_.parts().head(ref)) {
    if (object.type() == ObjectType::kZset) {
      keyspace_.cold().sorted_sets().note_read(db, key.bytes, reactor_.clock().boot());
    }
    loading_.try_emplace(ref, db, object, *head, keyspace_.limits(),
                         [this, ref] { load_later(ref); });
    return load_later(ref);
  }
  engine_.fetch_record(
      shard_, place_of(db, key, object),
      lifetime_.guard([this, db, ref, name = std::string(key.bytes)](
                          const Result<std::string>& image) { fetched(db, name, ref, image); }));
}

void ColdValues::peek(DbId db, const Object& object, const Engine::RecordRead& done) {
  HF_ASSERT(object.cold());
  ++stats_.fetched;
  engine_.fetch_record(shard_, place_of(db, keyspace_.key(object.key()), object), done);
}

// More would be forgotten again before it is used.
bool ColdValues::Ahead::add(std::string_view entry) {
  constexpr uint64_t kEntryBytes = 1 << 20, kValueBytes = 8 << 20;
  Keyspace& keyspace = values_.keyspace_;
  const uint64_t limit = keyspace.parts().limit();
  const uint64_t most = limit == 0 ? kValueBytes : std::min(kValueBytes, limit / 16);
  const auto has_room = [&] { return value_bytes_ < most && values_.fetching() < kMaxAhead; };
  visit_cold_values(
      entry, keyspace,
      [&](DbId db, const Object& object) {
        if (!has_room() || values_.is_fetching(object)) return;
        value_bytes_ += object.cold_size().bytes;
        values_.fetch(db, keyspace.key(object.key()), object, {});
      },
      [&](Part& page) {
        if (!has_room() || page.fetching) return;
        value_bytes_ += page.size;
        keyspace.parts().fetch_page(page, {});
      });
  entry_bytes_ += entry.size();
  return has_room() && entry_bytes_ < kEntryBytes;
}

// A repair is not waited for, because that may need the entry to be held up first.
bool ColdValues::Awaited::add(std::string_view entry) {
  Keyspace& keyspace = values_.keyspace_;
  bool is_surprise = false;
  const auto add_value = [&](DbId db, const Object& object) {
    if (!takes(object.ref())) return;
    is_surprise = is_surprise || !values_.is_fetching(object);
    values_.fetch(db, keyspace.key(object.key()), object, await(object.ref()), Until::kRead);
  };
  std::vector<Part*> pages;
  visit_cold_values(entry, keyspace, add_value, [&pages](Part& page) { pages.push_back(&page); });
  if (takes_turns(entry, pages)) return is_surprise;
  for (Part* page : pages) is_surprise |= add(*page);
  return is_surprise;
}

// Returns whether the pages are too many to be kept, and has excerpts of them read, but only once.
bool ColdValues::Awaited::takes_turns(std::string_view entry, std::span<Part* const> pages) {
  if (pages.size() < 2) return false;
  uint64_t page_bytes = 0, excerpt_bytes = 0;
  for (const Part* page : std::unordered_set(pages.begin(), pages.end())) page_bytes += page->size;
  const Parts& any = *pages.front()->owner;
  if (!any.takes_turns(page_bytes, 0)) return false;
  std::vector<std::pair<const PagedTable*, std::vector<std::string_view>>> named;
  (void)read_checked_effects(entry, values_.keyspace_, [&](const Effect& effect) {
    const PagedTable* table = edited_table(effect, values_.keyspace_);
    if (table == nullptr) return;
    named.emplace_back(table, PagedTable::names_in(effect.type, Reader(effect.value)));
    excerpt_bytes += table->demand_of(named.back().second).excerpt_bytes;
  });
  if (!any.takes_turns(page_bytes, excerpt_bytes)) return false;
  if (excerpts_) return true;
  excerpts_.emplace([this] {
    if (!waits()) arrived_();
  });
  for (const auto& [table, names] : named) excerpts_->add(*table, names);
  excerpts_->start();
  return true;
}

bool ColdValues::Awaited::add(Part& page) {
  if (!takes(page.ref)) return false;
  const bool is_surprise = !page.fetching;
  parts_.fetch_page(page, await(page.ref));
  return is_surprise;
}

ColdValues::Done ColdValues::Awaited::await(RecordRef ref) {
  pinned_.insert(ref);
  parts_.pin(ref);
  ++count_;
  return lifetime_.guard([this] {
    HF_ASSERT(count_ > 0);
    --count_;
    if (!waits()) arrived_();
  });
}

void ColdValues::Awaited::release() {
  for (const RecordRef ref : pinned_) parts_.unpin(ref);
  pinned_.clear();
  excerpts_.reset();
}

void ColdValues::load_later(RecordRef ref) {
  if (std::exchange(loading_.at(ref).posted, true)) return;
  reactor_.post(lifetime_.guard([this, ref] { load_some(ref); }));
}

// One part a turn. What goes wrong is found again, and told, by Keyspace::find_value().
void ColdValues::load_some(RecordRef ref) {
  Loading& value = loading_.at(ref);
  value.posted = false;
  bool sound = !value.reader.hold().lost();
  if (sound && value.builder.reserve_some()) return load_later(ref);
  if (sound && !value.reader.at_end()) {
    if (!value.reader.ready()) return;
    try {
      if (value.builder.add_changes(value.reader.take().bytes)) return load_later(ref);
    } catch (const ValueUnreadable&) {
      sound = false;
    }
  }
  if (sound && value.reader.at_end()) {
    keyspace_.cold().warm(value.db, keyspace_.key(value.key), value.reader.hold(), value.builder);
  }
  loading_.erase(ref);
  arrived(ref);
}

// The object may be gone or changed meanwhile, its record even overwritten: then what was read does
// not count. An error is not believed before it is seen by read_now(), unless others may help.
void ColdValues::fetched(DbId db, const std::string& key, RecordRef ref,
                         const Result<std::string>& image) {
  ++stats_.fetched;
  Result<RecordImage> record = image.ok() ? decode_record(key, image.value()) : image.status();
  if (record.ok()) {
    keyspace_.cold().warm(db, keyspace_.key(key), ref, record.value().value);
  } else if (damaged_) {
    Fetch& fetch = fetches_.at(ref);
    fetch.is_damaged = true;
    for (auto& [done, until] : fetch.waiters) {
      if (until == Until::kRead) reactor_.post(std::exchange(done, [] {}));
    }
    damaged_(db, key, ref, lifetime_.guard([this, ref] { arrived(ref); }));
    return;
  }
  arrived(ref);
}

void ColdValues::arrived(RecordRef ref) {
  auto node = fetches_.extract(ref);
  if (node.mapped().waiters.empty()) return;
  pinned_.insert(ref);
  for (const auto& [done, until] : node.mapped().waiters) done();
  reactor_.post(lifetime_.guard([this, ref] { pinned_.erase(pinned_.find(ref)); }));
}

uint64_t ColdValues::cool(uint64_t bytes, int64_t budget_us, const Stays& stays) {
  if (!supported()) return 0;
  constexpr int kStepsPerLook = 16;
  const MonoTime deadline = reactor_.clock().mono() + budget_us * 1us;
  const uint64_t round = keyspace_.cold().rounds();
  const std::function<bool(DbId, Object&)> may_go = [&](DbId db, Object& object) {
    return engine_.on_device(object.ref()) && !pinned_.contains(object.ref()) &&
           !keyspace_.parts().is_pinned(object.ref()) && !(stays && stays(db, object));
  };
  constexpr uint64_t kPagesPerLook = 1 << 20;  // bytes
  uint64_t freed = 0;
  // Pages go first: the middle of a queue is not needed for long, and finding them costs nothing.
  for (uint64_t some = 1; some > 0 && freed < bytes; freed += some) {
    if (freed > 0 && reactor_.clock().mono() >= deadline) break;
    some = keyspace_.parts().cool(std::min(bytes - freed, kPagesPerLook));
  }
  // Two rounds and a bit: the first takes the marks of use away.
  while (freed < bytes && keyspace_.cold().rounds() < round + 3) {
    for (int i = 0; i < kStepsPerLook && freed < bytes; ++i) {
      freed += keyspace_.cold().cool_some(may_go);
    }
    if (reactor_.clock().mono() >= deadline) break;
  }
  if (freed < bytes)
    freed += keyspace_.parts().cool_recent(std::min(bytes - freed, 4 * kPagesPerLook));
  constexpr uint32_t kFreedPerLook = 1024;  // elements; the ends of turns free what is left
  while (freed > 0 && keyspace_.garbage().collect(kFreedPerLook)) {
    if (reactor_.clock().mono() >= deadline) break;
  }
  stats_.cooled_bytes += freed;
  return freed;
}

}  // namespace holdfast
