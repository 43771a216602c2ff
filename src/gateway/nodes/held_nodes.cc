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
      looked_ns_(context.reactor.clock().mono_ns()) {}

void HeldNodes::is_busy(const std::string& address) {
  Silence& silence = silent_[address];
  silence.busy_ns = context_.reactor.clock().mono_ns();
  if (silence.since_ns == 0) silence.since_ns = silence.busy_ns;
}

double HeldNodes::processor_seconds() const {
  if (!usage_ || !context_.connect_own_node || context_.is_in_single_server()) return 0;
  const ProcessUsage usage = usage_();
  return usage.user_seconds + usage.system_seconds;
}

void HeldNodes::look_at_own_node(int64_t now_ns) {
  // A thread that reads one page after another gets little of the processor, but some.
  constexpr double kLeastShare = 0.02;
  const int64_t still_ns = now_ns - looked_ns_;
  if (limit_ns() == 0 || still_ns < limit_ns()) return;
  const double used_ns = (processor_seconds() - looked_seconds_) * kNsPerSecond;
  if (used_ns > kLeastShare * static_cast<double>(still_ns)) {
    blame(&Backend::is_in_memory, now_ns - limit_ns(), true);
  }
  // Nothing could be heard of other nodes meanwhile.
  for (auto& [address, silence] : silent_) silence.since_ns = now_ns;
  looked_ns_ = now_ns;
}

void HeldNodes::look(int64_t now_ns, bool told) {
  constexpr int64_t kReplacedNs = 4 * kNsPerSecond;  // to elect, and for a gateway to learn of it
  look_at_own_node(now_ns);
  looked_ns_ = now_ns;
  looked_seconds_ = processor_seconds();
  if (limit_ns() == 0) return silent_.clear();
  if (told) {
    std::erase_if(silent_, [now_ns](const auto& each) {
      return now_ns - each.second.busy_ns > kNsPerSecond;
    });
  } else {
    note_silent_nodes(now_ns);
  }
  if (silent_.empty()) return;
  for (const Backend* backend : context_.backends) {
    const auto found = silent_.find(backend->address());
    if (found == silent_.end()) continue;
    found->second.since_ns = std::max(found->second.since_ns, backend->heard_ns());
  }
  const int64_t frozen_ns = context_.options.cluster_failure_timeout_ms * kNsPerMs + kReplacedNs;
  for (auto& [address, silence] : silent_) {
    if (!told) probe(address, silence, now_ns);
    // A node's word that it computes begins a little late, and ends at the limit.
    const bool is_held = told ? silence.busy_ns - silence.since_ns >= limit_ns() * 3 / 4
                              : silence.reached && now_ns - silence.since_ns >= limit_ns();
    if (!is_held) continue;
    // The first of its words may be about other work, which it did just before.
    if (told) silence.since_ns = std::max(silence.since_ns, silence.busy_ns - limit_ns());
    blame([&held = address](const Backend& backend) { return backend.address() == held; },
          silence.since_ns, told || limit_ns() >= frozen_ns);
  }
}

// Keeps the nodes at which a call has long been waiting.
void HeldNodes::note_silent_nodes(int64_t now_ns) {
  std::map<std::string, int64_t> oldest;
  for (const Backend* backend : context_.backends) {
    const NodeCall* call = backend->first_call();
    while (call != nullptr && !is_work_of_client(*call)) call = call->next_of_backend;
    if (call == nullptr || backend->is_in_memory() || now_ns - call->sent_ns < limit_ns() / 3) {
      continue;
    }
    int64_t& sent_ns = oldest.emplace(backend->address(), now_ns).first->second;
    sent_ns = std::min(sent_ns, call->sent_ns);
  }
  std::erase_if(silent_, [&oldest](const auto& each) { return !oldest.contains(each.first); });
  for (const auto& [address, sent_ns] : oldest) {
    Silence& silence = silent_[address];
    silence.since_ns = std::max(silence.since_ns, sent_ns);
  }
}

// A call may wait at a node that is well, which then greets a new connection.
void HeldNodes::probe(const std::string& address, Silence& silence, int64_t now_ns) {
  if (now_ns - silence.since_ns < limit_ns() / 3) return silence.probe.reset();
  if (silence.probe != nullptr) {
    const bool ended = silence.probe->closed();
    silence.reached = silence.probe->was_reached() || (silence.reached && !ended);
    if (!ended) return;
  }
  BackendOptions options;
  options.quiet = options.optional = true;
  silence.probe = std::make_unique<Backend>(context_, address, std::move(options));
  silence.probe->open(now_ns);
}

// A request over several shards may hold another node than the one that it was sent to. `is_sure`:
// the node cannot merely be frozen.
void HeldNodes::blame(const std::function<bool(const Backend&)>& is_held, int64_t began_ns,
                      bool is_sure) {
  constexpr int64_t kSlackNs = 250 * kNsPerMs;  // A hold may begin while earlier calls commit.
  std::vector<NodeCall*> unmarked;
  std::set<const ReplySink*> clients;  // Those that have left count as one.
  for (const Backend* backend : context_.backends) {
    const bool held = is_held(*backend);
    for (NodeCall* call = backend->first_call(); call != nullptr; call = call->next_of_backend) {
      if (call->sent_ns > began_ns + kSlackNs) continue;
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
  const std::string_view bytes = call.bytes.view();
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
