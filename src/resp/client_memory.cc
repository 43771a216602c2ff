// See client_memory.h.
#include "resp/client_memory.h"

#include <cstdlib>
#include <functional>
#include <utility>

#include "resp/protocol/output.h"

namespace holdfast {
namespace {

constexpr int64_t kRestMs = 10;
constexpr uint64_t kBytesOfConnection = 2 << 10;  // about, without its buffers
constexpr int64_t kTurnMs = 200;                  // A sender that pauses for longer loses its turn.

bool is_flooded_subscriber(const ClientMemory::Client* client) {
  return client->client_class() == ClientClass::kPubSub && client->flooded();
}

}  // namespace

// Only a raised limit counts, because an operator who lowers one wants clients to take less memory.
// Every stock redis.conf has "normal 0 0 0", so that is no more a choice than our own default is.
bool ClientMemory::has_own_limit(ClientClass of) const {
  static const auto defaults = Options().resp_output_limits;
  const OutputLimit& limit = options_.resp_output_limits[static_cast<size_t>(of)];
  if (limit.hard_bytes == 0) return of != ClientClass::kNormal;
  const OutputLimit& usual = defaults[static_cast<size_t>(of)];
  if (limit.hard_bytes != usual.hard_bytes) return limit.hard_bytes > usual.hard_bytes;
  if (usual.soft_bytes == 0) return false;
  return limit.soft_bytes == 0 || limit.soft_bytes > usual.soft_bytes ||
         limit.soft_seconds > usual.soft_seconds;
}

// The processes of one server share their container. Each also needs room for what `used_` does not
// see: the program, and the allocator's free pages.
bool ClientMemory::has_free(uint64_t bytes) const {
  constexpr uint64_t kUnseenBytes = 48 << 20;
  if (usable_ == 0 || !used_) return true;
  const uint64_t share = usable_ / options_.machine_processes;
  return used_() + bytes <= share - std::clamp(kUnseenBytes, share / 16, share / 4);
}

void ClientMemory::count_all() {
  largest_ = 0;
  for (const auto& [id, client] : clients_) client->count_memory();
}

uint64_t ClientMemory::own_bytes() const {
  return sum_.all - sum_.shared + clients_.size() * kBytesOfConnection;
}

bool ClientMemory::may_grow(uint64_t client, bool sends_on, int64_t now_ms) {
  if (strict() || sum_.all < limit()) return true;
  const bool taken = client != sender_ && std::abs(now_ms - sent_ms_) < kTurnMs;
  if (!sends_on || (taken && crowded())) return false;
  sender_ = client;
  sent_ms_ = now_ms;
  return true;
}

// So long the client may go without reading while memory is crowded. TCP shows the progress of a
// slow reader only now and then. A flood that has grown by a share since publishers were slowed
// comes from those who cannot be slowed.
int64_t ClientMemory::patience_ms(const Client& client) const {
  if (!client.flooded() || !floods(2)) return 10'000;
  return flood() > std::max(unchecked_flood_, 2 * limit()) + limit() ? 100 : 2000;
}

void ClientMemory::relieve() {
  const bool looks = !rests_ && sum_.all > limit();
  if (looks) {
    count_all();
    const std::vector<Client*> large = largest_first();
    if (strict()) close_largest(large);
    if (has_unused_) unchecked_flood_ = flood();
    has_unused_ = !strict() && used_ && used_() < options_.memory_limit_or_default();
    if (!has_unused_) close_silent(large);
    if (!waiting_.empty() && floods(2)) close_slowest(large);
    slows_publishers_ = std::ranges::any_of(large, is_flooded_subscriber);
    rests_ = sum_.all > limit();
    if (rests_) reactor_.run_after(from_ms(kRestMs), lifetime_.guard([this] { rests_ = false; }));
  }
  if (!floods(1)) slowed_ms_ = 0;
  unchecked_flood_ = std::min(unchecked_flood_, flood());
  slows_publishers_ = slows_publishers_ && floods(2);
  if (slows_publishers_ && !looks) return;
  for (const uint64_t id : std::exchange(waiting_, {})) {
    if (const auto found = clients_.find(id); found != clients_.end()) found->second->end_wait();
  }
}

// A client that has no more than one reply's buffer is not worth closing. A replica has bounds of
// its own.
std::vector<ClientMemory::Client*> ClientMemory::largest_first() const {
  std::vector<Client*> large;
  for (const auto& [id, client] : clients_) {
    if (client->counted_memory() > Output::kChunkBytes && client->may_be_evicted() &&
        client->client_class() != ClientClass::kReplica) {
      large.push_back(client);
    }
  }
  std::ranges::stable_sort(large, std::greater(), &Client::counted_memory);
  return large;
}

void ClientMemory::close_largest(const std::vector<Client*>& large) {
  uint64_t bytes = 0;
  for (const Client* client : large)
    bytes += client->carries_others() ? 0 : client->counted_memory();
  for (Client* client : large) {
    if (bytes <= limit()) return;
    if (client->carries_others()) continue;
    bytes -= client->counted_memory();
    client->evict("clients take more than memory.clients, and this one the most");
  }
}

void ClientMemory::close_silent(const std::vector<Client*>& large) {
  const int64_t now_ms = reactor_.clock().wall_ms();
  for (Client* client : large) {
    if (!crowded()) return;
    if (client->carries_others() || has_own_limit(client->client_class())) continue;
    if (client->silent_ms(now_ms) <= patience_ms(*client)) continue;
    const bool was_largest = !client->flooded() && client->counted_memory() >= largest_;
    client->evict("it has stopped reading, and clients take too much memory");
    if (was_largest) count_all();
  }
}

// REQUIRES: publishers have waited since the last look.
void ClientMemory::close_slowest(const std::vector<Client*>& large) {
  constexpr int64_t kMaxSlowedMs = 2000;
  constexpr uint64_t kFarBehindBytes = 8 << 20;  // Redis closes no subscriber that has less.
  slowed_ms_ += kRestMs;
  const auto slowest = std::ranges::find_if(large, [](const Client* client) {
    return is_flooded_subscriber(client) && !client->carries_others() &&
           client->counted_memory() >= kFarBehindBytes;
  });
  if (slowed_ms_ <= kMaxSlowedMs || slowest == large.end()) return;
  slowed_ms_ = 0;
  (*slowest)->evict("it reads its messages too slowly, and has held up their publishers");
}

}  // namespace holdfast
