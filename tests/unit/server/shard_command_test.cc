// SHARD of a single server, which is a group of one; what needs others is in replication_test.py.
#include <doctest/doctest.h>

#include "tests/support/command_fixture.h"

namespace holdfast::shard_command_test {

TEST_CASE("shard: a single server is the only member of its group, and leads it") {
  CommandFixture f;
  const std::string info = f.run3({"SHARD", "INFO"});
  CHECK(info.find("$4\r\nrole\r\n$7\r\nprimary\r\n") != std::string::npos);
  CHECK(info.find("$9\r\naccepting\r\n:1\r\n") != std::string::npos);
  CHECK(info.find("$12\r\nwrite_quorum\r\n:1\r\n") != std::string::npos);
  CHECK(info.find("$7\r\nmembers\r\n*1\r\n") != std::string::npos);
  CHECK(f.run({"SHARD", "HANDOVER", "2"}) == "-ERR node 2 has no vote in this group\r\n");
  CHECK(f.run({"SHARD", "ADDMEMBER", "2"}) == "-ERR node 2 is not among cluster.members\r\n");
  CHECK(f.run({"SHARD", "REMOVEMEMBER", "2", "1f"}) ==
        "-ERR node 2 is no member of this group with that store\r\n");
  CHECK(f.run({"SHARD", "REMOVEMEMBER", "1"}) == "-ERR a group needs a voter\r\n");
  const std::string help = f.run({"SHARD", "HELP"});
  CHECK(help.starts_with("*"));
  for (const char* each :
       {"FAILOVER <shard>", "HANDOVER [<shard>] <node>", "MOVE <shard> <slots>"}) {
    CHECK(help.find(each) != std::string::npos);
  }
  CHECK(f.run({"SHARD", "HANDOVER"}).starts_with("-ERR wrong number of arguments"));
  f.run({"MULTI"});
  CHECK(f.run({"SHARD", "ADDMEMBER", "2"}) == "-ERR Command not allowed inside a transaction\r\n");
}

}  // namespace holdfast::shard_command_test
