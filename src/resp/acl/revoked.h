// The passwords that were revoked (SHARE ACL REVOKE). Their hashes stay in the shared state, as one
// remark for each user, so that no old file or backup makes them valid again. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "resp/shared_state.h"

namespace holdfast {

// The name of a user's remark is this and the user's name.
inline constexpr std::string_view kRevokedOf = "revoked of ";
// During a rotation, a remark of this prefix and the user's name has the new password's hash.
inline constexpr std::string_view kRotationOf = "rotation of ";

// The hash as ACL LIST shows it.
std::string password_hash(std::string_view password);
// Those of a user's rules as ACL LIST shows them, the newest last.
std::vector<std::string> hashes_in(std::string_view rules);

// The oldest comes first.
std::vector<std::string> revoked_hashes(const SharedState& state, std::string_view user);
bool is_revoked(const SharedState& state, std::string_view user, std::string_view hash);
void note_revoked(SharedState* state, std::string_view user, std::string_view hash);

}  // namespace holdfast
