// Remedies: what an operator can do about each problem, for `holdfast status` and the dashboard.
// scripts/error_pages.py checks that the manual gives the same advice.
#pragma once

#include <string_view>

namespace holdfast {

// One or two sentences, and general advice for a problem that is unknown. `problem` is the name
// or the text of a Problem. Only texts travel in INFO health, VIEW LIST and between nodes, so
// they are recognized too, with any prefix such as "node 2: ", and also those of older versions.
std::string_view remedy_for(std::string_view problem);

}  // namespace holdfast
