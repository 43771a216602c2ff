// Session: the way of a request. It is routed, admitted (admit.cc), prepared (preparation.h) and
// applied (apply.cc), whether it comes from a client, a gateway or a source.
//
// A request that has to wait stays in the buffer, and then takes all steps again.
#include <algorithm>

#include "base/assert.h"
#include "replica/replica.h"
#include "server/cross_shard/cross_shard_request.h"
#include "server/gateways/gateway_link.h"
#include "server/request/guest.h"
#include "server/request/preparation.h"
#include "server/server.h"
#include "server/sync/source_conn.h"

namespace holdfast {
namespace {

// So much is sent within the turn: what many clients are told at its end had left the caches, and
// took memory for all of them at once.
constexpr uint64_t kSendAtOnceBytes = 64 * 1024;

// A request that waits for a move or a lock looks again after so long.
constexpr int64_t kLookAgainMs = 20;
// With these flags, a command may use several shards although the keys that it names do not.
constexpr uint32_t kMaySpan = kRunsQueue | kNoMandatoryKeys | kReachesOut;

// Builds without optimisation check that is_plain() overlooks no reason to wait or to refuse.
#ifdef __OPTIMIZE__
constexpr bool kChecksPlain = false;
#else
constexpr bool kChecksPlain = true;
#endif

// Whether a command that has begun, and now waits for this, is going to run again.
bool stays_in_buffer(BlockReason reason) {
  return reason == BlockReason::kData || reason == BlockReason::kRepeat ||
         reason == BlockReason::kShards;
}

bool may_be_cold(const Shards& shards, const Route& route) {
  if (route.shard != nullptr && !route.everywhere) return has_cold_data(*route.shard);
  return shards.any(has_cold_data);
}

[[gnu::noinline]] bool lacks_something(Shards& shards, const Command& command,
                                       std::span<const std::string_view> args, int db) {
  Needs needs(shards, Needs::Caller::kClient);
  needs.add(command, args, db);
  return !needs.empty();
}

}  // namespace

NodeRequest::NodeRequest() = default;
NodeRequest::~NodeRequest() = default;

void NodeRequest::end() {
  over_shards = nullptr;
  progress = nullptr;
  preparation = nullptr;
  traced_lock = {};
  told = {};
  stage = Stage::kNew;
  large_reply_bytes = 0;
  has_waited = stands_in = false;
}

// --- the steps ---

[[gnu::always_inline]] inline Route Session::route_of(const ParsedRequest& parsed) {
  const auto args = args_of(parsed);
  Route route = server_.router().route(in_multi ? transaction_.get() : nullptr, settings.db,
                                       parsed.command, args);
  // Another client's request spans shards only if it is a script that has started over.
  if ((of_gateway() || route.everywhere) && parsed.command != nullptr &&
      (route.crosses_slots || request.slots != nullptr ||
       (parsed.command->flags & kMaySpan) != 0)) {
    route = widen(route, *parsed.command, args);
  }
  if (is_listening(parsed.command)) {
    server_.subscriber_links().before_request(*this);
    if (server_.shards().in_cluster()) route = {.everywhere = true};
  }
  return route;
}

// Returns what the request waits for, or kNone if it has ended. `place`: in the batch.
BlockReason Session::take_steps(const ParsedRequest& parsed, size_t place, size_t bytes,
                                const Route& route, int64_t now_ms, MonoTime* clock_now) {
  const auto args = args_of(parsed);
  const Command* command = parsed.command == nullptr ? nullptr : parsed.command->called(args);
  Verdict verdict = command == nullptr ? Verdict() : admit(*command, parsed, route, now_ms);
  const bool is_admitted = command != nullptr && verdict.goes();
  if (is_admitted && !queues(*command) &&
      (may_be_cold(server_.shards(), route) || (effective_flags(*command) & kUsesPages) != 0)) {
    verdict.wait = prepare(*command, args, place, route);
  }
  if (verdict.wait != BlockReason::kNone) return verdict.wait;

  SourceStream* const stream = source.get();
  const auto offsets =
      stream == nullptr ? SourceStream::Offsets() : stream->note(parsed.command, bytes);
  if (is_admitted) {
    apply(*command, parsed, route, now_ms, clock_now);
  } else if (Front::called(*this, parsed.command, args) != nullptr) {  // That refuses the unknown.
    request.drop_prefixes();
    request.traced_lock = {};
    refuse(command, verdict.refusal);
  }
  if (block_reason_ == BlockReason::kData && stream != nullptr) stream->go_back(offsets);
  return stays_in_buffer(block_reason_) ? block_reason_ : BlockReason::kNone;
}

// The branches of a request over shards are prepared where they run, so it only waits for room.
BlockReason Session::prepare(const Command& command, std::span<const std::string_view> args,
                             size_t place, const Route& route) {
  const bool has_room = !server_.memory().makes_room();
  if (route.spans && has_room) return BlockReason::kNone;
  const Needs::Caller caller = source != nullptr         ? Needs::Caller::kSource
                               : command.has(kRunsQueue) ? Needs::Caller::kTransactionOrScript
                                                         : Needs::Caller::kClient;
  Needs needs(server_.shards(), caller, server_.hooks().volumes);
  visit_commands(queue_of(command), command, args, settings.db,
                 std::bind_front(&Needs::add, &needs));
  if (route.spans) return needs.cold.empty() ? BlockReason::kNone : BlockReason::kRoom;
  if (needs.empty() && request.preparation == nullptr) return BlockReason::kNone;
  // A string is usually read to be sent, and would leave memory again while its reply waits.
  if (needs.cold_bytes > clients().memory().unread().small_bytes() && command.has(kReadonly) &&
      command.spec.group == "string" && may_wait_for_readers() &&
      server_.admission().lacks_readers(id())) {
    request.large_reply_bytes = needs.cold_bytes;
    return BlockReason::kReaders;
  }
  const Preparation::State state = preparation().step(needs, has_room);
  if (source != nullptr) source->awaits_copies = needs.awaits_copies;
  if (state == Preparation::State::kReady) return BlockReason::kNone;
  if (state == Preparation::State::kLacksRoom) return BlockReason::kRoom;
  if (!needs.cold.empty()) read_ahead(place + 1);
  return BlockReason::kData;
}

void Session::read_ahead(size_t place) {
  Needs needs(server_.shards(), Needs::Caller::kClient);
  for (const ParsedRequest& later : std::span(server_.batch().requests).subspan(place)) {
    const Command* command =
        later.command == nullptr ? nullptr : later.command->called(args_of(later));
    if (command != nullptr) needs.add(*command, args_of(later), settings.db);
  }
  Preparation::read_ahead(needs, server_.memory().bytes());
}

Preparation& Session::preparation() {
  if (request.preparation == nullptr) {
    request.preparation = std::make_unique<Preparation>(
        server_.reactor(), server_.shards(), server_.memory(), request.budget,
        source == nullptr ? &server_.executor().reading : nullptr, [this] {
          if (block_reason_ == BlockReason::kData) unblock();
        });
  }
  return *request.preparation;
}

// Whether none of the features is in use that could make the request wait, refuse it, or change how
// it runs. Nearly all requests outside of a cluster are such, and skip admit() and prepare().
[[gnu::always_inline]] inline bool Session::is_plain(const ParsedRequest& parsed,
                                                     const Route& route, int64_t now_ms) {
  constexpr uint32_t kSpecial = kRunsQueue | kNoMandatoryKeys | kOnWal | kOnVolume;
  constexpr uint32_t kMayGrow = kWrite | kDenyOom | kMayReplicate;
  const Command* command = parsed.command;
  Shard* shard = server_.shards().only();
  if (shard == nullptr || request.number.given() || in_multi || command == nullptr ||
      (command->flags & kSpecial) != 0 || parsed.traced || !command->subcommands.empty() ||
      !command->spec.handler || !command->arity_ok(parsed.argc)) {
    return false;
  }
  if (source != nullptr || subscribed() || request.slots != nullptr || !refused_slots_.empty() ||
      moves_awaited_ != 0 || front.access().needs_auth(*this) || front.paused(now_ms) ||
      !front.access().check(*this, *command, args_of(parsed), true).allowed()) {
    return false;
  }
  if (!shard->replica()->core().alone() &&
      (!shard->accepts_writes() || !shard->holds_lease() || server_.router().has_stranded() ||
       server_.options().mode == Mode::kCoordinator)) {
    return false;
  }
  if (!shard->serves() || has_cold_data(*shard) || server_.loading() != nullptr ||
      server_.follows() || server_.scripting().running != nullptr || server_.memory().is_over() ||
      server_.admission().may_lack_readers()) {
    return false;
  }
  if (command->has(kUsesPages) && command->spec.needs != nullptr &&
      lacks_something(server_.shards(), *command, args_of(parsed), settings.db)) {
    return false;
  }
  if ((command->flags & kMayGrow) == 0) return true;
  const Admission& admission = server_.admission();
  return admission.full_log(id(), route, command->has(kDenyOom)) == nullptr &&
         !admission.lacks_memory(id()) && admission.refusal(shard, command->flags).empty();
}

// --- a buffer of requests ---

// False: the request waits. Otherwise `used` is moved to its end.
[[gnu::always_inline]] inline bool Session::run_request(size_t place, const Arrival& arrival,
                                                        size_t* used, MonoTime* clock_now) {
  const ParsedRequest parsed = server_.batch().requests[place];
  // A gateway sends a TAG with each write. It needs no checks, and leaves the entry open.
  if (parsed.is_tag && of_gateway() && !in_multi) {
    *used = parsed.end;
    take_tag(args_of(parsed));
    return true;
  }
  // A connection that logs in late could not be named in its greeting.
  if (!of_gateway() && (request.number.given() || is_gateway())) {
    GatewayLink::of(*this, server_);
  }
  // This mark has no reply, and holds until the next script or its transaction has ended.
  if (parsed.argc == 2 && of_gateway() && args_of(parsed)[0] == "GATEWAY" &&
      args_of(parsed)[1] == "REPLICA") {
    *used = parsed.end;
    request.as_replica = true;
    return true;
  }
  const Route route = route_of(parsed);
  // Like requests of a pipeline share an entry, and so do all that a source has sent together.
  if (source != nullptr ? *used == 0 : !parsed.same_command) ++server_.batch().run;
  BlockReason wait = BlockReason::kNone;
  if (server_.admission().turn_is_over(id(), *clock_now - arrival.mono) &&
      server_.scripting().running == nullptr && source == nullptr) {
    wait = BlockReason::kTurn;
  } else if (is_plain(parsed, route, arrival.wall_ms)) {
    HF_ASSERT(!kChecksPlain || admit(*parsed.command, parsed, route, arrival.wall_ms).goes() ||
              !is_plain(parsed, route, arrival.wall_ms));  // The lease may have ended just now.
    apply_plain(parsed, route, arrival.wall_ms, clock_now, *this);
    if (block_reason_ == BlockReason::kRepeat) wait = block_reason_;
  } else {
    wait = take_steps(parsed, place, parsed.end - *used, route, arrival.wall_ms, clock_now);
  }
  if (wait != BlockReason::kNone) {
    wait_for(wait);
    return false;
  }
  *used = parsed.end;
  if (request.has_waited || request.preparation || request.progress) request.end();
  if (request.as_replica) request.as_replica = in_multi;
  request.came_at = arrival.mono;
  if (output.unsent_bytes() >= kSendAtOnceBytes) {
    if (!output.held()) send_now();
    wait_for_itself();
  }
  return true;
}

// `clock_now`: when the input was read; set to the end of the last command.
size_t Session::run_requests(std::string_view input, MonoTime* clock_now) {
  size_t used = 0;
  const Arrival arrival{server_.clock().wall_ms(), *clock_now};
  server_.shards().set_access_clock(static_cast<uint32_t>(arrival.wall_ms / 1000));
  last_active_ms_ = arrival.wall_ms;
  if (request.stage == NodeRequest::Stage::kAnswered && may_run()) [[unlikely]] {
    std::vector<std::string_view> words;
    RequestParser().parse(input, &used, &words, {input.size(), true});
    request.end();
    request.as_replica = false;
  }
  if (!request.has_waited) request.came_at = arrival.mono;
  bool all_ran = false;
  while (may_run() && !all_ran) {
    size_t parsed_to = used;
    const bool well_formed = parse_batch(input, &parsed_to);
    resolve_batch();
    const size_t count = server_.batch().requests.size();
    if (count > 1) prefetch_batch(server_.batch(), server_.shards(), settings.db);
    for (size_t i = 0; i < count && may_run(); ++i) {
      if (!run_request(i, arrival, &used, clock_now)) break;
    }
    parser_.forget_inline();
    if (!may_run()) break;
    if (!well_formed) {
      protocol_error();
      return input.size();
    }
    used = parsed_to;  // empty requests too
    all_ran = count == 0 || used == input.size();
  }
  if (all_ran || used == input.size()) {
    refused_slots_.clear();
    moves_awaited_ = 0;
  }
  if (!all_ran) parser_.reset();  // Requests behind the one that waits are parsed again later.
  return used;
}

// Whatever else the guest sends has to wait for the commit of these requests. So a batch with any
// other request is left to the gateway as a whole.
size_t Session::run_for(Guest& guest, std::string_view input) {
  HF_ASSERT(is_stream && has_secret);
  if (!may_run() || query_buffer_bytes() > 0) return 0;
  ClientConn& client = guest.client();
  const MonoTime came_at = request.came_at = server_.clock().mono();
  const int64_t now_ms = last_active_ms_ = client.last_active_ms();
  server_.shards().set_access_clock(static_cast<uint32_t>(now_ms / 1000));
  size_t parsed_to = 0, used = 0;
  parse_batch(input, &parsed_to);
  resolve_batch();
  Batch& batch = server_.batch();
  const bool all_pass = std::ranges::all_of(batch.requests, [&](const ParsedRequest& each) {
    return each.command != nullptr && !each.traced && guest.passes(*each.command, args_of(each));
  });
  if (!all_pass) batch.requests.clear();
  if (batch.requests.size() > 1) prefetch_batch(batch, server_.shards(), settings.db);
  const Route route{.shard = server_.shards().only()};
  const uint64_t output_start = client.output.position();
  MonoTime now = came_at;
  for (const ParsedRequest& parsed : batch.requests) {
    if (server_.admission().turn_is_over(id(), now - came_at) || !is_plain(parsed, route, now_ms)) {
      break;
    }
    if (!parsed.same_command) ++batch.run;
    const MonoTime began_at = now;
    const uint64_t errors = client.reply.error_count();
    const Seq wrote = apply_plain(parsed, route, now_ms, &now, client);
    HF_ASSERT(!blocked());
    used = parsed.end;
    const bool failed = client.reply.error_count() != errors;
    guest.has_run({*parsed.command, used, wrote, now - began_at, failed});
    // The gateway has to see whether its client keeps up with the replies.
    const bool has_much = client.output.position() - output_start >= ClientMemory::kBehindBytes;
    if (has_much || client.closing() || !may_run()) break;
  }
  parser_.forget_inline();
  parser_.reset();
  server_.admission().spent(now - came_at);
  clients().stats.input_bytes += used;
  clients().stats.output_bytes += client.output.position() - output_start;
  return used;
}

// --- waiting ---

void Session::wait_for(BlockReason reason) {
  if (reason == BlockReason::kPause) request.over_shards.reset();    // Its locks can go.
  if (reason == BlockReason::kReaders) request.preparation.reset();  // Its values can go.
  if (request.preparation && reason != BlockReason::kData && reason != BlockReason::kRoom &&
      reason != BlockReason::kTurn) {
    request.preparation->leave_line();
  }
  request.has_waited = true;
  if (blocked()) return;  // The command has begun, and has said itself what it waits for.
  if (reason == BlockReason::kMove) {
    return block(reason, kLookAgainMs, [this](ReplyWriter&) { ++moves_awaited_; });
  }
  block(reason, reason == BlockReason::kLock ? kLookAgainMs : 0);
  if (reason == BlockReason::kLock) server_.wait_for_locks(*this);
  if (!waits_in_line(reason)) return;
  // A reply may pass larger ones that came a little earlier, by a second for each megabyte.
  const uint64_t later_us =
      reason == BlockReason::kReaders ? std::min<uint64_t>(request.large_reply_bytes, 10 << 20) : 0;
  server_.admission().enter(id(), request.came_at + static_cast<int64_t>(later_us) * 1us, reason,
                            reason == BlockReason::kLog ? full_log_ : nullptr);
}

// Reading stays switched off while the requests run, because the session may well be blocked again.
void Session::go_on(BlockReason reason) {
  if (block_reason_ != reason) return;
  end_waiting();
  process_buffered();
}

// What waits for room must not take more of it: the rest stays with the client.
bool Session::has_room() const {
  if (source != nullptr && block_reason_ == BlockReason::kData) return false;
  return !waits_in_line(block_reason_);
}

}  // namespace holdfast
