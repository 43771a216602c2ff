// How the tools reach a server, and whose answers they take.
#include "resp/protocol/resp_client.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <iterator>
#include <string_view>

#include "base/net/net.h"
#include "tests/support/silent_port.h"

namespace holdfast::resp_client_test {
namespace {

// A port of this machine, which refuses connections until somebody listens.
struct Port {
  Port() {
    REQUIRE(::bind(fd, address.raw(), address.size) == 0);
    REQUIRE(::getsockname(fd, address.raw(), &address.size) == 0);
  }
  ~Port() { ::close(fd); }
  Port(const Port&) = delete;
  Port& operator=(const Port&) = delete;

  const int fd = ::socket(AF_INET, SOCK_STREAM, 0);
  SocketAddress address = resolve(Address::tcp("127.0.0.1", 0), false).value().front();
};

}  // namespace

TEST_CASE("resp client: a silent address does not keep it from the next one") {
  constexpr int kPatienceS = 60;
  const SilentPort silent;
  const Port there;
  const int refused = connect_to_first({there.address}, kPatienceS), why = errno;
  CHECK(refused == -1);
  CHECK(why == ECONNREFUSED);
  REQUIRE(::listen(there.fd, 1) == 0);
  const int connected = connect_to_first({silent.address(), there.address}, kPatienceS);
  REQUIRE(connected >= 0);
  CHECK(peer_address(connected).port == to_address(there.address).port);
  CHECK((::fcntl(connected, F_GETFL) & O_NONBLOCK) == 0);
  ::close(connected);
}

TEST_CASE("resp client: a late reply is not taken for that to the next question") {
  constexpr std::string_view kReplies = "+fine\r\n!\r\n+late\r\n";
  const Port there;
  REQUIRE(::listen(there.fd, 1) == 0);
  RespClient client{{}};
  REQUIRE(client.connect("127.0.0.1", to_address(there.address).port).ok());
  const int server = ::accept(there.fd, nullptr, nullptr);
  REQUIRE(::write(server, kReplies.data(), kReplies.size()) == std::ssize(kReplies));
  CHECK(client.ask({"PING"}).value().text == "fine");
  CHECK_FALSE(client.ask({"PING"}).ok());
  CHECK_FALSE(client.ask({"PING"}).ok());
  ::close(server);
}

TEST_CASE("resp client: a server that is silent in the TLS handshake is called silent") {
  const Port there;
  REQUIRE(::listen(there.fd, 1) == 0);
  ServerChoice server;
  server.tls = true;
  RespClient client(server.credentials().value());
  client.wait_up_to(1);
  const Status connected = client.connect("127.0.0.1", to_address(there.address).port);
  CHECK(connected.message().ends_with(": no answer within 1 s"));
}

}  // namespace holdfast::resp_client_test
