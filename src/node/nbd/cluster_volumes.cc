// ClusterVolumes: what a gateway has for clients that speak NBD: the volumes of its cluster.
//
// Each client's requests go over a connection of its own to the volume's primary (VOLUME READ,
// WRITE, ZERO). If that breaks, or another node leads, what was not answered is sent again, in the
// same order, to who leads then. For a client that writes, the volume is opened anew before that:
// what the old primary was sent has an older fence, and is done no more, however late it is looked
// at.
#include <deque>
#include <optional>
#include <span>
#include <utility>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "gateway/gateway.h"
#include "node/nbd/nbd_disk.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

class ClusterDisk final : public NbdDisk, public ReplySink {
 public:
  // REQUIRES: there is such a volume.
  ClusterDisk(Gateway& gateway, std::string name, std::string* output)
      : gateway_(gateway),
        name_(std::move(name)),
        opener_(hex16(gateway.random().next())),
        shard_(gateway.topology().map().device(name_)->id),
        bytes_(gateway.topology().map().device(name_)->device.bytes),
        output_(output) {
    connect();
  }
  ~ClusterDisk() override { let_go(); }
  ClusterDisk(const ClusterDisk&) = delete;
  ClusterDisk& operator=(const ClusterDisk&) = delete;

  uint64_t bytes() const override { return bytes_; }
  bool waits() const override { return waiting_bytes_ > kMostWaiting; }
  bool idle() const override { return asked_.empty(); }
  bool ended() const override { return ended_; }
  bool writes() const override { return writes_; }
  bool replaced() const override { return replaced_; }

  bool carry_out(const NbdRequest& request) override {
    if (!request.has_range()) {  // all that was answered is on stable media
      NbdSession::answer(request.cookie, NbdError::kNone, output_);
      return true;
    }
    Asked& asked = asked_.emplace_back();
    asked.request = request;
    asked.bytes = std::exchange(asked.request.bytes, {});
    waiting_bytes_ += cost(asked.request);
    const bool first_change = request.changes() && !std::exchange(writes_, true);
    if (first_change && link_ != nullptr) {
      open();
    } else if (is_open()) {
      send(&asked);
    }
    return true;
  }

  void turn_end() override {
    old_.clear();
    const ClusterMap& map = gateway_.topology().map();
    if (std::exchange(revision_, map.revision) != map.revision) {
      const ClusterShard* volume = map.device(name_);
      if (volume == nullptr || volume->id != shard_) return end("it was dropped");
      bytes_ = volume->device.bytes;
    }
    if (replaced_) return;
    const std::string leads = gateway_.topology().address_of_device(name_);
    if (link_ != nullptr && !leads.empty() && leads != link_->address()) let_go();
    if (link_ == nullptr && !ended_) connect();
  }

  void on_reply(NodeCall& call, std::string_view piece, bool done) override {
    call.reply.append(piece);
    if (!done) return;
    const std::string reply = std::move(call.reply);
    const bool opens = &call == opening_;
    give_back(&call);
    if (opens) {
      opened(reply);
    } else {
      answered(reply);
    }
  }
  void on_refused(NodeCall& call, const NodeRefusal&, std::string_view) override { lose(&call); }
  void on_lost(NodeCall& call) override { lose(&call); }

 private:
  static constexpr Duration kAgain = 20ms;

  struct Asked {
    NbdRequest request;
    std::string bytes;
    NodeCall* call = nullptr;  // null: it is not on its way
  };

  static uint64_t cost(const NbdRequest& request) {
    const bool has_bytes = request.type == NbdRequest::kRead || request.type == NbdRequest::kWrite;
    return kRequestBytes + (has_bytes ? request.size : 0);
  }

  // Who only reads needs no fence.
  bool is_open() const {
    return link_ != nullptr && opening_ == nullptr && (fence_ != 0 || !writes_);
  }

  // To who leads now.
  void connect() {
    const MonoTime now = gateway_.clock().mono();
    const std::string leads = gateway_.topology().address_of_device(name_);
    if (now < again_at_) return;
    again_at_ = now + kAgain;
    gateway_.run_after(kAgain, [] {});  // a turn, to look again
    if (leads.empty()) return;
    BackendOptions options;
    options.quiet = true;
    link_ = std::make_unique<Backend>(gateway_.context(), leads, std::move(options));
    if (writes_) return open();
    send_waiting();
  }

  // Before the first change, and over each new connection.
  void open() {
    std::vector<std::string_view> words = {"VOLUME", "OPEN", name_, opener_};
    if (was_open_) words.push_back("AGAIN");
    opening_ = call(words);
  }

  NodeCall* call(std::span<const std::string_view> words) {
    NodeCall* call = gateway_.context().calls.take();
    call->sink = this;
    call->started_at = call->sent_at = gateway_.clock().mono();
    std::string bytes;
    append_command(&bytes, words);
    link_->send(*call, bytes, false);
    return call;
  }

