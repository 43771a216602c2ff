// Mailbox: ordered messages about sockets, from one reactor's thread to another's.
//
// Handing anything to another thread costs as much as several commands. So messages and their bytes
// are collected in a batch, which is handed over at the end of the sender's turn or when it is
// full.
//
// Threads: send() and flush() are the sender's, receive() is the receiver's. Destroy it only when
// both have stopped.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/lifetime.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class RemoteSocket;

class Mailbox {
 public:
  enum class Kind : uint8_t {
    // To a network thread.
    kAdopt,
    kWrite,
    kConsumed,   // the data thread has read another RemoteSocket::kReceipt bytes
    kAwaitRoom,  // answered with kRoom when the kernel has all output
    kGiveBack,   // answered with kReturned when the kernel has all output
    kClose,      // always the last message, answered with kClosed
    // To the data thread.
    kInput,
    kInputEnded,
    kOutputBroken,
    kRoom,
    kReturned,
    kClosed,
  };
  // Valid only while it is being handled.
  struct Message {
    Kind kind;
    RemoteSocket& socket;
    std::string_view bytes;
    const Bytes* owner;  // of the bytes, if they were shared and not copied
  };
  using Handler = void (*)(const Message&);
  using Preview = void (*)(int pass, const Message&);

  // `handler` gets the messages in turns of `receiver`. `preview`, if given, sees all messages of
  // a batch before that, as ConnHandler::prefetch() describes.
  Mailbox(Reactor& sender, Reactor& receiver, Handler handler, Preview preview = nullptr)
      : sender_(sender), receiver_(receiver), handler_(handler), preview_(preview) {}

  // Copies the bytes. They extend the previous message if its kind and socket are the same.
  void send(Kind kind, RemoteSocket& socket, std::string_view bytes = {});
  void send_shared(Kind kind, RemoteSocket& socket, Bytes bytes);
  // Hands over what was sent now, without waiting for the end of the turn.
  void flush();

  // Gives all messages that were handed over to `handler`, which may call receive() itself.
  void receive(Handler handler);

 private:
  static constexpr size_t kBatchBytes = 64 << 10;
  // With many clients, the receiver starts on these while the sender collects the next ones.
  static constexpr size_t kBatchMessages = 64;

  struct Entry {
    RemoteSocket* socket;
    uint32_t at;  // in Batch::bytes, or in Batch::shared
    uint32_t size;
    Kind kind;
    bool shared = false;
  };
  struct Batch {
    std::vector<Entry> entries;
    std::string bytes;
    std::vector<Bytes> shared;
    size_t received = 0;  // entries

    Message message(const Entry& entry) const;
  };

  Batch& open_batch();

  Reactor& sender_;
  Reactor& receiver_;
  const Handler handler_;
  const Preview preview_;
  std::shared_ptr<Batch> open_;  // the sender's
  bool flush_planned_ = false;   // the sender's
  std::mutex mutex_;
  std::vector<std::shared_ptr<Batch>> handed_over_;  // under mutex_
  std::deque<std::shared_ptr<Batch>> taken_;         // the receiver's
  Lifetime lifetime_;
};

}  // namespace holdfast
