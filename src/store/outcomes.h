// Outcomes: what became of the newest writes of each client that numbers them, so that one whose
// answer was lost can be asked for again, here or at whoever is primary then (docs/GATEWAY.md,
// "Exactly once").
//
// A part of the keyspace: it changes only through effects of type kRemember, which are in the same
// entry as the changes of the write they tell of. So a write is remembered exactly where it was
// done.
//
// O1  A client's number is carried out at most once. A client that is forgotten leaves a *floor*,
//     its highest number: any write up to that may have been done. Old floors merge into one for
//     their gateway, which numbers the writes of all its clients with one counter.
// O2  Numbers below the client's `first` are answered: their outcomes are gone, and they are never
//     carried out any more.
// O3  It is bounded: beyond kMaxBytes the client goes that wrote longest ago. Beyond
//     kMaxClientBytes a client's further replies are not kept, and beyond kMaxWrites its `first`
//     moves on. What a server follows (WriteTag::kFollower) is kept. A gateway's floor goes only
//     when about kMaxGateways others have left newer ones.
// O4  Each user has numbers of its own: what one user has stored never affects another's write.
// O5  Long replies have a bound of their own, kMaxLongBytes. Beyond it the oldest of them is
//     dropped, but never the fact that its write was done.
//     Any reply is dropped in that way when its outcome is noted again without it.
// O6  The clients of one series count as one, so that short connections leave nothing behind.
// O7  A reply that quotes values (store/effects/quotes.h) counts in all bounds as if it were
//     spelled out. So they also bound what one entry may have to spell out.
//
// Threads: the keyspace's.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/types.h"
#include "options/collection_limits.h"

namespace holdfast {

// Names one write of one client of a gateway.
struct WriteTag {
  // This stands in place of a gateway's number in server/sync/followed.h. No client may use it.
  static constexpr uint64_t kFollower = 0x666f6c6c6f776564;
  // An outcome without a user counts for all users. It was stored before the upgrade to 0.2 was
  // finished, or for the gateway itself.
  static constexpr uint64_t kNoUser = 0;
  static constexpr uint64_t kNoLogin = 1;  // The command is refused, and nothing is stored.

  // A gateway hands a *series* of numbers on from a client that has left to a new one. Then
  // `session` has kInSeries, below that the series, and last the low bits of the client's ID.
  static constexpr uint64_t kInSeries = uint64_t{1} << 63;
  static constexpr int kClientBits = 49;
  static constexpr uint64_t kClientMask = (uint64_t{1} << kClientBits) - 1;
  static constexpr uint64_t kMaxSeries = (kInSeries - 1) >> kClientBits;
  // This stands in place of `session` in the floor of a whole gateway.
  static constexpr uint64_t kAllClients = kInSeries - 1;
  // A gateway sets these bits of its own number to say that all its clients share one counter.
  // Those of 0.3.0 and before count for each series, so their floors cannot be merged.
  static constexpr uint64_t kHasOneCounter = uint64_t{0xfff} << 32;

  uint64_t gateway = 0;  // random for each start of a gateway
  uint64_t session = 0;  // its client
  uint64_t number = 0;   // grows from 1; 0: no tag
  uint64_t first = 0;    // of those whose answers the client may still wait for; at most `number`
  uint64_t user = kNoUser;  // AclUser::id() of the connection's user
  // This is the write's only copy, and its client sends nothing more until it is answered. So if
  // it changes nothing, a later copy may as well run in its place. The flag is not stored.
  bool is_lone = false;

  bool given() const { return number != 0; }
  // The series, or the client if it has none.
  uint64_t sender() const { return session >= kInSeries ? session & ~kClientMask : session; }
  uint64_t client() const { return session >= kInSeries ? session & kClientMask : session; }
};

// The value of an effect of type kRemember.
struct Remembered {
  // A longer reply is not kept, only that the write was done. Older versions know only the first
  // bound, so the second holds only for an outcome that has a user.
  static constexpr size_t kMaxReplyBytes = 4096;
  static constexpr size_t kMaxLongReplyBytes = (1 << 20) + 4096;  // 1 MiB, with what frames it

