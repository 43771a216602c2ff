// A node that has just started gives subscribers time to connect before gateways publish there.
#include <doctest/doctest.h>

#include "tests/support/cluster_fixture.h"

namespace holdfast::subscriber_links_test {

TEST_CASE("subscriber links: an idle node refuses a gateway's messages for its first second") {
  ClusterFixture f(0);
  const auto gateway = f.connect();
  REQUIRE(gateway->run({"GATEWAY", "FEATURES"}) == ":1\r\n");
  CHECK(f.run({"PUBLISH", "news", "of a client"}) == ":0\r\n");
  CHECK(gateway->run({"PUBLISH", "news", "early"}).starts_with("-CLUSTERDOWN"));
  gateway->run({"MULTI"});
  gateway->run({"PUBLISH", "news", "early"});
  CHECK(gateway->run({"EXEC"}).starts_with("-EXECABORT"));
  f.advance_ms(1100);
  CHECK(gateway->run({"PUBLISH", "news", "late"}) == ":0\r\n");
}

TEST_CASE("subscriber links: a node that serves takes a gateway's messages at once") {
  ClusterFixture f(1);
  REQUIRE(f.run({"GATEWAY", "FEATURES"}) == ":1\r\n");
  CHECK(f.run({"PUBLISH", "news", "early"}) == ":0\r\n");
}

}  // namespace holdfast::subscriber_links_test
