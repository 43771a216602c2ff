// A reply as `holdfast cli` prints it, in the two forms that users of redis-cli know. Pure.
#pragma once

#include <string>
#include <vector>

#include "resp/protocol/resp_client.h"

namespace holdfast {

// For people: with types, quotes and numbered elements. Ends in a newline.
std::string formatted_reply(const RespValue& reply);
// For programs: only the bytes, an element to a line. Ends in a newline.
std::string raw_reply(const RespValue& reply);
// Whether the command answers with a report, such as INFO, which quotes would make unreadable.
bool answers_with_report(const std::vector<std::string>& words);

}  // namespace holdfast