  static size_t most_reply_bytes(const WriteTag& tag) {
    return tag.user == WriteTag::kNoUser ? kMaxReplyBytes : kMaxLongReplyBytes;
  }

  WriteTag tag;
  bool has_reply = false;
  std::string_view reply = {};  // as it was sent, unless it `quotes`
  // An outcome that quotes or amends needs store format 5, and a user.
  bool quotes = false;  // The reply is a QuotingReply.
  bool amends = false;  // It only spells out or drops the reply of an earlier entry.

  // It tells of no single write, but that all up to its number may have been done (O1). Older
  // versions take it for that write, and lose nothing by it.
  bool is_floor() const { return tag.first == 0 && !has_reply && !amends; }

  void encode(std::string* out) const;
  std::string encode() const {
    std::string bytes;
    encode(&bytes);
    return bytes;
  }
  // False when it is none. The view lives as long as the bytes.
  static bool decode(std::string_view bytes, Remembered* into);
};

class Outcomes {
 public:
  static constexpr size_t kMaxBytes = CollectionLimits().outcome_bytes;
  static constexpr size_t kMaxClientBytes = kMaxBytes / 2;
  static constexpr size_t kMaxWrites = 1 << 16;  // of a client; a gateway has fewer in flight
  static constexpr size_t kMaxLongBytes = 8 << 20;
  static constexpr size_t kMaxGateways = 1 << 14;

  // Tests replace kMaxBytes.
  void set_max_bytes(size_t bytes) { max_bytes_ = bytes; }

  enum class Found : uint8_t {
    kNothing,    // it was not done
    kReply,      // it was, and this was the answer
    kForgotten,  // it was done, or may have been; its answer is not known
  };
  struct Outcome {
    Found found = Found::kNothing;
    Seq seq = 0;             // the entry that did it; 0: long ago
    std::string_view reply;  // until the next change
    uint64_t user = WriteTag::kNoUser;
    bool quotes = false;  // The reply is a QuotingReply.
  };

  // Looks among the outcomes of the tag's user, and then among those without a user.
  Outcome find(const WriteTag& tag) const;
  // Returns what any user has stored under the number. It goes through all clients.
  std::vector<Outcome> find_of_all_users(const WriteTag& tag) const;
  // Applying the same twice, or an older one again, changes nothing.
  void note(const Remembered& remembered, Seq seq);
  // Returns the writes up to that entry whose replies are worth dropping. They all have a user,
  // because older versions do not drop replies.
  std::vector<WriteTag> replies_up_to(Seq seq) const;

  bool has_quotes() const { return !quoted_.empty(); }
  // Different keys may have the same id. That only spells out a reply in vain.
  static uint64_t quoted_id(DbId db, std::string_view key);
  // Returns the outcomes whose replies quote that key, or any key. One may be listed repeatedly.
  std::vector<Remembered> quoting(std::optional<uint64_t> id) const;

  struct Newest {
    uint64_t number = 0;  // 0: the client is not known
    std::string_view reply;
  };
  // Returns the newest write that the tag's client may have done, as far as find() looks.
  Newest newest(const WriteTag& tag) const;

  // The entry of the newest change.
  Seq newest() const { return newest_; }
  size_t clients() const { return clients_.size(); }
  size_t bytes() const { return bytes_ + long_bytes_; }  // as the bounds count them
  size_t memory() const {
    return bytes() - quoted_bytes_ - clients() * (kClientBytes - kClientMemory) +
           (client_floors_.size() + gateway_floors_.size()) * kFloorMemory;
  }

  // In a checkpoint: effects' values, of the floors and then of the clients, the oldest first.
  template <typename Visit>
  void visit(const Visit& visit) const;
  // Visits the newest, up to half of each bound. More would push out those of a move's target.
  template <typename Visit>
  void visit_for_move(const Visit& visit) const;

 private:
  struct Key {
    uint64_t gateway, sender, user;
    auto operator<=>(const Key&) const = default;
  };
  struct HashKey {
    size_t operator()(const Key& key) const {
      return key.gateway ^ key.user ^ (std::rotl(key.sender, 32) * 0x9e3779b97f4a7c15ULL);
    }
  };
  struct Done {
    uint64_t number;
    Seq seq;
    bool has_reply;
    bool quotes;
    uint32_t size;  // of the reply as it was sent
    std::string reply;
    uint64_t long_place = 0;  // in long_; 0: the reply is short

