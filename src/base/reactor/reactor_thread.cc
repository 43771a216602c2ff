// See reactor_thread.h.
#include "base/reactor/reactor_thread.h"

#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <system_error>
#include <thread>

#include "base/reactor/libevent_reactor.h"

namespace holdfast {
namespace {

class LibeventThread final : public ReactorThread {
 public:
  LibeventThread()
      : thread_([this] {
          pthread_setname_np(pthread_self(), "network");
          reactor_.run();
        }) {}
  ~LibeventThread() override { stop(); }

  Reactor& reactor() override { return reactor_; }
  void stop() override {
    if (!thread_.joinable()) return;
    reactor_.post([this] { reactor_.stop(); });
    thread_.join();
  }

 private:
  LibeventReactor reactor_;
  std::thread thread_;
};

// A reactor that gets no descriptors ends the process, which a running server must not risk.
Status check_descriptors() {
  std::array<int, 8> probes{};
  Status status;
  for (int& fd : probes) {
    fd = eventfd(0, EFD_CLOEXEC);
    if (fd < 0) status = Status::from_errno("eventfd", errno);
  }
  for (const int fd : probes) {
    if (fd >= 0) ::close(fd);
  }
  return status;
}

}  // namespace

Result<std::unique_ptr<ReactorThread>> start_network_thread() {
  if (Status status = check_descriptors(); !status.ok()) return status;
  try {
    return std::unique_ptr<ReactorThread>(std::make_unique<LibeventThread>());
  } catch (const std::system_error& error) {
    return Status::from_errno("start a thread", error.code().value());
  }
}

}  // namespace holdfast
