// Object: one key with its value, in one allocation.
//
//   [prefix 12 B: expiry, place in the expiry heap]   only when the key has (had) an expiry
//   [header 14 B: mod_seq, type, encoding, flags, access clock, lengths]   <- Object*
//   [long lengths 6 B]                                 only when key or payload needs them
//   key bytes
//   payload: an integer (4 or 8 B); the value's bytes (up to 1 KiB); a short pointer to a
//            RawString, a LargeString or a collection; or what is known (8 B) of a value that is
//            on the device only, and of such a hash when its first field expires (12 B)
//
// A 16-byte key with a 32-byte value takes 62 bytes in all.
//
// Invariants: the object never moves while it is in a table, except through Keyspace, which owns
// it and updates table and heap. Only effects (store/apply.h) change one.
#pragma once

#include <cstdint>
#include <cstring>
#include <memory>
#include <optional>
#include <string_view>

#include "base/assert.h"
#include "base/codec.h"
#include "base/large_block.h"
#include "base/short_pointer.h"
#include "base/types.h"
#include "store/integer_text.h"
#include "store/parts/change_log.h"
#include "store/value_type.h"

namespace holdfast {

// A value too long to embed, or grown in place by APPEND, SETRANGE, SETBIT.
struct [[gnu::packed]] RawString {
  uint64_t size;
  uint64_t capacity;
  char data[];
};

// A value of LargeBlock::kLeast bytes or more. The client that set it, the log and the replies that
// show it share its bytes.
struct LargeString {
  std::shared_ptr<LargeBlock> block;
  std::string_view value;
  bool edited = false;                      // a part of it was changed since it was set or read
  std::unique_ptr<ChangeLog> changes = {};  // null: the next checkpoint writes all of it

  // Returns false if writing so many bytes at `offset` needs a copy of the string, because others
  // would see the change, or because its block has no room to grow. Throws std::bad_alloc.
  bool make_room_in_place(uint64_t offset, uint64_t bytes) const;
};

// What Object::create_cold() is to know of a collection of so much memory, and so many elements.
uint64_t counted_size(uint64_t memory, uint64_t length);

class [[gnu::packed]] Object {
 public:
  static constexpr uint64_t kMaxEmbedded = 1024;

  // What stays in memory of a cold hash whose fields expire.
  struct [[gnu::packed]] ColdFields {
    int64_t due_ms;  // No field expires before this time.
    uint32_t place_in_keyspace = UINT32_MAX;
  };

  // `expire_at_ms` 0: no expiry and no prefix. Throws std::bad_alloc only.
  static Object* create_string(std::string_view key, std::string_view value, int64_t expire_at_ms);
  // Takes over the collection.
  static Object* create_collection(std::string_view key, ObjectType type, Collection value,
                                   int64_t expire_at_ms);
  // Without its value, `size` bytes long in the record that the caller sets; 0: not known.
  // `field_due_ms` is as in ColdFields, or INT64_MAX if no field expires.
  static Object* create_cold(std::string_view key, ObjectType type, uint64_t size,
                             int64_t expire_at_ms, int64_t field_due_ms);
  static void destroy(Object* object);
  // An equal object that is in no heap. If `object` has a collection in memory, the copy takes over
  // `collection` in its place. REQUIRES: it is no large string.
  static Object* copy_of(const Object& object, Collection collection);
  // Frees the object and gives its collection. REQUIRES: is_collection(), !cold().
  static Collection destroy_around_collection(Object* object);

  std::string_view key() const {
    if (key_size_ != kLong) return {body(), key_size_};
    return {body() + sizeof(LongSizes), long_sizes()->key};
  }
  ObjectType type() const { return static_cast<ObjectType>(word_ >> kTypeAt & 0xf); }
  Encoding encoding() const { return static_cast<Encoding>(word_ >> kEncodingAt & 0xf); }

