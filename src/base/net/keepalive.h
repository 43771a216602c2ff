// Keepalive: how a TCP socket finds out that the machine at its other end has vanished.
#pragma once

#include <cstdint>

namespace holdfast {

// The kernel probes a connection that has been idle for `seconds`, and ends it if no answer comes
// for as long again. 0 turns that off.
void apply_keepalive(int fd, int seconds);

// What the kernel knows of the other machine. A socket that is not TCP's has no silence.
struct PeerSilence {
  int64_t ms = 0;
  bool misses_tries = false;  // It has ignored several retransmissions or probes in a row.
};
PeerSilence peer_silence(int fd);

}  // namespace holdfast
