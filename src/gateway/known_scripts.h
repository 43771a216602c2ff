// KnownScripts: the texts of the scripts that a gateway has seen. A client's connection outlives a
// failover, so the client does not know that the new primary lacks its scripts. The gateway
// therefore loads a script over each connection to a node before it first names it there.
//
// Bounds: kMaxBytes of texts. Those that were never named by their hash go first, as in Redis. If
// others have to go, the clients that have named them are closed, which makes them load them again.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"

namespace holdfast {

struct KnownScript {
  uint64_t serial = 0;  // no other script has it, not even the same text after SCRIPT FLUSH
  std::string text;
  bool named = false;  // loaded, or called by its hash
};

class KnownScripts {
 public:
  static constexpr size_t kMaxBytes = 64 << 20;

  explicit KnownScripts(size_t max_bytes = kMaxBytes) : max_bytes_(max_bytes) {}

  std::shared_ptr<KnownScript> add(std::string_view text);
  // By its hash in either case; null if it is not known.
  std::shared_ptr<KnownScript> find(std::string_view sha) const;
  // For a gateway that starts: the texts of the newest named scripts, up to a 16th of the bound.
  std::vector<std::string_view> to_hand_on() const;
  void clear();
  // Forgets the oldest scripts if there are too many, and returns the serials of the named ones.
  std::set<uint64_t> trim();
  MonoTime ask_nodes_from = {};  // SCRIPT SHOW was refused, and is not sent again until then

 private:
  static size_t cost_of(const KnownScript& script) { return script.text.size() + 256; }

  const size_t max_bytes_;
  std::map<std::string, std::shared_ptr<KnownScript>, std::less<>> by_sha_;
  size_t bytes_ = 0;
  uint64_t last_serial_ = 0;
};

}  // namespace holdfast
