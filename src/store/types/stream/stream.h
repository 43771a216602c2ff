// Stream: entries by ascending id, each a list of fields and values, and consumer groups that share
// the entries out among their consumers.
//
// Entries lie in blocks (stream_block.h), each a page (parts.h) that may be on the device only, and
// are found by the id of their first entry: adding at the end
// and trimming at the front cost nothing in proportion to the stream. A group remembers what it
// handed to whom and has not been told to be done with, its pending entries, by id; each consumer
// has the ids that are its own.
//
// Invariants:
//   X1  every block has a live entry, and every live entry's id is at least its block's and below
//       the next block's; no block's is above last_id();
//   X2  length() is the number of live entries, first_id() the lowest of their ids, 0-0 without
//   any; X3  every pending entry of a group belongs to one of its consumers, which has its id, and
//   no
//       consumer has other ids.
//
// Many pending entries are kept on the device as a log of the effects on groups (change_log.h), so
// that a checkpoint writes only those that have changed.
//
// What reads entries throws ValueUnreadable. A stream without entries is a value like any other.
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "options/collection_limits.h"
#include "store/collection_type.h"
#include "store/object.h"
#include "store/parts/change_log.h"
#include "store/parts/parts.h"
#include "store/types/stream/id_tree.h"
#include "store/types/stream/stream_block.h"
#include "store/types/stream/stream_id.h"
#include "store/types/stream/stream_tag.h"

namespace holdfast {

struct StreamConsumer {
  struct Nothing {};

  // When it last asked for entries. Changed by asking alone, without an effect, as an access clock
  // is: an effect that names the consumer carries it along.
  mutable int64_t seen_ms = 0;
  int64_t active_ms = kNever;  // when it last got some
  // No entry of its own has a later time. It is not stored, so copies may differ in it.
  int64_t latest_delivery_ms = 0;
  IdTree<Nothing> pending;

  static constexpr int64_t kNever = -1;
};
using StreamConsumers = std::map<std::string, StreamConsumer, std::less<>>;

// Which entry has which tag, where a group's pending entries have tags.
struct StreamTags {
  std::map<StreamTag, StreamId> ids;
  uint64_t sent_again = 0;  // since the stream was loaded
};

// An entry that was handed to a consumer.
struct StreamPending {
  int64_t delivered_ms;
  uint64_t deliveries;
  StreamConsumers::value_type* consumer;

  // Whether it has no owner (kStreamNobody). Then delivered_ms is its turn.
  bool released() const { return consumer->first == kStreamNobody; }
  // The owner and the time of delivery, as clients see them.
  std::string_view owner() const { return released() ? "" : std::string_view(consumer->first); }
  int64_t since_ms() const { return released() ? 0 : delivered_ms; }

  // The count after one more delivery. It stays at the maximum, where XNACK FATAL puts it.
  static uint64_t next_count(uint64_t deliveries) {
    return deliveries < INT64_MAX ? deliveries + 1 : INT64_MAX;
  }
};

// A pending entry's place in the order of XREADGROUP CLAIM: released entries in their turns, and
// then the others, the longest pending first.
struct ClaimPlace {
  bool owned = false;
  int64_t delivered_ms = INT64_MIN;
  StreamId id = {};

  auto operator<=>(const ClaimPlace&) const = default;  // NOLINT(modernize-use-nullptr)
};

// The beginning of that order, which spares most claims a look at all pending entries.
struct ClaimOrder {
  std::set<ClaimPlace> places;  // of all pending entries before `end`
  ClaimPlace end;
};

struct StreamGroup {
  StreamId last_id;                     // the last one that was handed out
  int64_t entries_read = kUnknownRead;  // how many were, of all ever added; or unknown
  IdTree<StreamPending> pending;
  StreamConsumers consumers;
  std::unique_ptr<StreamTags> tags;                 // of the producers only
  mutable std::unique_ptr<ClaimOrder> claim_order;  // null until visit_idle() is called

  static constexpr int64_t kUnknownRead = -1;

