// Which messages a subscriber gets while it listens to two nodes.
#include "gateway/message_splice.h"

#include <doctest/doctest.h>

namespace holdfast::message_splice_test {

using Messages = std::vector<std::string>;

TEST_CASE("message splice: what only the new node has sent is delivered at the end") {
  MessageSplice splice;
  splice.hold("delivered before the splice");
  splice.mark_early();
  for (const char* message : {"a", "same"}) splice.came_from_old(message);
  for (const char* message : {"a", "same", "same", "b"}) splice.hold(message);
  CHECK(splice.close() == Messages{"same", "b"});
  CHECK(splice.is_new("a"));
}

TEST_CASE("message splice: a new node that is behind repeats nothing") {
  MessageSplice splice;
  splice.came_from_old("a");
  CHECK(splice.close().empty());
  CHECK(!splice.is_new("a"));
  CHECK(splice.is_new("a"));
}

}  // namespace holdfast::message_splice_test