  // The seq of the newest change; 0 when a record holds it (has_ref()): it is committed long since.
  Seq mod_seq() const { return has_ref() ? 0 : word_ & kPlaceMask; }
  // REQUIRES: !has_ref().
  void set_mod_seq(Seq seq) { set_place(seq); }
  // Where the engine keeps this very state as a record; it takes the room of mod_seq.
  bool has_ref() const { return has_flag(kRef); }
  RecordRef ref() const { return has_ref() ? word_ & kPlaceMask : 0; }
  // REQUIRES: !dirty(), 0 < ref < 2^48.
  void set_ref(RecordRef ref) {
    set_place(ref);
    set_flag(kRef, true);
  }
  // Gives the ref, or 0, and forgets it: the object is about to change.
  RecordRef take_ref();
  // When, or how often, it was used: UseClock knows.
  uint32_t access() const { return access_; }
  void set_access(uint32_t access) { access_ = access; }
  // In the list of a checkpoint; lists are told apart as even and odd ones (DirtyKeys::odd).
  bool dirty() const { return has_flag(kDirty); }
  bool dirty_in(bool odd) const { return dirty() && has_flag(kOddList) == odd; }
  void set_dirty(bool odd) {
    set_flag(kDirty, true);
    set_flag(kOddList, odd);
  }
  void set_clean() { set_flag(kDirty, false); }

  // Used since the last set_used(false): the second chance of the clock algorithm.
  bool used() const { return has_flag(kUsed); }
  void set_used(bool on = true) { set_flag(kUsed, on); }
  bool cold() const { return encoding() == Encoding::kCold; }
  struct ColdSize {
    uint64_t bytes;   // roughly, once the value is read
    uint64_t length;  // of a collection; 0: not known
  };
  // REQUIRES: cold().
  ColdSize cold_size() const;
  // Null unless it is a cold hash whose fields expire.
  ColdFields* cold_fields() const {
    if (!cold() || payload_size() == sizeof(uint64_t)) return nullptr;
    return reinterpret_cast<ColdFields*>(payload() + sizeof(uint64_t));
  }

  // 0 when it never expires.
  int64_t expire_at_ms() const { return has_prefix() ? prefix()->expire_at_ms : 0; }
  bool has_prefix() const { return has_flag(kPrefix); }
  // REQUIRES: has_prefix().
  void set_expire_at_ms(int64_t at) { prefix()->expire_at_ms = at; }
  uint32_t heap_index() const { return prefix()->heap_index; }
  void set_heap_index(uint32_t index) { prefix()->heap_index = index; }

  // The string value; an integer is printed into `scratch`. Valid until the object changes.
  // REQUIRES: a string, !cold(), like all that look at the value but string_size().
  std::string_view string(IntScratch& scratch) const;
  uint64_t string_size() const;
  // The value as a signed 64-bit integer, if it is one exactly as Redis accepts it.
  bool integer(int64_t* out) const;
  // In Redis's words. A string that is cold is told by its size; REQUIRES: no other is.
  std::string_view encoding_name() const;

  // REQUIRES: encoding() is kLarge.
  LargeString* large() const { return pointer<LargeString>(); }

  bool is_collection() const { return type() != ObjectType::kString; }
  // REQUIRES: is_collection(), !cold(). The object keeps it.
  Collection collection() const { return {encoding(), pointer<void>()}; }
  // Only effects do.
  void set_collection(Collection value);

  // Overwrites the whole value within this allocation. False: it does not fit; nothing changed.
  bool assign_string(std::string_view value);
  // Writes `bytes` at `offset`, padding with zeros. REQUIRES: encoding() is kRaw or kLarge.
  void write_range(uint64_t offset, std::string_view bytes);
  // The same object laid out anew, `object` being consumed: with the raw encoding and room for
  // `capacity` bytes, or with a prefix that holds `expire_at_ms`. A raw value is moved, not copied.
  static Object* into_raw(Object* object, uint64_t capacity);
  static Object* into_prefixed(Object* object, int64_t expire_at_ms);
  // Under another key, with the same value and expiry.
  static Object* into_renamed(Object* object, std::string_view key);
  // With the first `size` bytes of its value. REQUIRES: size > kMaxEmbedded.
  static Object* into_shorter(Object* object, uint64_t size);
  // Where compaction (slabs.h) has left it, with the bytes of a string.
  static Object* into_compact(Object* object);
  // Without its value. Unlike the others, this leaves `object` to the caller, as a large one takes
  // long to free. REQUIRES: has_ref(), !cold().
  static Object* without_value(const Object& object);
  // Gives `warm`, which has the value of `cold` and its key and expiry, in place of that.
  static Object* into_warm(Object* cold, Object* warm);

