// See direct.h.
#include "gateway/session/direct.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/assert.h"
#include "base/recycle.h"
#include "base/text/parse_number.h"
#include "replica/replica.h"
#include "server/server.h"

namespace holdfast {
namespace {

// Another kind of request has to wait for the direct ones before it. A client that sends such
// mixtures without waiting for its replies is better served by its stream alone, for so long.
constexpr Duration kRestTime = 1s;
// The stream is looked at so often, which also keeps it from being closed as idle.
constexpr Duration kHostTime = 1s;
constexpr size_t kMaxKeptBytes = 4 << 20;
constexpr size_t kIdleBytes = 1024;  // that each buffer of an idle client may keep

// A single server keeps its epoch when it starts anew, so its log cannot tell what has lasted. Nor
// can a member of the release before.
bool can_tell_what_lasts(Shard& shard) {
  return !shard.replica()->core().alone() && shard.engine().info().allows(StoreFormat::kOf04);
}

}  // namespace

bool Direct::passes(const Command& command, CommandArgs args) {
  if (plans_.of(command, true).is_direct && command.arity_ok(args.size()) &&
      client_.front.access().check(client_, command, args, true).allowed()) {
    return true;
  }
  if (!idle()) rests_until_ = delivery_.input_time() + kRestTime;
  return false;
}

// The stream's session has the client's login, database and name, and no request under way.
Session* Direct::find_host(Server& node) {
  GatewayNode* primary = nodes_.topology.hub();
  if (primary == nullptr || !nodes_.topology.unsharded || !delivery_.idle() ||
      delivery_.input_time() < rests_until_ || client_.in_multi || client_.tracking != nullptr ||
      client_.subscribed() || client_.monitor || !client_.wants_reply()) {
    return nullptr;
  }
  Backend& stream = links_.to(*primary);
  uint64_t id = 0;
  if (!stream.is_in_memory() || stream.unanswered() > 0 ||
      parse_number(stream.client_id(), &id) != std::errc()) {
    return nullptr;
  }
  stream.keep_open(delivery_.input_time());
  Session* host = node.session(id);
  return host != nullptr && host->settings.name == client_.settings.name ? host : nullptr;
}

size_t Direct::run(Server* node, std::string_view input, CommandArgs first) {
  HF_ASSERT(!is_taken_back());
  Host host = std::exchange(host_, {});
  Shard* shard = node == nullptr ? nullptr : node->shards().only();
  if (shard == nullptr || !shard->serves() || !can_tell_what_lasts(*shard) ||
      client_.front.paused(client_.last_active_ms()) ||
      client_.front.access().needs_auth(client_) || memory() > kMaxKeptBytes) {
    return 0;
  }
  const MonoTime now = delivery_.input_time();
  if (host.session == nullptr || host.ended != node->sessions_ended || now > host.until) {
    host = {find_host(*node), node->sessions_ended, now + kHostTime};
  }
  const Command* command = host.session == nullptr ? nullptr : node->commands().find(first[0]);
  if (command == nullptr || !passes(*command, first)) return 0;
  HF_ASSERT(delivery_.idle() && (idle() || epoch_ == shard->epoch()));
  epoch_ = shard->epoch();
  const size_t used = host.session->run_for(*this, input);
  if (used > 0) host_ = host;
  input_.append(input.substr(0, used));
  release();
  return used;
}

void Direct::has_run(const Run& run) {
  kept_.push_back({&run.command, input_start_ + input_.size() + run.end, client_.output.position(),
                   run.wrote, delivery_.input_time(), run.failed,
                   nodes_.held_nodes().is_held_by(run.took)});
  client_.last_command = &run.command;
  if (run.failed) client_.front.stats().calls.count_error(client_.reply.last_error_code());
  if (run.wrote != 0) forwarder_.wrote_everywhere();
}

void Direct::prefetch(Server& node, int pass, std::string_view input) {
  next_key_.prefetch(pass, input, node.batch(), node.shards(), client_.settings.db);
}

// The first so many requests are answered, and count now.
void Direct::forget(size_t count) {
  if (count == 0) return;
  const MonoTime now = nodes_.clock().mono();
  GatewayStats& stats = nodes_.context.stats;
  stats.forwarded += count;
  stats.direct += count;
  client_.front.stats().commands_processed += count;
  CallStats& calls = client_.front.stats().calls;
  const auto are_alike = [](const Kept& a, const Kept& b) {
    return a.command == b.command && a.came_at == b.came_at && a.failed == b.failed;
  };
  for (const auto alike : std::span(kept_).first(count) | std::views::chunk_by(are_alike)) {
    const Kept& one = alike.front();
    stats.answer_us.record(static_cast<uint64_t>((now - one.came_at) / 1us), alike.size());
    calls.ran(*one.command, now - one.came_at, alike.size());
    if (one.failed) calls.of(*one.command).failed += alike.size();
  }
  const uint64_t input_end = kept_[count - 1].input_end;
  input_.erase(0, input_end - std::exchange(input_start_, input_end));
  kept_.erase(kept_.begin(), kept_.begin() + static_cast<std::ptrdiff_t>(count));
  if (!idle()) return;
  recycle(input_, kIdleBytes);
  recycle(kept_, kIdleBytes);
}

void Direct::release() {
  if (is_taken_back()) return;
  const auto held =
      std::ranges::upper_bound(kept_, client_.output.released(), {}, &Kept::reply_end);
  forget(static_cast<size_t>(held - kept_.begin()));
}

// The requests up to the last that has written in an entry up to `newest`.
std::span<const Direct::Kept> Direct::upto_write(Seq newest) const {
  const auto last = std::ranges::find_last_if(
      kept_, [newest](const Kept& one) { return one.wrote != 0 && one.wrote <= newest; });
  return {kept_.begin(), last.empty() ? kept_.begin() : last.begin() + 1};
}

Seq Direct::last_write() const { return std::ranges::max(kept_, {}, &Kept::wrote).wrote; }

bool Direct::take_back() {
  Output& output = client_.output;
  host_ = {};
  client_.release_replies();
  if (!output.held()) return false;
  HF_ASSERT(!idle() && !is_taken_back());
  const uint64_t start = output.released();
  replies_ = std::make_unique<Output>();
  if (const auto needed = upto_write(last_write()); !needed.empty()) {
    replies_->append_part(output, start, needed.back().reply_end);
  }
  output.rewind(start);
  for (Kept& each : kept_) each.reply_end -= start;
  nodes_.context.stats.taken_back += kept_.size();
  return true;
}

std::vector<Direct::Lost> Direct::settle(Seq lasted) {
  const std::unique_ptr<Output> replies = std::move(replies_);
  const auto answered = upto_write(lasted);
  if (!answered.empty()) client_.output.append_part(*replies, 0, answered.back().reply_end);
  client_.flush_soon();
  forget(answered.size());
  const std::string input = std::exchange(input_, {});
  std::vector<Lost> lost;
  for (size_t at = 0; const Kept& each : std::exchange(kept_, {})) {
    RequestParser parser;
    std::vector<std::string_view> args;
    const auto outcome = parser.parse(input, &at, &args, {input.size(), true});
    HF_ASSERT(outcome == RequestParser::Outcome::kCommand && input_start_ + at == each.input_end);
    lost.push_back({each.command, {args.begin(), args.end()}, each.held_node});
  }
  return lost;
}

}  // namespace holdfast
