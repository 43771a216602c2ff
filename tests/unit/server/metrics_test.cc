// /metrics: the text that Prometheus reads, and the reference of all figures.
#include "server/metrics/metrics.h"

#include <doctest/doctest.h>

#include <set>
#include <sstream>
#include <string>

#include "gateway/gateway_info.h"
#include "server/all_commands.h"
#include "server/copies.h"
#include "server/metrics/info_sections.h"
#include "server/metrics/info_text.h"
#include "server/metrics/server_metrics.h"
#include "tests/support/command_fixture.h"

namespace holdfast::metrics_test {
namespace {

bool has_line(const std::string& text, const std::string& line) {
  return ("\n" + text).find("\n" + line + "\n") != std::string::npos;
}

constexpr auto kPrometheus = MetricSheet::Form::kPrometheus;

}  // namespace

TEST_CASE("metrics: names are there once, and such as Prometheus takes") {
  std::set<std::string_view> names;
  const MetricSheet reference = metrics_reference();
  for (const Metric& metric : reference.metrics()) {
    if (metric.name.empty()) continue;
    CAPTURE(metric.name);
    CHECK(names.insert(metric.name).second);
    CHECK(metric.name.find_first_not_of("abcdefghijklmnopqrstuvwxyz_0123456789") ==
          std::string::npos);
    const bool own = metric.name.starts_with("holdfast_");
    CHECK((own || metric.name.starts_with("redis_")));
    if (own) CHECK((metric.kind == MetricKind::kCounter) == metric.name.ends_with("_total"));
  }
}

TEST_CASE("metrics: what INFO says, in the form of Prometheus") {
  CallStats calls(all_commands());
  const std::vector<std::string_view> words = {"config", "get", "x"};
  calls.of(*all_commands().find("config")->called(words)) = {2, 30'000, 0, 1, nullptr};
  calls.ran(*all_commands().find("get"), 4015ns);
  MetricSheet sheet(kPrometheus);
  sheet.bytes("used_memory", "redis_memory_used_bytes", 5, "Help.");
  sheet.gauge("status", "redis_aof_last_write_status", MetricValue::word(false, "ok", "err"),
              "Help.");
  sheet.gauge("recovery_ms", "holdfast_recovery_seconds", MetricValue::scaled(1500, 1e-3), "Help.");
  usage_sections({}, calls, sheet);
  database_row("0", 3, 1, 2500, sheet);
  const std::string text = sheet.text();
  CHECK(has_line(text, "# TYPE redis_memory_used_bytes gauge"));
  CHECK(has_line(text, "redis_memory_used_bytes 5"));
  CHECK(has_line(text, "redis_aof_last_write_status 0"));
  CHECK(has_line(text, "holdfast_recovery_seconds 1.5"));
  CHECK(has_line(text, "# TYPE redis_commands_total counter"));
  CHECK(has_line(text, "redis_commands_total{cmd=\"config|get\"} 2"));
  CHECK(has_line(text, "redis_commands_duration_seconds_total{cmd=\"config|get\"} 3e-05"));
  CHECK(has_line(text, "redis_commands_failed_calls_total{cmd=\"config|get\"} 1"));
  CHECK(has_line(text, "redis_latency_percentiles_usec{cmd=\"get\",quantile=\"99.9\"} 4.015"));
  CHECK(has_line(text, "redis_db_keys{db=\"db0\"} 3"));
  CHECK(has_line(text, "redis_db_avg_ttl_seconds{db=\"db0\"} 2.5"));
  CHECK(text.find("human") == std::string::npos);
}

TEST_CASE("metrics: members of a group have labels") {
  MetricSheet of_primary(kPrometheus);
  copy_figures({{.host = "::1", .port = 7, .state = "online", .seq = 9}}, of_primary);
  const std::string primary = of_primary.text();
  CHECK(has_line(primary,
                 "redis_connected_slave_offset_bytes{slave_ip=\"::1\",slave_port=\"7\","
                 "slave_state=\"online\"} 9"));
  CommandFixture f;
  MetricSheet of_backup(kPrometheus);
  of_backup.line("role", "slave");
  master_figures(FigureSource::of(f.server()), {"h", 6, "connected", 5}, nullptr, of_backup);
  instance_metrics(0, of_backup);
  const std::string backup = of_backup.text();
  CHECK(has_line(backup, "redis_connected_slaves 0"));
  CHECK(has_line(backup, "redis_master_link_up{master_host=\"h\",master_port=\"6\"} 1"));
  CHECK(has_line(backup, "redis_slave_repl_offset{master_host=\"h\",master_port=\"6\"} 5"));
  CHECK(
      has_line(backup, "redis_slave_info{master_host=\"h\",master_port=\"6\",read_only=\"1\"} 1"));
}

TEST_CASE("metrics: text of users stays text") {
  CallStats calls(all_commands());
  calls.count_error("a\"\\:=,\xff\xc3\xa9");
  MetricSheet sheet(kPrometheus);
  usage_sections({}, calls, sheet);
  CHECK(has_line(sheet.text(), "redis_errors_total{err=\"a\\\"\\\\:=,\\\\xff\xc3\xa9\"} 1"));
}

TEST_CASE("metrics: a histogram counts up") {
  Histogram times;
  times.record(40'000);
  times.record(3'000'000);
  times.record(2'000'000'000);
  MetricSheet text(kPrometheus);
  text.histogram("holdfast_commit_step_seconds", times, "Help.", {{"step", "logged"}});
  const std::string got = text.text();
  const std::string name = "holdfast_commit_step_seconds";
  CHECK(has_line(got, name + "_bucket{step=\"logged\",le=\"5e-05\"} 1"));
  CHECK(has_line(got, name + "_bucket{step=\"logged\",le=\"0.002\"} 1"));
  CHECK(has_line(got, name + "_bucket{step=\"logged\",le=\"0.005\"} 2"));
  CHECK(has_line(got, name + "_bucket{step=\"logged\",le=\"+Inf\"} 3"));
  CHECK(has_line(got, name + "_sum{step=\"logged\"} 2.00304"));
  CHECK(has_line(got, name + "_count{step=\"logged\"} 3"));
}

TEST_CASE("metrics: a server shows each metric once, with help and type") {
  CommandFixture f;
  f.run({"SET", "a", "b"});
  f.run({"NOSUCH"});
  MetricSheet text(kPrometheus);
  add_server_metrics(&f.server(), text);
  std::istringstream lines(text.text());
  std::set<std::string> seen;
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("# HELP ")) CHECK(seen.insert(line.substr(0, line.rfind(' '))).second);
  }
  CHECK(seen.contains("redis_db_keys{db=\"db0\"}"));
  CHECK(seen.contains("holdfast_commit_seconds_count"));
}

TEST_CASE("metrics: the reference has the figures that a server has only at times") {
  const std::string text = metrics_reference().text();
  for (const std::string name :
       {"certificate_days_left", "loading_eta_seconds", "aof_base_size", "slave*.lag",
        "master_sync_left_out", "log_trusted", "cmdstat_*.calls", "errorstat_*.count",
        "latency_percentiles_usec_*", "gateway_node*.unanswered", "cluster_state", "wal_*.fence",
        "volume_*.used", "db*.keys", "redis_slave_info", "redis_latency_spike_last",
        "holdfast_copy_silent_seconds", "holdfast_nodes"}) {
    CHECK_MESSAGE(text.find("\n" + name + ": ") != std::string::npos, name);
  }
}

}  // namespace holdfast::metrics_test
