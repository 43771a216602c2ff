// Session: writes that a gateway numbered (TAG): each is carried out once, however often it comes,
// and answered as it was the first time. What is remembered, and for how long: store/outcomes.h.
//
// Whatever a numbered write does is remembered, nothing and errors included: was it carried out a
// second time because it had changed nothing, it could come after later ones of the same client.
#include "base/mutant.h"
#include "base/text/parse_number.h"
#include "server/server.h"

namespace holdfast {
namespace {

constexpr std::string_view kForgotten =
    "UNKNOWN this write was carried out before, or may have been; what it answered is not known";

// Within a script that asked for what is not here; it may run elsewhere.
bool tells_to_go_elsewhere(std::string_view reply) {
  return reply.starts_with("-MOVED ") || reply.starts_with("-CLUSTERDOWN ");
}

// That the write was carried out, and what it answered: the output from `reply_start` on.
void remember(Shard& shard, const WriteTag& tag, const Output& output, uint64_t reply_start) {
  // A change is never logged without its number, whatever has happened since it was admitted.
  const bool changed = shard.has_emitted() && !mutant(Mutant::kScriptUnnumbered);
  if (shard.failed() || !(changed || shard.accepts_writes())) return;
  const uint64_t size = output.position() - reply_start;
  std::string reply;
  Remembered remembered{tag, size <= Remembered::kMaxReplyBytes, {}};
  if (remembered.has_reply) {
    output.copy_from(reply_start, &reply);
    if (!changed && tells_to_go_elsewhere(reply)) return;
    remembered.reply = reply;
  }
  shard.emit(Effect::remember(remembered.encode()));
}

}  // namespace

void Session::take_tag(std::span<const std::string_view> args) {
  const auto read = [&](size_t i, uint64_t* to) {
    return parse_number(args[i], to) == std::errc();
  };
  const bool numbers =
      read(1, &tag.gateway) && read(2, &tag.session) && read(3, &tag.number) && read(4, &tag.first);
  if (!numbers || !tag.given() || tag.first > tag.number) close_now("a tag that is none");
}

// True: it was carried out before, and has its answer.
bool Session::answer_again(CommandContext& context, const Route& route, const WriteTag& number) {
  // A transaction's number comes before MULTI, and is EXEC's.
  if (route.shard == nullptr || context.command.full_name == "multi") return false;
  const Outcomes::Outcome outcome = route.shard->keyspace().catalog().outcomes().find(number);
  if (outcome.found == Outcomes::Found::kNothing || mutant(Mutant::kDoAgain)) return false;
  if (in_multi) discard_transaction();
  const uint64_t start = output.position();
  if (outcome.found == Outcomes::Found::kReply) {
    output.append(outcome.reply);
  } else {
    reply.error(kForgotten);
  }
  // Its entry may not be committed yet.
  context.observe(*route.shard, outcome.seq);
  depends_on.add(context.observed());
  finish_reply(&context.command, start, context.observed());
  return true;
}

// If a copy of it waits already, the gateway has given up the connection of one of the two: that of
// the older number, or of the copy that was there first. False: it is this one.
bool Session::take_over_wait(const WriteTag& number) {
  Session* const waiting = server_.blocked_keys().numbered(number);
  if (waiting == nullptr || waiting == this) return true;
  const bool late = waiting->key_wait()->tag.number > number.number;
  (late ? *this : *waiting).close_now("its gateway asked again elsewhere");
  return !late;
}

void Session::remember_outcome(CommandContext& context, const Route& route, const WriteTag& number,
                               uint64_t reply_start) {
  if (in_multi) {  // it was MULTI
    tag = number;
  } else if (key_wait_ != nullptr && context.waits()) {
    server_.blocked_keys().set_number(*this, *key_wait_, number);
  } else if (route.shard != nullptr) {
    remember(*route.shard, number, output, reply_start);
  }
}

// A wait came to nothing: that too is said once. Within the entry that another command has begun,
// if it was that which ended the wait, or as one of its own.
void Session::remember_timeout(uint64_t reply_start) {
  const KeyWait& wait = *key_wait_;
  const bool own = !wait.shard.has_emitted();
  if (own) wait.shard.begin_command(server_.clock().wall_ms());
  remember(wait.shard, wait.tag, output, reply_start);
  if (own) wait.shard.end_own_command(wait.command.spec.name);
}

}  // namespace holdfast
