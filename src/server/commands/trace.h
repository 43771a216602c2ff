// TRACE, and traces as replies.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "resp/command.h"
#include "resp/facts.h"
#include "server/server.h"

namespace holdfast {

class CommandContext;

struct TracedCall {
  Shard* shard = nullptr;
  int slot = -1;  // of its keys, in a cluster
  Seq wrote = 0;  // the entry; 0: nothing
  Seq saw = 0;    // the newest that it saw or wrote there
  CallTimes times;
  std::string reply;           // encoded
  bool waited = false;         // for the commit of what it saw
  bool undone = false;         // it failed, and its writes were taken back
  AttemptId transaction = {};  // over several shards, that it ran as
  AttemptId awaited = {};      // whose lock it waited for
};
// `answered_at`: now.
void reply_trace(ReplyWriter& reply, const TracedCall& call, MonoTime answered_at);

// How a write went and when: its group and steps, as far as they are known. `write` and
// `group` may be null. `answered_at`: 0 if that is not known.
void trace_facts(ReplyWriter& reply, CountedFacts& facts, const WriteTrace* write,
                 const GroupTrace* group, MonoTime answered_at);
// "client", "client_name", "command" of who wrote.
void origin_facts(const Server& server, CountedFacts& facts, const WriteTrace& write);

// SLOWLOG TRACES [count]
void slowlog_traces_command(CommandContext& c);

}  // namespace holdfast
