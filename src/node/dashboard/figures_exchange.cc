// See figures_exchange.h.
#include "node/dashboard/figures_exchange.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr Duration kFreshTime = 3500ms;  // some messages may be late or lost

void add_load(const Figures& figures, LoadPoint* point) {
  point->commands += figures.commands;
  point->commit_median_us = std::max(point->commit_median_us, figures.commit_median_us);
  point->commit_p99_us = std::max(point->commit_p99_us, figures.commit_p99_us);
  if (!figures.more || !figures.more->usage) {
    point->others += figures.commands;
    point->memory_bytes += figures.memory_bytes;
    return;
  }
  const UsageFigures& usage = *figures.more->usage;
  point->reads += usage.reads;
  point->writes += usage.writes;
  point->others += usage.others;
  point->hits += usage.hits;
  point->misses += usage.misses;
  point->evicted += usage.evicted;
  point->expired += usage.expired;
  point->memory_bytes += usage.memory_counted;
}

}  // namespace

void FiguresExchange::show() {
  shows_ = true;
  start();
}

void FiguresExchange::receive(NodeId from, const Figures& figures) {
  told_[from] = {figures, now()};
  start();
}

void FiguresExchange::start() {
  if (std::exchange(runs_, true)) return;
  (void)hooks_.own();  // it counts from now on
  reactor_.run_after(kEachInterval, lifetime_.guard([this] { each_second(); }));
}

void FiguresExchange::each_second() {
  told_.erase(self_);
  std::erase_if(told_, [this](const auto& each) { return now() - each.second.at > kFreshTime; });
  runs_ = shows_ || !told_.empty();
  if (!runs_) return;
  PeerNet* net = hooks_.net();
  const std::vector<NodeId> asks = nodes();
  told_[self_] = {hooks_.own(), now()};
  if (net != nullptr) {
    for (const NodeId node : shows_ ? net->nodes() : asks) tell(*net, node);
  }
  if (shows_) add_point();
  reactor_.run_after(kEachInterval, lifetime_.guard([this] { each_second(); }));
}

void FiguresExchange::tell(PeerNet& net, NodeId node) const {
  const PeerLink* link = net.link(node);
  if (link != nullptr && link->up()) {
    net.send({0, 0, net.self(), {node, 0}, told_.at(self_).figures});
  }
}

void FiguresExchange::add_point() {
  LoadPoint point;
  for (const auto& [node, told] : told_) {
    point.clients += told.figures.clients;
    if (hooks_.serves_data(node)) add_load(told.figures, &point);
  }
  history_.add(point, now_s());
  load_.push_back(point);
  if (load_.size() > kPoints) load_.pop_front();
}

const Figures* FiguresExchange::of(NodeId node) const {
  const auto found = told_.find(node);
  return found == told_.end() ? nullptr : &found->second.figures;
}

std::vector<NodeId> FiguresExchange::nodes() const {
  std::vector<NodeId> all;
  for (const auto& [node, told] : told_) all.push_back(node);
  return all;
}

}  // namespace holdfast
