// What CONFIG and ACL have in common with SHARE, and with a gateway's way of running them.
#pragma once

#include <initializer_list>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "resp/acl/acl_log.h"
#include "resp/shared_state.h"
#include "server/context.h"

namespace holdfast {

// What CONFIG GET finds for these patterns.
std::map<std::string, std::string, std::less<>> config_values(
    const Options& options, const SharedState& shared, std::span<const std::string_view> patterns);
// The error of a CONFIG SET that fails at this name.
std::string setting_refusal(std::string_view name, std::string_view reason);
// Checks the CONFIG SET in `c.args`, and gives what it sets by the names of SharedState::settings.
// False, and the error is replied, if something is wrong.
bool check_config_set(CommandContext& c, SharedState::Entries* settings);

// For a command that gives a user a password. False, and the error is replied, if a node with these
// options would need cluster.secret for that.
bool may_have_password(CommandContext& c, const Options& options);

// The reply to ACL LOG.
void reply_denials(const AclLog& log, int64_t count, int64_t now_ms, ReplyWriter& reply);
// For a command that does the work of another. False, and the error is replied, unless the client's
// user may run that one too.
bool may_run(CommandContext& c, std::span<const std::string_view> args);
inline bool may_run(CommandContext& c, std::initializer_list<std::string_view> args) {
  return may_run(c, std::span(args.begin(), args.size()));
}

}  // namespace holdfast
