// XDEL, XDELEX, XACKDEL, and how streams are trimmed.
//
// What consumer groups know of an entry may outlive it, go with it, or keep it there (StreamRefs).
// What is decided here is effects of one entry of the log: ids that a group is to forget, then
// those that go.
#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "server/commands/data/streams.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

// Entries that are to go, and to be forgotten; each once. Nothing happens before emit().
class Deletion {
 public:
  explicit Deletion(const Stream& stream) : stream_(stream) {}

  // False: there is nothing to forget, or to delete.
  bool forget(std::string_view name, const StreamGroup& group, const StreamId& id) {
    if (group.pending.find(id) == nullptr) return false;
    return forgotten_[std::string(name)].insert(id).second;
  }
  void forget(const StreamId& id) {
    for (const auto& [name, group] : stream_.groups()) forget(name, group, id);
  }
  bool erase(const StreamId& id) { return stream_.contains(id) && erased_.insert(id).second; }

  // Whether a group has not read it yet, or has it pending.
  bool needed(const StreamId& id) const {
    return std::ranges::any_of(stream_.groups(), [&](const auto& named) {
      const auto& [name, group] = named;
      if (group.last_id < id) return true;
      const auto forgotten = forgotten_.find(name);
      return group.pending.find(id) != nullptr &&
             (forgotten == forgotten_.end() || !forgotten->second.contains(id));
    });
  }

  // What was known of the stream is stale then.
  void emit(CommandContext& c, const KeyRef& key) const {
    for (const auto& [name, ids] : forgotten_) acknowledge(c, key, name, ids);
    if (erased_.empty()) return;
    std::string& operands = c.operands();
    put_ids(operands, erased_);
    c.edit(EffectType::kStreamRemove, key, operands);
    c.notify(NotifyClass::kStream, "xdel", key);
  }

 private:
  const Stream& stream_;
  std::map<std::string, std::set<StreamId>, std::less<>> forgotten_;  // by group
  std::set<StreamId> erased_;
};

// What XDELEX and XACKDEL say of an id.
constexpr int64_t kNoSuchId = -1, kDeleted = 1, kStillNeeded = 2;

struct DeleteOptions {
  std::optional<StreamRefs> refs;
  IdArguments ids;
};

// "IDS numids id ..." and what becomes of references, in any order.
bool parse_xdel_options(CommandContext& c, size_t from, DeleteOptions* options) {
  for (size_t i = from; i < c.argc(); ++i) {
    if (const auto refs = refs_option(c, i); refs && !options->refs) {
      options->refs = refs;
    } else if (c.is(i, "IDS") && i + 1 < c.argc()) {
      if (!ids_option(c, &i, "ERR Number of IDs must be a positive integer",
                      "ERR The `numids` parameter must match the number of arguments",
                      &options->ids)) {
        return false;
      }
    } else {
      return refuse(c);
    }
  }
  return options->ids.first != 0 || refuse(c, "ERR IDS option is required");
}

// Reads the ids of XDELEX or XACKDEL and begins the reply. Returns false if the reply is complete:
// after an error, or if the stream or group is not `there`, in which case the ids are not read.
bool begin_deletion(CommandContext& c, const IdArguments& given, bool there,
                    std::vector<StreamId>* ids) {
  if (there && !stream_ids_argument(c, given.first, given.count, ids)) return false;
  c.reply.array(given.count);
  if (there) return true;
  for (size_t i = 0; i < given.count; ++i) c.reply.integer(kNoSuchId);
  return false;
}

int64_t erase(Deletion& deletion, const StreamId& id, std::optional<StreamRefs> refs) {
  if (refs == StreamRefs::kAcked && deletion.needed(id)) return kStillNeeded;
  if (refs == StreamRefs::kDrop) deletion.forget(id);
  return deletion.erase(id) ? kDeleted : kNoSuchId;
}

// Removes all entries up to this one.
void trim_to(CommandContext& c, const KeyRef& key, const StreamId& last) {
  std::string& operands = c.operands();
  put_stream_id(operands, last);
  c.edit(EffectType::kStreamTrim, key, operands);
}

// Whether nothing before the last of these entries would stay.
bool begins_with(const Stream& stream, const std::vector<StreamId>& ids) {
  StreamIterator entry(stream, StreamId(), ids.back());
  return std::ranges::all_of(ids,
                             [&](const StreamId& id) { return entry.next() && entry.id() == id; });
}