  void send(Asked* asked) {
    const NbdRequest& request = asked->request;
    const std::string offset = std::to_string(request.offset), size = std::to_string(request.size);
    const std::string fence = std::to_string(fence_);
    const bool reads = request.type == NbdRequest::kRead;
    const bool writes = request.type == NbdRequest::kWrite;
    std::vector<std::string_view> words = {"VOLUME", reads ? "READ" : writes ? "WRITE" : "ZERO"};
    words.insert(words.end(), {name_, offset, writes ? asked->bytes : size});
    if (fence_ != 0) words.insert(words.end(), {"FENCE", fence});
    asked->call = call(words);
  }
  void send_waiting() {
    for (Asked& asked : asked_) {
      if (asked.call == nullptr) send(&asked);
    }
  }

  void opened(std::string_view reply) {
    if (reply.starts_with("-FENCED ")) return give_up();
    if (!reply.starts_with(':') ||
        parse_number(reply.substr(1, reply.find('\r') - 1), &fence_) != std::errc()) {
      return end(reply);
    }
    was_open_ = true;
    send_waiting();
  }

  // Another client writes to it.
  void give_up() {
    replaced_ = true;
    let_go();
    for (const Asked& asked : std::exchange(asked_, {})) {
      NbdSession::answer(asked.request.cookie, NbdError::kNotPermitted, output_);
    }
    waiting_bytes_ = 0;
  }

  // Answers come in the order of the requests.
  void answered(std::string_view reply) {
    if (reply.starts_with("-FENCED ")) return give_up();
    const Asked asked = std::move(asked_.front());
    asked_.pop_front();
    waiting_bytes_ -= cost(asked.request);
    const bool reads = asked.request.type == NbdRequest::kRead;
    const size_t head = reply.find('\n') + 1;
    if (reply.starts_with('-')) {
      log_error("a volume's node cannot do what its client asks",
                {{"name", name_}, {"error", reply.substr(0, reply.find('\r'))}});
    }
    const bool done = reads ? reply.starts_with('$') && reply.size() >= head + asked.request.size
                            : reply.starts_with('+');
    const NbdError error = done                             ? NbdError::kNone
                           : reply.starts_with("-MISCONF ") ? NbdError::kNoSpace
                                                            : NbdError::kIo;
    NbdSession::answer(asked.request.cookie, error, output_);
    if (reads && done) output_->append(reply.substr(head, asked.request.size));
  }

  void end(std::string_view why) {
    log_info("a volume's client is disconnected",
             {{"name", name_}, {"reason", why.substr(0, why.find('\r'))}});
    ended_ = true;
  }

  // What is on the connection is sent again later, over another one.
  void lose(NodeCall* call) {
    give_back(call);
    let_go();
    gateway_.run_after(kAgain, [] {});
  }

  void give_back(NodeCall* call) {
    if (call == opening_) {
      opening_ = nullptr;
    } else {
      asked_.front().call = nullptr;
    }
    gateway_.context().calls.give_back(call);
  }

  // It may be in the middle of a callback.
  void let_go() {
    fence_ = 0;
    if (opening_ != nullptr) Backend::abandon(*std::exchange(opening_, nullptr));
    for (Asked& asked : asked_) {
      if (asked.call != nullptr) Backend::abandon(*std::exchange(asked.call, nullptr));
    }
    if (link_ != nullptr) old_.push_back(std::move(link_));
  }

  Gateway& gateway_;
  const std::string name_;
  const std::string opener_;  // this client's name there
  const ShardId shard_;       // another one may have its name later
  uint64_t bytes_;
  std::string* const output_;
  std::unique_ptr<Backend> link_;
  std::vector<std::unique_ptr<Backend>> old_;  // freed when nothing is called back any more
  NodeCall* opening_ = nullptr;
  bool writes_ = false;  // its client has changed something, or wants to
  uint64_t fence_ = 0;   // 0: it is not open for that
  bool was_open_ = false;
  bool replaced_ = false;
  std::deque<Asked> asked_;  // and not answered
  uint64_t waiting_bytes_ = 0;
  uint64_t revision_ = 0;  // of the map that was looked at last
  MonoTime again_at_;
  bool ended_ = false;
};

class ClusterVolumes final : public NbdVolumes {
 public:
  explicit ClusterVolumes(Gateway& gateway) : gateway_(gateway) {}

  std::vector<std::string> names() const override {
    std::vector<std::string> names;
    for (const ClusterShard& shard : gateway_.topology().map().shards) {
      if (shard.device.kind == DeviceRecord::kVolume) names.push_back(shard.device.name);
    }
    return names;
  }
  std::optional<uint64_t> bytes(std::string_view name) const override {
    const ClusterShard* found = gateway_.topology().map().device(name);
    if (found == nullptr || found->device.kind != DeviceRecord::kVolume) return {};
    return found->device.bytes;
  }
  std::unique_ptr<NbdDisk> open(const std::string& name, std::string* output) override {
    return std::make_unique<ClusterDisk>(gateway_, name, output);
  }
  // What was sent at the turn's end is behind the gateway's own.
  void turn_end() override {
    if (!gateway_.context().unflushed.empty()) gateway_.post([] {});
  }

 private:
  Gateway& gateway_;
};

}  // namespace

std::unique_ptr<NbdVolumes> cluster_volumes(Gateway& gateway) {
  return std::make_unique<ClusterVolumes>(gateway);
}

}  // namespace holdfast
