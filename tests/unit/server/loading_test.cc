// A server whose store is still being loaded: it has no shard yet, answers what needs none, and
// everything else with LOADING.
#include <doctest/doctest.h>

#include "replica/shards.h"
#include "server/metrics/health.h"
#include "server/metrics/server_metrics.h"
#include "tests/support/command_fixture.h"
#include "tests/support/random_commands.h"

namespace holdfast::loading_test {

struct LoadingServer {
  LoadingServer() {
    HF_ASSERT(server.listen().ok());
    server.set_loading(&loading);
  }
  TestClient connect() { return {reactor, std::move(net.connect(server.addresses()[0]).value())}; }

  SimReactor reactor;
  SeededRandom random{1};
  SimNet net{reactor, random};
  Options options;
  Shards shards{1, false};
  Server server{reactor, net, random, options, shards, {}};
  Loading loading{.since_ms = 1, .total_bytes = 100, .loaded_bytes = 25};
};

TEST_CASE("loading: progress is told, data are not there yet") {
  LoadingServer f;
  TestClient client = f.connect();
  const std::string refusal = "-LOADING Redis is loading the dataset in memory\r\n";
  CHECK(client.run({"PING"}) == refusal);
  CHECK(client.run({"SET", "k", "v"}) == refusal);
  CHECK(client.run({"DBSIZE"}) == refusal);
  const std::string info = client.run({"INFO", "persistence"});
  CHECK(info.find("\r\nloading:1\r\n") != std::string::npos);
  CHECK(info.find("\r\nloading_loaded_perc:25.00\r\n") != std::string::npos);
  CHECK(why_not_ready(f.server) == "the store is being loaded");
  MetricSheet metrics(MetricSheet::Form::kPrometheus);
  add_server_metrics(&f.server, metrics);
  CHECK(metrics.text().find("\nredis_loading_dump_file 1\n") != std::string::npos);
}

TEST_CASE("loading: no command needs a shard that is not there") {
  LoadingServer f;
  RandomCommands calls(f.random, {"k", "l"});
  for (int round = 0; round < 12; ++round) {
    for (const auto& command : f.server.commands().commands()) {
      std::vector<const Command*> forms;
      if (command->spec.handler) forms.push_back(command.get());
      for (const auto& sub : command->subcommands) forms.push_back(sub.get());
      for (const Command* form : forms) {
        TestClient client = f.connect();
        client.send(calls.call(*form));
        INFO(form->full_name);
        const std::string reply = client.received();
        if (reply.starts_with("+OK")) CHECK(form->has(kLoading));
      }
    }
  }
}

}  // namespace holdfast::loading_test
