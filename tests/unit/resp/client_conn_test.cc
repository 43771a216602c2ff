// ClientConn: the socket half of a client, with a scripted socket and requests that are lines.
#include "resp/client_conn.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "resp/client_line.h"
#include "resp/command_table.h"
#include "server/all_commands.h"
#include "tests/support/quiet_conn.h"
#include "tests/support/worlds.h"

namespace holdfast {
namespace {

// What the client does, and what it got.
struct Wire {
  std::deque<std::string> sent;  // by the client, a read each; empty: it sends no more
  std::string received;
  bool reads = true;
};

class WireConn final : public QuietConn {
 public:
  explicit WireConn(Wire& wire) : wire_(wire) {}

  IoResult read(char* out, size_t capacity) override {
    if (wire_.sent.empty()) return {IoResult::kWouldBlock, 0};
    std::string& next = wire_.sent.front();
    if (next.empty()) return {IoResult::kClosed, 0};
    const size_t count = std::min(capacity, next.size());
    next.copy(out, count);
    next.erase(0, count);
    if (next.empty()) wire_.sent.pop_front();
    return {IoResult::kDone, count};
  }
  IoResult writev(std::span<const iovec> parts) override {
    if (!wire_.reads) return {IoResult::kWouldBlock, 0};
    size_t bytes = 0;
    for (const iovec& part : parts) {
      wire_.received.append(static_cast<const char*>(part.iov_base), part.iov_len);
      bytes += part.iov_len;
    }
    return {IoResult::kDone, bytes};
  }

 private:
  Wire& wire_;
};

// Answers each line with itself. "wait" blocks it until go_on().
class LineClient final : public ClientConn {
 public:
  LineClient(Clients& clients, uint64_t id, std::unique_ptr<Conn> conn)
      : ClientConn(clients, id, std::move(conn)) {}

  void go_on() {
    waits_ = false;
    resume_soon();
  }
  ClientClass client_class() const override { return ClientClass::kNormal; }
  ClientFacts facts() const override { return {}; }

 private:
  size_t process(std::string_view input) override {
    size_t used = 0;
    while (may_run()) {
      const size_t end = input.find('\n', used);
      if (end == std::string_view::npos) break;
      const std::string_view line = input.substr(used, end + 1 - used);
      used = end + 1;
      waits_ = line == "wait\n";
      if (!waits_) output.append(line);
      flush_soon();
    }
    return used;
  }
  bool may_run() const override { return !closing() && !waits_; }
  bool has_room() const override { return true; }
  bool answered() const override { return !waits_ && !resume_pending(); }
  bool waits_for_others() const override { return false; }
  bool is_idle() const override { return !waits_; }

  bool waits_ = false;
};

struct Fixture {
  Fixture() {
    auto conn = std::make_unique<WireConn>(wire);
    client = std::make_unique<LineClient>(clients, 1, std::move(conn));
  }
  void read() {
    for (size_t i = wire.sent.size(); i > 0; --i) client->on_readable();
    end_turn();
  }
  void end_turn() {
    for (ClientConn* each : std::exchange(clients.to_flush, {})) each->flush();
  }

  SimWorld world;
  Options options;
  const CommandTable& commands = all_commands();
  Wire wire;
  Clients clients{world.reactor,
                  world.net,
                  options,
                  {.name = "test",
                   .commands = commands,
                   .open_to_all = [] { return true; },
                   .is_user = [](std::string_view) { return true; },
                   .make = {}}};
  std::unique_ptr<LineClient> client;
};

}  // namespace

TEST_CASE("client: who sends no more gets the answers to all that it sent") {
  Fixture f;
  f.wire.sent = {"a\nb\n", "c\n", ""};
  f.read();
  CHECK(f.wire.received == "a\nb\nc\n");
  CHECK(f.client->closing());
}

TEST_CASE("client: so does one whose request waits") {
  Fixture f;
  f.wire.sent = {"a\nwait\nb\n", ""};
  f.read();
  CHECK(f.wire.received == "a\n");
  CHECK_FALSE(f.client->closing());
  f.client->go_on();
  f.client->process_buffered();
  f.end_turn();
  CHECK(f.wire.received == "a\nb\n");
  CHECK(f.client->closing());
}

TEST_CASE("client: and one that ends between the end of the wait and its resumption") {
  Fixture f;
  f.wire.sent = {"wait\nb\n"};
  f.read();
  f.client->go_on();
  f.wire.sent = {""};
  f.read();
  CHECK_FALSE(f.client->closing());
  f.client->process_buffered();
  f.end_turn();
  CHECK(f.wire.received == "b\n");
  CHECK(f.client->closing());
}

TEST_CASE("client: what cannot be answered any more is dropped after a while") {
  Fixture f;
  f.wire.reads = false;
  f.wire.sent = {"a\n", ""};
  f.read();
  CHECK_FALSE(f.client->closing());
  const int64_t now_ms = f.world.reactor.clock().wall_ms();
  f.client->check_limits(now_ms + 9'000);
  CHECK_FALSE(f.client->closing());
  f.client->check_limits(now_ms + 11'000);
  CHECK(f.client->closing());
}

TEST_CASE("client: unread replies are limited, the one in the making is not") {
  Fixture f;
  f.options.resp_output_limits[0].hard_bytes = 100;
  f.wire.reads = false;
  const uint64_t start = f.client->output.position();
  f.client->output.append(std::string(1000, 'x'));
  f.client->check_output_limit(start);
  CHECK_FALSE(f.client->closing());
  f.client->check_output_limit(f.client->output.position());
  CHECK(f.client->closing());
  CHECK(f.clients.stats.output_buffer_closed == 1);
}

TEST_CASE("client: what it sends and cannot run is limited") {
  Fixture f;
  f.options.resp_query_buffer_bytes = 1 << 20;
  f.wire.sent.assign(40, std::string(60'000, 'x'));
  while (!f.wire.sent.empty() && !f.client->closing()) f.read();
  CHECK(f.client->closing());
  CHECK(f.clients.stats.query_buffer_closed == 1);
  CHECK(f.wire.sent.size() > 20);
}

}  // namespace holdfast
