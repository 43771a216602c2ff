// See redis_source.h.
#include "server/sync/redis_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "options/option_lists.h"
#include "options/redis_settings.h"
#include "resp/client_conn.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"

namespace holdfast {

namespace {

using State = SourceStream::State;

std::string followed_address(const Followed& at) {
  return Address::tcp(at.host, at.port).to_string();
}

// Each word of INFO's field group_members is "HOST:PORT/STORE".
bool shares_a_store(const SourceWatch& other, const Followed& of) {
  const std::string others = other.members().value_or("");
  return std::ranges::any_of(kinds::split_words(of.members), [&others](std::string_view member) {
    const size_t store = member.find('/');
    return store != member.npos && others.find(member.substr(store)) != others.npos;
  });
}

}  // namespace

RedisSource::RedisSource(RedisSourceHost host)
    : host_(std::move(host)),
      incoming_(host_.options.engine_type == EngineType::kMem ? nullptr : host_.hooks.disk,
                host_.options.data_dir) {
  tick();
}

void RedisSource::look(std::string behind) {
  Shard* shard = host_.shards.only();
  Followed wanted = shard != nullptr && shard->serves() ? logged() : Followed();
  if (!wanted.any()) {
    failures_ = {};
    return stop();
  }
  if (follows() && stream_->at.decision == wanted.decision) return;
  stop();
  stream_ = std::make_shared<SourceStream>();
  stream_->at = std::move(wanted);
  stream_->behind = std::move(behind);
  stream_->changed_offset = stream_->at.offset;
  if (!stream_->at.takes_over || shard->commit_seq() >= shard->last_seq()) return connect();
  asks_behind_ = shard->last_seq();  // If this server ends before that is committed, it leads.
}

void RedisSource::give_lead_to(Followed whom) {
  decide(std::move(whom), logged().decision, "failover");
  look();
  stream_->asked_to_lead = false;
}

void RedisSource::stop() {
  if (ClientConn* old = client()) old->close_now("its server is followed no more");
  client_ = 0;
  stream_ = nullptr;
  setting_aside_ = nullptr;
  watch_.reset();
  scout_.reset();
  primary_.reset();
  tells_ = tells_again_ = false;
  asks_behind_ = 0;
  failures_.wait_s = waits_s_ = 0;
}

ClientConn* RedisSource::client() const {
  ClientConn* found = client_ == 0 ? nullptr : host_.clients.find(client_);
  return found == nullptr || found->closing() ? nullptr : found;
}

bool RedisSource::connected() const {
  return client() != nullptr && stream_->state == State::kFollows;
}

bool RedisSource::has_part_of_copy() const {
  return host_.shards.only() != nullptr && logged().partial();
}

bool RedisSource::refuses_stale_data() const {
  const auto& settings = host_.options.redis_settings;
  const auto said = settings.find("replica-serve-stale-data");
  return said != settings.end() && said->second == "no" && host_.shards.only() != nullptr &&
         logged().any();
}

bool RedisSource::syncs() const {
  return copies() || (client() != nullptr && stream_->state != State::kGreets && !connected());
}

std::string RedisSource::lineage() const {
  if (!follows() || stream_->at.master_id.empty() || stream_->at.takes_over) return {};
  return stream_->at.master_id + (watch_ ? watch_->lineage() : "");
}

void RedisSource::connect() {
  const Followed& at = stream_->at;
  if (at.halted) return;
  stream_->state = State::kGreets;
  silent_s_ = waited_s_ = 0;
  if (at.partial() && at.first_copy != 0 && incoming_.whole() &&
      !incoming_.has_name(at.first_copy)) {
    log_warning("removing a copy of a followed server that is left from an earlier load");
    incoming_.remove();
  }
  std::unique_ptr<Conn> conn;  // A load that was interrupted needs none.
  if (!at.partial() || !incoming_.whole()) {
    if (refuse_circle()) return;
    Result<std::unique_ptr<Conn>> made = host_.net.connect_foreign(Address::tcp(at.host, at.port));
    if (!made.ok()) {
      stream_->problem = made.status().message();
      return;  // tick() tries again
    }
    conn = std::move(made.value());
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
  if (conn == nullptr || (!at.partial() && has_data())) {
    terms.incoming = &incoming_;
    terms.on_received = [this] { judge_copy(0); };
  } else {
    incoming_.remove();  // An older copy must not be taken for the one that comes.
  }
  auto source = std::make_unique<SourceConn>(std::move(conn), std::move(terms), stream_);
  client_ = host_.carry_out(std::move(source), stream_).id();
  if (!watch_) watch();
}

void RedisSource::tick() {
  host_.reactor.run_after(from_ms(kTickMs), lifetime_.guard([this] { tick(); }));
  remove_spent_copy();
  if (!follows()) return look();
  if (asks_behind_ != 0 || stream_->at.halted) return;
  watch();
  look_for_another_member();
  ClientConn* source = client();
  if (source == nullptr) {
    setting_aside_ = nullptr;
    if (!waits_for_copy() && ++waited_s_ >= waits_s_) go_on();
    return;
  }
  const bool is_read = source->reads() && !(syncs() && incoming_.whole());
  silent_s_ = std::exchange(stream_->heard, false) || !is_read ? 0 : silent_s_ + 1;
  if (silent_s_ > kSilenceS) {
    stream_->problem = "it has sent nothing for " + std::to_string(kSilenceS) + " s";
    log_warning("the followed server does not serve us", {{"reason", stream_->problem}});
    source->close_now("its server is silent");
  } else if (connected()) {
    waits_s_ = 0;
    if (++failures_.quiet_s >= kLongestCopyWaitS) failures_ = {};
    tell_soon();
  } else if (stream_->state != State::kGreets) {
    send("\n");  // it is alive
    stream_->looks_again = true;
    source->on_readable();
  }
}

// Counts a second of the wait. Another memory.limit ends it, because that may be the remedy.
bool RedisSource::waits_for_copy() {
  if (failures_.memory_limit != host_.options.memory_limit) failures_.wait_s = 0;
  return failures_.wait_s > 0 && --failures_.wait_s > 0;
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
  if (!may_decide()) return;
  log_warning("this server leads again", {{"reason", stream_->problem}});
  decide({}, stream_->at.decision, "failover");
  look();
  host_.leads_again();
}

// Logs `whom` in an entry of its own, as the decision that follows the one numbered `last`.
void RedisSource::decide(Followed whom, uint64_t last, std::string_view what) {
  Shard& shard = *host_.shards.only();
  whom.decision = last;
  shard.begin_command(host_.reactor.clock().wall_ms());
  shard.emit(Effect::remember(whom.decide()));
  shard.end_own_command(what);
}

Followed RedisSource::logged() const {
  return Followed::read(host_.shards.only()->keyspace().catalog().outcomes());
}

void RedisSource::read_log() {
  stream_->at = logged();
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

// --- watching the source ---

Target RedisSource::target_at(const std::string& host, uint16_t port) const {
  return {host, port, host_.options.source_user, host_.options.source_password};
}

void RedisSource::watch() {
  constexpr size_t kMostMembersBytes = Remembered::kMaxReplyBytes / 2;
  Followed& at = stream_->at;
  if (at.takes_over) return;
  if (Target target = target_at(at.host, at.port); !watch_ || watch_->target() != target) {
    watch_.emplace(host_.net, host_.reactor.clock(), std::move(target));
    return;
  }
  watch_->tick(connected() ? std::optional(SourceWatch::Position{at.master_id, at.offset})
                           : std::nullopt);
  // The members go into the log, because the source may be gone after a restart. A member that
  // has lost its link may have lost its group, too.
  const std::optional<std::string>& members = watch_->members();
  if (!members || *members == at.members || members->size() > kMostMembersBytes) return;
  if (watch_->cut_off_s() > 0 || !may_decide()) return;
  Followed next = logged();
  next.members = at.members = *members;
  decide(std::move(next), at.decision, "replicaof");
  ++at.decision;
}

// Neither the stream nor the watch has heard of the source for so long.
bool RedisSource::is_silent(int64_t seconds) const {
  return watch_ && watch_->silent_s() >= seconds &&
         (client() == nullptr || silent_s_ >= seconds || stream_->state == State::kGreets);
}

// Tries the members in turn. One counts only if it still belongs to the same group, because its
// copy will replace the data here.
void RedisSource::look_for_another_member() {
  constexpr int64_t kAnswerS = 2;
  const std::vector<std::string_view> members = kinds::split_words(stream_->at.members);
  const bool lost = watch_ && (is_silent(kLostS) || watch_->cut_off_s() >= kLostS);
  if (!lost || members.empty() || incoming_.whole()) return scout_.reset();
  if (scout_) {
    scout_->tick({});
    if (!scout_->has_answered() && scout_->silent_s() < kAnswerS) return;
    if (shares_a_store(*scout_, stream_->at) && scout_->cut_off_s() == 0 && may_decide()) {
      Followed next = logged();
      next.host = scout_->target().host;
      next.port = scout_->target().port;
      log_warning("the followed server is lost: following another member of its group",
                  {{"host", next.host}, {"port", uint64_t{next.port}}});
      decide(std::move(next), stream_->at.decision, "replicaof");
      return look();
    }
    scout_.reset();
  }
  const std::string_view member = members[scouted_++ % members.size()];
  const Result<Address> at = Address::parse(member.substr(0, member.find('/')));
  if (!at.ok()) return;
  Target target = target_at(at.value().host, at.value().port);
  if (target != watch_->target())
    scout_.emplace(host_.net, host_.reactor.clock(), std::move(target));
}

// Why the source's changes do not arrive, or come late; empty if they do.
std::string RedisSource::link_problem() const {
  if (!connected()) return stream_->problem.empty() ? "it is not reached" : stream_->problem;
  if (!watch_ || !watch_->has_answered()) return {};
  if (is_silent(kGoneS)) return fmt::format("it has not answered for {} s", watch_->silent_s());
  if (watch_->cut_off_s() >= kGoneS) return "it is a replica, and has lost its own primary";
  if (lag_s() <= kMostLagS) return {};
  const std::string_view why =
      ", because RENAME of a very large value waits for a backup or copy of this server to end";
  return fmt::format("this server is {} s behind{}", lag_s(), stream_->awaits_copies ? why : "");
}

std::string RedisSource::failures_text() const {
  return fmt::format(
      "commands of {} have failed here {} times {}, and each failure takes a full copy",
      followed_address(stream_->at), failures_.count,
      failures_.of_memory ? "for lack of memory" : "on a value that cannot be read");
}

std::vector<Problem> RedisSource::problems() const {
  std::vector<Problem> found;
  if (!follows()) {
    if (has_part_of_copy()) {
      found.push_back({"source", "the copy of this group's source is not complete yet"});
    }
    return found;
  }
  const Followed& at = stream_->at;
  const std::string whom = followed_address(at);
  if (at.halted) {
    found.push_back({"source", whom +
                                   " has come back without most of its data, so this server "
                                   "keeps its own and follows it no more. REPLICAOF NO ONE makes "
                                   "this server take writes"});
  } else if (failures_.wait_s > 0) {
    found.push_back({"source", fmt::format("{}: no changes arrive until the next one, in {} s",
                                           failures_text(), failures_.wait_s)});
  } else if (syncs()) {
    const bool arrives = client() != nullptr && stream_->state != State::kGreets;
    found.push_back({"source", "the copy of " + whom + " is not complete yet" +
                                   (copies() ? "" : "; the old data is served until it is") +
                                   (arrives ? "" : ": " + link_problem())});
  } else if (const std::string why = link_problem(); !why.empty()) {
    found.push_back(
        {"source", "changes of " + whom + ", which this server follows, do not arrive: " + why});
  }
  if (at.left_out + at.failed > 0) {
    found.push_back(
        {"source-data", fmt::format("data of {} is missing here (keys left out of its copy: {}, "
                                    "commands that failed: {}). The log names the first ones, and "
                                    "`holdfast compare` finds the keys",
                                    whom, at.left_out, at.failed)});
  }
  if (watch_ && watch_->has_part_of_cluster()) {
    found.push_back({"source-cluster",
                     whom + " is one node of a cluster, so the keys of its other nodes are missing "
                            "here. Use `holdfast backup` for a Holdfast cluster, or `holdfast "
                            "import --follow` for a Redis Cluster"});
  }
  return found;
}

std::vector<std::string> RedisSource::notes() const {
  if (!follows()) return {};
  const std::string note = "feeds, devices, users and settings are not replicated from " +
                           followed_address(stream_->at) +
                           ": set them up here before clients move over";
  if (failures_.count > 1 && failures_.wait_s == 0) return {note, failures_text()};
  return {note};
}

// --- the stream ---

// Whatever ends it before its end, all of it is copied anew.
void RedisSource::copy_begins(Shard& shard) {
  stream_->state = State::kCopies;
  stream_->at.failed = 0;
  if (!stream_->at.partial()) {
    stream_->at.replaces_data = has_data();
    stream_->at.first_copy = stream_->copy_name;
  }
  stream_->at.master_id = Followed::kPartial;
  shard.emit(Effect::remember(stream_->at.decide()));
  log_info("copying a server that is followed", {{"host", stream_->at.host}});
}

void RedisSource::give_up_part(Shard& shard) {
  HF_ASSERT(copies());
  stream_->at.replaces_data = false;
  shard.emit(Effect::remember(stream_->at.decide()));
}

void RedisSource::copy_ends(Shard& shard, std::string_view master_id, uint64_t offset) {
  stream_->at.offset = stream_->changed_offset = offset;
  stream_->at.db = 0;
  stream_->at.replaces_data = false;
  stream_->at.first_copy = 0;
  log_info("copied a server that is followed",
           {{"keys", stream_->copied}, {"left_out", stream_->at.left_out}});
  continues(shard, master_id);
}

void RedisSource::continues(Shard& shard, std::string_view master_id) {
  stream_->state = State::kFollows;
  stream_->problem.clear();
  if (!master_id.empty() || stream_->at.takes_over) {
    if (!master_id.empty()) stream_->at.master_id = master_id;
    stream_->at.takes_over = false;
    shard.emit(Effect::remember(stream_->at.decide()));
  }
  tell_soon();  // before that it sends nothing more
}

// The source says this once a second. The primary must have answered first, because the group's
// own addresses need not be reachable from here. A crash before it continues the stream costs a
// copy.
void RedisSource::referred(Shard& shard, std::string_view primary, std::string_view behind) {
  const Result<Address> at = Address::parse(primary);
  if (!at.ok() || at.value().is_unix() || !connected() || !shard.accepts_writes()) return;
  Target target = target_at(at.value().host, at.value().port);
  if (!primary_ || primary_->target() != target) {
    primary_.emplace(host_.net, host_.reactor.clock(), std::move(target));
    return;
  }
  primary_->tick({});
  if (primary_->silent_s() > 0 || !shares_a_store(*primary_, stream_->at)) return;
  Followed next = stream_->at;
  next.host = target.host;
  next.port = target.port;
  next.leave_stream();
  log_info("following the primary of the source's group",
           {{"host", next.host}, {"port", uint64_t{next.port}}});
  shard.emit(Effect::remember(next.decide()));
  look(std::string(behind));
}

// The decision is in the entry of the command that has failed, so it holds after a restart. A copy
// that was being loaded would fail again.
void RedisSource::copy_anew(Shard& shard) {
  stream_->needs_copy = false;
  stream_->problem = "one of its commands has failed here, so a new copy is needed (see the log)";
  log_warning("asking the followed server for a new copy, in place of a command that has failed");
  if (ClientConn* source = client()) source->close_now("a new copy is needed");
  if (!shard.accepts_writes() && !stream_->at.partial()) return read_log();
  constexpr uint64_t kMaxDoublings = 16;
  if (++failures_.count > 1) {
    failures_.wait_s = std::min(kFirstCopyWaitS << std::min(failures_.count - 2, kMaxDoublings),
                                kLongestCopyWaitS);
  }
  failures_.memory_limit = host_.options.memory_limit;
  failures_.quiet_s = 0;
  if (stream_->at.partial()) return incoming_.remove();
  stream_->behind.clear();
  stream_->at.leave_stream();
  stream_->changed_offset = 0;
  shard.emit(Effect::remember(stream_->at.decide()));
}

void RedisSource::carried_out(Shard& shard, int db) {
  if (stream_->needs_copy) return copy_anew(shard);
  if (stream_->state != State::kFollows || stream_->at.offset == 0) return;
  if (!shard.accepts_writes()) return;
  stream_->at.db = db;
  shard.emit(Effect::remember(stream_->at.progress()));
  if (std::exchange(tells_later_, true)) return;
  host_.reactor.run_after(from_ms(kTellMs), lifetime_.guard([this] {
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
  // The rest of a transaction may erase what the failed command was to save, as after RENAME.
  if (is_stream(from)) return from->needs_copy ? "ERR a command before this one has failed" : "";
  // This is how an operator gives up a part of a copy whose rest will never come.
  const bool stuck =
      copies() && !incoming_.whole() && (client() == nullptr || stream_->state == State::kGreets);
  if (stuck && command.full_name == "flushall") return {};
  // A source sends no users and settings, so those remain this deployment's to change.
  if (command.full_name.starts_with("share|")) return {};
  if ((flags & kWrite) != 0) return std::string(errors::kFollows);
  const bool shows_data = (flags & (kReadonly | kNoMandatoryKeys)) != 0 ||
                          (!command.has(kLoading) && !command.has(kStale));
  if (shows_data && !connected() && refuses_stale_data()) {
    return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
  }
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
  const bool lacks_memory =
      error.starts_with("OOM") || error.starts_with("ERR not enough memory");  // as Lua says it
  const bool is_own = lacks_memory || error.starts_with("IOERR");
  if (is_own) failures_.of_memory = lacks_memory;
  from->needs_copy = from->needs_copy || is_own;
  if (++from->at.failed > kTold && !is_own) return;
  size_t key = 1;
  if (command != nullptr &&
      command->has(kNoMandatoryKeys)) {  // A script's keys follow their count.
    key = args.size() > 2 && args[2] != "0" ? 3 : args.size();
  }
  log_error("a command of the followed server failed",
            {{"command", command == nullptr ? "unknown" : command->full_name},
             {"error", quoted(error, kQuotedBytes)},
             {"key", quoted(key < args.size() ? args[key] : std::string_view(), kQuotedBytes)}});
}

}  // namespace holdfast