  // Null when there is none.
  const StreamConsumers::value_type* consumer(std::string_view name) const;
  // The ids of a consumer in ascending order, but those of kStreamNobody in their turns.
  std::vector<StreamId> ids_of(const StreamConsumers::value_type& owner) const;
  // Visits the entries that have been pending for long enough, in the order of ClaimPlace, until
  // `visit` returns false. No other entry has been pending since before the time that it returns.
  int64_t visit_idle(int64_t now_ms, int64_t min_idle_ms,
                     const std::function<bool(const StreamId&)>& visit) const;
  // index() and unindex() keep `tags` and `claim_order` in step with `pending`.
  void index(const StreamId& id, const StreamPending& entry);
  void unindex(const StreamId& id, const StreamPending& entry);
};
using StreamGroups = std::map<std::string, StreamGroup, std::less<>>;

// How to trim: what does not fit is dropped from the front.
struct StreamTrim {
  enum Strategy : uint8_t { kNone, kMaxLength, kMinId };
  Strategy strategy = kNone;
  bool whole_blocks = false;  // only those; cheaper
  uint64_t max_length = 0;
  StreamId min_id;
  uint64_t limit = 0;  // entries to drop at most; 0: any number
};

class Stream {
 public:
  explicit Stream(std::shared_ptr<Parts> pages = std::make_shared<Parts>())
      : pages_(std::move(pages)) {}
  ~Stream();
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  // The stream in a collection of this type.
  static const Stream& of(const Object& object) {
    return *static_cast<const Stream*>(object.collection().data);
  }

  // --- reading ---
  uint64_t length() const { return length_; }
  const StreamId& last_id() const { return last_id_; }  // of all ever added, or as it was set
  const StreamId& first_id() const { return first_id_; }
  const StreamId& max_deleted_id() const { return max_deleted_id_; }
  uint64_t entries_added() const { return entries_added_; }  // ever
  uint64_t blocks() const { return blocks_.size(); }
  uint64_t bytes() const { return pages_->bytes(); }  // of the blocks
  Parts& pages() const { return *pages_; }
  uint64_t nodes() const { return blocks_.nodes(); }
  const StreamGroups& groups() const { return groups_; }
  // Null when there is none.
  const StreamGroup* group(std::string_view name) const;
  // What is known of producers (stream_tag.h); null: nothing yet.
  const StreamGroup* producers() const { return producers_.get(); }
  bool contains(const StreamId& id) const;
  // The highest id of a live entry; 0-0 without any.
  StreamId top_id() const;
  // How many entries were ever added up to and with `id`; kUnknownRead when that can't be told.
  int64_t entries_up_to(const StreamId& id) const;
  // Whether an entry from `id` on may have been deleted, so that counting on from there is wrong.
  bool has_deleted_from(const StreamId& id) const;
  // How many entries the group has not handed out yet; false when that can't be told.
  bool lag(const StreamGroup& group, int64_t* entries) const;

  // Up to which id trimming so would remove entries, and how many; false when it removes none.
  bool trim_point(const StreamTrim& trim, StreamId* up_to, uint64_t* removed) const;
  // Up to which id whole blocks have to go, so that no more than `most_bytes` are left, or the
  // newest block; false: none has to.
  bool excess(uint64_t most_bytes, StreamId* up_to) const;
  // The entries that trimming so would remove if it left some alone, which `stays` tells.
  std::vector<StreamId> trim_around(const StreamTrim& trim,
                                    const std::function<bool(const StreamId&)>& stays) const;

  size_t memory() const;  // as if all of it were in memory

  // --- changing: called by effects and the decoder only ---
  // See CollectionType::load_pages.
  void load_pages(EffectType type, Reader& operands) const;
  // Entries are only added above last_id(); else nothing happens.
  void add(const StreamId& id, const StreamPairs& pairs, const CollectionLimits& limits);
  void remove(const StreamId& id);
  // Removes all entries up to and with this one.
  void trim(const StreamId& up_to);
  void set_ids(const StreamId& last, uint64_t entries_added, const StreamId& max_deleted) {
    last_id_ = last;
    entries_added_ = entries_added;
    max_deleted_id_ = max_deleted;
  }
  // The group may be that of the producers. Makes it if it is not there.
  StreamGroup* make_group(std::string_view name);
  void drop_group(std::string_view name);
  StreamGroup* find_group(std::string_view name);
  // Makes the consumer if it is not there.
  static StreamConsumers::value_type* make_consumer(StreamGroup& group, std::string_view name);
  static void drop_consumer(StreamGroup& group, std::string_view name);
  // Makes the entry pending, whoever had it.
  static void assign(StreamGroup& group, StreamConsumers::value_type& consumer, const StreamId& id,
                     int64_t delivered_ms, uint64_t deliveries);
  static void acknowledge(StreamGroup& group, const StreamId& id);

  // See edit_notes.h.
  void note_edit(EffectType type, Reader& operands, std::string& note) const;
  void revert_edit(EffectType type, Reader& note);

