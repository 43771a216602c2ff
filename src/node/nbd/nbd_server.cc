// See nbd_server.h.
#include "node/nbd/nbd_server.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/net/write_rest.h"
#include "replica/devices/volume.h"

namespace holdfast {

class NbdServer::Connection final : public ConnHandler {
 public:
  Connection(NbdServer& server, std::unique_ptr<Conn> conn)
      : server_(server),
        conn_(std::move(conn)),
        session_(exports(), &output_),
        heard_at_(server.reactor_.clock().mono()) {
    constexpr int kKeepaliveS = 60;  // a machine that is gone does not stay a client
    conn_->set_handler(this);
    conn_->set_keepalive(kKeepaliveS);
    send();
  }

  bool ended() const { return ended_; }
  void end() { ended_ = true; }
  MonoTime heard_at() const { return heard_at_; }
  // Who gives way to new clients: the lower, the sooner.
  int rank() const {
    constexpr Duration kHandshakeTime = 10s;
    const bool uses = disk_ != nullptr && !disk_->replaced();
    if (uses) return disk_->writes() ? kStays : 1;
    return server_.reactor_.clock().mono() - heard_at_ > kHandshakeTime ? 0 : 1;
  }
  static constexpr int kStays = 2;

  void on_readable() override {
    constexpr size_t kReadBytes = 256 << 10;
    if (ended_) return;
    const size_t before = input_.size();
    input_.resize(before + kReadBytes);
    const IoResult got = conn_->read(input_.data() + before, kReadBytes);
    input_.resize(before + (got.kind == IoResult::kDone ? got.bytes : 0));
    if (got.kind == IoResult::kClosed) return end();
    heard_at_ = server_.reactor_.clock().mono();
    work();
  }
  void on_writable() override {
    if (!ended_) send();
  }

  // Answers what was done meanwhile, and goes on where something was waited for.
  void turn_end() {
    if (disk_ != nullptr && disk_->ended()) return end();
    if (disk_ != nullptr) disk_->turn_end();
    work();
  }

 private:
  static constexpr size_t kMostOutput = 64 << 20;

  NbdSession::Exports exports() {
    const NbdVolumes& volumes = *server_.volumes_;
    return {[&volumes] { return volumes.names(); },
            [&volumes](std::string_view name) { return volumes.bytes(name); }};
  }

  // As far as it can. What is left of the input is waited for, or waits for something.
  void work() {
    constexpr uint64_t kMostChunks = 1 << 14;  // a turn: others wait
    size_t taken = 0;
    uint64_t chunks = 0;
    while (!ended_ && !waits() && !session_.ended()) {
      if (chunks > kMostChunks) {
        server_.reactor_.post([] {});
        break;
      }
      std::optional<NbdRequest> request;
      const std::string_view rest = std::string_view(input_).substr(taken);
      const size_t size = session_.take(rest, &request);
      if (size == 0) break;
      if (disk_ == nullptr && !session_.chosen().empty()) begin();
      if (request && disk_->ended()) return end();
      if (request && !carry_out(*request)) break;  // it is taken again
      taken += size;
      if (request) chunks += request->size / Volume::kChunk + 1;
    }
    input_.erase(0, taken);
    const bool answered = disk_ == nullptr || disk_->idle();
    if (session_.ended() && answered && output_.empty()) return end();
    const bool full = input_.size() >= 2 * size_t{NbdSession::kMostBytes};
    conn_->want_read(!full && !waits() && !session_.ended());
    send();
  }
  bool waits() const {
    return output_.size() > kMostOutput || (disk_ != nullptr && disk_->waits());
  }

  void begin() {
    disk_ = server_.volumes_->open(session_.chosen(), &output_);
    log_info("a volume is used", {{"name", session_.chosen()}, {"by", conn_->peer().to_string()}});
  }

  NbdError replaced() {
    if (!std::exchange(told_, true)) {
      log_warning("a volume's client is refused: another one writes to it now",
                  {{"name", session_.chosen()}, {"client", conn_->peer().to_string()}});
    }
    return NbdError::kNotPermitted;
  }

