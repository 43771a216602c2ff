// See shared_keeper.h.
#include "server/gateways/shared_keeper.h"

#include <fmt/format.h>

#include <utility>

#include "base/assert.h"
#include "base/codec.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/random.h"
#include "base/sha.h"
#include "base/store_format.h"
#include "resp/notices.h"
#include "store/difference.h"

namespace holdfast {
namespace {

constexpr Duration kKeeperTick = 1s;

std::string shared_path(const std::string& directory,
                        std::string_view name = SharedKeeper::kFileName) {
  return directory + "/" + std::string(name);
}

}  // namespace

SharedKeeper::SharedKeeper(Reactor& reactor, Disk& disk, const std::string& directory, Hooks hooks)
    : reactor_(reactor), disk_(disk), directory_(directory), hooks_(std::move(hooks)) {
  reactor_.run_after(kKeeperTick, lifetime_.guard([this] { every_second(); }));
}

Result<SharedState> SharedKeeper::read(Disk& disk, const std::string& directory) {
  const std::string path = shared_path(directory);
  if (directory.empty() || !disk.exists(path)) return SharedState();
  Result<SharedState> whole = read_file(disk, path);
  const std::string updates_path = shared_path(directory, kUpdatesName);
  if (!whole.ok() || !disk.exists(updates_path)) return whole;
  const Result<std::string> updates = disk.read_file(updates_path);
  if (!updates.ok()) return updates.status();
  // A crash can leave a torn update, or those of an earlier state. Neither fits.
  std::string encoded = whole.value().encode();
  for (Reader in(updates.value()); in.ok() && !in.at_end();) {
    if (auto updated = with_update(encoded, in.sized_bytes())) encoded = std::move(*updated);
  }
  std::optional<SharedState> state = SharedState::decode(encoded);
  if (!state) return Status::corrupt(updates_path + " is damaged");
  return std::move(*state);
}

Result<SharedState> SharedKeeper::read_file(Disk& disk, const std::string& path) {
  const Result<std::string> file = disk.read_file(path);
  if (!file.ok()) return file.status();
  Reader in(file.value());
  const auto crc = in.fixed<uint32_t>();
  const std::string_view bytes = in.bytes(in.left());
  std::optional<SharedState> state = SharedState::decode(bytes);
  const bool whole = !bytes.empty() && crc == crc32c(bytes.data(), bytes.size());
  if (whole && state) return std::move(*state);
  if (whole) return written_by_newer(path, static_cast<uint8_t>(bytes[0]));
  return Status::corrupt(path + " is damaged");
}

Status SharedKeeper::write_file(Disk& disk, const std::string& path, std::string_view encoded) {
  std::string file;
  put_fixed(file, crc32c(encoded.data(), encoded.size()));
  file += encoded;
  return disk.replace_file(path, file);
}

void SharedKeeper::load() {
  Result<SharedState> found = read(disk_, directory_);
  if (!found.ok()) {
    log_warning("shared users and settings are taken from the log or from other nodes",
                {{"reason", found.status().message()}});
    return;
  }
  state_ = std::move(found.value());
  if (state_.revision == 0) return;
  encoded_ = std::make_shared<const std::string>(state_.encode());
  hooks_.adopt(state_, true);
}

void SharedKeeper::save() {
  if (directory_.empty()) return;
  constexpr size_t kLargeBytes = 4096;  // An update takes a block of the disk too.
  const std::string updates = shared_path(directory_, kUpdatesName);
  update_bytes_.reset();
  saved_ = write_file(disk_, shared_path(directory_), *encoded_);
  if (!saved_.ok()) return;
  if (encoded_->size() > kLargeBytes && hooks_.may_write_updates()) {
    if (disk_.replace_file(updates, std::string_view()).ok()) update_bytes_ = 0;
  } else if (disk_.exists(updates)) {
    (void)disk_.remove(updates);  // None of them fits any more.
  }
}

// A start applies all updates, so they may take only a part of the state's size.
void SharedKeeper::save_update(std::string_view before) {
  constexpr size_t kShareOfUpdates = 4;
  if (!update_bytes_ || *update_bytes_ > encoded_->size() / kShareOfUpdates) return save();
  HF_ASSERT(saved_.ok() && !before.empty());
  std::string record;
  put_bytes(record, update_from(before, *encoded_));
  const auto file = disk_.open(shared_path(directory_, kUpdatesName), {});
  if (!file.ok() || !file.value()->write_at(*update_bytes_, record).ok() ||
      !file.value()->sync().ok()) {
    return save();
  }
  *update_bytes_ += record.size();
}

std::string SharedKeeper::new_key() const {
  Handshake::Nonce bytes = hooks_.nonce ? hooks_.nonce() : Handshake::Nonce();
  if (!hooks_.nonce) secure_bytes(bytes.data(), bytes.size());
  return to_hex({reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()});
}

// Keys begin with their time, so a process that restarts takes that of the others. A lone gateway
// always takes theirs, because nodes ignore its key if it has connected without their identity.
void SharedKeeper::draw_key(const Options& options) {
  HF_ASSERT(drawn_keys_.empty() && revisions_.empty());
  if (!options.cluster_secret.empty() && options.cluster_require_secret) return;
  const int64_t drawn_ms = options.mode == Mode::kGateway ? INT64_MAX : reactor_.clock().wall_ms();
  drawn_keys_ = {fmt::format("{:016x}{}", drawn_ms, new_key())};
  hooks_.keys_changed();
}

void SharedKeeper::take_key(const std::string& key) {
  HF_ASSERT(!key.empty());
  if (drawn_keys_.empty() || key >= drawn_keys_.front()) return;
  drawn_keys_.insert(drawn_keys_.begin(), key);
  hooks_.keys_changed();
  for (const NodeId node : hooks_.net()->nodes()) tell_key(node);
}

// The key goes in place of the state of revision 0. A release before 0.4.0 takes that for this
// node's revision, so the true one follows.
void SharedKeeper::tell_key(NodeId node) {
  PeerNet& net = *hooks_.net();
  const PeerLink* link = net.link(node);
  if (drawn_keys_.empty() || link == nullptr || !link->up()) return;
  const Bytes key = std::make_shared<const std::string>(drawn_keys_.front());
  net.send({0, 0, net.self(), {node, 0}, SharedIs{0, key}});
  tell(node, false);
}

// False if it is no newer.
bool SharedKeeper::take(std::string_view encoded, bool catching_up) {
  std::optional<SharedState> state = SharedState::decode(encoded);
  if (!state || state->revision <= state_.revision) return false;
  if (without_notices(*state) != without_notices(state_)) {
    log_info("shared users and settings have changed", {{"revision", state->revision}});
  }
  state_ = std::move(*state);
  const Bytes before = std::exchange(encoded_, std::make_shared<const std::string>(encoded));
  changed_at_ = reactor_.clock().mono();
  save_update(before ? *before : std::string_view());
  hooks_.adopt(state_, catching_up);
  if (PeerNet* net = hooks_.net()) {
    for (const NodeId node : net->nodes()) {
      const auto known = revisions_.find(node);
      tell(node, known == revisions_.end() || known->second < state_.revision);
    }
  }
  return true;
}

void SharedKeeper::offer(std::string_view encoded) { take(encoded, false); }

// The state goes along unasked, so that a new node has it before its first map.
void SharedKeeper::connected(NodeId node) {
  revisions_.erase(node);
  held_.erase(node);
  held_keys_.erase(node);
  tell(node, true);
  tell_key(node);
}

void SharedKeeper::receive(NodeId from, const SharedIs& message) {
  if (message.revision == 0 && message.state.size() != 0) {
    held_keys_[from] = *message.state.together();
    return take_held();
  }
  const bool catching_up = !revisions_.contains(from);  // since this connection began
  revisions_[from] = message.revision;
  if (message.state.size() == 0) return;
  if (mutant(Mutant::kStaleUser) && state_.revision != 0) return;
  if (message.revision > state_.revision && !hooks_.belongs(from)) {
    held_[from] = message;
    // The sender need not wait, because this node serves none of its data without the state.
    hooks_.net()->send({0, 0, hooks_.net()->self(), {from, 0}, SharedIs{message.revision, {}}});
    return;
  }
  if (!take(*message.state.together(), catching_up || !held_.empty())) tell(from, false);
}

void SharedKeeper::take_held() {
  const auto is_gone = [this](NodeId node) {
    const PeerLink* link = hooks_.net() == nullptr ? nullptr : hooks_.net()->link(node);
    return link == nullptr || !link->up();
  };
  std::erase_if(held_keys_, [&](const auto& held) {
    if (is_gone(held.first)) return true;
    const bool belongs = hooks_.belongs(held.first);
    if (belongs) take_key(held.second);
    return belongs;
  });
  std::erase_if(held_, [&](const auto& held) {
    if (is_gone(held.first)) return true;
    if (hooks_.belongs(held.first)) take(*held.second.state.together(), true);
    return held.second.revision <= state_.revision;
  });
}

void SharedKeeper::tell(NodeId node, bool with_state) {
  PeerNet& net = *hooks_.net();
  const PeerLink* link = net.link(node);
  if (link == nullptr || !link->up()) return;
  net.send(
      {0, 0, net.self(), {node, 0}, SharedIs{state_.revision, with_state ? encoded_ : Bytes()}});
}

std::vector<NodeId> SharedKeeper::behind() const {
  std::vector<NodeId> nodes;
  PeerNet* net = hooks_.net();
  if (net == nullptr || state_.revision == 0) return nodes;
  for (const NodeId node : net->nodes()) {
    const PeerLink& link = *net->link(node);
    const auto known = revisions_.find(node);
    const bool has_it = known != revisions_.end() && known->second >= state_.revision;
    if (link.up() && !has_it) nodes.push_back(node);
  }
  return nodes;
}

// A link drops messages while its queue is full, and a full disk may get room.
void SharedKeeper::every_second() {
  reactor_.run_after(kKeeperTick, lifetime_.guard([this] { every_second(); }));
  for (const NodeId node : behind()) tell(node, true);
  if (PeerNet* net = hooks_.net(); net != nullptr && state_.revision != 0) {
    for (const NodeId node : net->nodes()) tell_key(node);
  }
  if (!saved_.ok()) save();
}

std::vector<Problem> SharedKeeper::problems() const {
  constexpr Duration kPatience = 3s;
  std::vector<Problem> found;
  if (!saved_.ok()) {
    found.push_back({"shared", "shared users and settings cannot be saved: " + saved_.message()});
  }
  if (reactor_.clock().mono() - changed_at_ < kPatience) return found;
  for (const NodeId node : behind()) {
    if (!revisions_.contains(node)) continue;  // it has only just connected
    found.push_back({"shared", "node " + std::to_string(node) +
                                   " has not confirmed the last change of users and settings"});
  }
  return found;
}

}  // namespace holdfast
