// Quotes: how the stored reply of a numbered write (store/outcomes.h) avoids a second copy of a
// large value that the keyspace holds anyway. GETEX, or a script that returns what it has read,
// then logs the key's name instead of its value.
//
// Q1  A quote is made only of a value that is there when its write has ended.
// Q2  An entry that changes a quoted value also *spells out* the replies that quote it: it logs
//     them in full, or drops them (Q4). So every quote is true at the end of the log. A reply is
//     built only from that state, because a replay may meet records that are newer than its entry.
// Q3  A reply is given only if its digest fits. A copy may keep one that the primary has dropped.
// Q4  One command spells out only so much, the newest replies first, and nothing on a full device.
//     So a delete needs little time and room however many replies quote its keys.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "store/effects/effect.h"
#include "store/keyspace.h"
#include "store/quoting_reply.h"

namespace holdfast {

// The keys that one request has read, as far as its reply may quote them.
class QuotableKeys {
 public:
  // A shorter value costs less in the log than its quote costs in work.
  static constexpr size_t kLeastValueBytes = 1024;

  void begin() {
    is_on_ = true;
    keys_.clear();
  }
  void end() { is_on_ = false; }
  bool is_on() const { return is_on_; }
  void note(DbId db, std::string_view key, const Object& object);

  // Returns the reply as a QuotingReply, or nothing if that would be no shorter. With a `slot`,
  // only the keys that move with it are quoted.
  std::optional<std::string> quote(std::string_view reply, Keyspace& keyspace,
                                   std::optional<SlotId> slot) const;

 private:
  static constexpr size_t kMaxBytes = 4096;  // Further keys are not noted.

  bool is_on_ = false;
  std::string keys_;  // Each is its database and its name.
};

// Finds quoted values without changing the keyspace, which must not change meanwhile either. A cold
// value is read on the spot, and stays cold.
class QuotedValues {
 public:
  explicit QuotedValues(Keyspace& keyspace) : keyspace_(keyspace) {}

  // Returns a QuotingReply as it was sent, or nothing if its values cannot be had (Q3).
  std::optional<std::string> spell_out(std::string_view quoting);
  size_t cold_reads() const { return cold_reads_; }

 private:
  bool append(const Quote& quote, size_t most_bytes, std::string* out);

  Keyspace& keyspace_;
  size_t cold_reads_ = 0;
  const Object* cold_ = nullptr;  // It was read last, and the next reply may quote it too.
  std::unique_ptr<Object, void (*)(Object*)> read_{nullptr, Object::destroy};
};

// The replies that one command has to spell out (Q2). They are logged behind its other effects,
// because by then the command may have been undone, or its client may have had them.
class EndangeredReplies {
 public:
  explicit EndangeredReplies(Keyspace& keyspace) : keyspace_(keyspace) {}

  // To be called before the effect is applied. `keys_arrive`: a quoted key may be still to come.
  void save(const Effect& effect, bool keys_arrive, bool device_is_full);
  bool empty() const { return seen_.empty() && saved_.empty() && spent_bytes_ == 0; }
  // Visits the effects that the command's entry still needs.
  void visit(const std::function<void(const Effect&)>& visit) const;
  void clear();

 private:
  static constexpr size_t kMostBytes = 4 << 20, kBytesOfColdRead = kMostBytes / 8;  // Q4

  using Write = std::tuple<uint64_t, uint64_t, uint64_t, uint64_t>;
  struct Saved {
    WriteTag tag;
    std::optional<std::string> reply;  // Nothing: it is to be dropped.
  };

  void save_of_key(DbId db, std::string_view key, bool drops);
  void save_replies(std::vector<Remembered> quoting, bool drops);

  Keyspace& keyspace_;
  std::set<uint64_t> seen_;  // Outcomes::quoted_id() of the keys whose replies are saved
  std::map<Write, Saved> saved_;
  size_t spent_bytes_ = 0;
};

}  // namespace holdfast