  // --- the log of pending entries (stream_log.cc) ---
  std::unique_ptr<ChangeLog> changes;  // null: the head has them
  size_t pending_memory() const;       // roughly
  // Appends about `bytes` of the base, from its beginning if `first`. False: that was its end.
  bool extend_base(bool first, size_t bytes);

  // Takes over a block that is StreamBlock::valid(); false when it does not fit behind the others.
  bool append_block(const StreamId& id, char* data);
  // Puts the last of pages() behind the others; false when it does not fit there.
  bool append_page(Part& page);
  // Frees about so many entries and what belongs to them; true when the stream is empty of all.
  bool destroy_some(uint64_t* budget);

 private:
  using Blocks = IdTree<Part*>;

  friend class StreamIterator;
  friend void encode_stream(const Stream& stream, bool dumped, std::string* out);
  friend bool take_stream_state(std::string_view state, bool logged, Stream* stream);

  // How far the base has come: the groups that are left, the last of them from `id` on.
  struct Base {
    std::vector<std::string> groups;
    StreamId id;
  };
  void revert_group(Reader& note);

  // Takes over a block, wherever it belongs.
  void insert_block(const StreamId& id, char* data);
  // A change of a block begins with edit() and ends with edited().
  StreamBlock edit(const Blocks::Cursor& at);
  void edited(Part& page, char* data);
  void drop_block(Part& page);
  void cut_newest();
  void find_first_id();

  StreamId last_id_;
  StreamId first_id_;
  StreamId max_deleted_id_;
  uint64_t entries_added_ = 0;
  uint64_t length_ = 0;
  Blocks blocks_;
  StreamGroups groups_;
  std::unique_ptr<StreamGroup> producers_;
  std::shared_ptr<Parts> pages_;
  std::unique_ptr<Base> base_;
};

// These append to a stream's log the effect that makes or drops a group, that drops a consumer, or
// that makes an entry pending as it is in the group, or not pending.
void log_group(ChangeLog& log, std::string_view group, bool exists);
void log_no_consumer(ChangeLog& log, std::string_view group, std::string_view consumer);
void log_pending(ChangeLog& log, std::string_view name, const StreamGroup& group,
                 const StreamId& id);

// Goes over the live entries of a range, from its low end or from its high one. Any change of the
// stream ends its life.
class StreamIterator {
 public:
  // Both ends belong to the range.
  StreamIterator(const Stream& stream, const StreamId& low, const StreamId& high,
                 bool backward = false);
  StreamIterator(const StreamIterator&) = delete;
  StreamIterator& operator=(const StreamIterator&) = delete;
  // Goes to the next entry; false when there is none.
  bool next();
  const StreamId& id() const { return entry_.id; }
  uint64_t pairs() const { return entry_.pairs; }
  // The next pair of this entry; REQUIRES: called at most pairs() times. The views live until the
  // next call.
  void pair(std::string_view* field, std::string_view* value) {
    reader_.next(field, value);
    ++pairs_read_;
  }

 private:
  bool step_forward();
  bool step_backward();
  void next_block();
  void enter_block();

  const StreamId low_;
  const StreamId high_;
  const bool backward_;
  Stream::Blocks::Cursor cursor_;
  PageWalk walk_;
  StreamBlock block_;
  StreamBlock::Pos at_ = 0;  // forward: of the entry after entry_; backward: of entry_
  StreamBlock::Entry entry_;
  bool on_entry_ = false;
  StreamBlock::Pairs reader_;
  uint64_t pairs_read_ = 0;
};

// In RDB, a stream of so many pages begins with stream_head(), goes on with each page, and ends
// with stream_state(). `dumped`: in the form of DUMP, which every Redis reads.
std::string stream_head(uint64_t pages, bool dumped = false);
void put_stream_page(const PartLabel& label, std::string_view block, std::string* out);
void dump_stream_page(const PartLabel& label, std::string_view block, std::string* out);
std::string stream_state(const Stream& stream, bool dumped = false);
// The same without the pending entries, for a stream whose log has them.
std::string logged_stream_state(const Stream& stream);
// Completes a stream that has its pages, and if it is `logged` the effects of its log. False if the
// bytes are not its state.
bool take_stream_state(std::string_view state, bool logged, Stream* stream);
// As encode() gives the stream, but with its groups only: entries can be added from the first id
// on.
std::string encode_groups(const Stream& stream);

// What the stream knows of producers, in the form that ends its DUMP; empty if it knows nothing.
std::string dump_producers(const Stream& stream);

extern const CollectionType kStreamType;

}  // namespace holdfast
