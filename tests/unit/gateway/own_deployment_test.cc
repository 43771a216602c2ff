// Which nodes a gateway uses, by their replies to GATEWAY MEET (L2).
#include "gateway/nodes/own_deployment.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/support/command_fixture.h"
#include "tests/support/worlds.h"

namespace holdfast::own_deployment_test {
namespace {

constexpr Identity kOurs = 0x1000, kTheirs = 0x2000;
constexpr std::string_view kRedis = "-ERR unknown command 'GATEWAY'\r\n";

// A gateway that asks seeds, unless a test changes its mode.
struct Meetings {
  Meetings() { options.mode = Mode::kGateway; }
  bool takes(std::string_view reply) { return own.meet("h:1", "7", reply); }
  bool uses(const Introduction& node) { return takes("+" + node.encode() + "\r\n"); }
  bool says(std::string_view words) const {
    return own.refusal().find(words) != std::string_view::npos;
  }

  SimWorld world{1};
  Options options;
  OwnDeployment own{options, world.reactor.clock()};
};

}  // namespace

TEST_CASE("introduction: its text, to which later releases may add words") {
  const Introduction node{0xc0ffee, 12, true, false, true, "0a1b"};
  CHECK(node.encode() == "0000000000c0ffee 12 1 0 1 0 0a1b");
  CHECK(Introduction::decode(node.encode() + " more") == node);
  CHECK(Introduction::decode(Introduction().encode()) == Introduction());
  for (const char* text : {"", "OK", "c0ffee 12 1 0 1", "c0ffee 12 2 0 1 0 -"}) {
    CHECK_FALSE(Introduction::decode(text).has_value());
  }
}

TEST_CASE("introduction: a node proves a secret only to a gateway that has proved it") {
  CommandFixture f;
  f.options().cluster_secret = "new";
  f.options().cluster_previous_secret = "old";
  for (const std::string secret : {"new", "old", "other", ""}) {
    const std::string proof = Introduction::proof_of_gateway(secret, "7");
    const std::string reply = f.run({"GATEWAY", "MEET", "7", proof, ""});
    CHECK(f.run({"GATEWAY", "MEET", "7", "", proof}) == reply);
    CHECK(reply.ends_with(" -\r\n") == (secret == "other" || secret.empty()));
    Meetings m;
    m.options.cluster_secret = secret;
    CHECK(m.takes(reply) == (secret != "other"));
  }
}

TEST_CASE("own deployment: a proof holds for one nonce and one identity") {
  Meetings m;
  m.options.cluster_secret = "new";
  m.options.cluster_previous_secret = "old";
  Introduction node{.identity = kOurs, .has_secret = true};
  for (const std::string& proof :
       {node.proof_of_node("new", "6"), Introduction{kTheirs}.proof_of_node("new", "7"),
        Introduction::proof_of_gateway("new", "7")}) {
    node.proof = proof;
    CHECK_FALSE(m.uses(node));
  }
  CHECK(m.says("another cluster.secret"));
  CHECK(m.own.identity() == 0);
  node.proof = node.proof_of_node("old", "7");
  CHECK(m.uses(node));
  CHECK_FALSE(m.uses({after_rescue(kOurs)}));  // From now on, every node needs the secret.
}

TEST_CASE("own deployment: a gateway stays with the first identity, and follows a rescue") {
  Meetings m;
  CHECK(m.uses({kOurs}));
  CHECK(m.own.refusal().empty());
  CHECK_FALSE(m.own.has_refused(kTheirs));
  CHECK_FALSE(m.uses({kTheirs}));
  CHECK(m.own.has_refused(kTheirs));
  CHECK(m.says("GATEWAY ACCEPT 0000000000002000"));
  m.world.reactor.run_for(61'000);
  CHECK_FALSE(m.own.has_refused(kTheirs));
  CHECK(m.own.refusal().empty());
  CHECK(m.uses({after_rescue(kOurs)}));
  CHECK_FALSE(m.uses({kOurs}));
}

TEST_CASE("own deployment: a rescued copy is not followed while the old group has a primary") {
  Meetings m;
  CHECK(m.uses({kOurs}));
  CHECK_FALSE(m.uses({after_rescue(kOurs)}));
  m.world.reactor.run_for(61'000);
  m.own.note_primary();
  m.world.reactor.run_for(2 * m.options.cluster_failure_timeout_ms);
  CHECK_FALSE(m.uses({after_rescue(kOurs)}));
  CHECK(m.uses({kOurs}));
}

TEST_CASE("own deployment: a seed without a proof is used only when no other has one") {
  for (const bool another_proves : {false, true}) {
    Meetings m;
    m.options.cluster_secret = "new";
    m.options.gateway_seeds = {"h:1", "h:2"};
    CHECK_FALSE(m.uses({kTheirs}));
    CHECK_FALSE(m.takes(kRedis));
    CHECK(m.own.refusal().empty());
    Introduction own{.has_secret = true};  // It is empty.
    own.proof = own.proof_of_node("new", "7");
    if (another_proves) CHECK(m.uses(own));
    m.own.note_all_seeds_tried();
    CHECK(m.takes(kRedis));
    CHECK(m.uses({kTheirs}) == !another_proves);
  }
}

TEST_CASE("own deployment: servers without an identity are used until a label is met") {
  Meetings m;
  for (const bool labelled : {false, true}) {
    CHECK(m.uses({.identity = kOurs, .labelled = labelled}));
    CHECK(m.takes(kRedis) == !labelled);
    CHECK(m.uses({}) == !labelled);
    CHECK(m.uses({.coordinates = true}));
  }
}

TEST_CASE("own deployment: a release before 0.3.0 is refused, with the step to take") {
  Meetings m;
  CHECK_FALSE(m.takes("-ERR unknown subcommand 'MEET'. Try GATEWAY HELP.\r\n"));
  CHECK(m.says("Stop all nodes"));
}

TEST_CASE("own deployment: a node's gateway goes by what it is told") {
  Meetings m;
  m.options.mode = Mode::kStorage;
  m.options.cluster_id = 5;
  m.own.tell(kOurs, true);
  CHECK(m.uses({kOurs, 5}));
  CHECK_FALSE(m.uses({after_rescue(kOurs), 5}));
  CHECK_FALSE(m.says("GATEWAY ACCEPT"));
  CHECK_FALSE(m.uses({kOurs, 6}));
  CHECK(m.says("another cluster.id"));
  m.options.cluster_secret = "new";
  CHECK_FALSE(m.uses({kOurs, 5}));
}

}  // namespace holdfast::own_deployment_test
