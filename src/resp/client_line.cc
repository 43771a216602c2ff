// See client_line.h.
#include "resp/client_line.h"

#include <algorithm>

namespace holdfast {
namespace {

class Line {
 public:
  Line& text(std::string_view name, std::string_view value) {
    if (!line_.empty()) line_.push_back(' ');
    line_.append(name).append("=").append(value);
    return *this;
  }
  template <typename N>
  Line& number(std::string_view name, N value) {
    return text(name, std::to_string(value));
  }
  std::string finish() {
    line_.push_back('\n');
    return std::move(line_);
  }

 private:
  std::string line_;
};

}  // namespace

bool is_client_text(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= '!' && c <= '~'; });
}

std::string client_line(const ClientFacts& client, int64_t now_ms) {
  const Output& output = *client.output;
  const Conn::Queued queued = client.conn->queued();
  const size_t qbuf = client.query_buffer_bytes + queued.input;
  const auto seconds = [now_ms](int64_t since) {
    return std::max<int64_t>(0, now_ms - since) / 1000;
  };
  Line line;
  line.number("id", client.id)
      .text("addr", client.address->to_string())
      .text("laddr", client.conn->local().to_string())
      .number("fd", client.conn->fd())
      .text("name", client.name)
      .number("age", seconds(client.created_ms))
      .number("idle", seconds(client.last_active_ms))
      .text("flags", client.flags)
      .number("db", client.db)
      .number("sub", client.channels)
      .number("psub", client.patterns)
      .number("ssub", client.shard_channels)
      .number("multi", client.queued)
      .number("qbuf", qbuf)
      .number("qbuf-free",
              client.query_buffer_capacity - std::min(qbuf, client.query_buffer_capacity))
      .number("argv-mem", 0)  // arguments lie in the query buffer
      .number("multi-mem", client.queued_bytes)
      .number("rbs", output.allocated_bytes())
      .number("rbp", output.allocated_bytes())
      .number("obl", output.unsent_bytes() + queued.output)
      .number("oll", output.chunk_count())
      .number("omem", output.allocated_bytes() + queued.output)
      .number("tot-mem", client.memory)
      .text("events", output.empty() ? "r" : "rw")
      .text("cmd", client.command.empty() ? "NULL" : client.command)
      .text("user", client.user)
      .number("redir", client.redirect)
      .number("resp", client.protocol)
      .text("lib-name", client.library_name)
      .text("lib-ver", client.library_version);
  if (!client.capabilities.empty()) line.text("capa", client.capabilities);
  return line.finish();
}

}  // namespace holdfast
