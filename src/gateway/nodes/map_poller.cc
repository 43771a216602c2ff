// See map_poller.h.
#include "gateway/nodes/map_poller.h"

#include <algorithm>
#include <map>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "server/metrics/metrics.h"

namespace holdfast {
namespace {

StoreFormat format_in(std::string_view cluster_info) {
  for (const auto& [name, value] : info_fields(cluster_info)) {
    uint8_t format = 0;
    if (name == "cluster_store_format" && parse_number(value, &format) == std::errc()) {
      return std::min(static_cast<StoreFormat>(format), kNewestFormat);
    }
  }
  return StoreFormat::kOf03;
}

// Of a node that does not know its host it is that of the one that was asked.
std::string host_and_port(std::string_view host, int64_t port, const std::string& asked) {
  const Result<Address> own = Address::parse(asked);
  if ((host.empty() || host == "?") && own.ok()) host = own.value().host;
  return Address::tcp(std::string(host), static_cast<uint16_t>(port)).to_string();
}

bool read_integer(ReplyCursor& cursor, int64_t* value) {
  ReplyElement element;
  if (!cursor.next(&element) || element.kind != ':') return false;
  *value = leading_number<int64_t>(element.text);
  return true;
}

// [first, last, [host, port, ...], replicas...]; *address is empty when the primary is unknown.
bool read_range(ReplyCursor& cursor, const std::string& asked, SlotRange* range,
                std::string* address) {
  ReplyElement entry, node, host;
  int64_t first, last, port;
  if (!cursor.next(&entry) || !entry.is_aggregate() || entry.count < 2) return false;
  if (!read_integer(cursor, &first) || !read_integer(cursor, &last)) return false;
  if (first < 0 || last < first || last >= kSlotCount) return false;
  *range = {static_cast<SlotId>(first), static_cast<SlotId>(last)};
  address->clear();
  if (entry.count == 2) return true;
  if (!cursor.next(&node) || !node.is_aggregate() || node.count < 2) return false;
  if (!cursor.next(&host) || !read_integer(cursor, &port)) return false;
  if (port > 0) *address = host_and_port(host.null ? std::string_view() : host.text, port, asked);
  for (int64_t i = 2; i < node.count; ++i) cursor.next_whole();
  for (int64_t i = 3; i < entry.count; ++i) cursor.next_whole();
  return true;
}

void add_shard(ClusterMap& map, const std::string& address, std::vector<SlotRange> slots) {
  const auto id = static_cast<NodeId>(map.nodes.size() + 1);
  NodeRecord node;
  node.id = id;
  node.resp_address = address;
  map.nodes.push_back(std::move(node));
  ClusterShard shard;
  shard.id = id;
  shard.slots = std::move(slots);
  shard.record.active.epoch = 1;
  shard.record.active.phase = ViewPhase::kActive;
  shard.record.active.primary = {id, 0};
  shard.record.active.members = {{id, 0}};
  shard.record.active.write_quorum = 1;
  map.shards.push_back(std::move(shard));
}

}  // namespace

bool map_of_slots(std::string_view reply, const std::string& asked, ClusterMap* map) {
  ReplyCursor cursor(reply);
  ReplyElement all;
  if (!cursor.next(&all) || !all.is_aggregate() || all.count < 0) return false;
  std::map<std::string, std::vector<SlotRange>> by_primary;
  for (int64_t i = 0; i < all.count; ++i) {
    SlotRange range;
    std::string address;
    if (!read_range(cursor, asked, &range, &address)) return false;
    if (!address.empty()) by_primary[address].push_back(range);
  }
  *map = {};
  for (auto& [address, slots] : by_primary) add_shard(*map, address, std::move(slots));
  return true;
}

ClusterMap map_of_one(const std::string& address) {
  ClusterMap map;
  add_shard(map, address, {{0, kSlotCount - 1}});
  return map;
}

MapPoller::MapPoller(BackendContext& context, std::vector<std::string> seeds, OnMap on_map)
    : context_(context), seeds_(std::move(seeds)), on_map_(std::move(on_map)), known_(seeds_) {}

MapPoller::~MapPoller() {
  context_.reactor.cancel(timer_);
  if (call_ != nullptr) Backend::abandon(*call_);
}

void MapPoller::start() {
  if (seeds_.empty()) return;
  stopped_ = false;
  schedule(0);
}

void MapPoller::stop() {
  stopped_ = true;
  context_.reactor.cancel(timer_);
  timer_ = 0;
}

void MapPoller::poll_now() {
  if (stopped_ || call_ != nullptr) return;
  const int64_t since_ms = (context_.reactor.clock().mono() - asked_at_) / 1ms;
  schedule(std::max<int64_t>(0, kAgainMs - since_ms));
}

// The earliest that was asked for counts.
void MapPoller::schedule(int64_t delay_ms) {
  const MonoTime due = context_.reactor.clock().mono() + from_ms(delay_ms);
  if (timer_ != 0 && due_ <= due) return;
  context_.reactor.cancel(timer_);
  due_ = due;
  timer_ = context_.reactor.run_after(from_ms(delay_ms), [this] {
    timer_ = 0;
    ask();
  });
}

void MapPoller::next_node() {
  if (++at_ >= seeds_.size()) context_.deployment.note_all_seeds_tried();
  question_ = Question::kIsHoldfast;
  leaving_ = std::move(backend_);
}

void MapPoller::ask() {
  leaving_.reset();
  if (stopped_) return;
  const MonoTime now = context_.reactor.clock().mono();
  if (call_ != nullptr) {  // it does not answer
    if (now - call_->started_at < kAnswerTime) return schedule(kAgainMs);
    Backend::abandon(*call_);
    call_ = nullptr;
    answer_.clear();
    next_node();
    return schedule(kAgainMs);
  }
  if (backend_ == nullptr) {
    BackendOptions options;
    options.quiet = options.own_socket = true;
    options.login = BackendOptions::Login::kItself;
    options.on_break = [this] { question_ = Question::kIsHoldfast; };
    backend_ = std::make_unique<Backend>(context_, known_[at_ % known_.size()], options);
  }
  if (!context_.deployment.is_labelled()) backend_->meet_again();
  send(question_ == Question::kSlots ? about_slots() : question_);
  schedule(kEveryMs);
}

// Holdfast does not answer WITHIN, and answers HELLO whatever its state. The first reply of any
// other server, or of another gateway, is an error.
void MapPoller::send(Question question, uint32_t skipped_replies) {
  question_ = question;
  call_ = context_.calls.take();
  call_->sink = this;
  call_->preludes = skipped_replies;
  call_->started_at = asked_at_ = context_.reactor.clock().mono();
  const std::string bytes = question == Question::kIsHoldfast
                                ? encode_command({"WITHIN", "0-0"}) + encode_command({"HELLO"})
                            : question == Question::kFormat ? encode_command({"CLUSTER", "INFO"})
                            : question == Question::kSlots  ? encode_command({"CLUSTER", "SLOTS"})
                                                            : encode_command({"DBSIZE"});
  backend_->send(*call_, bytes, false);
}

void MapPoller::finish(NodeCall& call) {
  context_.calls.give_back(&call);
  call_ = nullptr;
  answer_.clear();
}

void MapPoller::on_reply(NodeCall& call, std::string_view piece, bool done) {
  answer_.append(piece);
  if (!done) return;
  const std::string answer = std::move(answer_);
  const std::string asked = backend_->address();
  const bool prefix_unknown = call.prefix_unknown;
  finish(call);
  ClusterMap map;
  if (question_ == Question::kIsHoldfast) {
    const bool hello_to_come = !prefix_unknown && answer.starts_with("-ERR");
    holdfast_ = !prefix_unknown && !hello_to_come;
    format_ = StoreFormat::kOf03;
    send(about_slots(), hello_to_come ? 1 : 0);
  } else if (question_ == Question::kFormat) {
    format_ = format_in(answer);
    send(Question::kSlots);
  } else if (question_ == Question::kPrimary) {
    note(map_of_one(asked), true);
  } else if (answer.starts_with("-ERR This instance has cluster support disabled")) {
    send(Question::kPrimary);
  } else if (map_of_slots(answer, asked, &map) && !map.shards.empty()) {
    if (format_ >= StoreFormat::kOf03) return note(std::move(map), false);
    context_.deployment.refuse_older(asked);
    next_node();
    schedule(kEveryMs);
  } else {
    log_debug("a node cannot tell who serves what",
              {{"node", asked}, {"answer", answer.substr(0, 100)}});
    next_node();
    schedule(kAgainMs);
  }
}

void MapPoller::note(ClusterMap map, bool unsharded) {
  ++answers_;
  context_.deployment.note_primary();
  known_ = seeds_;
  for (const NodeRecord& node : map.nodes) {
    if (std::find(known_.begin(), known_.end(), node.resp_address) == known_.end()) {
      known_.push_back(node.resp_address);
    }
  }
  map.format = format_;
  on_map_({std::move(map), unsharded, holdfast_});
}

void MapPoller::on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view) {
  if (question_ != Question::kPrimary || refusal.address.empty()) return on_lost(call);
  finish(call);
  note(map_of_one(refusal.address), true);
}

void MapPoller::on_lost(NodeCall& call) {
  const MonoTime now = context_.reactor.clock().mono();
  // The first failure may be that of a node which is still starting, and is not told.
  if (said_at_ == MonoTime()) said_at_ = now;
  if (now - said_at_ > kSayAgain) {
    said_at_ = now;
    log_warning("a node cannot be asked who serves what", {{"node", backend_->address()}});
  }
  finish(call);
  next_node();
  schedule(kAgainMs);
}

}  // namespace holdfast
