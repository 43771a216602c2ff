// See held_nodes.h.
#include "gateway/nodes/held_nodes.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "resp/protocol/parser.h"

namespace holdfast {
namespace {

// A backend's own questions have no sequence, and a call that blocks is silent by nature.
bool is_work_of_client(const NodeCall& call) { return call.sequence != 0 && !call.blocks(); }

}  // namespace

HeldNodes::HeldNodes(BackendContext& context, const CommandTable& commands,
                     std::function<ProcessUsage()> usage)
    : context_(context),
      commands_(commands),
      usage_(std::move(usage)),
      looked_at_(context.reactor.clock().mono()) {}

void HeldNodes::is_busy(const std::string& address) {
  Silence& silence = silent_[address];
  silence.busy_at = context_.reactor.clock().mono();
  if (silence.since == MonoTime()) silence.since = silence.busy_at;
}

double HeldNodes::processor_seconds() const {
  if (!usage_ || !context_.connect_own_node || context_.is_in_single_server()) return 0;
  const ProcessUsage usage = usage_();
  return usage.user_seconds + usage.system_seconds;
}

// Whether this process has stood still at its own work since the last look. It says so only once.
bool HeldNodes::take_own_hold(MonoTime now) {
  // A thread that reads one page after another gets little of the processor, but some.
  constexpr double kLeastShare = 0.02;
  const Duration still = now - looked_at_;
  if (limit() == 0s || still < limit()) return false;
  // Nothing could be heard of other nodes meanwhile.
  for (auto& [address, silence] : silent_) silence.since = now;
  looked_at_ = now;
  return processor_seconds() - looked_seconds_ > kLeastShare * to_seconds(still);
}

void HeldNodes::look_at_own_node(MonoTime now) {
  if (take_own_hold(now)) blame(&Backend::is_in_memory, now - limit(), true);
}

void HeldNodes::look(MonoTime now, bool told) {
  constexpr Duration kReplacedTime = 4s;  // to elect, and for a gateway to learn of it
  look_at_own_node(now);
  looked_at_ = now;
  looked_seconds_ = processor_seconds();
  if (limit() == 0s) return silent_.clear();
  if (told) {
    std::erase_if(silent_, [now](const auto& each) { return now - each.second.busy_at > 1s; });
  } else {
    note_silent_nodes(now);
  }
  if (silent_.empty()) return;
  for (const Backend* backend : context_.backends) {
    const auto found = silent_.find(backend->address());
    if (found == silent_.end()) continue;
    found->second.since = std::max(found->second.since, backend->heard_at());
  }
  const Duration frozen = from_ms(context_.options.cluster_failure_timeout_ms) + kReplacedTime;
  for (auto& [address, silence] : silent_) {
    if (!told) probe(address, silence, now);
    // A node's word that it computes begins a little late, and ends at the limit.
    const bool is_held = told ? silence.busy_at - silence.since >= limit() * 3 / 4
                              : silence.reached && now - silence.since >= limit();
    if (!is_held) continue;
    // The first of its words may be about other work, which it did just before.
    if (told) silence.since = std::max(silence.since, silence.busy_at - limit());
    blame([&held = address](const Backend& backend) { return backend.address() == held; },
          silence.since, told || limit() >= frozen);
  }
}

// Keeps the nodes at which a call has long been waiting.
void HeldNodes::note_silent_nodes(MonoTime now) {
  std::map<std::string, MonoTime> oldest;
  for (const Backend* backend : context_.backends) {
    const NodeCall* call = backend->first_call();
    while (call != nullptr && !is_work_of_client(*call)) call = call->next_of_backend;
    if (call == nullptr || backend->is_in_memory() || now - call->sent_at < limit() / 3) {
      continue;
    }
    MonoTime& sent_at = oldest.emplace(backend->address(), now).first->second;
    sent_at = std::min(sent_at, call->sent_at);
  }
  std::erase_if(silent_, [&oldest](const auto& each) { return !oldest.contains(each.first); });
  for (const auto& [address, sent_at] : oldest) {
    Silence& silence = silent_[address];
    silence.since = std::max(silence.since, sent_at);
  }
}

// A call may wait at a node that is well, which then greets a new connection.
void HeldNodes::probe(const std::string& address, Silence& silence, MonoTime now) {
  if (now - silence.since < limit() / 3) return silence.probe.reset();
  if (silence.probe != nullptr) {
    const bool ended = silence.probe->closed();
    silence.reached = silence.probe->was_reached() || (silence.reached && !ended);
    if (!ended) return;
  }
  BackendOptions options;
  options.quiet = options.optional = options.own_socket = true;
  silence.probe = std::make_unique<Backend>(context_, address, std::move(options));
  silence.probe->open(now);
}

// A request over several shards may hold another node than the one that it was sent to. `is_sure`:
// the node cannot merely be frozen.
void HeldNodes::blame(const std::function<bool(const Backend&)>& is_held, MonoTime began_at,
                      bool is_sure) {
  constexpr Duration kSlack = 250ms;  // A hold may begin while earlier calls commit.
  std::vector<NodeCall*> unmarked;
  std::set<const ReplySink*> clients;  // Those that have left count as one.
  for (const Backend* backend : context_.backends) {
    const bool held = is_held(*backend);
    for (NodeCall* call = backend->first_call(); call != nullptr; call = call->next_of_backend) {
      if (call->sent_at > began_at + kSlack) continue;
      if (!is_work_of_client(*call) || !(held || call->apart())) continue;
      if (call->suspicion == Suspicion::kNone) {
        call->suspicion = Suspicion::kUnlikely;
        if (may_take_long(*call)) unmarked.push_back(call);
      }
      if (call->suspicion > Suspicion::kUnlikely) clients.insert(call->sink);
    }
  }
  for (const NodeCall* call : unmarked) clients.insert(call->sink);
  const bool is_alone = is_sure && clients.size() == 1;
  for (NodeCall* call : unmarked)
    call->suspicion = is_alone ? Suspicion::kAlone : Suspicion::kAmongOthers;
}

bool HeldNodes::may_take_long(const NodeCall& call) const {
  constexpr size_t kMaxQuickBytes = 1 << 20, kMaxQuickCommands = 64;
  const std::string_view bytes = call.bytes();
  if (bytes.size() > kMaxQuickBytes || call.preludes > kMaxQuickCommands) return true;
  RequestParser parser;
  std::vector<std::string_view> words;
  for (size_t at = 0; at < bytes.size(); words.clear()) {
    if (parser.parse(bytes, &at, &words, {}) != RequestParser::Outcome::kCommand) return true;
    const Command* command = commands_.find(words[0]);
    if (command == nullptr) return true;
    // SET and its like are not called fast, but take no longer than their bytes need.
    const bool copies = (command->spec.categories & kCatString) != 0 && command->spec.name != "lcs";
    if (!command->has(kFast) && !command->has(kRunsQueue) && !copies) return true;
  }
  return false;
}

}  // namespace holdfast
