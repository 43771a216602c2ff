// Followed: which Redis a server follows, and how far, as its own log has it.
//
// It is kept as what became of the writes of two clients that nobody else can be
// (store/outcomes.h): the one decides whom to follow; the other is numbered after that decision,
// and its newest write is the newest command that was taken over. That is in the same entry as
// what the command changed. So after a crash, or at the next primary, it goes on exactly there.
#pragma once

#include <cstdint>
#include <string>

#include "store/outcomes.h"

namespace holdfast {

struct Followed {
  std::string host;  // empty: nobody is followed
  uint16_t port = 0;
  // Whose stream it is. Empty: everything is to be copied first, and what is here is as it was;
  // kPartial: a copy has begun, and not ended.
  std::string master_id;
  uint64_t offset = 0;    // behind the newest command
  int db = 0;             // that the next one finds
  uint64_t left_out = 0;  // keys of the copy that could not be taken
  uint64_t failed = 0;    // commands that the Redis has carried out, and this server has not
  // It is to take over from this server, which it has followed, and was not seen to do so yet.
  bool takes_over = false;
  bool replaces_data = false;  // The partial copy has taken the place of data that was here.
  std::string members;         // The source's group, as INFO's field group_members names it.
  // While it is partial: IncomingCopy::name_of() the copy that made it so; 0: not known. Any other
  // copy that a member still has is of an earlier time, or of another source.
  uint64_t first_copy = 0;
  std::string earlier_id;  // While master_id is empty, this names the stream that the data came by.
  bool halted = false;     // The source has lost its data, and is asked for nothing more.
  uint64_t decision = 0;   // its number

  static constexpr std::string_view kPartial = "?";
  // The IDs of all streams of one Holdfast deployment begin with so many equal digits.
  static constexpr size_t kDeploymentDigits = 16;

  bool any() const { return !host.empty(); }
  bool partial() const { return master_id == kPartial; }
  // Whether the data here came from another source than the one that has this stream. It did not if
  // nothing has come since REPLICAOF.
  bool came_from_other_than(std::string_view stream_id) const;
  // Gives up the place in the source's stream.
  void leave_stream();

  static Followed read(const Outcomes& outcomes);
  // The entry that holds the decision; 0 if that is older than the checkpoint.
  Seq decided_at(const Outcomes& outcomes) const;
  // For Effect::remember: all of it, as the next decision; or how far it is since.
  std::string decide();
  std::string progress() const;
};

}  // namespace holdfast
