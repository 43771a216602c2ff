// `holdfast status --json`: figures are numbers, and nothing else is.
#include <doctest/doctest.h>

#include "cli/status/status_command.h"

namespace holdfast::status_test {

TEST_CASE("status: figures of INFO as numbers") {
  CHECK(info_json("used_memory:7\r\nratio:0.50\r\nlag:-1\r\nredis_git_sha1:00000000\r\n"
                  "redis_git_sha1:12345678\r\nredis_version:7.2.4\r\nport:\r\nodd:1.\r\nold:007\r\n"
                  "identity:1234567812345678\r\n",
                  true) ==
        R"({"used_memory":7,"ratio":0.50,"lag":-1,"redis_git_sha1":"00000000",)"
        R"("redis_git_sha1":"12345678","redis_version":"7.2.4","port":"","odd":"1.","old":"007",)"
        R"("identity":"1234567812345678"})");
  CHECK(info_json("used_memory:7\r\n") == R"({"used_memory":"7"})");
}

}  // namespace holdfast::status_test
