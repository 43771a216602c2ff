// See redis_source.h.
#include "resp/redis_source.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/parse_number.h"
#include "base/quoted.h"
#include "base/redis_settings.h"
#include "front/append_command.h"
#include "front/client_conn.h"
#include "front/errors.h"

namespace holdfast {

RedisSource::RedisSource(RedisSourceHost host) : host_(std::move(host)) { tick(); }

void RedisSource::look() {
  Shard* shard = host_.shards.only();
  Followed wanted;
  if (shard != nullptr && shard->serves())
    wanted = Followed::read(shard->keyspace().catalog().outcomes());
  if (!wanted.any()) return stop();
  if (follows() && stream_->at.decision == wanted.decision) return;
  stop();
  stream_ = std::make_shared<SourceStream>();
  stream_->at = std::move(wanted);
  stream_->changed_offset = stream_->at.offset;
  // If this server ends before that is committed, it leads.
  asks_behind_ = stream_->at.takes_over ? shard->last_seq() : 0;
  if (shard->commit_seq() >= asks_behind_) {
    asks_behind_ = 0;
    connect();
  }
}

void RedisSource::stop() {
  if (ClientConn* old = client()) old->close_now("its server is followed no more");
  client_ = 0;
  stream_ = nullptr;
  tells_ = tells_again_ = false;
  asks_behind_ = 0;
}

ClientConn* RedisSource::client() const {
  ClientConn* found = client_ == 0 ? nullptr : host_.clients.find(client_);
  return found == nullptr || found->closing() ? nullptr : found;
}

bool RedisSource::connected() const {
  return client() != nullptr && stream_->state == SourceStream::State::kFollows;
}

void RedisSource::connect() {
  const Followed& at = stream_->at;
  stream_->state = SourceStream::State::kGreets;
  silent_s_ = waited_s_ = 0;
  Result<std::unique_ptr<Conn>> conn = host_.net.connect(Address::tcp(at.host, at.port));
  if (!conn.ok()) {
    stream_->problem = conn.status().message();
    return;  // tick() tries again
  }
  const Options& options = host_.options;
  const std::vector<Address> own = host_.clients.addresses();
  uint16_t port = 0;
  (void)parse_number(redis_setting_text("replica-announce-port", options), &port);
  if (port == 0 && !own.empty()) port = own.front().port;
  SourceTerms terms{options.source_user,
                    options.source_password,
                    redis_setting_text("replica-announce-ip", options),
                    port,
                    options.resp_max_bulk_bytes,
                    [&reactor = host_.reactor](Task task) { reactor.post(std::move(task)); }};
  auto source = std::make_unique<SourceConn>(std::move(conn.value()), std::move(terms), stream_);
  client_ = host_.carry_out(std::move(source), stream_).id();
}

void RedisSource::tick() {
  host_.reactor.run_after(kTickMs, lifetime_.guard([this] { tick(); }));
  if (!follows()) return look();
  if (asks_behind_ != 0) return;
  ClientConn* source = client();
  if (source == nullptr) {
    if (++waited_s_ >= waits_s_) go_on();
    return;
  }
  silent_s_ = std::exchange(stream_->heard, false) || !source->reads() ? 0 : silent_s_ + 1;
  if (silent_s_ > kSilenceS) {
    source->close_now("its server is silent");
  } else if (connected()) {
    waits_s_ = 0;
    tell_soon();
  } else if (stream_->state == SourceStream::State::kCopies) {
    send("\n");  // it is alive
    stream_->looks_again = true;
    source->on_readable();
  }
}

// From what was taken over, which is in the log.
void RedisSource::go_on() {
  if (stream_->at.takes_over && (stream_->declined || !stream_->asked_to_lead)) {
    return lead_again();
  }
  waits_s_ = std::clamp<int64_t>(2 * waits_s_, 1, kLongestWaitS);
  const std::string problem = std::exchange(stream_->problem, {});
  read_log();
  connect();
  if (stream_->problem.empty()) stream_->problem = problem;  // until it is known to be over
}

// Who was to take over has not.
void RedisSource::lead_again() {
  Shard& shard = *host_.shards.only();
  if (!shard.accepts_writes()) return;
  log_warning("this server leads again", {{"reason", stream_->problem}});
  Followed nobody;
  nobody.decision = stream_->at.decision;
  shard.begin_command(host_.reactor.clock().wall_ms());
  shard.emit(Effect::remember(nobody.decide()));
  shard.end_own_command("failover");
  look();
  host_.leads_again();
}

void RedisSource::read_log() {
  stream_->at = Followed::read(host_.shards.only()->keyspace().catalog().outcomes());
  stream_->changed_offset = stream_->at.offset;
}

void RedisSource::go_back() {
  if (ClientConn* source = client()) source->close_now("a command has to come again");
  read_log();
}

void RedisSource::send(std::string_view text) {
  if (ClientConn* source = client()) {
    source->output.append(text);
    source->flush_soon();
  }
}

// --- the stream ---

// Whatever ends it before its end, all of it is copied anew.
void RedisSource::copy_begins(Shard& shard) {
  stream_->state = SourceStream::State::kCopies;
  stream_->at.failed = 0;
  stream_->at.master_id = Followed::kPartial;
  shard.emit(Effect::remember(stream_->at.decide()));
  log_info("copying a server that is followed", {{"host", stream_->at.host}});
}

void RedisSource::copy_ends(Shard& shard, std::string_view master_id, uint64_t offset) {
  stream_->at.offset = stream_->changed_offset = offset;
  stream_->at.db = 0;
  log_info("copied a server that is followed",
           {{"keys", stream_->copied}, {"left_out", stream_->at.left_out}});
  continues(shard, master_id);
}

void RedisSource::continues(Shard& shard, std::string_view master_id) {
  stream_->state = SourceStream::State::kFollows;
  stream_->problem.clear();
  if (!master_id.empty() || stream_->at.takes_over) {
    if (!master_id.empty()) stream_->at.master_id = master_id;
    stream_->at.takes_over = false;
    shard.emit(Effect::remember(stream_->at.decide()));
  }
  tell_soon();  // before that it sends nothing more
}

void RedisSource::carried_out(Shard& shard, int db) {
  if (stream_->state != SourceStream::State::kFollows || stream_->at.offset == 0) return;
  if (shard.failed() || !shard.accepts_writes()) return;
  stream_->at.db = db;
  shard.emit(Effect::remember(stream_->at.progress()));
  if (std::exchange(tells_later_, true)) return;
  host_.reactor.run_after(kTellMs, lifetime_.guard([this] {
    tells_later_ = false;
    tell_soon();
  }));
}

// In a turn of its own: the entry of the command that runs has its number then.
void RedisSource::tell_soon() {
  host_.reactor.post(lifetime_.guard([this] {
    if (!connected()) return;
    if (tells_) {  // what it is told of is not committed yet
      tells_again_ = true;
      return;
    }
    tells_ = true;
    told_offset_ = stream_->at.offset;
    told_behind_ = host_.shards.only()->last_seq();
    committed();
  }));
}

void RedisSource::committed() {
  if (asks_behind_ != 0 && host_.shards.only()->commit_seq() >= asks_behind_) {
    asks_behind_ = 0;
    connect();
  }
  if (!tells_ || host_.shards.only()->commit_seq() < told_behind_) return;
  tells_ = false;
  std::string text;
  const std::string offset = std::to_string(told_offset_);
  if (host_.options.durability == Durability::kAlways &&
      host_.shards.only()->engine().info().durable) {
    append_command(&text, {"REPLCONF", "ACK", offset, "FACK", offset});  // for WAITAOF there
  } else {
    append_command(&text, {"REPLCONF", "ACK", offset});
  }
  send(text);
  if (std::exchange(tells_again_, false)) tell_soon();
}

std::string RedisSource::refusal(const SourceStream* from, const Command& command,
                                 uint32_t flags) const {
  if (is_stream(from)) return {};
  if ((flags & kWrite) != 0) return std::string(errors::kFollows);
  if (copies() && !command.has(kLoading) && !command.has(kStale)) {
    return std::string(errors::kLoading);
  }
  return {};
}

void RedisSource::failed(SourceStream* from, const Command* command, std::string_view error,
                         std::span<const std::string_view> args) {
  constexpr uint64_t kTold = 10;
  if (from == nullptr) return;
  if (command != nullptr && command->full_name == "select") from->no_such_db = true;
  if (!is_stream(from)) return;
  if (++from->at.failed > kTold) return;
  log_error("a command of the followed server failed",
            {{"command", command == nullptr ? "unknown" : command->full_name},
             {"error", quoted(error, kQuotedBytes)},
             {"key", quoted(args.size() > 1 ? args[1] : std::string_view(), kQuotedBytes)}});
}

}  // namespace holdfast
