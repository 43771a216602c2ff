// See gateway_link.h.
//
// Whatever a numbered write does is remembered, nothing and errors included: was it carried out a
// second time because it had changed nothing, it could come after later ones of the same client.
// A lone write cannot, so it is remembered only if it has changed something. Workers that poll
// empty queues thus write nothing to the log.
//
// A script that has only read leaves a Receipt in place of a long reply. Its retry runs again, but
// may not write, and is answered only if the reply cannot show a later write of its client.
//
// Any user may send TAG, because a gateway logs in as its clients do. So a number proves nothing,
// and counts only for the user that has sent it. This file has that rule and its exceptions.
#include "server/gateways/gateway_link.h"

#include "base/assert.h"
#include "base/mutant.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "resp/protocol/refusals.h"
#include "server/cross_shard/cross_shard.h"
#include "server/server.h"

namespace holdfast {
namespace {

constexpr std::string_view kForgotten =
    "UNKNOWN this write was carried out before, or may have been; what it answered is not known";
constexpr std::string_view kUnsettled =
    "TRYAGAIN A shard has yet to confirm its part of these requests";

// It is stored as an error, which is what a node of an older release answers the retry with.
struct Receipt {
  static constexpr std::string_view kHead = "-UNKNOWN read ";
  static constexpr size_t kDigits = 16;

  uint64_t digest = 0;      // of the reply
  uint64_t last_write = 0;  // the client's newest number before it that has no receipt

