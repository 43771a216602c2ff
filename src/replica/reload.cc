// See reload.h.
#include "replica/reload.h"

#include <utility>

#include "base/assert.h"

namespace holdfast {

Reload::Reload(Host host, const LogPosition& upto)
    : host_(std::move(host)),
      upto_(upto),
      applier_({host_.reactor, host_.engine, host_.keyspace, host_.cold_values, host_.shard,
                host_.core, [this] { apply_some(); }, [](const Status&) {}}) {
  host_.checkpoint.halt();
  host_.checkpoint.stop(lifetime_.guard([this] { next(&Reload::settle_store); }));
}

// Without a step, the reload has come to its end.
void Reload::next(Step step, const Status& status) {
  if (ended_) return;
  ended_ = step == nullptr || !status.ok();
  host_.reactor.post(lifetime_.guard([this, step, status] {
    if (step != nullptr && status.ok()) return (this->*step)();
    const auto done = host_.done;
    done(status);
  }));
}

// A checkpoint that was given up has replaced some records. The last one is finished once more with
// those, so that they can be read, as if another shard's had ended before a crash (E4).
void Reload::settle_store() {
  Result<CheckpointMeta> meta = host_.engine.last_checkpoint(host_.shard);
  if (!meta.ok()) return next(nullptr, meta.status());
  meta_ = std::move(meta.value());
  host_.engine.finish_checkpoint(host_.shard, meta_, lifetime_.guard([this](const Status& status) {
    next(&Reload::forget_old, status);
  }));
}

void Reload::forget_old() {
  host_.keyspace.clear();
  next(&Reload::free_old);
}

// There may not be room for the old keys beside the new ones.
void Reload::free_old() {
  Keyspace& keyspace = host_.keyspace;
  if (keyspace.garbage().collect(kKeysPerTurn)) return next(&Reload::free_old);
  forget_layout(keyspace);
  Membership members;
  bool whole = false;
  const Status status = load_checkpoint_state(meta_.state, &applied_, &members, keyspace, &whole);
  HF_ASSERT(!status.ok() || (whole && applied_.last.seq == meta_.seq));  // The shard has served.
  loader_.emplace(keyspace, meta_.seq, host_.memory_is_short);
  next(&Reload::load_some, status);
}

void Reload::load_some() {
  const auto add = [this, alive = lifetime_.alive()](const RecordKey& key, std::string_view image) {
    if (*alive) loaded_ = loader_->add(key, image);
    return *alive && loaded_.ok();
  };
  host_.engine.fetch_records(host_.shard, &place_, add, lifetime_.guard([this](const Status& read) {
    if (read.code() == Code::kNotFound) return next(&Reload::finish_loading);
    next(&Reload::load_some, read.ok() ? loaded_ : read);
  }));
}

void Reload::finish_loading() {
  const Status status = loader_->finish(host_.engine, host_.shard);
  host_.checkpoint.begin_tracking(meta_.seq);
  next(&Reload::give_back_newer, status);
}

void Reload::give_back_newer() {
  if (loader_->replace_newer(kKeysPerTurn)) return next(&Reload::give_back_newer);
  loader_.reset();
  next(&Reload::apply_some);
}

void Reload::apply_some() {
  if (ended_) return;
  Status status;
  try {
    status = applier_.step(&applied_, upto_.seq);
  } catch (const ValueUnreadable& unreadable) {
    status = Status::corrupt(unreadable.what());
  }
  if (status.ok() && applied_.last.seq < upto_.seq) return;
  HF_ASSERT(!status.ok() || applied_.last == upto_);
  // The numbers of the dropped entries may not be committed for a long time.
  const Catalog& catalog = host_.keyspace.catalog();
  HF_ASSERT(!status.ok() || std::max(catalog.changed_at(), catalog.shaped_at()) <= upto_.seq);
  next(nullptr, status);
}

}  // namespace holdfast
