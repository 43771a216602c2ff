// See own_names.h.
#include "node/own_names.h"

#include <csignal>

#include "base/log.h"
#include "base/net/socket_address.h"
#include "options/client_listeners.h"

namespace holdfast {

// An optional name is left out if it is unknown, but not merely because the resolver is silent.
// The signals are blocked, because the first process of a container would otherwise ignore them.
bool wait_for_own_names(const Options& options) {
  constexpr timespec kPause = {1, 0};
  constexpr uint64_t kTriesBetweenLines = 30;
  sigset_t stops, before;
  sigemptyset(&stops);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&stops, signal);
  pthread_sigmask(SIG_BLOCK, &stops, &before);
  bool is_stopped = false;
  for (Address address : named_listeners(options)) {
    const bool is_optional = address.host.starts_with('-');
    if (is_optional) address.host.erase(0, 1);
    for (uint64_t tries = 0; !is_stopped; ++tries) {
      const Status found = resolve(address, true).status();
      if (found.ok() || (is_optional && found.code() != Code::kUnavailable)) break;
      if (tries % kTriesBetweenLines == 0) {
        log_warning("waiting for a name to resolve; if it is misspelled, correct it and restart",
                    {{"name", address.host}, {"reason", found.message()}});
      }
      is_stopped = sigtimedwait(&stops, nullptr, &kPause) > 0;
    }
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return !is_stopped;
}

}  // namespace holdfast
