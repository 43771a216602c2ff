// Session: what CLIENT LIST shows of it.
#include "front/acl_user.h"
#include "front/client_line.h"
#include "resp/session.h"

namespace holdfast {
namespace {

std::string flags_of(const Session& session) {
  std::string flags;
  if (session.monitor) flags.push_back('O');
  if (session.in_multi()) flags.push_back('x');
  if (session.subscribed()) flags.push_back('P');
  if (session.blocked()) flags.push_back('b');
  if (session.has_transaction() && session.transaction().spoiled()) flags.push_back('d');
  if (session.tracking != nullptr) {
    flags.push_back('t');
    if (session.tracking->redirect_broken) flags.push_back('R');
    if (session.tracking->broadcast) flags.push_back('B');
  }
  if (session.closing()) flags.push_back('c');
  if (session.conn().peer().is_unix()) flags.push_back('U');
  if (session.settings.no_evict) flags.push_back('e');
  if (session.state.reads_backups) flags.push_back('r');
  if (session.settings.no_touch) flags.push_back('T');
  return flags.empty() ? "N" : flags;
}

}  // namespace

ClientFacts Session::facts() const {
  ClientFacts facts = facts_of_any(*this);
  facts.flags = flags_of(*this);
  facts.user = user->name();
  facts.db = state.db;
  facts.channels = subscription_count(SubscriptionKind::kChannel);
  facts.patterns = subscription_count(SubscriptionKind::kPattern);
  facts.shard_channels = subscription_count(SubscriptionKind::kShard);
  if (in_multi()) {
    facts.queued = static_cast<int64_t>(transaction().commands().size());
    facts.queued_bytes = transaction().argument_bytes();
  }
  facts.memory = memory();
  if (tracking != nullptr) {
    facts.redirect = static_cast<int64_t>(tracking->redirect);
  }
  return facts;
}

}  // namespace holdfast
