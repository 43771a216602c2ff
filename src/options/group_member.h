// GroupMember: a node as cluster.members and cluster.coordinators name it, and people in commands:
// NODE=HOST:PORT/RESP-PORT.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

struct GroupMember {
  static constexpr size_t kMost = 9;  // of one group

  uint32_t node = 0;
  std::string host;
  uint16_t port = 0;       // for the other members
  uint16_t resp_port = 0;  // for clients
  bool operator==(const GroupMember&) const = default;

  std::string text() const;
  // False: it is none.
  static bool parse(std::string_view text, GroupMember* member);
};

}  // namespace holdfast
