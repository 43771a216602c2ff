// See hidden_password.h.
#include "resp/acl/hidden_password.h"

#include <sstream>

#include "base/text/plain_text.h"
#include "resp/acl/revoked.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

// The rules of "default" in the files. Nothing if they do not name that user.
std::optional<std::string> default_rules_in(const Options& options, std::string_view acl_file) {
  std::string text = plain_text(acl_file);
  for (const std::string& user : options.users) text += "\nuser " + user;
  for (const std::string_view line : lines_of(text)) {
    std::istringstream words{std::string(line)};
    std::string keyword, name, rules;
    words >> keyword >> name;
    std::getline(words, rules);
    if (equals_ignoring_case(keyword, "user") && name == "default") return rules;
  }
  return std::nullopt;
}

// A user that is off lets nobody in, so no other password takes the place of this one. A user of
// the files that has no password gets this one.
bool rules_hide(const std::string& rules, const std::string& password, bool of_files) {
  const std::string plain = ">" + password, hashed = "#" + password_hash(password);
  bool on = false, has_it = false;
  std::istringstream words(rules);
  for (std::string rule; words >> rule;) {
    const std::string word = lower_case(rule);
    if (word == "on" || word == "off" || word == "reset") on = word == "on";
    if (word == "nopass" || word == "resetpass" || word == "reset") {
      has_it = of_files && word == "nopass";
    }
    if (rule == plain || rule == hashed) has_it = true;
  }
  return on && !has_it;
}

}  // namespace

std::optional<std::string> password_hidden_by_files(const Options& options,
                                                    std::string_view acl_file) {
  if (options.resp_password.empty() || options.mode == Mode::kGateway) return std::nullopt;
  const std::optional<std::string> rules = default_rules_in(options, acl_file);
  if (!rules || !rules_hide(*rules, options.resp_password, true)) return std::nullopt;
  return "resp.password has no effect: the line 'user default' does not have it; add it there";
}

std::optional<Problem> password_hidden_by_shared(const Options& options,
                                                 const SharedState& shared) {
  const auto user = shared.users.find("default");
  if (user == shared.users.end() || !options.resp_shared_users || options.resp_password.empty()) {
    return std::nullopt;
  }
  if (!options.resp_acl_file.empty() || default_rules_in(options, {})) return std::nullopt;
  if (!revoked_hashes(shared, "default").empty()) return std::nullopt;
  if (!rules_hide(user->second, options.resp_password, false)) return std::nullopt;
  return Problem{"password",
                 "resp.password has no effect, because the user default is shared without it"};
}

}  // namespace holdfast
