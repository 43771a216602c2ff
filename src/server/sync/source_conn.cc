// See source_conn.h.
#include "server/sync/source_conn.h"

#include <algorithm>
#include <cstring>
#include <ranges>
#include <utility>

#include "base/log.h"
#include "base/net/write_rest.h"
#include "base/recycle.h"
#include "base/text/quoted.h"
#include "base/types.h"
#include "resp/protocol/append_command.h"
#include "server/sync/effect_commands.h"

namespace holdfast {
namespace {

constexpr size_t kReadBytes = 64 << 10;
// Valkey chooses its RDB format by the replica's version, and gives up if the data does not fit.
constexpr std::string_view kValkeyVersion = "9.1.0";

class ClosedConn final : public Conn {
 public:
  void set_handler(ConnHandler*) override {}
  IoResult read(char*, size_t) override { return {IoResult::kClosed, 0}; }
  IoResult writev(std::span<const iovec>) override { return {IoResult::kClosed, 0}; }
  void want_read(bool) override {}
  void want_write(bool) override {}
  void set_keepalive(int) override {}
  const Address& peer() const override { return nowhere_; }
  const Address& local() const override { return nowhere_; }
  int fd() const override { return -1; }

 private:
  const Address nowhere_;
};

}  // namespace

SourceStream::Offsets SourceStream::note(const Command* command, uint64_t bytes) {
  const auto is = [command](std::string_view name) {
    return command != nullptr && command->full_name == name;
  };
  if (is("select")) no_such_db = false;
  const Offsets before{at.offset, changed_offset};
  if (state != State::kFollows) return before;
  at.offset += bytes;
  if (!is("replconf") && !is("ping")) changed_offset = at.offset;
  return before;
}

SourceConn::SourceConn(std::unique_ptr<Conn> conn, SourceTerms terms,
                       std::shared_ptr<SourceStream> stream)
    : loads_(conn == nullptr),
      conn_(loads_ ? std::make_unique<ClosedConn>() : std::move(conn)),
      terms_(std::move(terms)),
      stream_(std::move(stream)),
      own_port_(std::to_string(terms_.own_port)),
      next_offset_(std::to_string(stream_->at.offset + 1)) {
  questions_ = {{"PING"}};
  if (!terms_.password.empty()) questions_.push_back(auth_command(terms_.user, terms_.password));
  questions_.push_back({"REPLCONF", "listening-port", own_port_});
  if (!terms_.own_host.empty()) {
    questions_.back().insert(questions_.back().end(), {"ip-address", terms_.own_host});
  }
  questions_.push_back(
      {"REPLCONF", "capa", "eof", "capa", "psync2", "capa", "field-expiry", "capa", "whole"});
  questions_.push_back({"REPLCONF", "version", kValkeyVersion});  // Redis refuses only this.
  if (stream_->at.master_id.empty() && !stream_->behind.empty()) {
    questions_.push_back({"REPLCONF", "behind", stream_->behind});
  }
  if (stream_->at.master_id.empty() || stream_->at.partial()) {
    questions_.push_back({"PSYNC", "?", "-1"});
  } else {
    questions_.push_back({"PSYNC", stream_->at.master_id, next_offset_});
    if (stream_->at.takes_over) questions_.back().emplace_back("FAILOVER");
  }
  conn_->set_handler(this);
  if (!loads_) {
    ask();
    return;
  }
  asked_ = questions_.size() - 1;  // The copy begins with the answer to PSYNC.
  call_soon();
}

// The question is whether it takes over.
bool SourceConn::leads_next() const {
  constexpr size_t kWords = 4;
  return questions_[asked_].size() == kWords && questions_[asked_][0] == "PSYNC";
}

// --- sending ---

void SourceConn::ask() {
  if (leads_next()) asked_before_ = std::exchange(stream_->asked_to_lead, true);
  append_command(&to_send_, questions_[asked_]);
  on_writable();
}

void SourceConn::on_writable() {
  size_t sent = 0;
  write_rest(*conn_, to_send_, &sent);  // The next read reports a closed connection.
  to_send_.erase(0, sent);
  conn_->want_write(wants_write_ || !to_send_.empty());
  if (to_send_.empty() && wants_write_) handler_->on_writable();
}

// A copy that has come whole is loaded even if its source has gone.
IoResult SourceConn::writev(std::span<const iovec> parts) {
  const IoResult sent = conn_->writev(parts);
  if (sent.kind != IoResult::kClosed) return sent;
  if (loads_) return {IoResult::kDone, parts[0].iov_len};
  closed();
  return sent;
}

void SourceConn::want_write(bool on) {
  wants_write_ = on;
  conn_->want_write(on || !to_send_.empty());
}

// --- reading ---

// Who reads takes a short read for an empty socket, and may stop before that: it is called again as
// long as there is more here.
void SourceConn::call_soon() {
  if (!terms_.post || std::exchange(called_, true)) return;
  terms_.post(lifetime_.guard([this] {
    called_ = false;
    if (wants_read_) handler_->on_readable();
  }));
}

void SourceConn::want_read(bool on) {
  const bool again = !std::exchange(wants_read_, on) && on;
  conn_->want_read(on && !loads_);
  if (again && (loads_ || !made_.empty() || !raw_.empty())) call_soon();
}

IoResult SourceConn::give(char* out, size_t capacity) {
  const size_t size = std::min(made_.size() - given_, capacity);
  std::memcpy(out, made_.data() + given_, size);
  given_ += size;
  if (given_ == made_.size()) {
    recycle(made_, 4 * kReadBytes);
    given_ = 0;
  }
  if (loads_ || !made_.empty() || !raw_.empty()) call_soon();
  return {IoResult::kDone, size};
}

IoResult SourceConn::read(char* out, size_t capacity) {
  constexpr int kReadsAtOnce = 16;
  for (int reads = 0; reads < kReadsAtOnce; ++reads) {
    while (made_.size() - given_ < capacity && advance()) {
    }
    if (made_.size() > given_) return give(out, capacity);
    if (phase_ == Phase::kRefused) return {IoResult::kClosed, 0};
    if (waits_to_load()) return {IoResult::kWouldBlock, 0};
    if (loads_) {
      read_incoming();
      continue;
    }
    IoResult result{IoResult::kDone, 0};
    if (phase_ == Phase::kStreams) {
      result = conn_->read(out, capacity);
      stream_->heard = stream_->heard || result.kind == IoResult::kDone;
      return result;
    }
    if (!read_raw(&result)) return result;
  }
  call_soon();  // others have their turn
  return {IoResult::kWouldBlock, 0};
}

bool SourceConn::read_raw(IoResult* result) {
  const size_t before = raw_.size();
  raw_.resize(before + kReadBytes);
  *result = conn_->read(raw_.data() + before, kReadBytes);
  const bool got = result->kind == IoResult::kDone;
  raw_.resize(before + (got ? result->bytes : 0));
  stream_->heard = stream_->heard || got;
  if (got) return true;
  // The copy may be whole, with a large last key that was not looked at yet.
  if (result->kind == IoResult::kClosed && std::exchange(look_from_, 0) != 0) return true;
  if (result->kind == IoResult::kClosed) closed();
  return false;
}

void SourceConn::read_incoming() {
  const size_t before = raw_.size();
  const Status read = terms_.incoming->read(loaded_, kReadBytes, &raw_);
  if (!read.ok()) return refuse("its copy cannot be loaded: " + read.message());
  loaded_ += raw_.size() - before;
  if (raw_.size() == before && std::exchange(look_from_, 0) == 0) {
    refuse("its copy cannot be loaded: the file ends too early");
  }
}

// A source that was never reached, or whose stream broke, is simply asked again.
void SourceConn::closed() {
  if (asked_ == 0 || phase_ == Phase::kStreams || phase_ == Phase::kRefused) return;
  refuse(std::string("it closed the connection before ") +
         (phase_ == Phase::kGreets ? "it sent anything" : "its copy was whole") +
         "; see its log for the reason");
}

// False: there is nothing to be made of what was read.
bool SourceConn::advance() {
  switch (phase_) {
    case Phase::kGreets:
    case Phase::kWaitsForCopy:
      return take_reply();
    case Phase::kCopies:
      if (raw_.size() < look_from_ && !std::exchange(stream_->looks_again, false)) return false;
      return take_some();
    case Phase::kCompletes:
      return take_completion();
    case Phase::kStreams:
      made_.append(std::exchange(raw_, {}));
      return false;
    case Phase::kRefused:
      break;
  }
  return false;
}

bool SourceConn::take_reply() {
  std::string_view input = raw_;
  const std::string reply(SyncReader::take_line(&input));
  raw_.erase(0, raw_.size() - input.size());
  if (reply.empty()) return false;
  phase_ == Phase::kGreets ? answered(reply) : expect_copy(reply);
  return true;
}

void SourceConn::refuse(std::string why) {
  phase_ = Phase::kRefused;
  log_warning("the followed server does not serve us", {{"reason", why}});
  stream_->problem = std::move(why);
  if (loads_) terms_.incoming->remove();  // It would fail again.
}

void SourceConn::answered(std::string_view reply) {
  const std::string_view question = questions_[asked_][0];
  if (question == "PSYNC") {
    sync_ = SyncReader();
    if (sync_.read_line(reply).ok()) {
      return sync_.stage() == SyncReader::Stage::kCommands ? go_on() : begin_copy(reply);
    }
    if (!leads_next()) return refuse(std::string(reply));
    // It has done so when it was asked before; the answer was lost.
    if (reply.find("to a master") != std::string_view::npos) {
      questions_.back().pop_back();
      return ask();
    }
    // Else it may have taken over, and now something else is wrong.
    stream_->declined = !asked_before_ || reply.starts_with("-ERR");
    return refuse(std::string(reply));
  }
  // PING's answer tells of a password that is missing, which AUTH may bring yet.
  if (question == "AUTH" && reply.starts_with('-')) return refuse(std::string(reply));
  ++asked_;
  ask();
}

// "+CONTINUE", or "+CONTINUE ID" from a master that took over from the one that we know.
void SourceConn::go_on() {
  if (sync_.master_id().empty()) {
    append_command(&made_, {"REPLCONF", "CONTINUES"});
  } else {
    append_command(&made_, {"REPLCONF", "CONTINUES", sync_.master_id()});
  }
  phase_ = Phase::kStreams;
}

// --- a copy of everything ---

void SourceConn::begin_copy(std::string_view reply) {
  const std::string line = std::string(reply) + "\r\n";
  phase_ = Phase::kWaitsForCopy;
  if (terms_.incoming != nullptr && !loads_) {
    stream_->state = SourceStream::State::kReceives;
    stream_->received_id = sync_.master_id();
    stream_->received_items = 0;
    log_info("receiving a copy of a followed server; the old data stays until it is whole");
    const Status begun = terms_.incoming->begin();
    return begun.ok() ? keep(line) : refuse("its copy cannot be kept: " + begun.message());
  }
  // The counts start here, because take_key() may see keys before COPY-BEGINS has run.
  stream_->copied = stream_->at.left_out = 0;
  stream_->copy_name = IncomingCopy::name_of(line);
  append_command(&made_, {"REPLCONF", "COPY-BEGINS"});
  append_command(&made_, {"FLUSHALL"});
  append_command(&made_, {"FUNCTION", "FLUSH"});
}

void SourceConn::expect_copy(std::string_view length) {
  if (!sync_.read_line(length).ok()) return refuse(std::string(length));
  phase_ = Phase::kCopies;
  keep(std::string(length) + "\r\n");
}

void SourceConn::keep(std::string_view bytes) {
  if (!receives() || bytes.empty()) return;
  const Status added = terms_.incoming->add(bytes);
  if (!added.ok()) refuse("its copy cannot be kept: " + added.message());
}

void SourceConn::consume(size_t size) {
  keep(std::string_view(raw_).substr(0, size));
  raw_.erase(0, size);
  if (raw_.capacity() > 4 * std::max(raw_.size(), kReadBytes)) raw_.shrink_to_fit();
}

bool SourceConn::take_some() {
  std::string_view input = raw_;
  const size_t made_before = made_.size();
  while (phase_ == Phase::kCopies && made_.size() < made_before + kReadBytes) {
    const Result<RdbFile::Found> found = file_.next(&input);
    if (!found.ok()) {
      refuse("its copy: " + found.status().message());
      return false;
    }
    if (found.value() == RdbFile::Found::kNothing) break;
    if (found.value() == RdbFile::Found::kEnd) {
      sync_.skip_file();
      phase_ = Phase::kCompletes;
    } else if (receives()) {
      file_.want(RdbPiece::Wanted::kNothing);  // The copy is only checked now.
      if (found.value() != RdbFile::Found::kPiece && found.value() != RdbFile::Found::kLastPiece) {
        ++stream_->received_items;
      }
    } else if (found.value() == RdbFile::Found::kFunctions) {
      append_command(&made_, {"FUNCTION", "LOAD", "REPLACE", file_.value().payload});
    } else if (found.value() == RdbFile::Found::kIndex) {
      append_command(&made_, index_command(file_));
    } else if (found.value() == RdbFile::Found::kKey ||
               found.value() == RdbFile::Found::kLargeKey) {
      take_key(found.value() == RdbFile::Found::kLargeKey);
    } else {
      take_piece(found.value() == RdbFile::Found::kLastPiece);
    }
  }
  const bool took = input.size() < raw_.size() || made_.size() > made_before;
  consume(raw_.size() - input.size());
  // A key is gone over from its start each time: of a large one when there is a quarter more.
  constexpr size_t kLarge = 1 << 20;
  look_from_ = took || raw_.size() < kLarge ? 0 : raw_.size() + raw_.size() / 4;
  return took;
}

void SourceConn::take_key(bool large) {
  const RdbFile::Key& key = file_.key();
  std::string why = file_.value().foreign;
  if (key.db >= uint64_t{kDbCount}) {
    why = "it is in database " + std::to_string(key.db);
  } else if (file_.value().payload.size() >= terms_.max_value_bytes) {
    why = "it is larger than resp.max_bulk_bytes";
  } else if (why.empty() && !large && !key_.make(file_, true)) {
    why = "it is damaged";
  }
  if (!why.empty()) return leave_out(why);
  append_select(static_cast<int>(key.db), &db_, &made_);
  if (large) return append_command(&made_, {"UNLINK", key.name});
  ++stream_->copied;
  append_command(&made_, key_.words);
}

void SourceConn::take_piece(bool last) {
  const RdbPiece& piece = file_.piece();
  if (piece.wanted == RdbPiece::Wanted::kNothing) return;
  const auto too_long = [this](const std::string& word) {
    return word.size() > terms_.max_value_bytes;
  };
  if (piece.damaged || std::ranges::any_of(piece.commands | std::views::join, too_long)) {
    append_command(&made_, {"UNLINK", piece.key});
    return leave_out(piece.damaged ? "it is damaged" : "it is larger than resp.max_bulk_bytes");
  }
  for (const RdbPiece::Command& command : piece.commands) {
    append_command(&made_, RdbPiece::words_of(command));
  }
  if (last) ++stream_->copied;
}

void SourceConn::leave_out(const std::string& why) {
  constexpr uint64_t kNamed = 10;
  file_.want(RdbPiece::Wanted::kNothing);
  if (++stream_->at.left_out > kNamed) return;
  log_warning("a key was left out of the copy",
              {{"key", quoted(file_.key().name, kQuotedBytes)}, {"reason", why}});
}

// Between the file and the mark, Holdfast sends the commands that bring all keys to one moment
// (FollowerTerms::wants_whole). Redis sends nothing there.
bool SourceConn::take_completion() {
  std::string_view input = raw_;
  const size_t size = sync_.read_copy(&input).size();
  const bool ends = sync_.stage() == SyncReader::Stage::kCommands;
  if (!receives()) made_.append(raw_, 0, size);
  consume(raw_.size() - input.size());
  if (ends && phase_ != Phase::kRefused) end_copy();
  return ends || size > 0;
}

void SourceConn::end_copy() {
  key_ = {};  // they may have grown
  file_ = {};
  if (!receives()) {
    append_command(&made_,
                   {"REPLCONF", "COPY-ENDS", sync_.master_id(), std::to_string(sync_.offset())});
    phase_ = Phase::kStreams;
    if (!std::exchange(loads_, false)) return;
    raw_ = std::move(behind_);
    conn_->want_read(wants_read_);
    return;
  }
  const Status finished = terms_.incoming->finish();
  if (!finished.ok()) return refuse("its copy cannot be kept: " + finished.message());
  // The same bytes now come once more, from the file.
  behind_ = std::exchange(raw_, {});
  phase_ = Phase::kGreets;
  loads_ = true;
  conn_->want_read(false);
  stream_->state = SourceStream::State::kReceived;
  terms_.on_received();
}

}  // namespace holdfast
