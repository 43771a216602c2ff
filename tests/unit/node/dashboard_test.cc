// The dashboard: where others find it, and what its JSON says.
#include "node/dashboard/dashboard.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast::dashboard_test {

TEST_CASE("dashboard: where others reach it") {
  const auto url = [](const char* host, const char* own) {
    return dashboard_url(Address::tcp(host, 9121), own);
  };
  CHECK(url("10.0.0.1", "10.0.0.1:6380") == "http://10.0.0.1:9121");
  CHECK(url("0.0.0.0", "10.0.0.1:6380") == "http://10.0.0.1:9121");
  CHECK(url("::", "[fd00::1]:6380") == "http://[fd00::1]:9121");
  CHECK(url("127.0.0.1", "127.0.0.1:6380") == "http://127.0.0.1:9121");
  CHECK(url("127.0.0.1", "localhost:6380") == "http://127.0.0.1:9121");
  CHECK(url("127.0.0.1", "10.0.0.1:6380").empty());
  CHECK(url("10.0.0.1", "").empty());
}

TEST_CASE("dashboard: the JSON of all that is known") {
  ClusterStatus cluster;
  Figures figures;
  figures.url = "http://h:9121";
  figures.commands = 900;
  figures.clients = 3;
  figures.commit_median_us = 80;
  figures.commit_p99_us = 250;
  figures.memory_bytes = 4096;
  figures.disk_bytes = 8192;
  ClusterStatus::Node& node = cluster.nodes.emplace_back();
  node.id = 11;
  node.state = "up";
  node.address = "<b>h</b>:1";
  node.zone = "a\"\\\n\xff";
  node.figures = figures;
  MoreStatus& more = cluster.more.emplace();
  more.kind = "cluster";
  more.told_by = 2;
  more.wall_ms = 1700;
  more.moves = {{17, 16, "pulling", 1, 2, {{0, 99}}, 10, 30, "", 10}};
  more.decisions = {{4, "node 11 is up", 1600}, {3, "2 shards placed", 0}};
  more.slow = {{11, {1500, 20000, "SET <i>k</i> v"}}};
  more.load = {{5, 60, 70}, {900, 0, 0}};
  CHECK(cluster_json(cluster) ==
        R"({"revision":0,"nodes":[{"node":11,"state":"up","address":"<b>h</b>:1",)"
        R"("primaries":0,"copies":0,"silent_ms":null,"zone":"a\"\\\n\ufffd","url":"http://h:9121",)"
        R"("commands_per_second":900,"clients":3,"commit_median_us":80,"commit_p99_us":250,)"
        R"("memory_bytes":4096,"disk_bytes":8192}],"shards":[],"problems":[],"remedies":[],)"
        R"("kind":"cluster",)"
        R"("version":"0.4.0","told_by":2,"time_ms":1700,"coordinators":[],"gateways":[],)"
        R"("moves":[{"number":17,"goal":16,"state":"pulling","from":1,"to":2,"slots":"0-99",)"
        R"("keys_moved":10,"keys_left":30,"waits_for":"","keys_per_second":10,"seconds_left":3}],)"
        R"("decisions":[{"revision":4,"change":"node 11 is up","time_ms":1600},)"
        R"({"revision":3,"change":"2 shards placed"}],"slow_commands":[{"node":11,"time_ms":1500,)"
        R"("took_us":20000,"command":"SET <i>k</i> v"}],"last_seconds":{"commands":[5,900],)"
        R"("commit_median_us":[60,0],"commit_p99_us":[70,0]}})");
}

TEST_CASE("dashboard: key names can be left out") {
  ClusterStatus cluster;
  cluster.problems = {{"memory", "a single value (key \"secret\") must stay"},
                      {"damage", "database 0, key 'secret"},
                      {"other", "node 2's disk is full"}};
  auto& usage = cluster.nodes.emplace_back().figures.emplace().more.emplace().usage;
  usage = UsageFigures{};
  usage->note = R"(they queue for "a", "secret")";
  cluster.more.emplace().slow = {{11, {1500, 20000, "MGET a secret"}}};
  hide_key_names(&cluster);
  const std::string json = cluster_json(cluster);
  CHECK(json.find("secret") == std::string::npos);
  for (const char* kept : {R"("MGET")", "they queue for ...", R"("node 2's disk is full")"}) {
    CHECK_MESSAGE(json.find(kept) != std::string::npos, kept);
  }
}

TEST_CASE("dashboard: the page is whole and takes nothing from elsewhere") {
  const std::string_view page = dashboard_page();
  CHECK(page.starts_with("<!doctype html>"));
  CHECK(page.ends_with("</html>\n"));
  CHECK(page.find("<script nonce=\"NONCE\">") != std::string_view::npos);
  for (const std::string_view way : {"innerHTML", "outerHTML", "insertAdjacent", "document.write",
                                     "eval(", " src=", "@import", "url("}) {
    CAPTURE(way);
    CHECK(page.find(way) == std::string_view::npos);
  }
}

}  // namespace holdfast::dashboard_test
