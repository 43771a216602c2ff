// See largest_clients.h.
#include "resp/largest_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <vector>

#include "resp/client_conn.h"
#include "resp/client_line.h"

namespace holdfast {

std::optional<Problem> largest_clients(std::initializer_list<const Clients*> all, uint64_t limit,
                                       uint64_t used_bytes, bool holds_back) {
  constexpr uint64_t kHarmlessBytes = 24 << 20;
  constexpr size_t kNamed = 3;
  const uint64_t bound = limit + limit / 5 + kHarmlessBytes;
  if (limit == 0 || (used_bytes <= bound && !holds_back)) return std::nullopt;
  std::vector<ClientFacts> large;
  uint64_t sum = 0;
  for (const Clients* clients : all) {
    if (clients == nullptr) continue;
    for (const auto& [id, client] : clients->all()) {
      ClientFacts facts = client->facts();
      if (facts.memory < 2 * Clients::kReadBufferBytes || facts.type == ClientClass::kReplica)
        continue;
      sum += facts.memory;
      large.push_back(std::move(facts));
    }
  }
  if (large.empty() || (!holds_back && 2 * sum < used_bytes - limit)) return std::nullopt;
  std::ranges::sort(large, std::greater(), &ClientFacts::memory);
  std::string text = fmt::format("requests and unread replies take {} MB beside the data{}",
                                 sum >> 20, holds_back ? ", so large replies wait" : "");
  for (size_t i = 0; i < std::min(kNamed, large.size()); ++i) {
    text +=
        fmt::format("{} {} has {:.1f} MB ({})", i == 0 ? ":" : ",", large[i].address->to_string(),
                    double(large[i].memory) / (1 << 20), large[i].command);
  }
  return Problem{"client-memory", std::move(text)};
}

}  // namespace holdfast
