// Deliveries: pushes on their way into the outputs of sessions that did not ask for them just now.
//
//   D1  A push leaves when all is committed that the command which caused it wrote or saw, and
//       that earlier commands of the same client did: a subscriber never learns of a write that a
//       crash can take back. Nothing leaves before settle(), because outputs are written at the
//       turn's end only.
//   D2  A push to the session whose command runs comes behind the command's reply.
//   D3  Nothing comes behind the last reply of a session that is closing.
//
// CLIENT REPLY OFF does not silence pushes. A session that does not read them is closed by its
// output limits.
#pragma once

#include <cstdint>
#include <vector>

#include "resp/commit_point.h"
#include "resp/protocol/push.h"

namespace holdfast {

class ClientConn;

class Deliveries {
 public:
  // A command of the session runs from here on.
  void begin(ClientConn& caller) { caller_ = &caller; }
  // Its reply is written: the pushes to it follow, those that come later directly.
  void replied() {
    if (!behind_reply_.empty()) push_behind_reply();
    caller_ = nullptr;
  }
  // The session whose command runs; null outside of commands.
  ClientConn* caller() const { return caller_; }

  // False when the session is closing and gets nothing any more.
  bool push(ClientConn& to, Push& message);

  // Something was pushed to the session that is not settled: it must not leave yet.
  bool touched(const ClientConn& session) const;
  // Something was pushed that is not settled.
  bool pending() const { return !touched_.empty(); }
  // One of those pushes has gone to a subscriber that is flooded.
  bool adds_to_flood() const;
  // The pushes since the last call wait for `depends_on`; called after each command and after
  // whatever else pushes. If that will never be committed they are taken back.
  void settle(const Dependency& depends_on);

 private:
  struct Touched {
    ClientConn* session;  // sessions are freed at the end of a turn, after the last settle()
    uint64_t from;        // position in its output
  };

  struct Kept {
    Bytes bytes;     // null: too much was kept, and pushes are dropped from here on
    uint64_t total;  // of the pushes up to this one
  };

  bool keep_behind_reply(Push& message);
  void append(ClientConn& to, const Bytes& bytes);
  void push_behind_reply();

  ClientConn* caller_ = nullptr;
  std::vector<Touched> touched_;
  uint64_t round_ = 1;              // of settle(): a session is listed once in each
  std::vector<Kept> behind_reply_;  // of the caller
};

}  // namespace holdfast
