// See slip_world.h.
#include "tests/sim/slip_world.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "base/log_hook.h"
#include "engine/disk/disk_engine.h"
#include "node/belonging/label.h"
#include "replica/rescue.h"
#include "server/metrics/health.h"
#include "tests/sim/cluster_node.h"
#include "tests/sim/probe.h"
#include "tests/sim/violation.h"

namespace holdfast {
namespace {

class SlipWorld {
 public:
  SlipWorld(const Slip& slip, uint64_t seed, SeedResult& result)
      : slip_(slip), result_(result), random_(seed) {
    reactor_.set_turn_window(200us);
  }

  void run();
  void note(const std::string& what);
  SimReactor& reactor() { return reactor_; }

 private:
  static constexpr uint16_t kLinks = 7000, kOwnPort = 6379, kInnerGateway = 6380;
  static constexpr size_t kCopies = 3;
  // A round outlasts the 100 ms in which a node may not have kept its commits.
  static constexpr int64_t kRoundMs = 400, kSlipMs = 3200, kPatienceMs = 60'000;
  static constexpr char kLabelCopy[] = "label-copy";

  enum class Phase : uint8_t { kBeforeSnapshot, kBeforeSlip, kSlip, kAfter };
  using Names = std::set<std::string>;

  // All that an operator can get wrong about a node.
  struct Placement {
    std::string host;
    Options options;
    std::shared_ptr<SimDisk> disk;
  };
  struct Write {
    bool is_user = false, by_lone_gateway = false, acknowledged = false;
    Phase sent = {}, answered = Phase::kAfter;
  };
  struct Client {
    std::unique_ptr<Probe> probe;
    Write* waits_for = nullptr;
    bool served = false;  // since settle() began
  };
  struct Site {
    Placement right, now;
    std::shared_ptr<SimDisk> snapshot;
    std::string label_copy;
    std::unique_ptr<ClusterNode> node;   // null: it is stopped
    std::map<uint16_t, Client> clients;  // by port; they follow the node to any address
    bool slipped = false;

    Mode mode() const { return right.options.mode; }
    uint16_t gateway_port() const { return mode() == Mode::kGateway ? kOwnPort : kInnerGateway; }
  };
  struct Side {
    std::string name;
    std::deque<Site> sites = {};  // coordinators, nodes with keys, lone gateways
    std::map<std::string, Write> writes = {};
  };

  bool in_cluster() const { return slip_.role != Slip::kMember; }
  size_t stores() const { return in_cluster() ? 2 * kCopies : kCopies; }
  static size_t sibling(size_t i) { return i / kCopies * kCopies + (i + 1) % kCopies; }
  std::array<Side*, 2> sides() { return {&production_, &staging_}; }
  std::shared_ptr<SimDisk> empty_disk() { return std::make_shared<SimDisk>(random_.next()); }
  std::shared_ptr<SimDisk> copy_of(const SimDisk& disk);
  static void require(const Status& status);

  void lay_out(Side& side, int subnet, const std::string& secret);
  void found(Side& side);
  void make_staging();
  void start(Site& site);
  void start_stopped(Side& side);
  void stop(Site& site);
  void ended(Site& site, ExitCode code);

  std::unique_ptr<Probe> connect(const Site& site, uint16_t port);
  Reply ask(const Site& site, uint16_t port, const Request& request);
  void order(const Side& side, const Request& request);
  void send_write(Side& side, Site& site, uint16_t port, bool is_user);
  void take_reply(Client& client);
  void write_for(int64_t ms, bool only_unserved = false);
  void add_user(Side& side);
  std::string complaint(const Side& side) const;
  void settle(Side& side);

  Placement& misplace(Site& site);
  static void rename_hosts(Placement& placement, const std::map<std::string, std::string>& hosts);
  void renumber(Site& site, NodeId number);
  void make_mistake(size_t i);
  void replace(const Site& absent);
  void start_in_order();
  void undo();