  std::string encode() const {
    return std::string(kHead) + hex16(digest) + hex16(last_write) + "\r\n";
  }
  static std::optional<Receipt> parse(std::string_view reply) {
    if (reply.size() != kHead.size() + 2 * kDigits + 2 || !reply.starts_with(kHead)) return {};
    const auto take = [reply](size_t place, uint64_t* into) {
      const std::string_view digits = reply.substr(kHead.size() + place * kDigits, kDigits);
      return parse_number(digits, into, 16) == std::errc();
    };
    Receipt receipt;
    if (!take(0, &receipt.digest) || !take(1, &receipt.last_write)) return {};
    return receipt;
  }
};

// The newest number of the tag's client that may have changed something.
uint64_t last_write_of(const Outcomes& outcomes, const WriteTag& tag) {
  const Outcomes::Newest newest = outcomes.newest(tag);
  const std::optional<Receipt> receipt = Receipt::parse(newest.reply);
  return receipt ? receipt->last_write : newest.number;
}

// A gateway's own login has this administrative right, which it needs to act for other users.
bool acts_for_others(const FrontClient& client) {
  static constexpr std::string_view kWords[] = {"ACL", "DRYRUN", "default", "PING"};
  const Command& command = *client.clients().commands().find(kWords[0])->called(kWords);
  return client.front.access().check(client, command, kWords).allowed();
}

// A gateway sends this under its own login, in place of a lost EXEC (Delivery::ask_outcome).
bool asks_for_outcome(const CommandContext& c) {
  return c.argc() == 3 && c.args[2] == "never" && c.command.spec.name == "expire";
}

// Whether the outcome has to count for other users too. The failure of a question keeps a late EXEC
// from running, and SHARE may be repeated under a login that its first copy has made possible.
bool is_gateways_business(const CommandContext& c) {
  return c.command.has(kOnShared) || (asks_for_outcome(c) && acts_for_others(c.client));
}

// The question does not say whose EXEC it was. A reply counts only if no other user has stored one,
// and its user could have watched the key.
Outcomes::Outcome outcome_of_exec(const CommandContext& c, const Outcomes& outcomes,
                                  const WriteTag& number) {
  const std::vector<Outcomes::Outcome> all = outcomes.find_of_all_users(number);
  if (all.empty()) return {};
  if (all.size() == 1 && acts_for_others(c.client)) {
    for (const auto& [name, user] : c.server.front().access().acl().users()) {
      if (user->id() == all[0].user && user->check_key(c.args[1], kKeyRO, c.client.settings.db))
        return all[0];
    }
  }
  return {Outcomes::Found::kForgotten, 0, {}};
}

// Returns what became of the write, as far as the client may know it.
Outcomes::Outcome stored_outcome(const CommandContext& c, Shard& shard, const WriteTag& number) {
  const Outcomes& outcomes = shard.keyspace().catalog().outcomes();
  Outcomes::Outcome outcome = outcomes.find(number);
  if (outcome.found == Outcomes::Found::kNothing) {
    return asks_for_outcome(c) ? outcome_of_exec(c, outcomes, number) : outcome;
  }
  const bool may_see =
      outcome.user == number.user || c.command.has(kOnShared) || acts_for_others(c.client);
  if (!may_see) outcome.found = Outcomes::Found::kForgotten;
  return outcome;
}

// Shortens the reply at the end of `value`, if it has large values that the command has read.
void quote_values(const CommandContext& c, const Route& route, const WriteTag& tag,
                  size_t reply_bytes, std::string& value) {
  if (!c.origin.quotable.is_on() || tag.user == WriteTag::kNoUser) return;
  // A retry follows its slot, so the values must move with that.
  std::optional<SlotId> slot;
  if (c.server.shards().in_cluster()) slot = static_cast<SlotId>(route.slot);
  const std::string_view reply = std::string_view(value).substr(value.size() - reply_bytes);
  const auto quoting = c.origin.quotable.quote(reply, route.shard->keyspace(), slot);
  if (!quoting) return;
  value.clear();
  Remembered{.tag = tag, .has_reply = true, .reply = *quoting, .quotes = true}.encode(&value);
}

// That the write was carried out, and what it answered: the output from `reply_start` on.
// `value` is an empty string to work in. `ran` is null if no command has made the reply.
void remember(const Route& route, const CommandContext* ran, const WriteTag& tag,
              const Output& output, uint64_t reply_start, std::string& value,
              bool has_only_read = false) {
  Shard& shard = *route.shard;
  HF_ASSERT(tag.user != WriteTag::kNoLogin && tag.gateway != WriteTag::kFollower);
  // A change is never logged without its number, whatever has happened since it was admitted.
  const bool changed = shard.has_emitted() && !mutant(Mutant::kScriptUnnumbered);
  if (shard.failed() || !(changed || shard.accepts_writes())) return;
  const uint64_t size = output.position() - reply_start;
  const Remembered remembered{tag, size <= Remembered::most_reply_bytes(tag), {}};
  remembered.encode(&value);
  if (remembered.has_reply) output.copy_from(reply_start, &value);  // The reply is its last part.
  if (remembered.has_reply && size > QuotableKeys::kLeastValueBytes && ran != nullptr) {
    quote_values(*ran, route, tag, size, value);
    if (has_only_read && value.size() > Remembered::kMaxReplyBytes) {
      value.clear();
      output.copy_from(reply_start, &value);
      const std::string receipt =
          Receipt{hash_of(value, 0), last_write_of(shard.keyspace().catalog().outcomes(), tag)}
              .encode();
      value.clear();
      Remembered{tag, true, receipt}.encode(&value);
    }
  }
  shard.emit(Effect::remember(value));
}

// Whether this write of the client, or a later one, may have run.
bool may_have_run(Shard* shard, const WriteTag& write) {
  return shard == nullptr ||
         shard->keyspace().catalog().outcomes().newest(write).number >= write.number;
}

}  // namespace

GatewayLink& GatewayLink::of(Session& session, Server& server) {
  if (!session.of_gateway()) {
    session.gateway = std::make_shared<GatewayLink>(session, server);
    session.conn().set_keepalive(Multiplexer::kKeepaliveS);
  }
  return *session.gateway;
}

void GatewayLink::mark_as_run(uint64_t reply_start, bool is_stored) {
  if (mutant(Mutant::kRetryByText)) return;
  std::string said;
  session_.output.copy_from(reply_start, &said);
  if (!said.starts_with('-')) return;
  // A gateway overlooks a second "-", with which a script's own text may begin.
  const std::string_view error = std::string_view(said).substr(said.starts_with("--") ? 2 : 1);
  if (error.starts_with(errors::kUndone)) return;
  if (!addresses_gateway(error) && !(is_stored && refused_this_time(error))) return;
  session_.output.rewind(reply_start);
  session_.output.append(said.insert(1, kRan));
}

std::string GatewayLink::watcher_name(const WriteTag& number) {
  return hex16(number.gateway) + ":" + std::to_string(number.session) + ":" + hex16(number.user);
}

bool GatewayLink::is_first_run(CommandContext& context, const Route& route,
                               const WriteTag& number) {
  const bool looks_up =
      session_.request.over_shards == nullptr || !mutant(Mutant::kLookUpNumberEarly);  // T7
  if (looks_up && answer_again(context, route, number)) return false;
  session_.quotable.begin();
  Session* const waiting =
      context.command.has(kBlocking) ? server_.blocked_keys().numbered(number) : nullptr;
  if (waiting == nullptr || waiting == &session_) return true;
  // The gateway has given up the connection of the older number, or of the copy that came first.
  const bool late = waiting->key_wait()->tag.number > number.number;
  (late ? session_ : *waiting).close_now("its gateway asked again elsewhere");
  return !late;
}

// True: the command is answered without running, because its numbered write has run already.
bool GatewayLink::answer_again(CommandContext& context, const Route& route,
                               const WriteTag& number) {
  // A transaction's number comes before MULTI, and is EXEC's.
  if (context.command.full_name == "multi") return false;
  if (session_.request.guards) {
    if (!may_have_run(route.shard, number)) return false;
    if (session_.in_multi) session_.discard_transaction();
    session_.refuse(nullptr, kReadLost);
    return true;
  }
  if (route.shard == nullptr) return false;
  Outcomes::Outcome outcome = stored_outcome(context, *route.shard, number);
  if (outcome.found == Outcomes::Found::kNothing || mutant(Mutant::kDoAgain)) return false;
  if (repeats_unsettled_batch(*route.shard, outcome.seq)) {
    session_.refuse(&context.command, kUnsettled);  // The refusal of a retry proves nothing.
    return true;
  }
  if (session_.in_multi) session_.discard_transaction();
  context.observe(*route.shard, outcome.seq);  // Its entry may not be committed yet.
  const bool has_receipt = outcome.found == Outcomes::Found::kReply && !outcome.quotes &&
                           context.command.has(kNoMandatoryKeys) && Receipt::parse(outcome.reply);
  session_.request.rereads = has_receipt && !route.spans;
  if (session_.request.rereads) return false;
  std::optional<std::string> spelled_out;
  if (outcome.found == Outcomes::Found::kReply && outcome.quotes) {
    spelled_out = QuotedValues(route.shard->keyspace()).spell_out(outcome.reply);
    if (spelled_out) {
      outcome.reply = *spelled_out;
    } else {
      outcome.found = Outcomes::Found::kForgotten;
    }
  }
  const uint64_t start = session_.output.position();
  if (has_receipt) {
    session_.reply.error(kReadLost);
  } else if (outcome.found == Outcomes::Found::kReply) {
    session_.output.append(outcome.reply);
    mark_as_run(start, true);
  } else {
    session_.reply.error(kForgotten);
  }
  session_.finish_reply(context, start);
  return true;
}

// T16. A transaction whose commands were refused this time may have been a batch too.
bool GatewayLink::repeats_unsettled_batch(const Shard& shard, Seq entry) const {
  const bool is_device = server_.shards().find(shard.id()) != &shard;
  return session_.in_multi && session_.may_span_shards() && !is_device &&
         (session_.multi_refused || session_.transaction().is_gathered()) &&
         !server_.cross_shard()->home(shard).is_settled(entry);
}

// No error would be true of a batch that is decided. So if the wait fails, the client is closed,
// and its gateway asks again for as long as it retries any write.
void GatewayLink::await_settlement(const CommandContext& context, const AttemptId& attempt,
                                   uint64_t reply_start) {
  constexpr Duration kPatience = 5s;
  Shard& shard = context.shard();
  if (server_.cross_shard()->home(shard).is_settled(attempt)) return;
  // A retry follows its slot, and the next owner would not know of the decision.
  const auto slot = static_cast<SlotId>(context.slot());
  shard.locks().pin(attempt, {slot, slot});
  if (session_.closing()) return;
  HF_ASSERT(!session_.blocked());
  std::string reply;
  session_.output.copy_from(reply_start, &reply);
  session_.output.rewind(reply_start);
  auto answered = [this, attempt, reply = std::move(reply), epoch = shard.epoch(),
                   until = server_.clock().mono() + kPatience](ReplyWriter& to) {
    const Shard* home = server_.shards().find(attempt.home);
    const bool leads = home != nullptr && home->serves() && home->epoch() == epoch;
    if (leads && server_.cross_shard()->home(*home).is_settled(attempt)) {
      to.output().append(reply);
      return true;
    }
    if (!leads || server_.clock().mono() > until) {
      session_.close_now("a shard has not confirmed its part of a batch");
    }
    return false;
  };
  session_.wait_until(BlockReason::kSleep, std::move(answered));
}

void GatewayLink::remember_outcome(CommandContext& context, const Route& route,
                                   const WriteTag& number, uint64_t reply_start,
                                   bool has_only_read) {
  HF_ASSERT(!session_.request.rereads);
  if (session_.in_multi) {  // It was MULTI, and the number is that of EXEC.
    session_.request.number = number;
  } else if (session_.request.guards) {
    return session_.quotable.end();
  } else if (session_.key_wait() != nullptr && context.waits()) {
    server_.blocked_keys().set_number(session_, *session_.key_wait(), number);
  } else if (route.shard != nullptr) {
    WriteTag stored = number;
    if (is_gateways_business(context)) stored.user = WriteTag::kNoUser;
    remember(route, &context, stored, session_.output, reply_start, context.operands(),
             has_only_read);
  }
  session_.quotable.end();
}

void GatewayLink::end_run(CommandContext& context, const Route& route, const WriteTag& number,
                          uint64_t reply_start) {
  const NodeRequest& request = session_.request;
  const bool is_script = context.command.has(kNoMandatoryKeys);
  if (request.rereads) {
    HF_ASSERT(is_script && !request.nesting.took_effect);
    if (may_answer_reread(*route.shard, number, reply_start)) return;
    session_.output.rewind(reply_start);
    return session_.reply.error(kReadLost);
  }
  const bool has_ended = !session_.in_multi && !context.waits();
  const bool nests = is_script || context.command.has(kRunsQueue);
  if (!number.is_lone || !has_ended || took_effect(context) ||
      (nests && request.nesting.took_effect)) {
    remember_outcome(context, route, number, reply_start, is_script && !request.nesting.changed);
  }
}

// The new reply will do if it equals the first, or if the client has written nothing since.
bool GatewayLink::may_answer_reread(Shard& shard, const WriteTag& number,
                                    uint64_t reply_start) const {
  if (session_.request.nesting.changed) return false;
  const Outcomes& outcomes = shard.keyspace().catalog().outcomes();
  if (last_write_of(outcomes, number) < number.number) return true;
  const std::optional<Receipt> receipt = Receipt::parse(outcomes.find(number).reply);
  std::string reply;
  session_.output.copy_from(reply_start, &reply);
  return receipt && receipt->digest == hash_of(reply, 0);
}

// A wait came to nothing: that too is said once. Within the entry that another command has begun,
// if it was that which ended the wait, or as one of its own.
void GatewayLink::remember_timeout(uint64_t reply_start) {
  const KeyWait& wait = *session_.key_wait();
  if (wait.tag.is_lone) return;
  const bool own = !wait.shard.has_emitted();
  if (own) wait.shard.begin_command(server_.clock().wall_ms());
  std::string value;  // The command that has ended the wait may be using the executor's.
  remember({&wait.shard}, nullptr, wait.tag, session_.output, reply_start, value);
  if (own) wait.shard.end_own_command(wait.command.spec.name);
}

}  // namespace holdfast