  // False: not now.
  bool carry_out(const NbdRequest& asked) {
    if (asked.type == NbdRequest::kDisconnect) return true;
    const uint64_t size = disk_->bytes();
    const bool fits = asked.offset <= size && asked.size <= size - asked.offset;
    const bool too_large = asked.type == NbdRequest::kRead && asked.size > NbdSession::kMostBytes;
    const bool adds = asked.type == NbdRequest::kWrite || asked.type == NbdRequest::kWriteZeroes;
    NbdError wrong = NbdError::kNone;
    if (disk_->replaced()) {
      wrong = replaced();
    } else if (asked.has_range() && (!fits || too_large)) {
      wrong = adds ? NbdError::kNoSpace : NbdError::kInvalid;
    } else if (!asked.has_range() && asked.type != NbdRequest::kFlush &&
               asked.type != NbdRequest::kCache) {
      wrong = NbdError::kInvalid;
    }
    if (wrong == NbdError::kNone) return disk_->carry_out(asked);
    NbdSession::answer(asked.cookie, wrong, &output_);
    return true;
  }

  void send() {
    if (!write_rest(*conn_, output_, &sent_)) return end();
    if (sent_ < output_.size()) return conn_->want_write(true);
    output_.clear();
    sent_ = 0;
    conn_->want_write(conn_->unsent());
  }

  NbdServer& server_;
  std::unique_ptr<Conn> conn_;
  std::string input_;  // not taken yet
  std::string output_;
  size_t sent_ = 0;  // of it
  NbdSession session_;
  std::unique_ptr<NbdDisk> disk_;  // null: none is chosen yet
  MonoTime heard_at_;
  bool told_ = false;  // the log was, that it is refused
  bool ended_ = false;
};

NbdServer::NbdServer(Reactor& reactor, Net& net, std::unique_ptr<NbdVolumes> volumes)
    : reactor_(reactor), net_(net), volumes_(std::move(volumes)) {
  reactor_.add_turn_end(lifetime_.guard([this] { turn_end(); }));
}

NbdServer::~NbdServer() = default;

Status NbdServer::listen(const std::vector<std::string>& hosts, uint16_t port) {
  return listening_.add(net_, hosts, port, {}, [this](auto conn) { accept(std::move(conn)); });
}

void NbdServer::accept(std::unique_ptr<Conn> conn) {
  if (connections_.size() >= kMostConnections && !make_room()) {  // it is closed
    return log_warning("a client of volumes is refused: as many as may be write to some",
                       {{"client", conn->peer().to_string()}, {"most", kMostConnections}});
  }
  connections_.push_back(std::make_unique<Connection>(*this, std::move(conn)));
}

// False: nobody gives way. Who does is gone at the turn's end.
bool NbdServer::make_room() {
  const auto order = [](const auto& connection) {
    const int rank = connection->ended() ? Connection::kStays : connection->rank();
    return std::pair(rank, connection->heard_at());
  };
  const auto first = std::ranges::min_element(connections_, {}, order);
  if (order(*first).first == Connection::kStays) return false;
  (*first)->end();
  return true;
}

void NbdServer::turn_end() {
  for (size_t i = 0; i < connections_.size(); ++i) {
    if (!connections_[i]->ended()) connections_[i]->turn_end();
  }
  std::erase_if(connections_, [](const auto& connection) { return connection->ended(); });
  volumes_->turn_end();
}

Result<std::unique_ptr<NbdServer>> open_nbd(const NodeSystem& system, const Options& options,
                                            std::unique_ptr<NbdVolumes> volumes) {
  if (options.nbd_port == 0) return std::unique_ptr<NbdServer>();
  if (volumes == nullptr) {
    return Status::invalid(
        "nbd.port: only a single server that keeps its data on disk, or a gateway (mode: gateway), "
        "serves volumes; allowed: 0");
  }
  auto server = std::make_unique<NbdServer>(system.reactor, system.net, std::move(volumes));
  const Status bound = server->listen(options.nbd_bind, options.nbd_port);
  if (!bound.ok()) return Status(bound.code(), "nbd.port: " + bound.message());
  for (const Address& address : server->addresses()) {
    log_info("listening", {{"nbd", address.to_string()}});
    if (address.is_loopback()) continue;
    log_warning("whoever reaches this port can read and write all volumes",
                {{"nbd", address.to_string()}});
  }
  return server;
}

}  // namespace holdfast
