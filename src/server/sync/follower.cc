// See follower.h.
#include "server/sync/follower.h"
#include "search/definition.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "replica/consensus/log_tail.h"
#include "replica/replica.h"
#include "resp/protocol/append_command.h"
#include "store/effects/entry_text.h"
#include "store/rdb/rdb_key_command.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {

void Follower::copy(std::vector<Shard*> shards, std::string id) {
  shards_ = std::move(shards);
  id_ = std::move(id);
  state_ = State::kBegins;
}

void Follower::go_on(std::vector<Shard*> shards, std::string id, uint64_t offset) {
  shards_ = std::move(shards);
  id_ = std::move(id);
  sent_ = confirmed_ = offset;
  for (Shard* shard : shards_) follow_log(*shard, {0, shard->last_seq(), 0});
  state_ = State::kStreams;
}

bool Follower::go_on_behind(Shard& shard, std::string id) {
  shards_ = {&shard};
  if (!terms.behind) return false;
  const LogPosition behind = *terms.behind;
  const LogTail& tail = shard.replica()->core().tail();
  const Catalog& catalog = shard.keyspace().catalog();
  // A shard that has joined a cluster begins empty, so a backup can follow it without a copy.
  const bool kept = behind.seq >= tail.base().seq && behind.seq <= shard.commit_seq() &&
                    behind.seq >= catalog.mapped_at() &&
                    (follows_moves() || (behind.seq != 0 && behind.seq >= catalog.shaped_at()));
  if (!kept) return false;
  const Result<LogPosition> at = tail.position(behind.seq);
  if (!at.ok() || at.value() != behind) return false;
  id_ = std::move(id);
  follow_log(shard, behind);
  state_ = State::kStreams;
  return true;
}

void Follower::follow_log(Shard& shard, const LogPosition& behind) {
  logs_.push_back(std::make_unique<CommittedCommands>(
      shard, behind,
      CommandsWanted{knows_expiries(), &shard == shards_.front(), terms.notes, &modules,
                     follows_moves()}));
}

bool Follower::work(ClientConn& client, int64_t now_ms) {
  if (modules.poll() && state_ == State::kBegins) return false;
  if (client.output.unsent_bytes() > kMostUnsent || frozen_) return false;
  if (terms.copy_only && state_ > State::kCopies) return false;
  for (const auto& log : logs_) {
    if (problem_.empty()) problem_ = log->lost();
  }
  if (!problem_.empty()) return false;
  switch (state_) {
    case State::kBegins:
      return begin_copy(client);
    case State::kCopies:
      return copy_some(client);
    case State::kCompletes:
      return complete_copy(client);
    case State::kWaits:
      return false;
    case State::kStreams:
      break;
  }
  return stream_some(client, now_ms);
}

// --- the copy ---

// A replica gets the expiries of fields as commands behind its copy. A tool that sends SYNC, as
// redis-cli --rdb does, keeps only the file, so they must be in that.
RdbDialect Follower::dialect() const {
  if (knows_expiries()) return RdbDialect::kRedis74;
  if (terms.valkey_9) return RdbDialect::kValkey9;
  const bool keeps_only_file = (terms.copy_only || terms.silent) && !terms.notes;
  return keeps_only_file && !terms.drops_expiries ? RdbDialect::kRedis74 : RdbDialect::kRedis70;
}

// What follows it is the log behind what is committed and applied now; the databases have to be
// mapped as they are then.
bool Follower::begin_copy(ClientConn& client) {
  const bool mapped = std::ranges::all_of(shards_, [](Shard* shard) {
    return shard->keyspace().catalog().mapped_at() <= shard->commit_seq();
  });
  if (!mapped) return false;
  std::vector<LogPosition> applied;
  for (Shard* shard : shards_) {
    const Result<LogPosition> position =
        shard->replica()->core().tail().position(shard->commit_seq());
    if (!position.ok()) return false;
    applied.push_back(position.value());
  }
  for (size_t i = 0; i < shards_.size(); ++i) follow_log(*shards_[i], applied[i]);
  log_bytes_ = log_bytes();
  std::vector<std::string_view> codes;
  for (const auto& [name, code] : shards_.front()->keyspace().catalog().libraries()) {
    if (terms.functions) codes.push_back(code);
  }
  std::string libraries = dump_functions(codes);
  libraries.resize(libraries.size() - kDumpFooterBytes);
  std::string aliases;  // A Redis takes them only after their indexes.
  for (const auto& [name, words] : shards_.front()->keyspace().catalog().indexes()) {
    std::string* to = search::aliased_by(words) ? &aliases : &libraries;
    if (terms.keys) put_about(kRdbIndexField, library_image(name, words), to);
  }
  libraries += aliases;
  copy_ = std::make_shared<RdbExport>(terms.keys ? shards_ : std::vector<Shard*>(), libraries,
                                      dialect());
  copy_->suit(modules);
  if (follows_moves()) copy_->include_moving_keys();
  if (!terms.copy_only) copy_->brake_writers();
  if (terms.reads_to_mark) {
    client.output.append("$EOF:" + id_ + "\r\n");
  } else if (!terms.silent) {
    std::string empty;
    RdbExport({}, {}, RdbDialect::kRedis70).take(&empty);
    client.output.append("$" + std::to_string(empty.size()) + "\r\n" + empty);
  }
  state_ = State::kCopies;
  return true;
}

