// See reserved_ports.h.
#include "base/net/reserved_ports.h"

#include <unistd.h>

#include <cerrno>

#include "base/net/socket_address.h"

namespace holdfast {

ReservedPorts::~ReservedPorts() {
  for (const int fd : sockets_) ::close(fd);
}

Result<std::vector<uint16_t>> ReservedPorts::reserve(size_t count) {
  const SocketAddress any = resolve_number(Address::tcp("127.0.0.1", 0)).front();
  std::vector<uint16_t> ports;
  while (ports.size() < count) {
    const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return Status::from_errno("socket", errno);
    sockets_.push_back(fd);
    if (::bind(fd, any.raw(), any.size) != 0) {
      return Status::from_errno("find a free port on 127.0.0.1", errno);
    }
    const int on = 1;  // lets the server bind the same port
    (void)::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    ports.push_back(local_address(fd).port);
  }
  return ports;
}

}  // namespace holdfast
