// What a checkpoint keeps beside its records; see checkpoint.h.
#include <utility>

#include "base/codec.h"
#include "base/mutant.h"
#include "replica/checkpoint.h"
#include "replica/consensus/elected_core.h"
#include "store/effects/effect.h"

namespace holdfast {
namespace {

// Each version has all that the one before it has. Only the last is written.
constexpr char kStateWithoutOutcomes = 3;
constexpr char kStateWithHoldings = 5;
constexpr char kStateWithFeeds = 6;
constexpr char kStateWithShared = 7;
constexpr char kStateWithIndexes = 8;
constexpr char kStateWithTransactions = 9;
constexpr char kStateVersion = 11;  // Outcomes may belong to users, and may quote.
constexpr char kUnfinished = 0x55;  // in place of a version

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
  const auto& catalog = keyspace.catalog();
  catalog.outcomes().visit(
      [&](const Remembered& remembered) { put_bytes(outcomes, remembered.encode()); });
  std::string state(1, kStateVersion);
  state.append(reinterpret_cast<const char*>(catalog.db_map().data()), catalog.db_map().size());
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
  put_bytes(state, catalog.holdings().known ? catalog.holdings().encode() : std::string());
  put_bytes(state, encode_feeds(catalog.feeds()));
  put_bytes(state, catalog.shared());
  put_named(catalog.indexes(), &state);
  if (mutant(Mutant::kCheckpointWithoutPledges)) {
    put_named({}, &state);
  } else {
    put_named(catalog.transactions(), &state);
  }
  for (const auto& [name, code] : catalog.libraries()) {
    put_bytes(state, library_image(name, code));
  }
  return state;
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
  const bool known = version >= kStateWithoutOutcomes && version <= kStateVersion;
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
