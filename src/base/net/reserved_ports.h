// ReservedPorts: free TCP ports on 127.0.0.1 for servers that this process starts.
//
// Each port stays bound, but not listening, until this object is destroyed. A server can listen on
// it, and the kernel gives it to no other socket while that server restarts.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/status.h"

namespace holdfast {

class ReservedPorts {
 public:
  ReservedPorts() = default;
  ~ReservedPorts();
  ReservedPorts(const ReservedPorts&) = delete;
  ReservedPorts& operator=(const ReservedPorts&) = delete;

  // Reserves `count` more ports.
  Result<std::vector<uint16_t>> reserve(size_t count);

 private:
  std::vector<int> sockets_;
};

}  // namespace holdfast
