// RemoteSocket: a client's connection while a network thread has it. It sends what it reads to the
// data thread, and writes what the data thread sends.
//
// Invariants:
//  - it stops reading when kWindow bytes wait for the data thread, so a client that is not served
//    is held back by the kernel, as it is without threads;
//  - sent() counts only bytes that the kernel has taken, or never will;
//  - after kReturned it does not touch the connection, and after kClosed not even itself.
//
// Threads: the network thread's, except where noted. The data thread makes it, and destroys it at
// kClosed.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/net/mailbox.h"
#include "base/net/net.h"

namespace holdfast {

class ThreadedConn;

class RemoteSocket final : private ConnHandler {
 public:
  // Bytes that may wait between the threads, for each client and direction.
  static constexpr size_t kWindow = 256 << 10;
  static constexpr size_t kReceipt = kWindow / 2;

  // REQUIRES: `conn` was moved to the network thread's reactor.
  RemoteSocket(std::unique_ptr<Conn> conn, Reactor& data_reactor, Mailbox& to_data)
      : conn_(std::move(conn)), data_reactor_(data_reactor), to_data_(to_data) {}

  void handle(const Mailbox::Message& message);

  uint64_t sent() const { return sent_.load(std::memory_order_acquire); }  // any thread

  // The data thread's. `owner` is null once that is destroyed; `returned` is set with kReturned.
  ThreadedConn* owner = nullptr;
  std::unique_ptr<Conn> returned;

 private:
  static constexpr size_t kCacheLine = 64;

  void on_readable() override;
  void on_writable() override;
  void write(std::string_view bytes, const Bytes* bytes_owner);
  size_t write_some(std::string_view bytes);
  void settle();

  // A line of its own, or each write here would take the fields above from the data thread's cache.
  alignas(kCacheLine) std::unique_ptr<Conn> conn_;
  Reactor& data_reactor_;
  Mailbox& to_data_;
  size_t unconsumed_ = 0;
  uint64_t written_ = 0;  // to conn_
  std::atomic<uint64_t> sent_ = 0;
  std::vector<Bytes> backlog_;  // output that conn_ has not taken yet
  bool input_ended_ = false, broken_ = false;
  bool wants_write_ = false, room_awaited_ = false, gives_back_ = false;
};

}  // namespace holdfast
