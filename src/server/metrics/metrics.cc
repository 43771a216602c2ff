// See metrics.h. The exporter's names: github.com/oliver006/redis_exporter, exporter/exporter.go.
#include "server/metrics/metrics.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/text/plain_text.h"
#include "server/metrics/memory_report.h"

namespace holdfast {
namespace {

constexpr std::string_view kKindNames[] = {"gauge", "counter", "histogram", "summary"};

// Appends each label and a comma. Values may be any bytes that a user chose, but the format is
// UTF-8, and Prometheus drops the whole page for one wrong byte.
void append_labels(std::string* out, const MetricSheet::Labels& labels) {
  for (auto [name, rest] : labels) {
    out->append(name).append("=\"");
    while (!rest.empty()) {
      const size_t size = utf8_length(rest);
      if (size == 0) {
        *out += fmt::format("\\\\x{:02x}", static_cast<uint8_t>(rest[0]));
      } else if (rest[0] == '"' || rest[0] == '\\') {
        out->append("\\").push_back(rest[0]);
      } else if (rest[0] == '\n') {
        out->append("\\n");
      } else {
        out->append(rest.substr(0, size));
      }
      rest.remove_prefix(std::max<size_t>(1, size));
    }
    out->append("\",");
  }
}

// Prometheus wants the names of counters, and no others, to end in "_total". Some of
// redis_exporter's names break that rule.
std::string_view type_of(const Metric& metric) {
  const bool fits = (metric.kind == MetricKind::kCounter) == metric.name.ends_with("_total");
  return fits ? kKindNames[size_t(metric.kind)] : "untyped";
}

}  // namespace

MetricValue::MetricValue(double number) : info(fmt::format("{}", number)) {}

MetricValue MetricValue::fixed(double number, int digits) {
  return fmt::format("{:.{}f}", number, digits);
}

MetricValue MetricValue::scaled(int64_t number, double scale) {
  MetricValue value = number;
  value.sample = fmt::format("{:.9g}", double(number) * scale);
  return value;
}

MetricValue MetricValue::word(bool good, std::string_view yes, std::string_view no) {
  MetricValue value = good ? yes : no;
  value.sample = good ? "1" : "0";
  return value;
}

bool MetricSheet::wants(std::string_view title, Part part) const {
  if (!is_info()) return true;
  if (asked_.empty()) return part != Part::kAll;
  return std::ranges::any_of(asked_, [&](std::string_view name) {
    if (equals_ignoring_case(name, "everything")) return true;
    if (equals_ignoring_case(name, "all")) return part != Part::kDefaultButNotAll;
    if (equals_ignoring_case(name, "default")) return part != Part::kAll;
    return equals_ignoring_case(name, title);
  });
}

bool MetricSheet::section(std::string_view title, Part part) {
  if (!wants(title, part)) return false;
  section_ = title;
  if (is_info()) info_.append(info_.empty() ? "# " : "\r\n# ").append(title).append("\r\n");
  return true;
}

void MetricSheet::line(std::string_view info_name, const MetricValue& value) {
  const bool in_row = !row_prefix_.empty();
  if (is_info()) {
    info_.append(info_name).append(in_row ? "=" : ":").append(value.info);
    info_.append(in_row ? "," : "\r\n");
  } else if (!in_row) {
    values_.emplace(info_name, value.info);
  }
}

void MetricSheet::add(MetricKind kind, std::string_view info_name, std::string_view name,
                      const MetricValue& value, std::string_view help, const Labels& labels) {
  if (!info_name.empty()) line(info_name, value);
  if (is_info()) return;
  Metric& metric = define(kind, info_name, name, help);
  if (!name.empty())
    add_sample(metric, "", labels, value.sample.empty() ? value.info : value.sample);
}

void MetricSheet::bytes(std::string_view info_name, std::string_view name, uint64_t value,
                        std::string_view help) {
  gauge(info_name, name, value, help);
  line(std::string(info_name) + "_human", human_bytes(value));
}

void MetricSheet::zero(std::string_view info_name, std::string_view name, MetricKind kind) {
  add(kind, info_name, name, 0, "Always 0; present for tools that expect Redis.");
}

void MetricSheet::histogram(std::string_view name, const Histogram& nanoseconds,
                            std::string_view help, Labels labels) {
  constexpr int64_t kBoundsUs[] = {50,     100,    200,    500,     1'000,   2'000,   5'000,
                                   10'000, 20'000, 50'000, 100'000, 200'000, 500'000, 1'000'000};
  Metric& metric = define(MetricKind::kHistogram, "", name, help);
  const auto bucket = [&](const std::string& bound, uint64_t count) {
    labels.emplace_back("le", bound);
    add_sample(metric, "_bucket", labels, std::to_string(count));
    labels.pop_back();
  };
  for (const int64_t us : kBoundsUs) {
    bucket(fmt::format("{}", double(us) / 1e6), nanoseconds.count_at_most(uint64_t(us) * 1000));
  }
  bucket("+Inf", nanoseconds.count());
  add_sample(metric, "_sum", labels, fmt::format("{}", double(nanoseconds.sum()) / 1e9));
  add_sample(metric, "_count", labels, std::to_string(nanoseconds.count()));
}

void MetricSheet::begin_row(std::string_view prefix, std::string_view which, const Labels& labels) {
  row_prefix_ = prefix;
  if (!is_info()) return append_labels(&row_labels_, labels);
  info_.append(prefix).append(which).append(":");
}

void MetricSheet::end_row() {
  row_prefix_ = {};
  row_labels_.clear();
  if (is_info()) info_.replace(info_.size() - 1, 1, "\r\n");  // the comma after the last part
}

Metric& MetricSheet::find_or_add(std::string_view name) {
  const auto found = std::ranges::find(metrics_.rbegin(), metrics_.rend(), name, &Metric::name);
  return name.empty() || found == metrics_.rend() ? metrics_.emplace_back(Metric{name}) : *found;
}

Metric& MetricSheet::define(MetricKind kind, std::string_view info_name, std::string_view name,
                            std::string_view help) {
  Metric& metric = find_or_add(name);
  if (metric.help.empty()) {
    metric = {name, std::string(info_name), section_, kind, help};
    if (!row_prefix_.empty()) {
      const std::string part = kind == MetricKind::kSummary ? "" : "." + metric.info_name;
      metric.info_name = fmt::format("{}*{}", row_prefix_, part);
    }
  }
  HF_ASSERT(metric.kind == kind && metric.help == help);  // two figures must not share a name
  return metric;
}

void MetricSheet::add_sample(Metric& metric, std::string_view suffix, const Labels& labels,
                             std::string_view value) {
  std::string& out = metric.samples;
  out.append(metric.name).append(suffix);
  if (!row_labels_.empty() || !labels.empty()) {
    append_labels(&out.append("{").append(row_labels_), labels);
    out.back() = '}';
  }
  out.append(" ").append(value).append("\n");
}

std::string MetricSheet::text() const {
  std::string text = info_;
  std::string_view section;
  for (const Metric& metric : metrics_) {
    if (form_ == Form::kReference) {
      if (std::exchange(section, metric.section) != metric.section) {
        text += fmt::format("# {}\n", section);
      }
      const bool both = !metric.info_name.empty() && !metric.name.empty();
      text += fmt::format(
          "{}: {}, {}{}{}\n", metric.info_name.empty() ? metric.name : metric.info_name,
          kKindNames[size_t(metric.kind)], both ? metric.name : "", both ? ", " : "", metric.help);
    } else if (!metric.samples.empty()) {
      text += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n{3}", metric.name, metric.help,
                          type_of(metric), metric.samples);
    }
  }
  return text;
}

std::vector<std::pair<std::string_view, std::string_view>> info_fields(std::string_view info) {
  std::vector<std::pair<std::string_view, std::string_view>> fields;
  for (std::string_view line : lines_of(info)) {
    if (line.ends_with('\r')) line.remove_suffix(1);
    const size_t colon = line.find(':');
    if (line.starts_with('#') || colon == std::string_view::npos) continue;
    fields.emplace_back(line.substr(0, colon), line.substr(colon + 1));
  }
  return fields;
}

}  // namespace holdfast
