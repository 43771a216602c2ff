// Copies: who has what is written here, and whom this server is a replica of, as Redis's clients
// and tools see it: for INFO, ROLE, HELLO, WAIT and WAITAOF.
//
// Backups have an entry once it is on their media. Servers that follow this one (followers.h) say
// how far they are, and from Redis 7.2 on how far their append-only file is.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resp/commit_point.h"

namespace holdfast {

class Server;

// A backup, or a server that follows this one.
struct Copy {
  std::string host;  // where clients reach it; empty: not known
  int port = 0;
  std::string_view state;  // as INFO has it
  Seq seq = 0;             // it has all entries up to there
  int64_t silent_s = -1;   // -1: it has not said anything yet
};
// The connected copies of Shards::first().
std::vector<Copy> connected_copies(Server& server);

// "HOST:PORT/STORE" for each voting member of this server's group, with spaces between them.
std::string group_members(Server& server);

// Of a server that does not lead.
struct Master {
  std::string host;
  uint16_t port = 0;
  std::string_view link;  // as ROLE has it
  uint64_t offset = 0;    // this server has everything up to there
  bool connected() const { return link == "connected"; }
};
// Nothing: this server leads, or is of no shard.
std::optional<Master> master_of(Server& server);

// How many others have that entry; `synced`: on stable media. Servers that follow and have not said
// so are asked at the end of this turn.
int64_t copies_with(Server& server, const CommitPoint& written, bool synced);

}  // namespace holdfast