uint64_t Follower::log_bytes() const {
  uint64_t bytes = 0;
  for (Shard* shard : shards_) {
    const Engine& engine = shard->engine();
    bytes += engine.log_bytes_of(shard->id()) + engine.retired_log(shard->id()).bytes;
  }
  return bytes;
}

// Less than before: a checkpoint has removed what was older.
uint64_t Follower::log_grown() const {
  const uint64_t now = log_bytes();
  return now - std::min(now, log_bytes_);
}

// A tool that takes no mark wants a file, whose length comes first. True: more is to be sent.
bool Follower::gather(bool more, std::string* part) {
  gathered_ += *part;
  part->clear();
  if (gathered_.size() > kMostGathered) {
    problem_ = "it takes no copy of unknown length (REPLCONF capa eof), and this one is over 1 GiB";
  }
  if (more || !problem_.empty()) return more;
  if (gathered_sent_ == 0) *part = "$" + std::to_string(gathered_.size()) + "\r\n";
  *part += std::string_view(gathered_).substr(gathered_sent_, kPartBytes);
  gathered_sent_ += kPartBytes;
  if (gathered_sent_ < gathered_.size()) return true;
  std::string().swap(gathered_);
  return false;
}

bool Follower::copy_some(ClientConn& client) {
  std::string part;
  bool more = false;
  try {
    more = gathered_sent_ == 0 && copy_->take(&part);
  } catch (const ValueUnreadable& unreadable) {
    problem_ = std::string("a value cannot be read from the device: ") + unreadable.what();
    return false;
  }
  if (copy_->spoilt()) {
    problem_ = "a database was flushed or swapped while it was copied";
    return false;
  }
  const bool completes = terms.wants_whole && terms.reads_to_mark && !terms.copy_only;
  if (terms.reads_to_mark) {
    part += more || completes ? "" : id_;
  } else if (terms.silent) {
    more = gather(more, &part);
  } else {
    part = as_commands(part);
    sent_ = confirmed_ = sent_ + part.size();
  }
  const uint64_t start = client.output.position();
  client.output.append(part);
  for (const Shard* shard : shards_) {
    const CommitPoint shown{shard, shard->last_seq()};
    if (!shown.committed()) client.output.hold_from(start, shown);
  }
  client.flush_soon();
  if (more) return !copy_->waits();
  for (const auto& log : logs_) log->set_copy(terms.keys ? copy_ : nullptr);
  copy_ = nullptr;
  state_ = completes ? State::kCompletes : terms.silent ? State::kStreams : State::kWaits;
  return completes;
}

// These commands are a part of the copy, so no offset counts them.
bool Follower::complete_copy(ClientConn& client) {
  std::string commands;
  for (const auto& log : logs_) log->take(kPartBytes, &db_, &commands);
  if (std::ranges::all_of(logs_, [](const auto& log) { return log->whole(); })) {
    commands += id_;
    db_ = -1;  // The stream begins by selecting a database.
    state_ = State::kWaits;
  }
  client.output.append(commands);
  client.flush_soon();
  return state_ == State::kCompletes && more_to_send();
}

// Who has to know a file's length beforehand gets an empty one, and all keys behind it.
std::string Follower::as_commands(std::string_view part) {
  unread_ += part;
  std::string commands;
  std::string_view input = unread_;
  while (true) {
    const Result<RdbFile::Found> found = file_.next(&input);
    HF_ASSERT(found.ok());
    if (found.value() == RdbFile::Found::kNothing || found.value() == RdbFile::Found::kEnd) break;
    if (found.value() == RdbFile::Found::kFunctions) {
      append_command(&commands, {"FUNCTION", "LOAD", "REPLACE", file_.value().payload});
      continue;
    }
    if (found.value() == RdbFile::Found::kIndex) {
      EffectCommands::append_definition(index_command(file_), &commands);
      continue;
    }
    append_select(static_cast<int>(file_.key().db), &db_, &commands);
    if (found.value() == RdbFile::Found::kLargeKey) {
      file_.want(RdbPiece::Wanted::kStandard);
      append_command(&commands, {"UNLINK", file_.key().name});
      continue;
    }
    if (found.value() != RdbFile::Found::kKey) {
      for (const RdbPiece::Command& command : file_.piece().commands) {
        append_command(&commands, RdbPiece::words_of(command));
      }
      continue;
    }
    RdbKeyCommand key;
    const bool made = key.make(file_, true);
    HF_ASSERT(made);
    append_command(&commands, key.words);
  }
  unread_.erase(0, unread_.size() - input.size());
  if (unread_.capacity() > 4 * std::max(unread_.size(), kPartBytes)) unread_.shrink_to_fit();
  return commands;
}

