// What a checkpoint keeps beside its records; see checkpoint.h.
#include <utility>

#include "base/codec.h"
#include "base/mutant.h"
#include "replica/checkpoint.h"
#include "replica/consensus/elected_core.h"
#include "store/effects/effect.h"

namespace holdfast {
namespace {

constexpr char kStateVersion = 4;
constexpr char kStateWithHoldings = 5;  // of a shard whose log says which slots it has
constexpr char kStateWithFeeds = 6;     // has holdings too, known or not
constexpr char kStateWithShared = 7;   // has feeds too; also of a shard with other databases than 0
constexpr char kStateWithIndexes = 8;  // has what is shared too
constexpr char kStateWithTransactions = 9;  // has indexes too
constexpr char kStateWithUsers = 10;        // the same, with outcomes that belong to users
constexpr char kStateWithQuotes = 11;       // the same, with replies that quote
constexpr char kStateWithoutOutcomes = 3;   // as versions before wrote it
constexpr char kUnfinished = 0x55;          // in place of a version

bool read_log_summary(Reader& reader, LogSummary* log) {
  log->last.epoch = reader.varint();
  log->last.seq = reader.varint();
  log->last.crc = reader.fixed<uint32_t>();
  const uint64_t ended = reader.varint();
  if (ended > LogSummary::kMaxEpochs) return false;
  for (uint64_t i = 0; i < ended; ++i) {
    const Epoch epoch = reader.varint();
    log->ended.push_back({epoch, reader.varint()});
  }
  return reader.ok();
}

bool read_outcomes(std::string_view bytes, Keyspace& keyspace) {
  Reader reader(bytes);
  while (!reader.at_end()) {
    Remembered remembered;
    const std::string_view one = reader.sized_bytes();
    if (!reader.ok() || !Remembered::decode(one, &remembered)) return false;
    keyspace.catalog().remember(remembered, 0);
  }
  return true;
}

void put_named(const std::map<std::string, std::string, std::less<>>& named, std::string* state) {
  put_varint(*state, named.size());
  for (const auto& [name, value] : named) {
    put_bytes(*state, name);
    put_bytes(*state, value);
  }
}

// Stands for members that only the coordinators know: an empty list cannot be decoded.
Membership nobody() { return {{Member{1, 0}}, {}}; }

}  // namespace

std::string encode_checkpoint_state(const LogSummary& log, const Membership& members,
                                    const Keyspace& keyspace) {
  std::string outcomes;
  bool users = false;
  keyspace.catalog().outcomes().visit([&](const Remembered& remembered) {
    put_bytes(outcomes, remembered.encode());
    users = users || remembered.tag.user != WriteTag::kNoUser;
  });
  const bool holds = keyspace.catalog().holdings().known;
  const bool pledges =
      !keyspace.catalog().transactions().empty() && !mutant(Mutant::kCheckpointWithoutPledges);
  const bool transactions = users || pledges;
  const bool indexes = transactions || !keyspace.catalog().indexes().empty();
  const bool shares =
      indexes || !keyspace.catalog().shared().empty() || (holds && has_other_databases(keyspace));
  const bool feeds = shares || !keyspace.catalog().feeds().empty();
  const bool quotes = keyspace.catalog().outcomes().has_quotes();
  std::string state(1, quotes         ? kStateWithQuotes
                       : users        ? kStateWithUsers
                       : transactions ? kStateWithTransactions
                       : indexes      ? kStateWithIndexes
                       : shares       ? kStateWithShared
                       : feeds        ? kStateWithFeeds
                       : holds        ? kStateWithHoldings
                                      : kStateVersion);
  state.append(reinterpret_cast<const char*>(keyspace.catalog().db_map().data()),
               keyspace.catalog().db_map().size());
  put_varint(state, log.last.epoch);
  put_varint(state, log.last.seq);
  put_fixed(state, log.last.crc);
  put_varint(state, log.ended.size());
  for (const EpochEnd& end : log.ended) {
    put_varint(state, end.epoch);
    put_varint(state, end.last);
  }
  put_bytes(state, members.voters.empty() ? std::string() : encode_membership(members));
  put_bytes(state, outcomes);
  if (holds || feeds)
    put_bytes(state, holds ? keyspace.catalog().holdings().encode() : std::string());
  if (feeds) put_bytes(state, encode_feeds(keyspace.catalog().feeds()));
  if (shares) put_bytes(state, keyspace.catalog().shared());
  if (indexes) put_named(keyspace.catalog().indexes(), &state);
  if (pledges) {
    put_named(keyspace.catalog().transactions(), &state);
  } else if (transactions) {
    put_named({}, &state);
  }
  for (const auto& [name, code] : keyspace.catalog().libraries()) {
    put_bytes(state, library_image(name, code));
  }
  return state;
}

StoreFormat format_for_state(std::string_view state) {
  if (state.empty() || state[0] == kUnfinished || state[0] < kStateWithShared) {
    return StoreFormat::kAnyRelease;
  }
  if (state[0] >= kStateWithQuotes) return StoreFormat::kOf03;
  return state[0] <= kStateWithTransactions ? StoreFormat::kLastOf01 : StoreFormat::kOf02;
}

std::string encode_unfinished_state(const Membership& members) {
  return std::string(1, kUnfinished) +
         encode_membership(members.voters.empty() ? nobody() : members);
}

Status load_checkpoint_state(std::string_view state, LogSummary* log, Membership* members,
                             Keyspace& keyspace, bool* whole) {
  *whole = true;
  if (state.empty()) return {};
  if (state.front() == kUnfinished) {
    *whole = false;
    Result<Membership> decoded = decode_membership(state.substr(1));
    if (decoded.ok() && decoded.value() != nobody()) *members = std::move(decoded.value());
    return decoded.status();
  }
  const Status corrupt = Status::corrupt("the checkpoint's state cannot be decoded");
  Reader reader(state);
  const char version = reader.fixed<char>();
  DbMap map;
  const bool known = version >= kStateWithoutOutcomes && version <= kStateWithQuotes;
  if (!known && version > kStateVersion)
    return written_by_newer("checkpoint", static_cast<uint8_t>(version));
  if (!known || !parse_db_map(reader.bytes(map.size()), &map)) return corrupt;
  keyspace.map_databases(map, 0);
  if (!read_log_summary(reader, log)) return corrupt;
  if (const std::string_view bytes = reader.sized_bytes(); !bytes.empty()) {
    Result<Membership> decoded = decode_membership(bytes);
    if (!decoded.ok()) return decoded.status();
    *members = std::move(decoded.value());
  }
  if (version != kStateWithoutOutcomes) {
    const std::string_view bytes = reader.sized_bytes();
    if (!reader.ok() || !read_outcomes(bytes, keyspace)) return corrupt;
  }
  Holdings holdings;
  const std::string_view held =
      version >= kStateWithHoldings ? reader.sized_bytes() : std::string_view();
  if (!held.empty() && !Holdings::decode(held, &holdings)) return corrupt;
  keyspace.hold(std::move(holdings), log->last.seq);  // by which others see that they changed
  Feeds feeds;
  if (version >= kStateWithFeeds && !decode_feeds(reader.sized_bytes(), &feeds)) return corrupt;
  keyspace.catalog().set_feeds(std::move(feeds), 0);
  keyspace.catalog().set_shared(version >= kStateWithShared ? reader.sized_bytes() : "", 0);
  for (uint64_t n = version >= kStateWithIndexes ? reader.varint() : 0; n > 0 && reader.ok(); --n) {
    const std::string_view name = reader.sized_bytes();
    keyspace.catalog().put_index(name, reader.sized_bytes(), 0);
  }
  for (uint64_t n = version >= kStateWithTransactions ? reader.varint() : 0; n > 0 && reader.ok();
       --n) {
    const std::string_view attempt = reader.sized_bytes();
    keyspace.catalog().put_transaction(attempt, reader.sized_bytes(), 0);
  }
  if (!reader.ok()) return corrupt;
  while (!reader.at_end()) {
    std::string_view name, code;
    const std::string_view image = reader.sized_bytes();
    if (!reader.ok() || !parse_library_image(image, &name, &code)) return corrupt;
    keyspace.catalog().put_library(name, code, 0);
  }
  return {};
}

}  // namespace holdfast
