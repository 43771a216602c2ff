// The requests of a pipeline that are parsed together, so that their cache misses can overlap.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "resp/command.h"
#include "store/key.h"

namespace holdfast {

class Shards;

// One request of a batch, its arguments being in Batch::args.
struct ParsedRequest {
  const Command* command = nullptr;  // null: unknown
  size_t first_arg = 0;
  size_t argc = 0;
  size_t end = 0;  // offset behind the request
  KeyRef key;
  uint32_t key_index = 0;     // 0: no key was hashed ahead
  bool traced = false;        // TRACE was in front of it
  bool is_tag = false;        // the request is a TAG, as gateways write it
  bool same_command = false;  // as the request before it, not counting TAGs
  bool same_key = false;      // likewise
};

// Requests parsed ahead. One for the whole server: a batch is parsed and run without a break.
struct Batch {
  static constexpr size_t kMaxRequests = 64;

  std::vector<std::string_view> args;
  std::vector<ParsedRequest> requests;
  uint64_t run = 0;  // numbers like requests that follow one another; see Shard::begin_command

  std::span<const std::string_view> args_of(const ParsedRequest& request) const {
    return std::span(args).subspan(request.first_arg, request.argc);
  }
};

// Asks the processor for the memory that the requests will use in the client's database `db`.
void prefetch_batch(const Batch& batch, Shards& shards, int db);

// Prefetches the key of a client's single request, in passes that it shares with other clients
// (Clients::gather).
class NextKey {
 public:
  void prefetch(int pass, std::string_view input, Batch& idle, Shards& shards, int db);

 private:
  KeyRef key_;  // Its bytes may be gone.
};

}  // namespace holdfast
