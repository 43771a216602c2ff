// See gathered_requests.h.
#include "gateway/commands/gathered_requests.h"

#include <utility>

#include "base/assert.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

// Takes the first requests, as many as go as one command. A node looks at the length of its replies
// only between commands, so few keys are read by one.
GatheredRequests take_joined(GatheredRequests* rest) {
  constexpr size_t kMostKeysRead = 32;
  const GatheredRequest& first = rest->front();
  size_t count = 1;
  for (size_t arguments = first.arguments; arguments > 0 && count < rest->size(); ++count) {
    HF_ASSERT((*rest)[count].command == first.command);
    arguments += (*rest)[count].arguments;
    if (!first.writes && arguments > kMostKeysRead) break;
  }
  return std::exchange(*rest, rest->subspan(count)).first(count);
}

// Each command's bytes are two lines for its name behind the header, and then its arguments.
void append_joined(GatheredRequests joined, std::string* bytes) {
  if (joined.size() == 1) return void(bytes->append(joined[0].bytes));
  size_t words = 1;
  for (const GatheredRequest& each : joined) words += each.arguments;
  bytes->append("*" + std::to_string(words) + "\r\n");
  for (const GatheredRequest& each : joined) {
    size_t from = 0;
    for (int lines = &each == joined.data() ? 1 : 3; lines > 0; --lines) {
      from = each.bytes.find('\n', from) + 1;
    }
    bytes->append(each.bytes, from);
  }
}

}  // namespace

void GatheredRequest::add(GatewaySession& session, const ClientRequest& request) {
  append_command(&bytes, request.args);
  ++count;
  if (slot < 0) slot = session.forwarder.slots_of(0, *request.command, request.args).first;
  writes = writes || request.plan->writes;
  scripts.insert(scripts.end(), request.scripts.begin(), request.scripts.end());
  if (request.plan->trait == Trait::kJoins && !is_transaction())
    arguments = request.args.size() - 1;
}

bool go_as_one_command(GatheredRequests requests) {
  return requests.size() == 1 ? !requests[0].is_transaction()
                              : requests[0].arguments > 0 && requests[0].writes;
}

Async<std::string> ask_home(GatewaySession& session, GatheredRequests requests, bool is_joint) {
  Question how{
      .slot = static_cast<SlotId>(requests[0].slot), .apart = true, .fails_fast = is_joint};
  for (const GatheredRequest& each : requests) {
    how.writes = how.writes || each.writes;
    how.runs_scripts = how.runs_scripts || each.is_script();
    how.scripts.insert(how.scripts.end(), each.scripts.begin(), each.scripts.end());
  }
  std::string bytes;
  uint32_t commands = 0;
  for (GatheredRequests rest = requests; !rest.empty();) {
    commands += rest[0].count;
    append_joined(take_joined(&rest), &bytes);
  }
  if (!go_as_one_command(requests)) {
    if (requests.size() > 1) {
      bytes += is_joint ? encode_command({"GATEWAY", "GATHERED", "JOINT"})
                        : encode_command({"GATEWAY", "GATHERED"});
      ++commands;
    }
    bytes = encode_command({"MULTI"}) + bytes + encode_command({"EXEC"});
    how.preludes = commands + 1;
  }
  if (how.writes) session.forwarder.wrote_everywhere();
  return session.ask(std::move(bytes), std::move(how));
}

// Nothing more is asked for a client that is behind with reading.
void answer_gathered(GatewaySession& session, const GatheredRequest& request,
                     std::string_view reply, Duration took) {
  session.replies.answer([&](ReplyWriter& to) {
    for (uint32_t i = 0; request.lacks_preludes && i <= request.count; ++i) {
      to.simple(i == 0 ? "OK" : "QUEUED");
    }
    to.output().append(reply);
  });
  session.wait_for_itself();
  ServerStats& stats = session.front.stats();
  if (request.lacks_preludes) stats.commands_processed += request.count + 1;
  stats.calls.ran(*request.command, took);
  if (!reply.starts_with('-')) return;
  ++stats.calls.of(*request.command).failed;
  stats.calls.count_error(error_code(error_in(reply)));
}

void cut_reply(GatheredRequests requests, std::string_view reply,
               const std::function<void(const GatheredRequest&, std::string_view)>& take) {
  if (requests.size() == 1 || !reply.starts_with('*')) {
    for (const GatheredRequest& each : requests) take(each, reply);
    return;
  }
  const auto elements_of = [](std::string_view array) {
    return ReplyCursor(array.substr(array.find('\n') + 1));
  };
  const auto take_array = [](ReplyCursor& elements, size_t count) {
    std::string array = "*" + std::to_string(count) + "\r\n";
    for (size_t i = 0; i < count; ++i) array += elements.next_whole();
    return array;
  };
  ReplyCursor replies = elements_of(reply);
  for (GatheredRequests rest = requests; !rest.empty();) {
    const GatheredRequests joined = take_joined(&rest);
    if (joined[0].is_transaction()) {
      take(joined[0], take_array(replies, joined[0].count));
      continue;
    }
    const std::string_view whole = replies.next_whole();
    ReplyCursor values = elements_of(whole);
    for (const GatheredRequest& each : joined) {
      const bool is_part = joined.size() > 1 && whole.starts_with('*');
      take(each, is_part ? take_array(values, each.arguments) : whole);
    }
  }
}

}  // namespace holdfast
