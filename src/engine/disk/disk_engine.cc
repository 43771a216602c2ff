// See disk_engine.h.
#include "engine/disk/disk_engine.h"

#include "engine/disk/recovery.h"

namespace holdfast {

using namespace disk;

namespace {

// Gives null if the write is refused. Otherwise, gives the completion that notes its failure.
Engine::RecordsDone begin_records(OpenStore& store, ShardId shard, Engine::RecordsDone done) {
  if (store.files.refused([done](const Status& status) { done(status, {}); })) return nullptr;
  store.logs.note_activity(shard);
  return
      [&store, done = std::move(done)](const Status& status, const std::vector<RecordRef>& refs) {
        store.files.note(status);
        done(status, refs);
      };
}

}  // namespace

DiskEngine::DiskEngine(Reactor& reactor, Disk& disk, Random& random, std::string directory,
                       DiskEngineOptions options)
    : reactor_(reactor),
      disk_(disk),
      random_(random),
      directory_(std::move(directory)),
      options_(options) {}

EngineInfo DiskEngine::info() const {
  return {.name = "disk",
          .durable = options_.wait_for_media,
          .wants_checkpoints = true,
          .refs = true,
          .parts = true,
          .is_new = store_ && store_->hard_states.states().generation == 1,
          .format = store_ ? store_->superblocks.format() : StoreFormat::kOf03};
}

Result<std::vector<RecoveredShard>> DiskEngine::recover(std::optional<ShardId> salvaged,
                                                        Salvage how) {
  HF_ASSERT(store_ == nullptr);
  auto recovered = recover_store(reactor_, disk_, random_, directory_, options_, salvaged, how);
  if (!recovered.ok()) return recovered.status();
  store_ = std::move(recovered.value());
  store_->files.note(failure_);
  return recovered_shards(*store_);
}

Result<std::vector<RecoveredShard>> DiskEngine::salvage(ShardId shard, Salvage how) {
  close();
  return recover(shard, how);
}

void DiskEngine::close() {
  if (store_ == nullptr) return;
  store_->finish();
  failure_ = store_->files.failure;
  store_.reset();
}

Status DiskEngine::cut_log(ShardId shard, Seq last_kept) {
  const auto& states = store_->hard_states.states().shards;
  HardState state = states.contains(shard) ? states.at(shard) : HardState();
  state.distrusted = true;
  Status result;
  const Done done = [&result](const Status& status) {
    if (result.ok()) result = status;
  };
  save_hard_state(shard, state, done);
  store_->files.wal_writer->drain();
  if (!result.ok()) return result;
  truncate_suffix(shard, last_kept, done);
  if (!store_->appender.finish_writes()) return Status::io("the log's device completes no writes");
  return store_->files.failure.ok() ? result : store_->files.failure;
}

Status DiskEngine::set_format(StoreFormat format) {
  Superblocks& superblocks = store_->superblocks;
  HF_ASSERT(format >= superblocks.format() || !superblocks.older() ||
            !store_->checkpointer.finishing());
  return superblocks.set_format(format);
}

void DiskEngine::release_prefix(ShardId shard, Seq seq, Done done) {
  if (store_->files.refused(done)) return;
  HF_ASSERT(store_->checkpointer.covers(shard, seq));  // E5
  store_->logs.release(shard, seq);
  store_->appender.trim();
  reactor_.post([done = std::move(done)] { done({}); });
}

void DiskEngine::retire_prefix(ShardId shard, Seq seq) {
  if (!store_->files.failure.ok()) return;
  HF_ASSERT(store_->checkpointer.covers(shard, seq));  // E5
  store_->logs.retire(shard, seq);
}

// The log first: it would have no beginning without the checkpoint. That goes together with its
// records, behind those that a snapshot which was given up has still under way.
void DiskEngine::forget(ShardId shard, Done done) {
  const Done forgotten = [this, shard, done](const Status& status) {
    if (!status.ok()) return done(status);
    store_->logs.erase(shard);
    store_->hard_states.save(shard, std::nullopt, done);
  };
  truncate_suffix(shard, 0, [this, shard, forgotten](const Status& cut) {
    if (!cut.ok()) return forgotten(cut);
    write_records(shard, {}, [this, shard, forgotten](const Status& written, const auto&) {
      if (!written.ok()) return forgotten(written);
      store_->checkpointer.finish(shard, {}, forgotten);
    });
  });
}

void DiskEngine::write_records(ShardId shard, const std::vector<RecordWrite>& writes,
                               RecordsDone done) {
  const auto find = [this, shard](const RecordWrite& write) {
    const LoggedRecord* record = store_->logs.record_of(shard, write.key, write.logged, true);
    HF_ASSERT(record != nullptr && !store_->space.shared(record->extent));
    return record;
  };
  done = begin_records(*store_, shard, std::move(done));
  if (done) store_->data.write(shard, writes, find, std::move(done));
}

void DiskEngine::write_large_record(ShardId shard, const RecordKey& key,
                                    std::vector<std::string> image, RecordsDone done) {
  done = begin_records(*store_, shard, std::move(done));
  if (done) store_->data.write_large(shard, key, std::move(image), std::move(done));
}

// One that a checkpoint took already, before a restart, stays the record it is. Where completions
// do not wait for media, nobody could tell when one that is on its way is durable.
bool DiskEngine::has_logged_record(ShardId shard, const RecordKey& key, Seq seq) const {
  const LoggedRecord* record = store_->logs.record_of(shard, key, seq, !options_.wait_for_media);
  return record != nullptr && !store_->space.shared(record->extent);
}

void DiskEngine::erase_database(ShardId shard, DbId db, Done done) {
  if (store_->files.refused(done)) return;
  store_->data.drop_database(shard, db);
  reactor_.post([done = std::move(done)] { done({}); });
}

void DiskEngine::clean(ShardId shard, RecordOwner& owner, const Done& done) {
  const auto visit = [&owner](const RecordKey& record, std::string_view image) {
    owner.visit(record, image);
    return true;
  };
  store_->logs.note_activity(shard);
  if (store_->scrub->take_damaged(shard, visit)) return done({});
  store_->data.clean(
      shard, owner, [this, done](const Status& status) { done(store_->files.with_place(status)); });
}

Result<CheckpointMeta> DiskEngine::last_checkpoint(ShardId shard) {
  const ShardMetas& metas = store_->checkpointer.metas();
  return metas.contains(shard) ? CheckpointMeta(*metas.at(shard)) : CheckpointMeta();
}

bool DiskEngine::on_device(RecordRef ref) const {
  const Segment* segment = store_->data.segments().find(ref);
  return segment != nullptr && store_->data.on_device(*segment);
}

}  // namespace holdfast
