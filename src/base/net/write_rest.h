// write_rest(): writes as much of a buffer as a connection takes now.
#pragma once

#include <string_view>

#include "base/assert.h"
#include "base/net/net.h"

namespace holdfast {

// Writes from the position `*sent`, and advances it. Returns false if the connection is closed.
inline bool write_rest(Conn& conn, std::string_view bytes, size_t* sent) {
  HF_ASSERT(*sent <= bytes.size());
  while (*sent < bytes.size()) {
    const iovec rest{const_cast<char*>(bytes.data()) + *sent, bytes.size() - *sent};  // only read
    const IoResult put = conn.writev({&rest, 1});
    if (put.kind != IoResult::kDone) return put.kind == IoResult::kWouldBlock;
    *sent += put.bytes;
  }
  return true;
}

}  // namespace holdfast
