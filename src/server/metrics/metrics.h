// MetricSheet: collects figures, and makes one of three texts of them: INFO, /metrics (the format
// is at prometheus.io/docs/instrumenting/exposition_formats), or `holdfast reference --metrics`.
//
// Each figure is defined by a single call that gives its names, its value and its help text. To
// make the reference, these calls run without a server; shows() and each() then also let through
// the figures that a server has only at times.
#pragma once

#include <concepts>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/metrics.h"

namespace holdfast {

enum class MetricKind : uint8_t { kGauge, kCounter, kHistogram, kSummary };

struct Metric {
  // The name at /metrics, which is redis_exporter's if it has one. Empty: only INFO has the figure.
  std::string_view name;
  // Empty: only /metrics has the figure. "db*.keys" is the part "keys" of the lines "db0", "db1".
  std::string info_name = {};
  std::string_view section = {};
  MetricKind kind = MetricKind::kGauge;
  std::string_view help = {};
  std::string samples = {};  // its lines at /metrics
};

struct MetricValue {
  MetricValue(std::integral auto number) : info(std::to_string(number)) {}
  MetricValue(double number);
  MetricValue(const std::convertible_to<std::string_view> auto& text) : info(text) {}
  static MetricValue fixed(double number, int digits);
  // /metrics shows `number` times `scale`, because it counts time in seconds.
  static MetricValue scaled(int64_t number, double scale);
  // INFO shows one of the two words, /metrics 1 or 0.
  static MetricValue word(bool good, std::string_view yes, std::string_view no);

  std::string info;
  std::string sample;  // at /metrics; empty: as in INFO
};

class MetricSheet {
 public:
  static constexpr std::string_view kHttpType = "text/plain; version=0.0.4; charset=utf-8";
  enum class Form : uint8_t { kInfo, kPrometheus, kReference };
  // The least that INFO must be asked for to show a section that is not named.
  enum class Part : uint8_t { kDefault, kAll, kDefaultButNotAll };
  using Labels = std::vector<std::pair<std::string_view, std::string_view>>;

  // `asked`: INFO's arguments, which are names of sections, "default", "all" or "everything".
  explicit MetricSheet(Form form, std::vector<std::string_view> asked = {})
      : form_(form), asked_(std::move(asked)) {}

  bool is_info() const { return form_ == Form::kInfo; }
  bool wants(std::string_view title, Part part = Part::kDefault) const;
  // Begins a section and returns true if it is wanted.
  bool section(std::string_view title, Part part = Part::kDefault);
  // Whether to add figures that exist only if `present`.
  bool shows(bool present) const { return present || form_ == Form::kReference; }
  // Returns the things to add figures of: `all`, and a blank one for the reference.
  template <typename Container>
  Container each(Container all) const {
    if (form_ == Form::kReference) all.insert(all.end(), typename Container::value_type{});
    return all;
  }

  // Adds a field that only INFO has and the reference omits: a text, or a figure that is defined
  // elsewhere.
  void line(std::string_view info_name, const MetricValue& value);
  // The arguments are as in Metric. `name` and `help` must outlive the sheet.
  void add(MetricKind kind, std::string_view info_name, std::string_view name,
           const MetricValue& value, std::string_view help, const Labels& labels = {});
  void gauge(std::string_view info_name, std::string_view name, const MetricValue& value,
             std::string_view help, const Labels& labels = {}) {
    add(MetricKind::kGauge, info_name, name, value, help, labels);
  }
  void counter(std::string_view info_name, std::string_view name, const MetricValue& value,
               std::string_view help) {
    add(MetricKind::kCounter, info_name, name, value, help);
  }
  // Adds a gauge that INFO repeats in a form for people.
  void bytes(std::string_view info_name, std::string_view name, uint64_t value,
             std::string_view help);
  // Adds a figure of Redis for something that does not exist here.
  void zero(std::string_view info_name, std::string_view name = {},
            MetricKind kind = MetricKind::kGauge);
  void histogram(std::string_view name, const Histogram& nanoseconds, std::string_view help,
                 Labels labels = {});

  // Figures between these calls are about one thing of several. INFO shows them as the parts of one
  // line ("db0:keys=1,expires=0"), /metrics with these labels.
  void begin_row(std::string_view prefix, std::string_view which, const Labels& labels);
  void end_row();
  // /metrics lists its metrics in the order in which they are added. This reserves the next place.
  void keep_place(std::string_view name) { find_or_add(name); }

  // The value of a field that was added outside of a row, or "". REQUIRES: the form is not kInfo.
  std::string_view value_of(std::string_view info_name) { return values_[std::string(info_name)]; }
  const std::vector<Metric>& metrics() const { return metrics_; }
  std::string text() const;

 private:
  Metric& find_or_add(std::string_view name);
  Metric& define(MetricKind kind, std::string_view info_name, std::string_view name,
                 std::string_view help);
  void add_sample(Metric& metric, std::string_view suffix, const Labels& labels,
                  std::string_view value);

  const Form form_;
  const std::vector<std::string_view> asked_;
  std::string_view section_;
  std::string_view row_prefix_;  // empty outside of a row
  std::string row_labels_;
  std::string info_;  // the text of kInfo; the other forms have the two members below
  std::vector<Metric> metrics_;
  std::map<std::string, std::string> values_;
};

// The names and values in the INFO text of another process.
std::vector<std::pair<std::string_view, std::string_view>> info_fields(std::string_view info);

}  // namespace holdfast