  // What log and checkpoints know an object by: its mod_seq or ref, and whether it is dirty. An
  // object takes it over from the one that it replaces.
  enum class Version : uint64_t {};
  Version version() const { return Version{word_ & kVersion}; }
  void set_version(Version to) { word_ = (word_ & ~kVersion) | static_cast<uint64_t>(to); }
  // For store/effects/undo.h, and of no meaning once the entry mod_seq() has ended.
  bool saved_in_parts() const { return has_flag(kInParts); }
  void set_saved_in_parts(bool on) { set_flag(kInParts, on); }

  // Bytes allocated for key, value and header; of a large collection an estimate.
  size_t memory() const;

 private:
  struct [[gnu::packed]] Prefix {
    int64_t expire_at_ms;
    uint32_t heap_index;
  };
  struct [[gnu::packed]] LongSizes {
    uint32_t key;
    uint16_t payload;
  };
  static constexpr unsigned kTypeAt = 48, kEncodingAt = 52, kFlagsAt = 56;
  static constexpr uint64_t kPlaceMask = (1ULL << 48) - 1;
  static constexpr uint64_t kPrefix = 1ULL << kFlagsAt, kDirty = kPrefix << 1,
                            kEdited = kPrefix << 2, kRef = kPrefix << 3, kOddList = kPrefix << 4,
                            kUsed = kPrefix << 5, kInParts = kPrefix << 6;
  static constexpr uint64_t kVersion = kPlaceMask | kRef | kDirty | kOddList;
  static constexpr uint8_t kLong = UINT8_MAX;  // as key_size_: LongSizes follow the header

  Object() = default;
  static Object* allocate(std::string_view key, size_t payload, int64_t expire_at_ms, bool prefix);
  static Object* into_other_block(Object* object, std::string_view key, int64_t expire_at_ms,
                                  bool prefix);
  void inherit_rest(const Object& other);  // all but how the value is kept

  bool has_flag(uint64_t flag) const { return (word_ & flag) != 0; }
  void set_flag(uint64_t flag, bool on) { word_ = on ? word_ | flag : word_ & ~flag; }
  void set_place(uint64_t place) { word_ = (word_ & ~kPlaceMask) | (place & kPlaceMask); }
  void set_type(ObjectType type) { set_nibble(kTypeAt, static_cast<uint64_t>(type)); }
  void set_encoding(Encoding to) { set_nibble(kEncodingAt, static_cast<uint64_t>(to)); }
  void set_nibble(unsigned at, uint64_t value) { word_ = (word_ & ~(0xfULL << at)) | value << at; }
  const char* body() const { return reinterpret_cast<const char*>(this + 1); }
  Prefix* prefix() const { return reinterpret_cast<Prefix*>(const_cast<Object*>(this)) - 1; }
  void* block() const {
    return has_prefix() ? static_cast<void*>(prefix()) : const_cast<Object*>(this);
  }
  LongSizes* long_sizes() const {
    return reinterpret_cast<LongSizes*>(const_cast<Object*>(this) + 1);
  }
  char* payload() const { return const_cast<char*>(key().data()) + key().size(); }
  size_t payload_size() const { return key_size_ == kLong ? long_sizes()->payload : payload_size_; }
  int64_t number() const;
  void set_string(std::string_view value, std::optional<int64_t> number);
  template <typename T>
  T* pointer() const {
    return static_cast<T*>(reinterpret_cast<const ShortPointer<void>*>(payload())->get());
  }
  void set_pointer(void* to) { *reinterpret_cast<ShortPointer<void>*>(payload()) = to; }
  RawString* raw() const { return pointer<RawString>(); }
  void write_large(uint64_t offset, std::string_view bytes);

  // From the lowest bit: mod_seq, or with kRef the record (48), type (4), encoding (4), flags (8).
  // No bit-fields: to read the whole after a byte of it was written waits until all that was
  // written before has left the processor, a line of the value that is not in its cache included.
  uint64_t word_;
  uint32_t access_;
  uint8_t key_size_;
  uint8_t payload_size_;
};
static_assert(sizeof(Object) == 14);

}  // namespace holdfast
