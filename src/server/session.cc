// See session.h.
#include "server/session.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "replica/replica.h"
#include "resp/protocol/errors.h"
#include "resp/protocol/refusals.h"
#include "server/cross_shard/cross_shard_request.h"
#include "server/server.h"
#include "server/sync/follower.h"
#include "server/sync/source_conn.h"
#include "server/sync/source_pauses.h"

namespace holdfast {
namespace {

constexpr uint64_t kMostGuessedBytes = 4096;  // beside a longer argument, a cache miss is nothing
// A source sends all that one command changes as one argument.
constexpr uint64_t kMostBytesOfSource = UINT32_MAX;
// So much is sent within the turn: what many clients are told at its end had left the caches, and
// took memory for all of them at once.
constexpr uint64_t kSendAtOnceBytes = 64 * 1024;

// A request for slots that are being handed over looks again after so long, a few times. The
// clients of a gateway share a connection and wait with it, so a gateway waits once, and not at all
// while it is retrying what was refused.
constexpr int64_t kMoveMs = 20;
constexpr int kMostLooks = 10;
// With these flags, a command may use several shards although the keys that it names do not.
constexpr uint32_t kMaySpan = kRunsQueue | kNoMandatoryKeys | kReachesOut;

// Builds without optimisation check that is_plain() overlooks no reason to wait or to refuse.
#ifdef __OPTIMIZE__
constexpr bool kChecksPlain = false;
#else
constexpr bool kChecksPlain = true;
#endif

// By Admission::Wait.
constexpr BlockReason kAdmitted[] = {BlockReason::kTurn, BlockReason::kLog, BlockReason::kMemory,
                                     BlockReason::kRoom};

// TAG and its like have no reply, and belong to the command behind them.
bool is_prefix(const Command* named, std::span<const std::string_view> args) {
  const Command* command = named == nullptr ? nullptr : named->called(args);
  return command != nullptr && command->has(kSkipMonitor) && command->has(kSkipSlowlog) &&
         command->has(kNoAuth);
}

bool is_queued(const Session& session, const Command* command) {
  return session.in_multi && (command == nullptr || !command->has(kRunsQueue));
}

// The command waits for something of its own, and others could go on meanwhile.
bool is_own_wait(BlockReason reason) {
  return reason == BlockReason::kValues || reason == BlockReason::kRoom ||
         reason == BlockReason::kLock || reason == BlockReason::kRepeat;
}

std::optional<int64_t> pause_before(Session& source, const Command* command,
                                    std::span<const std::string_view> args, const Route& route) {
  if (command == nullptr || is_queued(source, command) || route.shard == nullptr ||
      !route.shard->serves()) {
    return std::nullopt;
  }
  const Transaction* queue = source.in_multi ? &source.transaction() : nullptr;
  return pause_of_source(source, route.shard->keyspace(), source.settings.db, queue, *command,
                         args);
}

bool may_be_cold(const Shards& shards, const Route& route) {
  const auto has_some = [](Shard& shard) {
    return shard.keyspace().cold().may_exist() || shard.keyspace().parts().cold_count() > 0;
  };
  return route.shard != nullptr && !route.everywhere ? has_some(*route.shard)
                                                     : shards.any(has_some);
}

}  // namespace

Session::Session(Server& server, uint64_t id, std::unique_ptr<Conn> conn)
    : FrontClient(server.front(), server.front().clients(), id, std::move(conn)), server_(server) {}

Session::~Session() {
  server_.reactor().cancel(block_timer_);
  if (has_transaction()) server_.watched_keys().unwatch_all(*transaction_);
  forget_key_wait();
}

uint32_t Session::effective_flags(const Command& command) const {
  const bool runs_queue = command.has(kRunsQueue) && has_transaction();
  return command.spec.flags | (runs_queue ? transaction_->flags() : 0);
}

void Session::discard_transaction() {
  in_multi = multi_refused = false;
  if (!has_transaction()) return;
  server_.watched_keys().unwatch_all(*transaction_);
  transaction_->end();
  transaction_->clear_spoiled();
}

// RESET ends the login, and with it what gateways and followers are sent without asking.
void Session::reset() {
  source = nullptr;
  if (server_.hub().number_of(*this) != 0 || (follower != nullptr && follower->begun())) {
    close_after_reply();
  }
}

size_t Session::query_buffer_limit() const {
  return FrontClient::query_buffer_limit() + (source != nullptr ? kMostBytesOfSource : 0);
}

ClientFacts Session::facts() const {
  ClientFacts facts = common_facts(blocked(), has_transaction() && transaction_->spoiled());
  if (in_multi) facts.queued = has_transaction() ? std::ssize(transaction_->commands()) : 0;
  if (has_transaction()) facts.queued_bytes = transaction_->argument_bytes();
  facts.memory = memory();
  return facts;
}

size_t Session::state_memory() const {
  return (follower != nullptr ? follower->memory() : 0) +
         (has_transaction() ? transaction_->memory() : 0) +
         (key_wait_ != nullptr ? key_wait_->memory() : 0) +
         (subscribed() ? subscriptions->memory() : 0);
}

bool Session::is_idle() const {
  return !blocked() && !monitor && !subscribed() && source == nullptr && follower == nullptr &&
         server_.hub().number_of(*this) == 0;
}

// What waits for room must not take more of it: the rest stays with the client.
bool Session::has_room() const {
  if (source != nullptr && block_reason_ == BlockReason::kRepeat) return false;
  return !blocked() || std::ranges::find(kAdmitted, block_reason_) == std::end(kAdmitted);
}

Seq Session::rests_on(const Shard& shard) const {
  const bool spoiled =
      has_transaction() && transaction_->spoiled() && transaction_->spoiled_by().shard == &shard;
  return std::max(depends_on.of(&shard), spoiled ? transaction_->spoiled_by().seq : 0);
}

inline std::span<const std::string_view> Session::args_of(const ParsedRequest& parsed) const {
  return server_.batch().args_of(parsed);
}

// `before`: the request before it, or null. In a pipeline its command is often the same.
void Session::resolve(ParsedRequest& parsed, const ParsedRequest* before) {
  const auto& args = server_.batch().args;
  const std::string_view name = args[parsed.first_arg];
  parsed.key_index = 0;
  const bool same = before != nullptr && same_text(args[before->first_arg], name);
  parsed.command = same ? before->command : server_.commands().find(name);
  parsed.same_command = same;
  if (parsed.command == nullptr) return;
  if (!same &&
      parsed.command->traces_another(std::span(args).subspan(parsed.first_arg, parsed.argc))) {
    ++parsed.first_arg;
    --parsed.argc;
    parsed.traced = true;
    return resolve(parsed, nullptr);
  }
  const KeySpec& spec = parsed.command->spec.keys[0];
  const size_t at = spec.first + (spec.find == KeySpec::kCounted ? 1 : 0);
  if (spec.find == KeySpec::kKeyword || !spec.has_keys() || at >= parsed.argc) return;
  if (spec.find == KeySpec::kCounted && args[parsed.first_arg + spec.first] == "0") return;
  parsed.key_index = static_cast<uint32_t>(at);
  const std::string_view key = args[parsed.first_arg + parsed.key_index];
  parsed.same_key =
      before != nullptr && before->key_index != 0 && same_text(before->key.bytes, key);
  parsed.key = parsed.same_key ? before->key : server_.shards().key(key);
}

// False when parsing ended in a protocol error, which is answered after the batch ran.
bool Session::parse_batch(std::string_view input, size_t* offset) {
  auto& args = server_.batch().args;
  auto& batch = server_.batch().requests;
  args.clear();
  batch.clear();
  // Before AUTH each command may change the limits for the next.
  const bool trusted = !front.access().needs_auth(*this);
  const ParserLimits limits{
      source != nullptr ? kMostBytesOfSource : server_.options().resp_max_bulk_bytes, trusted};
  const size_t most = trusted ? Batch::kMaxRequests : 1;
  while (batch.size() < most) {
    const size_t first = args.size();
    switch (parser_.parse(input, offset, &args, limits)) {
      case RequestParser::Outcome::kCommand:
        batch.push_back({nullptr, first, args.size() - first, *offset, {}, 0, false});
        break;
      case RequestParser::Outcome::kIncomplete:
        return true;
      case RequestParser::Outcome::kError:
        return false;
    }
  }
  return true;
}

void Session::resolve_batch() {
  const ParsedRequest *before = nullptr, *tag_before = nullptr;
  for (ParsedRequest& parsed : server_.batch().requests) {
    parsed.is_tag = parsed.argc == 5 && args_of(parsed)[0] == "TAG";
    resolve(parsed, std::exchange(parsed.is_tag ? tag_before : before, &parsed));
  }
}

// While a script runs for long, no turn ends, and a gathered source would be answered BUSY.
bool Session::gains_by_prefetch() const {
  return server_.scripting().running == nullptr && source == nullptr;
}

// Takes the second word for the key: a wrong guess costs less than looking up the command.
void Session::prefetch(int pass, std::string_view input) {
  if (pass == 0) {
    auto& args = server_.batch().args;
    args.clear();
    size_t used = 0;
    const bool whole = RequestParser::parse_whole(input, &used, &args, {kMostGuessedBytes, true});
    expected_key_ = whole && args.size() > 1 ? server_.shards().key(args[1]) : KeyRef();
  }
  Shard* const shard = server_.shards().of_key(settings.db, expected_key_);
  if (shard == nullptr) return;
  const DbId db = server_.shards().physical(settings.db);
  if (pass == 0) return shard->keyspace().prefetch_slot(db, expected_key_.slot);
  if (pass == 1) return shard->keyspace().prefetch_bucket(db, expected_key_);
  shard->keyspace().prefetch_object(db, expected_key_);
}

// Whether none of the features is in use that could make the request wait, refuse it, or change how
// it runs. Nearly all requests at a single server are such, and skip the checks one by one.
inline bool Session::is_plain(const ParsedRequest& request, const Route& route, int64_t now_ms) {
  constexpr uint32_t kSpecial = kRunsQueue | kNoMandatoryKeys | kOnWal | kOnVolume;
  constexpr uint32_t kMayGrow = kWrite | kDenyOom | kMayReplicate;
  const Command* command = request.command;
  Shard* shard = server_.shards().only();
  if (shard == nullptr || !shard->replica()->core().alone() || of_gateway() || in_multi ||
      command == nullptr || (command->spec.flags & kSpecial) != 0 || request.traced ||
      !command->subcommands.empty() || !command->spec.handler || !command->arity_ok(request.argc)) {
    return false;
  }
  if (source != nullptr || subscribed() || within != nullptr || !refused_slots_.empty() ||
      moves_awaited_ != 0 || !user->unrestricted() || front.access().needs_auth(*this) ||
      front.paused(now_ms)) {
    return false;
  }
  if (!shard->serves() || shard->failed() || may_be_cold(server_.shards(), route) ||
      server_.loading() != nullptr || server_.follows() || server_.scripting().running != nullptr ||
      server_.memory().is_over()) {
    return false;
  }
  if ((command->spec.flags & kMayGrow) == 0) return true;
  const Admission& admission = server_.admission();
  return admission.full_log(id(), route, command->has(kDenyOom)) == nullptr &&
         !admission.lacks_memory(id()) && !server_.memory().out_of_memory() &&
         !shard->engine().out_of_space() && !shard->engine().removed();
}

// Runs all complete requests of `input`; returns how many bytes they took.
size_t Session::process(std::string_view input) {
  int64_t clock_ns = server_.clock().mono_ns();
  const int64_t read_ns = clock_ns;
  const size_t used = run_requests(input, &clock_ns);
  server_.admission().spent(clock_ns - read_ns);
  if (used < input.size()) input_waits();
  confirmed_bytes_ -= std::min(confirmed_bytes_, used);
  if (confirmed_bytes_ == 0) confirmed_.clear();
  return used;
}

// `clock_ns`: when the input was read; set to the end of the last command.
size_t Session::run_requests(std::string_view input, int64_t* clock_ns) {
  auto& batch = server_.batch().requests;
  size_t used = 0;
  const int64_t now_ms = server_.clock().wall_ms();
  server_.shards().set_access_clock(static_cast<uint32_t>(now_ms / 1000));
  last_active_ms_ = now_ms;
  const int64_t read_ns = *clock_ns;
  const auto all_ran = [this] {
    refused_slots_.clear();
    moves_awaited_ = 0;
  };
  if (is_answered_ && may_run()) [[unlikely]] {
    std::vector<std::string_view> words;
    RequestParser().parse(input, &used, &words, {input.size(), true});
    is_answered_ = false;
    waits_since_ns_ = 0;
  }
  received_ns_ = waits_since_ns_ != 0 ? waits_since_ns_ : read_ns;
  while (may_run()) {
    size_t parsed_to = used;
    const bool well_formed = parse_batch(input, &parsed_to);
    resolve_batch();
    const size_t count = batch.size();
    if (count > 1) prefetch_batch(server_.batch(), server_.shards(), settings.db);
    for (size_t i = 0; i < count && may_run(); ++i) {
      ParsedRequest parsed = batch[i];
      const auto request_args = args_of(parsed);
      // A gateway sends a TAG with each write. It needs no checks, and leaves the entry open.
      if (parsed.is_tag && of_gateway() && !in_multi) {
        used = parsed.end;
        front.stats().calls.ran(*parsed.command, 0);
        take_tag(request_args);
        continue;
      }
      // Older gateways do not name their connections. Any user may claim to be a gateway, so that
      // must give no right that the user lacks.
      if (!of_gateway() && (tag.given() || settings.name == kGatewayName)) {
        refused_writes_ = std::make_unique<RefusedWrites>();
      }
      Route route = server_.router().route(in_multi ? transaction_.get() : nullptr, settings.db,
                                           parsed.command, request_args);
      // Another client's request spans shards only if it is a script that has started over.
      if ((of_gateway() || route.everywhere) && parsed.command != nullptr &&
          (route.crosses_slots || within != nullptr ||
           (parsed.command->spec.flags & kMaySpan) != 0)) {
        route = widen(route, *parsed.command, request_args);
      }
      if (is_listening(parsed.command)) {
        server_.subscriber_links().before_request(*this);
        if (server_.shards().in_cluster()) route = {.everywhere = true};
      }
      const bool yields = server_.admission().turn_is_over(id(), *clock_ns - read_ns) &&
                          server_.scripting().running == nullptr && source == nullptr;
      // A transaction is turned away at its EXEC, or the rest of it would run outside of it.
      const bool may_leave = shared_link != nullptr && !is_queued(*this, parsed.command);
      const bool leaves = may_leave && (shared_link->turns_away() || route.spans) &&
                          !is_prefix(parsed.command, request_args);
      const bool plain = !leaves && !yields && is_plain(parsed, route, now_ms);
      BlockReason reason = BlockReason::kNone;
      if (!leaves && !plain)
        reason = yields ? BlockReason::kTurn : reason_to_wait(i, route, now_ms);
      if (plain) {
        HF_ASSERT(!kChecksPlain || (reason_to_wait(i, route, now_ms) == BlockReason::kNone &&
                                    refusal(*parsed.command, request_args, route, tag).empty()));
        execute_plain(parsed, request_args, route, now_ms, clock_ns);
      } else if (reason != BlockReason::kNone || leaves) {
        // The request does not run now.
      } else if (source == nullptr) {
        execute(parsed, request_args, route, now_ms, clock_ns);
      } else if (const std::optional<int64_t> pause_ms =
                     pause_before(*this, parsed.command, request_args, route)) {
        repeat_call(*pause_ms);
      } else {
        source->note_request(parsed.command, parsed.end - used);
        parsed.same_command = used > 0;  // Commands that came together share entries.
        execute(parsed, request_args, route, now_ms, clock_ns);
        if (source != nullptr) source->search.reset();
      }
      if (block_reason_ == BlockReason::kRepeat || block_reason_ == BlockReason::kShards) {
        reason = block_reason_;
      }
      // A wait for the log is short, unless the shard's indexes are behind or fall behind in it.
      const auto may_wait_for_index = [&] {
        return reason == BlockReason::kLog && !full_log_->keyspace().catalog().indexes().empty();
      };
      if (leaves || (may_leave && (is_own_wait(reason) || may_wait_for_index()))) {
        turn_away();
      } else if (reason != BlockReason::kNone) {  // The request stays in the buffer.
        wait_for(reason);
        break;
      }
      used = parsed.end;
      if (progress != nullptr) progress = nullptr;
      if (waits_since_ns_ != 0) {
        received_ns_ = read_ns;
        page_waits_ = 0;
        waits_since_ns_ = 0;
      }
      if (output.unsent_bytes() >= kSendAtOnceBytes) {
        if (!output.held()) send_now();
        wait_for_itself();
      }
    }
    parser_.forget_inline();
    if (!may_run()) break;
    if (!well_formed) {
      protocol_error();
      return input.size();
    }
    used = parsed_to;  // empty requests too
    if (count == 0 || used == input.size()) {
      all_ran();
      return used;
    }
  }
  if (used == input.size()) all_ran();
  // Requests behind the one that stopped us are parsed again later.
  parser_.reset();
  return used;
}

void Session::wait_for(BlockReason reason) {
  if (reason == BlockReason::kPause) cross_shard_request_.reset();  // Its locks can go.
  waits_since_ns_ = received_ns_;
  if (blocked()) return;  // The command has begun, and has said itself what it waits for.
  if (reason == BlockReason::kMove) {
    return block(reason, kMoveMs, [this](ReplyWriter&) { ++moves_awaited_; });
  }
  block(reason, reason == BlockReason::kLock ? kMoveMs : 0);
  if (reason == BlockReason::kLock) server_.wait_for_locks(*this);
  if (const auto* wait = std::ranges::find(kAdmitted, reason); wait != std::end(kAdmitted)) {
    server_.admission().enter(id(), received_ns_, static_cast<Admission::Wait>(wait - kAdmitted),
                              reason == BlockReason::kLog ? full_log_ : nullptr);
  }
}

// The command has not run, and does not count as refused.
void Session::turn_away() {
  if (blocked()) end_waiting();
  update_reading();
  if (in_multi) discard_transaction();
  tag = {};
  within = nullptr;
  reaches_out_ = false;
  page_waits_ = 0;
  reply.error(kSendApart);
  flush_soon();
  if (!shared_link->turn_away()) close_now("it resumes none of its clients");
}

void Session::input_waits() {
  if (block_reason_ == BlockReason::kAwait) end_block({});
  const bool pops = block_reason_ == BlockReason::kKeys && key_wait_->migration == nullptr;
  if (pops && withdraws_waits) end_block(kWithdrawn);
}

// Reading stays switched off while the requests run, because the session may well be blocked again.
void Session::admit(Admission::Wait wait) {
  if (block_reason_ != kAdmitted[static_cast<size_t>(wait)]) return;
  end_waiting();
  process_buffered();
}

// Waiting for values again for the same request could go on for ever where memory is very short:
// what is not here then is read at once.
BlockReason Session::reason_to_wait(size_t request, const Route& route, int64_t now_ms) {
  const ParsedRequest& parsed = server_.batch().requests[request];
  const Command* command = parsed.command;
  if (command != nullptr && !command->subcommands.empty()) {
    command = command->called(args_of(parsed));
  }
  locked_out_ = false;
  if (command == nullptr || is_listening(command)) return BlockReason::kNone;
  const uint32_t flags = effective_flags(*command);
  if (front.paused(now_ms) && is_paused(*command, args_of(parsed))) return BlockReason::kPause;
  if (of_gateway() && !server_.router().refusal_if_stranded(flags, *command, route).empty()) {
    return BlockReason::kNone;  // it is refused
  }
  if (server_.waits_for_lease(*this, *command, route, parsed.end)) return BlockReason::kLease;
  // One that waited in vain does so for all that came with it.
  const int most_looks = !of_gateway() ? kMostLooks : refused_writes_->lately(received_ns_) ? 0 : 1;
  if (moves_awaited_ < most_looks) {
    if (server_.router().waits_for_move(flags, *command, route) ||
        server_.router().awaits_primary(reads_backups(), flags, *command, route)) {
      return BlockReason::kMove;
    }
    moves_awaited_ = 0;
  }
  if (may_meet_locks(server_.shards(), route) && waits_for_locks(*command, parsed, route)) {
    return BlockReason::kLock;
  }
  if (route.spans && cross_shard_request_ == nullptr && route.shard != nullptr &&
      route.shard->locks().holds_back(static_cast<SlotId>(route.slot))) {
    return BlockReason::kLock;  // T9
  }
  if (may_write(flags)) {
    full_log_ = server_.admission().full_log(id(), route, (flags & kDenyOom) != 0);
    if (full_log_ != nullptr) return BlockReason::kLog;
  }
  server_.memory().want(*command, args_of(parsed), settings.db);
  const bool may_add =
      (flags & kDenyOom) != 0 || (flags & (kMayReplicate | kPubSub)) == kMayReplicate;
  if (may_add && server_.admission().lacks_memory(id())) return BlockReason::kMemory;
  if (!may_be_cold(server_.shards(), route) || std::exchange(values_arrived_, false)) {
    return BlockReason::kNone;
  }
  // The branches of a request over shards fetch what they need, so it only waits for room here.
  if (route.spans && !server_.memory().makes_room()) return BlockReason::kNone;
  values_awaited_ = fetch_values(request);
  if (values_awaited_ == 0) return BlockReason::kNone;
  return server_.memory().makes_room() ? BlockReason::kRoom : BlockReason::kValues;
}

// Has the values read that are on the device only: those of this request, whose number it gives,
// and ahead of their turn those of the rest of the batch.
size_t Session::fetch_values(size_t request) {
  const auto& batch = server_.batch().requests;
  const Command* command = batch[request].command;
  size_t awaited = 0;
  if (!in_multi) {
    awaited = server_.fetch_values(*this, command, args_of(batch[request]), true);
  } else if (command != nullptr && command->has(kRunsQueue) && has_transaction()) {
    for (const Transaction::Queued& queued : transaction_->commands()) {
      awaited += server_.fetch_values(*this, queued.command, transaction_->args(queued), true);
    }
  }
  for (size_t i = request + 1; i < batch.size() && awaited > 0; ++i) {
    server_.fetch_values(*this, batch[i].command, args_of(batch[i]), false);
  }
  return awaited;
}

// More may have come since it was asked, behind which the answer does not stand.
void Session::read_confirmed(const Shard& shard, size_t bytes) {
  confirmed_.push_back(&shard);
  confirmed_bytes_ = confirmed_bytes_ == 0 ? bytes : std::min(confirmed_bytes_, bytes);
}

std::function<void()> Session::waker() { return server_.value_for(*this); }

void Session::value_arrived() {
  if (block_reason_ == BlockReason::kRepeat) return unblock();
  if (block_reason_ != BlockReason::kValues || --values_awaited_ > 0) return;
  values_arrived_ = true;
  unblock();
}

void Session::protocol_error() {
  log_debug("protocol error", {{"client", id()}, {"error", parser_.error()}});
  reply.error("ERR " + parser_.error());
  close_after_reply();
}

void Session::close_now(std::string_view reason) {
  forget_key_wait();  // what comes is for those behind it
  ClientConn::close_now(reason);
}

}  // namespace holdfast