uint64_t trim_acknowledged(CommandContext& c, const KeyRef& key, const Stream& stream,
                           const StreamTrim& trim) {
  const Deletion none(stream);
  const auto gone = stream.trim_around(trim, [&](const StreamId& id) { return none.needed(id); });
  if (gone.empty()) return 0;
  if (begins_with(stream, gone)) {
    trim_to(c, key, gone.back());
  } else {
    std::string& operands = c.operands();
    put_ids(operands, gone);
    c.edit(EffectType::kStreamRemove, key, operands);
  }
  return gone.size();
}

uint64_t trim_and_forget(CommandContext& c, const KeyRef& key, const Stream& stream,
                         const StreamTrim& trim) {
  const auto gone = stream.trim_around(trim, [](const StreamId&) { return false; });
  if (gone.empty()) return 0;
  Deletion deletion(stream);
  for (const StreamId& id : gone) deletion.forget(id);
  deletion.emit(c, key);
  trim_to(c, key, gone.back());
  return gone.size();
}

void xdel_command(CommandContext& c) {
  const Lookup stream = find_to_change(c, 1, ObjectType::kStream, IfAbsent::kZero);
  if (stream.answered) return;
  std::vector<StreamId> ids;
  if (!stream_ids_argument(c, 2, c.argc() - 2, &ids)) return;
  Deletion deletion(Stream::of(*stream.object));
  c.reply.integer(
      std::ranges::count_if(ids, [&](const StreamId& id) { return deletion.erase(id); }));
  deletion.emit(c, stream.key);
}

void xdelex_command(CommandContext& c) {
  const Lookup stream = find_to_change(c, 1, ObjectType::kStream);
  if (stream.answered) return;
  DeleteOptions options;
  std::vector<StreamId> ids;
  if (!parse_xdel_options(c, 2, &options)) return;
  if (!begin_deletion(c, options.ids, stream.object != nullptr, &ids)) return;
  Deletion deletion(Stream::of(*stream.object));
  for (const StreamId& id : ids) c.reply.integer(erase(deletion, id, options.refs));
  deletion.emit(c, stream.key);
}

void xackdel_command(CommandContext& c) {
  const Lookup stream = find_to_change(c, 1, ObjectType::kStream);
  DeleteOptions options;
  std::vector<StreamId> ids;
  if (stream.answered || !parse_xdel_options(c, 3, &options)) return;
  const FoundGroup found = group_of(c, stream, 2);
  if (!begin_deletion(c, options.ids, found.group != nullptr, &ids)) return;
  Deletion deletion(*found.stream);
  for (const StreamId& id : ids) {
    const bool pending = deletion.forget(found.name, *found.group, id);
    const int64_t done = pending ? erase(deletion, id, options.refs) : kNoSuchId;
    c.reply.integer(pending && done == kNoSuchId ? kDeleted : done);  // it was gone already
  }
  deletion.emit(c, found.key);
}

constexpr CommandSpec kXdelCommands[] = {
    kStreamRows.row("xackdel", -6, kWrite | kFast, {kRemovesFromKey}, xackdel_command, "8.2.0",
                    "O(1) for each message ID processed.",
                    "Acknowledges messages of a consumer group and deletes them.",
                    "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]"),
    kStreamRows.row(
        "xdel", -3, kWrite | kFast, {kRemovesFromKey}, xdel_command, "5.0.0",
        "O(1) for each single item to delete in the stream, regardless of the stream size.",
        "Returns the number of messages after removing them from a stream.", "key id [id ...]"),
    kStreamRows.row(
        "xdelex", -5, kWrite | kFast, {kRemovesFromKey}, xdelex_command, "8.2.0",
        "O(1) for each single item to delete in the stream, regardless of the stream size.",
        "Deletes messages, and says what becomes of them where they are pending.",
        "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]"),
};

}  // namespace

std::optional<StreamRefs> refs_option(const Call& c, size_t i) {
  if (c.is(i, "KEEPREF")) return StreamRefs::kKeep;
  if (c.is(i, "DELREF")) return StreamRefs::kDrop;
  if (c.is(i, "ACKED")) return StreamRefs::kAcked;
  return std::nullopt;
}

uint64_t trim_stream(CommandContext& c, const KeyRef& key, const StreamTrim& trim,
                     StreamRefs refs) {
  const Stream& stream = Stream::of(*c.find_write(key));
  uint64_t removed = 0;
  if (refs == StreamRefs::kAcked) {
    removed = trim_acknowledged(c, key, stream, trim);
  } else if (refs == StreamRefs::kDrop) {
    removed = trim_and_forget(c, key, stream, trim);
  } else if (StreamId last; stream.trim_point(trim, &last, &removed)) {
    trim_to(c, key, last);
  }
  if (removed > 0) c.notify(NotifyClass::kStream, "xtrim", key);
  return removed;
}

std::span<const CommandSpec> stream_delete_rows() { return kXdelCommands; }

}  // namespace holdfast