// --- the stream ---

bool Follower::stream_some(ClientConn& client, int64_t now_ms) {
  std::string commands;
  for (const auto& log : logs_) log->take(kPartBytes, &db_, &commands);
  if (!commands.empty()) changed_ = sent_ + commands.size();
  const bool asks = std::exchange(asks_, false);
  if (asks && !terms.notes) append_command(&commands, {"REPLCONF", "GETACK", "*"});
  const size_t changes = commands.size();
  if (asks || !commands.empty()) {
    for (const auto& log : logs_) log->note_place(now_ms, &commands);
  }
  // Such a note says that nothing else has been written so far, so it is confirmed like a read.
  for (size_t i = 0; i < shards_.size() && commands.size() > changes; ++i) {
    Shard& shard = *shards_[i];
    const uint64_t round =
        shard.serves() && shard.holds_lease() ? shard.replica()->await_round() : 0;
    if (round != 0) client.output.hold_from(client.output.position() + changes, {&shard, 0, round});
  }
  if (primary_ && logs_.front()->whole() && !more_to_send()) {
    append_command(&commands, {"REPLCONF", "PRIMARY", primary_->to_string(),
                               position_text(logs_.front()->position())});
    primary_.reset();
  }
  if (commands.empty()) return false;
  sent_ += commands.size();
  if (terms.notes || terms.silent) {  // it never confirms anything
    client.output.append(commands);
    client.flush_soon();
    return more_to_send();
  }
  unconfirmed_bytes_ += commands.size();
  unconfirmed_.push_back(
      {sent_, logs_.front()->at(), std::make_shared<const std::string>(std::move(commands))});
  client.output.append_shared(unconfirmed_.back().commands);
  client.flush_soon();
  while (unconfirmed_bytes_ > kMostUnconfirmed) {
    unconfirmed_bytes_ -= unconfirmed_.front().commands->size();
    unconfirmed_.pop_front();
  }
  return more_to_send();
}

bool Follower::more_to_send() const {
  return !std::ranges::all_of(logs_, [](const auto& log) { return log->at_end(); });
}

void Follower::confirmed(uint64_t offset, uint64_t synced, MonoTime now) {
  heard_at_ = now;
  awaited_ = false;
  if (terms.notes && synced != 0) is_stored_ = true;
  if (state_ == State::kWaits) state_ = State::kStreams;
  confirmed_ = std::clamp(offset, confirmed_, sent_);
  synced_ = std::clamp(synced, synced_, std::max(synced_, confirmed_));
  while (!unconfirmed_.empty() && unconfirmed_.front().end <= confirmed_) {
    confirmed_seq_ = unconfirmed_.front().seq;
    unconfirmed_bytes_ -= unconfirmed_.front().commands->size();
    unconfirmed_.pop_front();
  }
  note_synced();
}

// Which entry an offset belongs to is known of one place at a time: that is enough to come nearer,
// however much is written.
void Follower::note_synced() {
  if (synced_ == 0 || state_ != State::kStreams) return;
  if (to_sync_.end != 0 && synced_ < to_sync_.end) return;
  if (to_sync_.end != 0) synced_seq_ = to_sync_.seq;
  to_sync_ = {sent_, logs_.front()->at()};
}

bool Follower::has(const CommitPoint& written, bool synced) const {
  if (state_ != State::kStreams) return false;
  const bool all = up_to_date() && (!synced || (synced_ != 0 && synced_ >= changed_));
  if (all || written.shard != shards_.front()) {
    return all && std::ranges::find(shards_, written.shard) != shards_.end();
  }
  return (synced ? synced_seq_ : confirmed_seq_) >= written.seq;
}

bool Follower::up_to_date() const { return sent_all() && confirmed_ >= changed_; }

bool Follower::resume(uint64_t offset, ClientConn& client) {
  if (state_ != State::kStreams || offset > sent_ || !problem_.empty()) return false;
  const uint64_t kept = unconfirmed_.empty()
                            ? sent_
                            : unconfirmed_.front().end - unconfirmed_.front().commands->size();
  if (offset < kept) return false;
  frozen_ = false;
  client.output.append("+CONTINUE\r\n");
  for (const Unconfirmed& one : unconfirmed_) {
    if (one.end <= offset) continue;
    const uint64_t left = one.end - offset;
    const std::string_view all = *one.commands;
    client.output.append(all.substr(all.size() - std::min<uint64_t>(left, all.size())));
  }
  return true;
}

}  // namespace holdfast
