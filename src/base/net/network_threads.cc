// See network_threads.h.
#include "base/net/network_threads.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/net/remote_socket.h"

namespace holdfast {
namespace {

void handle_at_socket(const Mailbox::Message& message) { message.socket.handle(message); }

// With fewer processors, a network thread would only compete with the data thread and the clients.
size_t most_for_auto(double processors) {
  if (processors < 3) return 0;
  return std::min(static_cast<size_t>(processors) - 1, NetworkThreads::kMost);
}

}  // namespace

NetworkThread::NetworkThread(Reactor& data_reactor, std::unique_ptr<ReactorThread> started,
                             const DataHandlers& handlers)
    : thread(std::move(started)),
      to_network(data_reactor, reactor(), handle_at_socket),
      to_data(reactor(), data_reactor, handlers.in_turn, handlers.preview) {}

void ThreadCount::observe(double data, double network) {
  const auto count = static_cast<double>(count_);
  const double load = count_ == 0 ? data : network / count;
  const double load_with_fewer = count_ <= 1 ? data + network : network / (count - 1);
  calm_samples_ = load_with_fewer < kCalm && count_ > 0 ? calm_samples_ + 1 : 0;
  if (load > kBusy && count_ < most_) ++count_;
  if (calm_samples_ < kCalmSamples) return;
  --count_;
  calm_samples_ = 0;
}

NetworkThreads::NetworkThreads(Reactor& reactor, const std::optional<int>& setting,
                               double processors, Start start, DataHandlers handlers)
    : reactor_(reactor),
      setting_(setting),
      start_(std::move(start)),
      handlers_(handlers),
      automatic_(most_for_auto(processors)) {
  if (most_for_auto(processors) > 0) sample_load();
}

NetworkThreads::~NetworkThreads() {
  reactor_.cancel(timer_);
  for (const auto& each : threads_) {
    each->thread->stop();
    each->to_network.flush();
    each->to_network.receive(handle_at_socket);
    each->to_data.flush();
  }
  exchange();
}

void NetworkThreads::start_threads() {
  const MonoTime now = reactor_.clock().mono();
  while (threads_.size() < wanted() && now >= no_start_before_) {
    auto started = start_();
    if (started.ok()) {
      threads_.push_back(
          std::make_unique<NetworkThread>(reactor_, std::move(started.value()), handlers_));
      continue;
    }
    no_start_before_ = now + kStartAgain;
    if (!failures_.may_say(started.status().message(), now)) continue;
    log_warning(
        "cannot start a network thread; raise the process's limits or lower threads.network",
        {{"running", uint64_t{threads_.size()}}, {"reason", started.status().message()}});
  }
}

void NetworkThreads::sample_load() {
  timer_ = reactor_.run_after(kSampleInterval, [this] { sample_load(); });
  Sample now{reactor_.clock().mono(), reactor_.busy_time()};
  for (const auto& thread : threads_) now.network_time += thread->reactor().busy_time();
  const Sample before = std::exchange(sample_, now);
  const double passed = to_seconds(now.at - before.at);
  if (setting_ || before.at == MonoTime()) return;
  automatic_.observe(to_seconds(now.data_time - before.data_time) / passed,
                     to_seconds(now.network_time - before.network_time) / passed);
}

void NetworkThreads::exchange() {
  for (const auto& thread : threads_) {
    thread->to_network.flush();
    thread->to_data.receive(handlers_.within_long_turn);
  }
}

}  // namespace holdfast