    size_t short_bytes() const { return kDoneBytes + (long_place == 0 ? size : 0); }
  };
  // A queue that is sorted by number. Most have one element, for which a deque takes 600 bytes.
  class DoneQueue {
   public:
    std::span<Done> all() { return std::span(slots_).subspan(popped_); }
    std::span<const Done> all() const { return std::span(slots_).subspan(popped_); }
    void insert(size_t at, Done done);
    void pop_front();

   private:
    std::vector<Done> slots_;
    size_t popped_ = 0;
  };
  struct Client {
    Key key;
    uint64_t session = 0;  // of its newest write
    uint64_t first = 1;
    size_t bytes = 0;  // of `done`, without long replies
    DoneQueue done = {};

    WriteTag tag(const Done& of) const {
      return {key.gateway, session, of.number, first, key.user};
    }
    Remembered remembered(const Done& of) const {
      return {tag(of), of.has_reply, of.reply, of.quotes};
    }
  };
  using Clients = std::list<Client>;
  struct Floor {
    uint64_t number = 0;
    uint64_t place = 0;  // in the order in which floors were last raised
  };
  using Floors = std::unordered_map<Key, Floor, HashKey>;
  // What a client counts for in the bounds, and about what it takes, without its writes.
  static constexpr size_t kClientBytes = 768, kClientMemory = 224;
  static constexpr size_t kDoneBytes = 64;
  static constexpr size_t kFloorMemory = 72;
  static constexpr size_t kBytesPerFloor = 1024;  // There are floors of clients in this proportion.

  static Outcome outcome_of(const Client& client, uint64_t number);
  const Client* client_of(const Key& key) const;
  static std::vector<WriteTag> oldest_first(const Floors& floors);
  uint64_t floor_of(const WriteTag& tag) const;
  void raise_floor(const Key& key, uint64_t number);
  bool is_kept(const Key& key) const;
  std::pair<Client*, Done*> done_of(const Key& key, uint64_t number);
  void amend(const Key& key, const Remembered& remembered);
  uint32_t add_quotes(const Key& key, const Done& done);
  void remove_quotes(const Key& key, Done& done);
  bool drop_reply(const Key& key, uint64_t number);
  void forget_below(Client& client, uint64_t first);
  void keep_within(size_t bytes);
  void keep_long_within(size_t bytes);
  void drop_reply(Client& client, Done& done);

  Clients clients_;  // the one that wrote last is the last
  std::unordered_map<Key, Clients::iterator, HashKey> by_key_;
  std::map<uint64_t, std::pair<Key, uint64_t>> long_;  // the clients and numbers, oldest first
  uint64_t last_long_place_ = 0;
  std::set<std::tuple<uint64_t, Key, uint64_t>> quoted_;  // quoted_id(), client and number
  Floors client_floors_, gateway_floors_;
  uint64_t last_floor_place_ = 0;
  size_t max_bytes_ = kMaxBytes;
  size_t bytes_ = 0, long_bytes_ = 0;
  size_t quoted_bytes_ = 0;  // They are counted above, but take no memory here.
  Seq newest_ = 0;
};

template <typename Visit>
void Outcomes::visit(const Visit& visit) const {
  for (const Floors* floors : {&gateway_floors_, &client_floors_}) {
    for (const WriteTag& floor : oldest_first(*floors)) visit(Remembered{floor});
  }
  for (const Client& client : clients_) {
    for (const Done& done : client.done.all()) visit(client.remembered(done));
  }
}

template <typename Visit>
void Outcomes::visit_for_move(const Visit& visit) const {
  if (bytes_ <= max_bytes_ / 2 && long_bytes_ <= kMaxLongBytes / 2) return this->visit(visit);
  Outcomes newest;
  newest.set_max_bytes(max_bytes_);
  this->visit([&newest](const Remembered& remembered) { newest.note(remembered, 0); });
  newest.keep_within(max_bytes_ / 2);
  newest.keep_long_within(kMaxLongBytes / 2);
  newest.visit(visit);
}

}  // namespace holdfast
