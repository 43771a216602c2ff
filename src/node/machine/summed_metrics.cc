// See summed_metrics.h.
#include "node/machine/summed_metrics.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <vector>

#include "base/text/plain_text.h"

namespace holdfast {
namespace {

// The largest value holds for a sample that has one of these in its name, or is a quantile.
constexpr std::string_view kLargestHolds[] = {"redis_up",         "redis_cluster_",
                                              "redis_number_of_", "holdfast_device_",
                                              "_ratio",           "_recent_max_",
                                              "_longest_",        "_last_seconds",
                                              "_median_",         "_p99_",
                                              "_avg_ttl_",        "_spike_",
                                              "_timestamp_",      "_start_time_",
                                              "_system_memory_",  "_max_clients",
                                              "_maxclients",      "_enabled",
                                              "_in_progress",     "_active_defrag_",
                                              "_threads_active",  "_loading_dump_",
                                              "_revision",        "_gateway_nodes",
                                              "_slowlog_last_",   "_last_slow_",
                                              "_slave_priority",  "_recovery_seconds",
                                              "_certificate_",    "_pubsub_patterns",
                                              "_second_repl_",    "holdfast_moves",
                                              "holdfast_notice"};
constexpr std::string_view kLeastHolds[] = {"_status",      "_all_slots",     "_log_trusted",
                                            "_state_whole", "_cluster_state", "_cluster_slots_ok"};

double combined(std::string_view name, std::string_view sample, double one, double other) {
  const auto in_name = [name](std::string_view part) { return name.find(part) != name.npos; };
  if (std::ranges::any_of(kLeastHolds, in_name)) return std::min(one, other);
  const bool largest = std::ranges::any_of(kLargestHolds, in_name) || name == "holdfast_problem" ||
                       sample.find("quantile=\"") != sample.npos;
  return largest ? std::max(one, other) : one + other;
}

class MetricSums {
 public:
  void add(std::string_view page, bool of_coordinator);
  std::string text(const std::map<std::string_view, double>& given) const;

 private:
  struct Family {
    std::string_view help, type;            // whole lines
    std::vector<std::string_view> samples;  // names with their labels
  };

  std::vector<std::string_view> order_;
  std::map<std::string_view, Family> families_;
  std::map<std::string_view, double> values_;
};

void MetricSums::add(std::string_view page, bool of_coordinator) {
  constexpr std::string_view kHelp = "# HELP ";
  std::string_view name;
  Family* family = nullptr;  // null: its samples are left out
  for (const std::string_view line : lines_of(page)) {
    if (line.starts_with(kHelp)) {
      name = line.substr(kHelp.size(), line.find(' ', kHelp.size()) - kHelp.size());
      const auto [at, is_new] = families_.try_emplace(name, Family{line, {}, {}});
      if (is_new) order_.push_back(name);
      // The labels of an "_info" differ by process, and a server has only one.
      const bool adds =
          of_coordinator ? name.starts_with("holdfast_problem") : !name.ends_with("_info");
      family = is_new || adds ? &at->second : nullptr;
    } else if (family != nullptr && line.starts_with('#')) {
      family->type = line;
    } else if (const size_t blank = line.rfind(' '); family != nullptr && blank != line.npos) {
      const std::string_view sample = line.substr(0, blank);
      const double value = std::strtod(std::string(line.substr(blank)).c_str(), nullptr);
      const auto [at, is_new] = values_.try_emplace(sample, value);
      if (is_new) family->samples.push_back(sample);
      if (!is_new) at->second = combined(name, sample, at->second, value);
    }
  }
}

std::string MetricSums::text(const std::map<std::string_view, double>& given) const {
  std::string text;
  for (const std::string_view name : order_) {
    const Family& family = families_.at(name);
    text += fmt::format("{}\n{}\n", family.help, family.type);
    for (const std::string_view sample : family.samples) {
      const double value = (given.contains(sample) ? given : values_).at(sample);
      text += fmt::format("{} {:.15g}\n", sample, value);
    }
  }
  return text;
}

}  // namespace

std::string summed_metrics(std::span<const std::string> of_nodes, std::string_view of_coordinator,
                           const std::map<std::string_view, double>& given) {
  MetricSums sums;
  for (const std::string& page : of_nodes) sums.add(page, false);
  sums.add(of_coordinator, true);
  return sums.text(given);
}

}  // namespace holdfast
