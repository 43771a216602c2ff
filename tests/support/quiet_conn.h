// QuietConn: what is the same of all connections that a test scripts: nobody is called, and nothing
// of a socket matters but what is read and written.
#pragma once

#include "base/net/net.h"

namespace holdfast {

class QuietConn : public Conn {
 public:
  void set_handler(ConnHandler*) override {}
  void want_read(bool) override {}
  void want_write(bool) override {}
  void set_keepalive(int) override {}
  const Address& peer() const override { return address_; }
  const Address& local() const override { return address_; }
  int fd() const override { return -1; }

 private:
  const Address address_ = Address::tcp("127.0.0.1", 1);
};

}  // namespace holdfast
