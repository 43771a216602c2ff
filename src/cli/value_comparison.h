// ValueComparison: which of some keys differ between two servers, whatever versions of Redis,
// Valkey or Holdfast they are: by what clients read, not by how it is kept.
//
// Values are read in parts, so that no more than one part of each is in memory. Fields of a hash
// that have expired on both sides, or are about to, make no difference.
//
// A release that is newer than this program can keep things in a key that those reads do not show,
// as Redis 8.12 does with the expiry of a set's members. Only DUMP has all of a value, so a key of
// such a server counts as equal only if its payload is of a known type.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "resp/protocol/resp_client.h"

namespace holdfast {

inline constexpr size_t kLargestElement = 512 << 20;
// What an element of a reply costs beside its bytes. A string is read in units of this size.
inline constexpr uint64_t kBytesOfElement = 64;

// Whether the answer is about a value that has changed its type, or has gone, since it was seen.
bool has_changed(const RespValue& answer);
// Takes an answer to PTTL or HPTTL. What does not last can differ without any write, because two
// servers are neither read at the same moment nor have the same clock.
bool is_lasting(const RespValue& time_left);
const std::string& key_of_read(const std::vector<std::string>& words);
// Makes an error that names the command and its key out of an error reply.
Status refusal_of_read(const std::vector<std::string>& words, const RespValue& answer);
// The stream ID that follows "MS-SEQ".
std::string next_stream_id(const std::string& id);
uint64_t bytes_of_reply(const RespValue& reply);
// How many elements to read next, if `size` of them had `bytes`.
uint64_t next_part_size(uint64_t size, uint64_t bytes, uint64_t wanted_bytes, uint64_t max_size);

class ValueComparison {
 public:
  // `a` is there, and `b` is here. Both are connected and outlive it. They may be one and the same,
  // which shows what changes.
  ValueComparison(RespClient& a, RespClient& b) : a_(a), b_(b) {}

  // Finds out what they know. Before all else. `between_reads` may use both connections, and its
  // error ends a comparison.
  Status begin(std::function<Status()> between_reads = {});

  struct Difference {
    std::string key;
    std::string what;  // "value", "only there"
  };
  // Of keys in the databases that both have selected: so few that their names fit into a socket's
  // buffers. Without `values` only whether they are there, their types and expiry. The error
  // kStale means that a key has moved to another node.
  Result<std::vector<Difference>> find(const std::vector<std::string>& keys, bool values = true);

 private:
  using Words = std::vector<std::string>;
  using Answers = std::vector<RespValue>;
  // What is known of one key.
  struct Reading {
    std::string key, type;
    uint64_t at = 0;            // as many elements or bytes are the same
    std::string id = "-";       // of a stream: where to go on
    bool whole = false;         // all of it is the same
    std::string differs;        // what; empty: nothing so far
    bool is_large = false;      // It has more than a few hundred elements.
    bool is_lone_hash = false;  // The other side lacks the key.
    Words fields;               // of a hash: those that were compared last

    bool settled() const { return whole || !differs.empty(); }
  };

  static std::string encode(const std::vector<Words>& questions);
  Result<Answers> receive(RespClient& server, const std::vector<Words>& questions);
  Result<Answers> ask(RespClient& server, const std::vector<Words>& questions);
  Status ask_both(const std::vector<Words>& questions, Answers* a, Answers* b);
  static Result<bool> knows(RespClient& server, const Words& question);
  Result<std::vector<Reading>> compare_types(const std::vector<std::string>& keys);
  Status compare_parts(const std::vector<Reading*>& readings, uint64_t size);
  Status compare_members(Reading& reading);
  Result<int64_t> look_up_members(Reading& reading, RespClient& from, RespClient& other);
  Status note_unequal(Reading& reading, const Words& members, const char* what);
  // If both sides are one server, then an expiry is a change like any other.
  bool excuses_expiry() const { return a_fields_ && b_fields_ && &a_ != &b_; }
  Status compare_field_times(const std::vector<Reading*>& hashes);
  Status compare_groups(const std::vector<Reading*>& streams);
  Status compare_pending(Reading& stream, const std::string& group);
  Status look_for_unknown(const std::vector<Reading*>& readings);

  RespClient& a_;
  RespClient& b_;
  std::function<Status()> between_reads_;
  uint64_t received_bytes_ = 0;
  bool a_fields_ = true, b_fields_ = true;  // of hashes expire there
  bool a_is_newer_ = false, a_blesses_ = false;
};

}  // namespace holdfast
