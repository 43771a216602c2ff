// See label_keeper.h.
#include "node/belonging/label_keeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "base/log.h"
#include "base/mutant.h"
#include "base/reactor/beacon.h"
#include "gateway/gateway.h"
#include "node/machine/machine_layout.h"
#include "replica/replica.h"

namespace holdfast {

// A damaged label counts as absent, because the store and its peers still say whose it is.
Status LabelKeeper::check() {
  if (options_.engine_type == EngineType::kMem) return {};
  const std::string copy = label_copy_path(options_);
  for (const auto& [path, label] :
       {std::pair{label_path(options_.data_dir), &stored_}, {copy, &copied_}}) {
    const Result<Label> read = Label::read(system_.disk, path);
    if (read.ok()) {
      *label = read.value();
    } else if (read.status().code() == Code::kCorrupt) {
      log_error("a label is made anew", {{"reason", read.status().message()}});
    } else {
      return read.status();
    }
  }
  const Label wanted = Label::of(options_, copied_.identity);
  if (!fits(stored_, wanted) && !mutant(Mutant::kIgnoreLabel)) {
    std::string advice = "Correct the mount, data.dir, mode or cluster.node, and empty nothing";
    if (fits(stored_, Label::of(options_, 0))) {
      advice =
          "Mount the right disk, or run `holdfast relabel` if it is a new clone. If this machine "
          "is to change its deployment, remove " +
          copy;
    } else if (wanted.role == Label::Role::kSingle) {
      advice =
          "It is one of several copies, so start it with its own settings. If the others are lost "
          "for good, `holdfast rescue` makes a single server's store of it";
    } else if (stored_.role == Label::Role::kMember && wanted.role == Label::Role::kStorage) {
      advice += ". A cluster begins with a group's data if you make a single server of it first";
    }
    return Status::invalid(
        fmt::format("data.dir {}: this store is that of {}, but the settings are those of {}. {}",
                    options_.data_dir, stored_.text(), wanted.text(), advice));
  }
  if (stored_.role == Label::Role::kSingle && copied_.role != Label::Role::kSingle &&
      stored_.identity == copied_.identity) {
    return Status::invalid(
        fmt::format("data.dir {}: this store is from before the server became {}. Mount the right "
                    "disk. To go back to this data, remove {}",
                    options_.data_dir, copied_.text(), copy));
  }
  // A single server has no peers that could tell it that its disk is missing.
  if (role_.is_single() && copied_.identity != 0 &&
      !system_.disk.exists(label_path(options_.data_dir))) {
    if (remembered_processes(system_.disk, options_.data_dir) != 0) {
      return Status::invalid(fmt::format(
          "data.dir {} has a store without a label, which may not be that of {}. If it is, copy {} "
          "to {}. If not, mount the right disk, or remove that copy to go on with this store",
          options_.data_dir, copied_.text(), copy, label_path(options_.data_dir)));
    }
    return Status::invalid(
        fmt::format("data.dir {} does not have the store of {}. Mount the right disk. To start "
                    "without that data, remove {}",
                    options_.data_dir, copied_.text(), copy));
  }
  Peering& peering = role_.peering();
  peering.set_identity(stored_.identity);
  peering.expected = copied_.identity;
  // Only a copy of the label tells a first start from one without the disk.
  const Founding founding = options_.cluster_founding;
  peering.awaits_founding =
      founding == Founding::kManual ||
      (copy.empty() ? founding == Founding::kOnce : system_.disk.exists(copy));
  labelled_ = stored_.identity != 0;
  return {};
}

Status LabelKeeper::forget_single() {
  if (stored_.identity == 0 || stored_.role != Label::Role::kSingle) return {};
  stored_ = {};
  labelled_ = false;
  role_.peering().set_identity(0);
  return system_.disk.remove(label_path(options_.data_dir));
}

// Data that no other store shares is a single server's, whatever the settings say at the moment.
Label LabelKeeper::current() const {
  const Peering& peering = role_.peering();
  Label label = Label::of(options_, peering.identity());
  if (label.role != Label::Role::kCoordinator && peering.has_only_copy()) label = {label.identity};
  label.clone = stored_.clone;
  return label;
}

Status LabelKeeper::write() {
  const Peering& peering = role_.peering();
  return peering.identity() != 0 && !peering.brings_data() ? save(current()) : Status();
}

Status LabelKeeper::look(const Engine& engine) {
  Peering& peering = role_.peering();
  const EngineInfo info = engine.info();
  const bool is_migrated = !info.is_old() && options_.engine_type != EngineType::kMem;
  if (is_migrated && role_.is_single() && peering.identity() == 0) {
    peering.set_identity(identity_of(std::array{Member{0, engine.identity()}}));
  }
  // A single store of format 5 without a label is what `holdfast rescue` makes of a store without
  // one.
  if (is_migrated && peering.identity() == 0 && peering.expected != 0 && peering.brings_data()) {
    peering.set_identity(after_rescue(peering.expected));
  }
  labelled_ = labelled_ || (is_migrated && peering.identity() != 0);
  if (system_.gateway != nullptr) {
    OwnDeployment& deployment = system_.gateway->context().deployment;
    deployment.tell(peering.identity(), labelled_);
    deployment.node_is_nobody = is_nobody();
  }
  if (std::exchange(peering.has_obeyed, false)) order_founding();
  if (peering.founds) peering.founds = system_.reactor.clock().mono() < ordered_until_;
  if (PeerNet* net = peering.net()) {
    net->tell_of_store({.format = info.format,
                        .parts = info.parts,
                        .has_data = !peering.is_empty(),
                        .awaits_founding = peering.awaits_founding,
                        .founds = peering.founds});
    if (peering.expected != 0 && !continues(peering.expected, peering.identity())) follow_order();
  }
  return labelled_ ? write() : Status();
}

// An order that fails changes nothing. A node that has obeyed one repeats it, and only then do the
// others expect its deployment.
void LabelKeeper::follow_order() {
  Peering& peering = role_.peering();
  for (const NodeId node : peering.net()->nodes()) {
    const PeerLink& link = *peering.net()->link(node);
    if (link.up() && link.store().founds && link.cluster_identity() != 0) {
      peering.expected = link.cluster_identity();
    }
  }
}

// A node that has an identity may still be waiting for its first copy, or a coordinator for the
// leader that commits its map.
bool LabelKeeper::is_nobody() const {
  const Peering& peering = role_.peering();
  const Coordinator* coordinator = role_.coordinator();
  const bool is_empty = coordinator != nullptr ? coordinator->core().map().shards.empty()
                                               : peering.net() != nullptr && peering.is_empty();
  if (!is_empty) return false;
  if (peering.identity() == 0 || options_.mode == Mode::kStorage) return true;
  const bool has_leader = role_.shards().first()->replica()->core().leader().valid();
  return coordinator != nullptr ? has_leader || peering.is_empty() : !has_leader;
}

Status LabelKeeper::save(const Label& label) {
  HF_ASSERT(label.identity != 0 && !are_strangers(label.identity, stored_.identity));
  if (label == stored_ && label == copied_) return {};
  const MonoTime now = system_.reactor.clock().mono();
  if (now < retry_at_ && (label == stored_ || copy_trouble_.empty())) return {};
  const FileWork work;
  // A crash between the two writes must not leave what check() takes for an outdated store.
  if (label.role == Label::Role::kSingle && stored_.identity != 0) save_copy(label);
  if (label != stored_) {
    Status written = system_.disk.replace_file(label_path(options_.data_dir), label.encode());
    copy_trouble_.clear();
    if (written.code() == Code::kNoSpace) retry_at_ = now + 1s;
    if (!written.ok()) return written.code() == Code::kNoSpace ? Status() : written;
    stored_ = label;
  }
  save_copy(label);
  return {};
}

void LabelKeeper::save_copy(const Label& label) {
  const std::string copy = label_copy_path(options_);
  const Identity expected = role_.peering().expected;
  Status written;
  if (expected != 0 && !continues(expected, label.identity)) {
    written = Status::invalid(fmt::format("{} names {}", copy, copied_.text()));
  } else if (label != copied_ && !copy.empty()) {
    written = system_.disk.replace_file(copy, label.encode());
  }
  copy_trouble_ = written.ok() ? "" : written.message();
  if (written.ok()) copied_ = label;
  if (!written.ok()) retry_at_ = system_.reactor.clock().mono() + 1s;
}

void LabelKeeper::order_founding() {
  constexpr Duration kOrderTime = 5s;
  ordered_until_ = system_.reactor.clock().mono() + kOrderTime;
  role_.peering().founds = true;
}

std::vector<Problem> LabelKeeper::problems() const {
  std::vector<Problem> found;
  Peering& peering = role_.peering();
  const PeerNet* net = peering.net();
  if (!copy_trouble_.empty()) {
    found.push_back({"label-copy", "cluster.label_copy cannot be written: " + copy_trouble_});
  }
  if (net == nullptr) return found;
  std::ranges::move(net->problems(), std::back_inserter(found));
  const bool in_group = options_.mode == Mode::kStandalone;
  if (in_group && peering.expected != 0 && peering.identity() == 0 && !peering.is_empty() &&
      !peering.brings_data()) {
    found.push_back({"label-copy", fmt::format("cluster.label_copy names {}, but this store has no "
                                               "identity",
                                               copied_.text())});
  }
  bool sees_other_data = peering.brings_data() && !peering.may_begin_with(peering.identity());
  bool knows_of_data = !peering.is_empty();
  for (const NodeId node : net->nodes()) {
    const PeerLink& link = *net->link(node);
    const Identity other = link.up() ? link.cluster_identity() : 0;
    const bool has_data = link.up() && link.store().has_data;
    knows_of_data = knows_of_data || has_data;
    if (has_data && other == 0 && peering.is_empty() && !peering.may_begin_with(0)) {
      sees_other_data = true;
    }
    if (link.stranger() != 0) {
      found.push_back({fmt::format("deployment of node {}", node),
                       fmt::format("node {} is refused, because it has the data of another "
                                   "deployment ({:016x}) than this node ({:016x})",
                                   node, link.stranger(), peering.identity())});
    } else if (peering.identity() == 0 && !peering.may_join(other)) {
      found.push_back(
          {fmt::format("deployment of node {}", node),
           fmt::format("this node does not join node {}, which has the data of another deployment "
                       "({:016x}) than {}",
                       node, other,
                       peering.expected != 0 ? "its own. Check that node's address and disk. If "
                                               "this node is to join it, remove " +
                                                   label_copy_path(options_) + " and restart it"
                                             : "some of its peers")});
    }
  }
  if (in_group && sees_other_data) {
    found.push_back({"unfounded", std::string(kAwaitsFoundingWithData)});
  } else if (in_group && !knows_of_data && !peering.may_found()) {
    found.push_back({"unfounded", std::string(kAwaitsFounding)});
  }
  return found;
}

}  // namespace holdfast
