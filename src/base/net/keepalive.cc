// See keepalive.h.
#include "base/net/keepalive.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>

namespace holdfast {
namespace {

constexpr int kKeepaliveTries = 3;

}  // namespace

void apply_keepalive(int fd, int seconds) {
  const auto set = [fd](int level, int name, int value) {
    (void)setsockopt(fd, level, name, &value, sizeof value);  // Only a unix socket refuses.
  };
  set(SOL_SOCKET, SO_KEEPALIVE, seconds > 0 ? 1 : 0);
  if (seconds <= 0) return;
  set(IPPROTO_TCP, TCP_KEEPIDLE, seconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, std::max(1, seconds / kKeepaliveTries));
  set(IPPROTO_TCP, TCP_KEEPCNT, kKeepaliveTries);
}

PeerSilence peer_silence(int fd) {
  tcp_info info{};
  socklen_t size = sizeof info;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
  return {.ms = std::min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv),
          .misses_tries = std::max(info.tcpi_retransmits, info.tcpi_probes) >= kKeepaliveTries};
}

}  // namespace holdfast