  Names names_at(const Site& site, uint16_t port, const Request& request);
  Names read_set_aside(const Side& side);
  Names read_store(const SimDisk& disk, const std::string& directory);
  bool counts(const Write& write) const;
  void expect_none_of(const Side& other, const Site& site, const Names& names) const;
  void watch_users(const Side& side, const Side& other) const;
  void judge(const Side& side, const Side& other);

  const Slip slip_;
  SeedResult& result_;
  SeededRandom random_;
  SimReactor reactor_;
  SimNet net_{reactor_, random_, {.max_latency_us = 100, .short_io_one_in = 64, .max_splits = 0}};
  const std::unique_ptr<Net> clients_net_ = net_.at("clients");
  MarkCounts node_marks_;
  Side production_{"production"}, staging_{"staging"};
  std::vector<size_t> hit_;                   // indexes of sites
  std::map<std::string, std::string> moves_;  // from host to host, in misplaced nodes' settings
  Phase phase_ = Phase::kBeforeSnapshot;
};

void SlipWorld::note(const std::string& what) {
  reactor_.trace(what);
  result_.timeline.push_back(
      fmt::format("{} ms  {}", reactor_.clock().mono().time_since_epoch() / 1ms, what));
}

void SlipWorld::require(const Status& status) {
  if (!status.ok()) throw Violation(status.message());
}

std::shared_ptr<SimDisk> SlipWorld::copy_of(const SimDisk& disk) {
  std::shared_ptr<SimDisk> copy = disk.fork(random_.next());
  copy->crash();
  return copy;
}

// --- deployments and their nodes ---

void SlipWorld::lay_out(Side& side, int subnet, const std::string& secret) {
  const auto host = [subnet](size_t node) { return fmt::format("10.0.{}.{}", subnet, node); };
  Options common;
  common.data_dir = "store";
  common.resp_bind = {"0.0.0.0"};
  common.resp_port = kOwnPort;
  common.resp_protected_mode = false;
  common.cluster_founding = Founding::kAuto;
  common.engine_wal_bytes = 512 << 10;
  common.checkpoint_log_bytes = random_.one_in(2) ? 4 << 10 : 128 << 10;
  common.cluster_secret = secret;
  common.cluster_require_secret = !secret.empty();
  const auto add = [&](Mode mode, Options options) {
    Site& site = side.sites.emplace_back();
    options.mode = mode;
    options.cluster_node = static_cast<NodeId>(side.sites.size());
    if (mode != Mode::kGateway && mode != Mode::kCoordinator) options.gateway_port = kInnerGateway;
    site.right = site.now = {host(options.cluster_node), options, empty_disk()};
  };
  Options node = common, by_seeds = common, by_coordinators = common;
  if (slip_.setup == Slip::kInit) node.cluster_label_copy = kLabelCopy;
  if (slip_.setup == Slip::kChart) node.cluster_founding = Founding::kManual;
  for (NodeId number = 1; number <= kCopies; ++number) {
    (in_cluster() ? node.cluster_coordinators : node.cluster_members)
        .push_back({number, host(number), kLinks, kOwnPort});
    by_seeds.gateway_seeds.push_back(
        fmt::format("{}:{}", host(stores() - kCopies + number), kOwnPort));
  }
  if (in_cluster()) {
    node.cluster_shards = 2;
    node.cluster_first_nodes = kCopies;
    for (size_t i = 0; i < kCopies; ++i) add(Mode::kCoordinator, node);
  } else {
    node.replication = Replication::kRaft;
  }
  for (size_t i = 0; i < kCopies; ++i) add(in_cluster() ? Mode::kStorage : Mode::kStandalone, node);
  if (&side == &staging_) return;
  if (slip_.setup == Slip::kReleased) by_seeds.cluster_secret.clear();
  add(Mode::kGateway, by_seeds);
  by_coordinators.cluster_coordinators = node.cluster_coordinators;
  if (in_cluster()) add(Mode::kGateway, by_coordinators);
}

void SlipWorld::found(Side& side) {
  start_stopped(side);
  if (slip_.setup == Slip::kChart) order(side, {"SHARD", "FOUND"});
  settle(side);
}

void SlipWorld::make_staging() {
  lay_out(staging_, 1,
          slip_.staging == Slip::kRekeyed ? "the secret of staging" : "the usual secret");
  for (size_t i = 0; i < stores() && slip_.staging != Slip::kStranger; ++i) {
    Site& site = staging_.sites[i];
    site.right.disk = site.now.disk = copy_of(*production_.sites[i].snapshot);
    if (slip_.staging != Slip::kClone) continue;
    const std::string path = label_path(site.now.options.data_dir);
    const Result<Label> label = Label::read(*site.now.disk, path);
    require(label.status());
    if (label.value().identity == 0) throw Violation("L1: a store has no label");
    require(site.now.disk->replace_file(path, label.value().cloned("staging").encode()));
  }
  if (slip_.mistake == Slip::kStagingStarts) return;
  found(staging_);
  add_user(
      staging_);  // It comes last, because a node takes only users that are newer than its own.
}

// A simulated node has one disk, so the machine's copy of the label is put there while it runs.
void SlipWorld::start(Site& site) {
  SimDisk& disk = *site.now.disk;
  if (disk.exists(kLabelCopy)) require(disk.remove(kLabelCopy));
  require(disk.sync_directory("."));
  if (!site.label_copy.empty()) require(disk.replace_file(kLabelCopy, site.label_copy));
  ClusterNode::Knobs knobs{
      .options = site.now.options, .host = site.now.host, .grow_bytes = 64 << 10};
  if (!knobs.options.cluster_coordinators.empty()) {
    knobs.options.cluster_listen = fmt::format("{}:{}", knobs.host, kLinks);
    knobs.options.cluster_announce = fmt::format("{}:{}", knobs.host, kOwnPort);
  }
  ClusterNode::Hooks hooks;
  hooks.ended = [this, &site](ExitCode code, std::string_view why) {
    note(fmt::format("{} ends: {}", site.now.host, why));
    reactor_.post([this, &site, code] { ended(site, code); });
  };
  site.node =
      std::make_unique<ClusterNode>(reactor_, net_, random_.next(), knobs, hooks, node_marks_);
  site.node->replace_disk(site.now.disk);
  note(fmt::format("{} starts as node {}", knobs.host, knobs.options.cluster_node));
  const uint64_t changes = disk.changes();
  try {
    if (site.node->start() != ClusterNode::Start::kOk) throw Violation("a disk fails");
  } catch (const Violation& violation) {
    const std::string why = violation.what();
    if (!site.slipped || !why.starts_with(knobs.host + " does not start")) throw;
    note(why);
    ++result_.marks["starts refused"];
    if (disk.changes() != changes) throw Violation("L1: after a write to its disk, " + why);
    site.node.reset();
  }
}

void SlipWorld::start_stopped(Side& side) {
  const size_t first = random_.below(stores());
  for (size_t i = 0; i < side.sites.size(); ++i) {
    Site& site = side.sites[(first + i) % side.sites.size()];
    if (site.node == nullptr) start(site);
  }
}

void SlipWorld::stop(Site& site) {
  if (site.node == nullptr) return;
  note(site.now.host + " is stopped");
  site.node.reset();
  site.now.disk->crash();
  site.clients.clear();
  const Result<std::string> copy = site.now.disk->read_file(kLabelCopy);
  if (copy.ok()) site.label_copy = copy.value();
}

void SlipWorld::ended(Site& site, ExitCode code) {
  if (code != ExitCode::kAgain || site.node == nullptr) return stop(site);
  site.node->end_server();
  if (site.node->start() != ClusterNode::Start::kOk) throw Violation("a disk fails");
}

// --- clients ---

std::unique_ptr<Probe> SlipWorld::connect(const Site& site, uint16_t port) {
  const auto dial = [this, port](const std::string& host) -> std::unique_ptr<Conn> {
    auto conn = clients_net_->connect(Address::tcp(host, port));
    return conn.ok() ? std::move(conn.value()) : nullptr;
  };
  return std::make_unique<Probe>(reactor_, dial, site.now.host);
}

Reply SlipWorld::ask(const Site& site, uint16_t port, const Request& request) {
  const auto probe = connect(site, port);
  probe->send(request);
  return probe->next(kPatienceMs).value_or(Reply{'-', false, "no answer", 0, {}});
}

// Asks the members or coordinators in turn, until one agrees.
void SlipWorld::order(const Side& side, const Request& request) {
  Reply reply;
  for (size_t i = 0; i < 20 * kCopies; ++i) {
    reply = ask(side.sites[i % kCopies], kOwnPort, request);
    if (!reply.error()) return;
    reactor_.run_for(100);
  }
  throw Violation(fmt::format("{} {} gets {}", request[0], request[1], reply.text));
}

void SlipWorld::send_write(Side& side, Site& site, uint16_t port, bool is_user) {
  Client& client = site.clients[port];
  if (client.probe == nullptr || client.probe->closed()) client.probe = connect(site, port);
  const std::string name = fmt::format("{}-{}-{}@{}:{}", side.name, is_user ? "user" : "key",
                                       side.writes.size(), site.now.host, port);
  client.waits_for = &side.writes[name];
  *client.waits_for = {
      .is_user = is_user, .by_lone_gateway = site.mode() == Mode::kGateway, .sent = phase_};
  client.probe->send(is_user ? Request{"ACL", "SETUSER", name, "on", ">password"}
                             : Request{"SET", name, "1"});
}

void SlipWorld::take_reply(Client& client) {
  if (client.waits_for == nullptr) return;
  const std::optional<Reply> reply = client.probe->next(0);
  if (!reply && !client.probe->closed()) return;
  Write& write = *std::exchange(client.waits_for, nullptr);
  if (!reply || reply->error()) return;
  write.acknowledged = client.served = true;
  write.answered = phase_;
  if (phase_ == Phase::kSlip) ++result_.marks["writes acknowledged during a slip"];
}

void SlipWorld::write_for(int64_t ms, bool only_unserved) {
  const auto for_each_client = [this](const auto& visit) {
    for (Side* side : sides()) {
      for (Site& site : side->sites) {
        if (site.node == nullptr || site.mode() == Mode::kCoordinator) continue;
        for (const uint16_t port : std::set{kOwnPort, site.gateway_port()})
          visit(*side, site, port);
      }
    }
  };
  for (; ms > 0; ms -= kRoundMs) {
    // At first, the users of staging have to remain the newest.
    const bool makes_users = phase_ == Phase::kSlip && ms <= kSlipMs / 2;
    for_each_client([&](Side& side, Site& site, uint16_t port) {
      const Client& client = site.clients[port];
      const bool at_gateway = port == site.gateway_port();
      if (client.waits_for != nullptr || (only_unserved && (client.served || !at_gateway))) return;
      send_write(side, site, port, at_gateway && makes_users && random_.one_in(6));
    });
    reactor_.run_for(kRoundMs);
    for_each_client([this](Side&, Site& site, uint16_t port) { take_reply(site.clients[port]); });
    watch_users(production_, staging_);
    watch_users(staging_, production_);
  }
}

void SlipWorld::add_user(Side& side) {
  const std::string name = fmt::format("{}-user-{}", side.name, side.writes.size());
  const Reply reply =
      ask(side.sites[stores() - 1], kInnerGateway, {"ACL", "SETUSER", name, "on", ">password"});
  if (reply.error()) throw Violation(fmt::format("{} is not made: {}", name, reply.text));
  side.writes[name] = {.is_user = true, .acknowledged = true, .sent = phase_, .answered = phase_};
}

std::string SlipWorld::complaint(const Side& side) const {
  std::string text;
  for (const Site& site : side.sites) {
    if (site.node == nullptr) throw Violation(site.now.host + " has stopped by itself");
    const auto client = site.clients.find(site.gateway_port());
    if (client != site.clients.end() && !client->second.served) {
      text += fmt::format("; {} takes no write", site.now.host);
    }
    if (!site.node->keeps_data()) continue;
    for (const Problem& problem : find_problems(site.node->server())) {
      if (problem.name != "lost-writes")
        text += fmt::format("; {}: {}", site.now.host, problem.text);
    }
  }
  return text;
}

void SlipWorld::settle(Side& side) {
  for (Site& site : side.sites) {
    for (auto& [port, client] : site.clients) client.served = false;
  }
  constexpr int64_t kRecoveryMs = 20'000;
  for (int64_t ms = 0; ms < kRecoveryMs; ms += kRoundMs) {
    write_for(kRoundMs, true);
    const std::string wrong = complaint(side);
    if (wrong.empty()) return note(side.name + " is well");
    // A clone expects the lone gateway of its original, and the manual says to forget that.
    if (&side == &staging_ && wrong.contains("gateway 8 (10.0.0.8:6379) is gone")) {
      for (size_t i = 0; i < kCopies; ++i) ask(side.sites[i], kOwnPort, {"NODE", "FORGET", "8"});
    }
  }
  throw Violation(side.name + " does not get well" + complaint(side));
}

// --- the slip ---

SlipWorld::Placement& SlipWorld::misplace(Site& site) {
  stop(site);
  site.slipped = true;
  return site.now;
}

void SlipWorld::rename_hosts(Placement& placement,
                             const std::map<std::string, std::string>& hosts) {
  const auto rename = [&hosts](std::string& address) {
    const auto found = hosts.find(address.substr(0, address.find(':')));
    if (found != hosts.end()) address.replace(0, found->first.size(), found->second);
  };
  rename(placement.host);
  for (GroupMember& member : placement.options.cluster_members) rename(member.host);
  for (GroupMember& member : placement.options.cluster_coordinators) rename(member.host);
  for (std::string& seed : placement.options.gateway_seeds) rename(seed);
}

// The node's list changes too, so that only its store can show the mistake.
void SlipWorld::renumber(Site& site, NodeId number) {
  Options& options = misplace(site).options;
  const NodeId old = std::exchange(options.cluster_node, number);
  for (GroupMember& member :
       in_cluster() ? options.cluster_coordinators : options.cluster_members) {
    if (member.node == old || member.node == number) member.node = old + number - member.node;
  }
}

void SlipWorld::make_mistake(size_t i) {
  Site& site = production_.sites[i];
  Site& next = production_.sites[sibling(i)];
  // A site without a disk stays stopped until the slip is undone.
  const auto stand_in = [this](Site& who, Site& absent) {
    misplace(absent).disk = nullptr;
    misplace(who) = {absent.right.host, absent.right.options, who.right.disk};
  };
  switch (slip_.mistake) {
    case Slip::kOwnDisk:
      return stop(site);
    case Slip::kEmptyDisk:
      misplace(site).disk = empty_disk();
      return;
    case Slip::kOlderDisk:
      stop(site);
      site.right.disk = site.now.disk = site.snapshot;
      return;
    case Slip::kSiblingsDisk:
      misplace(site).disk = copy_of(*next.right.disk);
      return;
    case Slip::kOtherRolesDisk:
      misplace(site).disk = production_.sites[(i + kCopies) % stores()].right.disk;
      return;
    case Slip::kForeignDisk:
      misplace(site).disk = std::exchange(misplace(staging_.sites[i]).disk, nullptr);
      return;
    case Slip::kSiblingsNumber:
      return renumber(site, next.right.options.cluster_node);
    case Slip::kNewNumber:
      return renumber(site, site.right.options.cluster_node + 20);
    case Slip::kSiblingsAddress:
      moves_[misplace(site).host] =
          production_.sites[i == hit_.back() ? hit_.front() : sibling(i)].right.host;
      return;
    case Slip::kNewAddress:
      moves_[misplace(site).host] = fmt::format("10.0.2.{}", i + 1);
      return;
    case Slip::kLostAddress:
      misplace(site).disk = nullptr;
      for (Site& each : staging_.sites) misplace(each);
      moves_[staging_.sites[i].right.host] = site.right.host;
      return;
    case Slip::kForeignAddress:
      return stand_in(site, staging_.sites[i]);
    case Slip::kEmptyAtForeign:
      stand_in(site, staging_.sites[i]);
      site.now.disk = empty_disk();
      return;
    case Slip::kEmptyBesideForeign:
      stop(site);
      site.right.disk = site.now.disk = empty_disk();
      return stand_in(staging_.sites[sibling(i)], next);
    case Slip::kStagingStarts:
      misplace(staging_.sites[i]);
      return;
    case Slip::kGatewaysAtForeign:
      for (Site& each : production_.sites) {
        if (each.mode() == Mode::kGateway) misplace(each);
      }
      moves_[site.right.host] = staging_.sites[i].right.host;
      return;
  }
}

void SlipWorld::replace(const Site& absent) {
  Site& added = production_.sites.emplace_back();
  added.right = {"10.0.0.10", absent.right.options, empty_disk()};
  added.right.options.cluster_node = 10;
  added.now = added.right;
  start(added);
  const auto has_copy = [&absent](const ClusterShard& shard) {
    return std::ranges::count(shard.record.active.members, absent.right.options.cluster_node,
                              &Member::node) > 0;
  };
  const auto is_replaced = [&] {
    const ClusterMap* map = added.node == nullptr ? nullptr : added.node->map();
    return map != nullptr && !map->shards.empty() && std::ranges::none_of(map->shards, has_copy);
  };
  if (!reactor_.run_until(is_replaced, kPatienceMs)) throw Violation("a node is not replaced");
}

// The nodes of a role that was not hit start with the first ones, unless all of a role were hit.
void SlipWorld::start_in_order() {
  for (size_t i = 0; i < stores() && slip_.order != Slip::kLive; ++i) stop(production_.sites[i]);
  for (Site& site : staging_.sites) {
    if (site.slipped && site.now.disk != nullptr) start(site);
  }
  std::vector<Site*> later;
  for (size_t i = 0; i < production_.sites.size(); ++i) {
    Site& site = production_.sites[i];
    if (site.node != nullptr || site.now.disk == nullptr) continue;
    const bool is_hit = std::ranges::count(hit_, i) > 0;
    const bool stands_by = slip_.count != Slip::kAll && slip_.role != Slip::kMachine &&
                           i / kCopies != hit_.front() / kCopies;
    if (slip_.order > Slip::kTogether && !stands_by && is_hit == (slip_.order == Slip::kLast)) {
      later.push_back(&site);
    } else {
      start(site);
    }
  }
  if (!later.empty()) write_for(slip_.order == Slip::kJustAhead ? kRoundMs : kSlipMs);
  if (slip_.order == Slip::kFarAhead) replace(*later.front());
  for (Site* site : later) start(*site);
}

void SlipWorld::undo() {
  note("the slip is undone");
  phase_ = Phase::kAfter;
  for (Side* side : sides()) {
    for (Site& site : side->sites) {
      if (!std::exchange(site.slipped, false)) continue;
      stop(site);
      site.now = site.right;
    }
  }
  const bool recovers = slip_.expectation == Slip::kThereAfterRecover;
  for (Site& site : production_.sites) {
    if (!recovers || site.mode() != Mode::kCoordinator) continue;
    stop(site);
    site.now.disk = empty_disk();
  }
  for (Side* side : sides()) start_stopped(*side);
  if (recovers) order(production_, {"VIEW", "RECOVER"});
}

// --- oracles ---

SlipWorld::Names SlipWorld::names_at(const Site& site, uint16_t port, const Request& request) {
  const Reply reply = ask(site, port, request);
  if (reply.error())
    throw Violation(fmt::format("{} at {} gets {}", request[0], site.now.host, reply.text));
  Names names;
  for (const Reply& element : reply.elements) names.insert(element.text);
  return names;
}

// Does what the manual says: it rescues the store, and starts a single server on the result.
SlipWorld::Names SlipWorld::read_store(const SimDisk& disk, const std::string& directory) {
  Site spare;
  spare.now = {"10.0.3.1", {}, copy_of(disk)};
  Options& options = spare.now.options;
  options.data_dir = "rescued";
  options.resp_bind = {"0.0.0.0"};
  options.resp_protected_mode = false;
  options.engine_wal_bytes = 4 << 20;
  {
    SimNodeReactor tool(reactor_);
    DiskEngineOptions sizes;
    sizes.wal_bytes = options.engine_wal_bytes;
    sizes.grow_bytes = 64 << 10;
    DiskEngine from(tool, *spare.now.disk, random_, directory, sizes);
    sizes.alone = true;
    DiskEngine to(tool, *spare.now.disk, random_, options.data_dir, sizes);
    const auto found = from.open();
    require(found.status());
    require(spare.now.disk->make_directory(options.data_dir));
    require(to.open().status());
    const WaitUntil wait = [this](const std::function<bool()>& done) {
      if (!reactor_.run_until(done, kPatienceMs)) throw Violation("a rescue does not end");
    };
    for (const RecoveredShard& shard : found.value())
      require(rescue_shard(from, shard, to, wait).status());
    to.close();
    from.close();
  }
  start(spare);
  ++result_.marks["stores that were set aside"];
  return names_at(spare, options.resp_port, {"KEYS", "*"});
}

SlipWorld::Names SlipWorld::read_set_aside(const Side& side) {
  Names names;
  for (const Site& site : side.sites) {
    const auto entries = site.now.disk->list("store/set-aside");
    if (!entries.ok() || site.mode() == Mode::kCoordinator) continue;
    for (const std::string& entry : entries.value()) {
      const std::string directory = "store/set-aside/" + entry;
      if (site.now.disk->exists(directory + "/complete"))
        names.merge(read_store(*site.now.disk, directory));
    }
  }
  return names;
}

bool SlipWorld::counts(const Write& write) const {
  const bool in_slip = write.sent <= Phase::kSlip && write.answered >= Phase::kSlip;
  switch (slip_.expectation) {
    case Slip::kThere:
    case Slip::kThereAfterRecover:
      return true;
    case Slip::kThereOrAside:
      return !write.is_user || write.answered != Phase::kBeforeSlip;
    case Slip::kBackToSnapshot:
      return write.answered != Phase::kBeforeSlip;
    case Slip::kLoneGatewaysKnow:
      return !in_slip || write.by_lone_gateway;
    case Slip::kNobodyKnows:
      return !in_slip;
  }
  return true;
}

void SlipWorld::expect_none_of(const Side& other, const Site& site, const Names& names) const {
  for (const auto& [name, write] : other.writes) {
    const bool was_cloned =
        slip_.staging != Slip::kStranger && write.sent == Phase::kBeforeSnapshot;
    if (!names.contains(name) || was_cloned || !counts(write)) continue;
    throw Violation(fmt::format("{} has crossed to {}", name, site.now.host));
  }
}

// The next change of users would hide that some have crossed, so the end is too late to look.
void SlipWorld::watch_users(const Side& side, const Side& other) const {
  for (const Site& site : side.sites) {
    if (site.node == nullptr || !site.node->keeps_data()) continue;
    if (site.slipped && slip_.mistake == Slip::kForeignDisk) continue;  // They came with the disk.
    Names names;
    for (const auto& [name, user] : site.node->server().front().access().acl().users())
      names.insert(name);
    expect_none_of(other, site, names);
  }
}

void SlipWorld::judge(const Side& side, const Side& other) {
  const Names aside = read_set_aside(side);
  for (const Site& site : side.sites) {
    Names names = names_at(site, kOwnPort, {"ACL", "USERS"});
    const bool has_keys = site.mode() != Mode::kCoordinator;
    if (has_keys) names.merge(names_at(site, site.gateway_port(), {"KEYS", "*"}));
    expect_none_of(other, site, names);
    if (has_keys)
      expect_none_of(other, site, names_at(site, site.gateway_port(), {"ACL", "USERS"}));
    for (const auto& [name, write] : side.writes) {
      if (!write.acknowledged || names.contains(name) || (!has_keys && !write.is_user)) continue;
      if (!counts(write) || (slip_.expectation == Slip::kThereOrAside && aside.contains(name)))
        continue;
      throw Violation(fmt::format("{} was acknowledged, but is {} at {}", name,
                                  aside.contains(name) ? "only set aside" : "missing",
                                  site.now.host));
    }
  }
}

void SlipWorld::run() {
  note(slip_.words());
  lay_out(production_, 0, "the usual secret");
  found(production_);
  add_user(production_);
  for (Site& site : production_.sites) site.snapshot = copy_of(*site.now.disk);
  phase_ = Phase::kBeforeSlip;
  add_user(production_);
  if (slip_.staging != Slip::kNone) make_staging();
  // A handover gives the coordinators, too, something to forget.
  if (in_cluster() && slip_.mistake == Slip::kOlderDisk) {
    order(production_, {"SHARD", "HANDOVER", "1"});
    settle(production_);
  }
  write_for(2 * kRoundMs);

  note("the slip is made");
  phase_ = Phase::kSlip;
  for (size_t n = 0, i = random_.below(kCopies); n < slip_.count; ++n, i = sibling(i)) {
    if (slip_.role != Slip::kStorage) hit_.push_back(i);
    if (slip_.role == Slip::kStorage || slip_.role == Slip::kMachine) hit_.push_back(i + kCopies);
  }
  for (const size_t i : hit_) make_mistake(i);
  for (Side* side : sides()) {
    for (Site& site : side->sites) {
      if (site.slipped) rename_hosts(site.now, moves_);
    }
  }
  start_in_order();
  write_for(kSlipMs);

  undo();
  settle(production_);
  if (slip_.staging != Slip::kNone) settle(staging_);
  write_for(3 * kRoundMs, true);  // A gateway with seeds asks for the users once a second.
  judge(production_, staging_);
  judge(staging_, production_);
}

SlipWorld* playing_world = nullptr;

void log_to_slip(LogLevel, std::string_view message, std::initializer_list<LogField> fields) {
  if (playing_world == nullptr) return;
  std::string line = fmt::format("{}: {}", playing_world->reactor().running(), message);
  for (const LogField& field : fields) line += fmt::format(" {}={}", field.key, field.value);
  playing_world->note(line);
}

}  // namespace

SeedResult play_slip(const Slip& slip, uint64_t seed) {
  SeedResult result;
  auto world = std::make_unique<SlipWorld>(slip, seed, result);
  playing_world = world.get();
  set_log_hook(log_to_slip);
  try {
    world->run();
  } catch (const Violation& violation) {
    result.failure = slip.words() + ": " + violation.what();
  }
  playing_world = nullptr;
  result.hash = world->reactor().trace_hash();
  result.virtual_ms = world->reactor().clock().mono().time_since_epoch() / 1ms;
  result.faults = 1;
  if (!result.failure.empty()) (void)world.release();  // A broken world cannot be destroyed.
  return result;
}

}  // namespace holdfast
