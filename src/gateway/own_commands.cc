// What a gateway answers in its own way, or has to add to the handler that it shares with servers.
#include "gateway/gateway.h"
#include "resp/protocol/errors.h"
#include "store/object.h"

namespace holdfast::here {

void select(GatewaySession& session, CommandArgs args) {
  int64_t db;
  if (!parse_int64(args[1], &db)) return session.answer_error(errors::kNotInteger);
  if (db < 0 || db > INT32_MAX) return session.answer_error(errors::kDbIndex);
  session.select(static_cast<int>(db));
}

void hello(GatewaySession& session, CommandArgs args) {
  const int before = session.protocol();
  session.run_here(args);
  if (session.protocol() != before) session.protocol_changed();
}

void monitor(GatewaySession& session, CommandArgs args) {
  if (!session.permitted(*session.last_command, args) || !session.apply_here(args)) return;
  session.confirm_when_listening();
}

// Reads always go to primaries.
void nothing(GatewaySession& session, CommandArgs) { session.answer_ok(); }

void role(GatewaySession& session, CommandArgs) {
  session.answer([](ReplyWriter& reply) {
    reply.array(3);
    reply.bulk("master");
    reply.integer(0);
    reply.array(0);
  });
}

void client_tracking(GatewaySession& session, CommandArgs args) { session.change_tracking(args); }

void config_resetstat(GatewaySession& session, CommandArgs args) {
  session.gateway().context().stats = {};
  session.run_here(args);
}

}  // namespace holdfast::here
