// What a server does while a script runs for longer than it should: the reactor cannot turn, as the
// script is part of a turn, so clients are looked after from within the script.
//
// They are accepted, read and answered, BUSY for all but what may end the script. Nothing is
// begun, logged or committed meanwhile: the script's entry may be half written. Nobody is freed:
// that is the turn's.
#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "server/server.h"

namespace holdfast {
namespace {

constexpr Duration kLookEvery = 10ms;

}  // namespace

void Server::serve_while_busy(Session& caller) {
  const MonoTime now = clock().mono();
  if (now - served_while_busy_at_ < kLookEvery) return;
  served_while_busy_at_ = now;
  // The caller's request lies in the shared buffers.
  auto buffer = std::exchange(front_.clients().read_buffer,
                              std::make_unique<char[]>(Clients::kReadBufferBytes));
  Batch batch = std::exchange(batch_, {{}, {}, batch_.run});
  front_.clients().accept_waiting();
  admission_.admit_while_busy();
  front_.clients().run_gathered();
  for (const auto& [id, client] : front_.clients().all()) {
    const bool is_source = static_cast<Session&>(*client).source != nullptr;  // it can wait
    if (client.get() != &caller && !client->closing() && !is_source) client->on_readable();
  }
  // Part of the caller's reply may be written already, and what the script told others is not held
  // yet: it stays.
  const auto waits = [&](ClientConn* client) {
    return client == &caller || front_.deliveries().touched(*client);
  };
  std::vector<ClientConn*>& to_flush = front_.clients().to_flush;
  const auto waiting = std::stable_partition(to_flush.begin(), to_flush.end(), std::not_fn(waits));
  const std::vector<ClientConn*> later(waiting, to_flush.end());
  to_flush.erase(waiting, to_flush.end());
  front_.flush();
  to_flush.insert(to_flush.end(), later.begin(), later.end());
  hooks_.while_busy();
  front_.clients().read_buffer = std::move(buffer);
  batch.run = batch_.run;
  batch_ = std::move(batch);
}

}  // namespace holdfast
