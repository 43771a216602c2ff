// Makes one /metrics page for a Machine (machine.h) of the pages of its processes.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>

namespace holdfast {

// Amounts are added up over the nodes. Of times, ratios and settings the largest holds, and of
// states the worst. The coordinator adds its problems, and what it knows of the cluster. `given`
// has the values of samples that the caller knows better.
std::string summed_metrics(std::span<const std::string> of_nodes, std::string_view of_coordinator,
                           const std::map<std::string_view, double>& given);

}  // namespace holdfast
