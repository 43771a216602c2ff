// Remedies: what an operator can do about each problem, for `holdfast status` and the dashboard.
// scripts/error_pages.py checks that the manual gives the same advice.
#pragma once

#include <string>
#include <string_view>

#include "base/problem.h"

namespace holdfast {

// One or two sentences, and general advice for a problem that is unknown. The name decides, and the
// text only chooses among the causes of one name. A problem without a name is recognized by its
// text.
std::string_view remedy_for(const Problem& problem);
// Its name without digits and without its shard, such as "member node ". Empty if it is unknown.
std::string problem_kind(const Problem& problem);

}  // namespace holdfast
