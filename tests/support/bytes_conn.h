// BytesConn: a connection that brings bytes that are there already, in parts of a given size, and
// keeps what is written. Behind its last byte there is nothing more, or its end.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/sync/source_conn.h"
#include "tests/support/quiet_conn.h"

namespace holdfast {

class BytesConn final : public QuietConn {
 public:
  BytesConn(std::string_view bytes, size_t part, std::string* written)
      : bytes_(bytes), part_(part), written_(written) {}

  IoResult read(char* out, size_t capacity) override {
    if (bytes_.empty()) return {IoResult::kWouldBlock, 0};
    const size_t size = std::min({capacity, part_, bytes_.size()});
    std::memcpy(out, bytes_.data(), size);
    bytes_.remove_prefix(size);
    return {IoResult::kDone, size};
  }
  IoResult writev(std::span<const iovec> parts) override {
    size_t size = 0;
    for (const iovec& part : parts) {
      written_->append(static_cast<const char*>(part.iov_base), part.iov_len);
      size += part.iov_len;
    }
    return {IoResult::kDone, size};
  }

 private:
  std::string_view bytes_;
  const size_t part_;
  std::string* const written_;
};

// All that comes through a SourceConn over such a connection, read in parts.
struct SourceReader final : ConnHandler {
  SourceReader(std::string_view answers, size_t part, SourceTerms terms,
               std::shared_ptr<SourceStream> stream) {
    std::vector<Task> posted;
    terms.post = [&posted](Task task) { posted.push_back(std::move(task)); };
    SourceConn conn(std::make_unique<BytesConn>(answers, part, &asked), std::move(terms),
                    std::move(stream));
    conn.set_handler(this);
    std::vector<char> buffer(part);
    while (true) {
      const IoResult got = conn.read(buffer.data(), buffer.size());
      commands.append(buffer.data(), got.kind == IoResult::kDone ? got.bytes : 0);
      refused = got.kind == IoResult::kClosed;
      if (refused || (got.kind == IoResult::kWouldBlock && posted.empty())) break;
      if (got.kind == IoResult::kWouldBlock) {
        for (Task& task : std::exchange(posted, {})) task();
      }
    }
  }
  void on_readable() override {}
  void on_writable() override {}

  std::string asked, commands;
  bool refused = false;
};

}  // namespace holdfast
