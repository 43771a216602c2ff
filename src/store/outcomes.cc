// See outcomes.h.
#include "store/outcomes.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/codec.h"
#include "base/mutant.h"
#include "store/key.h"
#include "store/quoting_reply.h"

namespace holdfast {
namespace {

constexpr uint8_t kOutcomeHasReply = 1, kOutcomeHasUser = 2, kOutcomeQuotes = 4, kOutcomeAmends = 8;
// Making room goes through all clients or floors, so it is done in steps: so many fill a bound.
constexpr size_t kOutcomesSteps = 32;

}  // namespace

void Remembered::encode(std::string* out) const {
  char head[sizeof tag.gateway + 3 * kMaxVarintBytes + 1 + sizeof tag.user];
  store_fixed(head, tag.gateway);
  char* end = store_varint(head + sizeof tag.gateway, tag.session);
  end = store_varint(store_varint(end, tag.number), tag.number - tag.first);
  const bool has_user = tag.user != WriteTag::kNoUser;
  *end++ = static_cast<char>((has_reply ? kOutcomeHasReply : 0) | (has_user ? kOutcomeHasUser : 0) |
                             (quotes ? kOutcomeQuotes : 0) | (amends ? kOutcomeAmends : 0));
  store_fixed(end, tag.user);
  out->append(head, end - head + (has_user ? sizeof tag.user : 0)).append(reply);
}

bool Remembered::decode(std::string_view bytes, Remembered* into) {
  Reader in(bytes);
  into->tag.gateway = in.fixed<uint64_t>();
  into->tag.session = in.varint();
  into->tag.number = in.varint();
  const uint64_t open = in.varint();
  const auto flags = in.fixed<uint8_t>();
  const bool has_user = (flags & kOutcomeHasUser) != 0;
  into->tag.user = has_user ? in.fixed<uint64_t>() : WriteTag::kNoUser;
  if (has_user && into->tag.user <= WriteTag::kNoLogin) return false;
  into->tag.first = into->tag.number - open;
  into->has_reply = (flags & kOutcomeHasReply) != 0;
  into->quotes = (flags & kOutcomeQuotes) != 0;
  into->amends = (flags & kOutcomeAmends) != 0;
  into->reply = in.bytes(in.left());
  if ((into->quotes || into->amends) && !has_user) return false;
  if (into->quotes) {
    const std::optional<QuotingReply> quoting = QuotingReply::decode(into->reply);
    if (!quoting || into->amends || quoting->size > kMaxLongReplyBytes) return false;
  }
  return in.ok() && into->tag.given() && open <= into->tag.number && flags < 2 * kOutcomeAmends &&
         (into->has_reply || into->reply.empty()) &&
         into->reply.size() <= most_reply_bytes(into->tag);
}

void Outcomes::DoneQueue::insert(size_t at, Done done) {
  slots_.insert(slots_.begin() + static_cast<ptrdiff_t>(popped_ + at), std::move(done));
}

void Outcomes::DoneQueue::pop_front() {
  constexpr size_t kSpareSlots = 2;
  if (2 * ++popped_ < slots_.size()) return;
  slots_.erase(slots_.begin(), slots_.begin() + static_cast<ptrdiff_t>(std::exchange(popped_, 0)));
  if (slots_.capacity() > 8 * slots_.size() + kSpareSlots) slots_.shrink_to_fit();
}

Outcomes::Outcome Outcomes::outcome_of(const Client& client, uint64_t number) {
  if (number < client.first) return {Found::kForgotten, 0, {}, client.key.user};
  const auto all = client.done.all();
  if (all.empty() || all.back().number < number) return {};
  const auto done = std::ranges::lower_bound(all, number, {}, &Done::number);
  if (done->number != number) return {};
  return {done->has_reply ? Found::kReply : Found::kForgotten, done->seq, done->reply,
          client.key.user, done->quotes};
}

// In a pipeline, the client is the one that wrote last.
const Outcomes::Client* Outcomes::client_of(const Key& key) const {
  if (!clients_.empty() && clients_.back().key == key) return &clients_.back();
  const auto found = by_key_.find(key);
  return found == by_key_.end() ? nullptr : &*found->second;
}

Outcomes::Outcome Outcomes::find(const WriteTag& tag) const {
  for (const uint64_t user : {tag.user, WriteTag::kNoUser}) {
    const Client* client = client_of({tag.gateway, tag.sender(), user});
    if (client == nullptr) continue;
    const Outcome outcome = outcome_of(*client, tag.number);
    if (outcome.found != Found::kNothing) return outcome;
  }
  if (tag.given() && tag.number <= floor_of(tag)) return {Found::kForgotten, 0, {}, tag.user};
  return {};
}

std::vector<Outcomes::Outcome> Outcomes::find_of_all_users(const WriteTag& tag) const {
  std::vector<Outcome> all;
  for (const Client& client : clients_) {
    if (client.key.gateway != tag.gateway || client.key.sender != tag.sender()) continue;
    const Outcome outcome = outcome_of(client, tag.number);
    if (outcome.found != Found::kNothing) all.push_back(outcome);
  }
  for (const Floors* floors : {&client_floors_, &gateway_floors_}) {
    for (const auto& [key, floor] : *floors) {
      const bool covers = key.sender == tag.sender() || key.sender == WriteTag::kAllClients;
      if (all.empty() && key.gateway == tag.gateway && covers && tag.number <= floor.number) {
        all.push_back({Found::kForgotten, 0, {}, key.user});
      }
    }
  }
  return all;
}

Outcomes::Newest Outcomes::newest(const WriteTag& tag) const {
  Newest write{floor_of(tag), {}};
  for (const uint64_t user : {tag.user, WriteTag::kNoUser}) {
    const Client* client = client_of({tag.gateway, tag.sender(), user});
    if (client == nullptr || client->done.all().empty()) continue;
    const Done& last = client->done.all().back();
    if (last.number > write.number) write = {last.number, last.reply};
  }
  return write;
}

std::vector<WriteTag> Outcomes::replies_up_to(Seq seq) const {
  constexpr size_t kLeastBytes = 256;  // A shorter reply takes less than its client does.
  std::vector<WriteTag> tags;
  for (const Client& client : clients_) {
    if (client.key.user == WriteTag::kNoUser) continue;
    for (const Done& done : client.done.all()) {
      if (done.seq <= seq && done.size >= kLeastBytes) tags.push_back(client.tag(done));
    }
  }
  return tags;
}

uint64_t Outcomes::quoted_id(DbId db, std::string_view key) { return hash_of(key, 0) + db; }

std::vector<Remembered> Outcomes::quoting(std::optional<uint64_t> id) const {
  std::vector<Remembered> all;
  for (auto at = quoted_.lower_bound({id.value_or(0), {}, 0}); at != quoted_.end(); ++at) {
    const auto& [its_id, key, number] = *at;
    if (id && its_id != id) break;
    const Client& client = *client_of(key);
    const Done& done = *std::ranges::lower_bound(client.done.all(), number, {}, &Done::number);
    HF_ASSERT(done.number == number && done.quotes);
    all.push_back(client.remembered(done));
  }
  return all;
}

// Returns the size of the reply as it was sent.
uint32_t Outcomes::add_quotes(const Key& key, const Done& done) {
  const std::optional<QuotingReply> reply = QuotingReply::decode(done.reply);
  HF_ASSERT(reply.has_value());
  for (const auto& [text, quote] : reply->pieces) {
    quoted_.emplace(quoted_id(quote.db, quote.key), key, done.number);
  }
  quoted_bytes_ += reply->size - done.reply.size();
  return static_cast<uint32_t>(reply->size);
}

void Outcomes::remove_quotes(const Key& key, Done& done) {
  const std::optional<QuotingReply> reply = QuotingReply::decode(done.reply);
  HF_ASSERT(done.quotes && reply.has_value());
  for (const auto& [text, quote] : reply->pieces) {
    quoted_.erase({quoted_id(quote.db, quote.key), key, done.number});
  }
  quoted_bytes_ -= done.size - done.reply.size();
  done.quotes = false;
}

// Spells out the reply of a known write, if that still quotes.
void Outcomes::amend(const Key& key, const Remembered& remembered) {
  Done* done = done_of(key, remembered.tag.number).second;
  if (done == nullptr || !done->quotes || remembered.reply.size() != done->size) return;
  remove_quotes(key, *done);
  done->reply = remembered.reply;
}

void Outcomes::note(const Remembered& remembered, Seq seq) {
  const WriteTag& tag = remembered.tag;
  newest_ = std::max(newest_, seq);
  const size_t bytes_before = bytes_;
  const Key key{tag.gateway, tag.sender(), tag.user};
  if (remembered.is_floor()) return raise_floor(key, tag.number);
  if (!remembered.has_reply && drop_reply(key, tag.number)) return;  // O5
  if (remembered.amends) return amend(key, remembered);
  if (clients_.empty() || clients_.back().key != key) {
    auto [at, is_new] = by_key_.try_emplace(key);
    if (is_new) {
      at->second = clients_.insert(clients_.end(), {.key = key});
      bytes_ += kClientBytes;
    } else {
      clients_.splice(clients_.end(), clients_, at->second);
    }
  }
  Client& client = clients_.back();
  forget_below(client, tag.first);
  const auto all = client.done.all();
  size_t place = all.size();
  while (place > 0 && all[place - 1].number >= tag.number) --place;
  const bool known = place < all.size() && all[place].number == tag.number;
  if (known && !remembered.quotes) amend(key, remembered);  // A second move has brought it.
  if (!known && tag.number >= client.first) {
    const bool keeps = remembered.has_reply && client.bytes < kMaxClientBytes;
    Done done{tag.number, seq,
              keeps,      keeps && remembered.quotes,
              0,          keeps ? std::string(remembered.reply) : std::string()};
    done.size = done.quotes ? add_quotes(key, done) : static_cast<uint32_t>(done.reply.size());
    if (done.size > Remembered::kMaxReplyBytes) {
      done.long_place = ++last_long_place_;
      long_.emplace(done.long_place, std::pair(key, tag.number));
      long_bytes_ += done.size;
    }
    if (place == all.size()) client.session = tag.session;
    bytes_ += done.short_bytes();
    client.bytes += done.short_bytes();
    client.done.insert(place, std::move(done));
  }
  if (client.done.all().size() > kMaxWrites) forget_below(client, client.done.all()[1].number);
  keep_long_within(kMaxLongBytes);
  const size_t step = max_bytes_ / kOutcomesSteps;
  if (bytes_ >= max_bytes_ && bytes_ / step > bytes_before / step) keep_within(max_bytes_ - step);
}

std::vector<WriteTag> Outcomes::oldest_first(const Floors& floors) {
  std::vector<std::pair<Key, Floor>> all(floors.begin(), floors.end());
  std::ranges::sort(all, {}, [](const auto& each) { return each.second.place; });
  std::vector<WriteTag> tags;
  tags.reserve(all.size());
  for (const auto& [key, floor] : all) {
    tags.push_back({key.gateway, key.sender, floor.number, 0, key.user});
  }
  return tags;
}

uint64_t Outcomes::floor_of(const WriteTag& tag) const {
  uint64_t number = 0;
  const auto look_at = [&](const Floors& floors, uint64_t sender) {
    if (floors.empty()) return;
    for (const uint64_t user : {tag.user, WriteTag::kNoUser}) {
      const auto found = floors.find({tag.gateway, sender, user});
      if (found != floors.end()) number = std::max(number, found->second.number);
    }
  };
  look_at(client_floors_, tag.sender());
  look_at(gateway_floors_, WriteTag::kAllClients);
  return number;
}

// A gateway's floor also stops the writes of other clients that are still on their way. So each
// client keeps a floor of its own for long enough that no such write is left.
void Outcomes::raise_floor(const Key& key, uint64_t number) {
  if (key.gateway == WriteTag::kFollower || mutant(Mutant::kRunForgotten)) return;
  const bool of_client = key.sender != WriteTag::kAllClients;
  Floors& floors = of_client ? client_floors_ : gateway_floors_;
  Floor& floor = floors[key];
  floor = {std::max(floor.number, number), ++last_floor_place_};
  const size_t most = of_client ? max_bytes_ / kBytesPerFloor : kMaxGateways;
  if (floors.size() <= most) return;
  const std::vector<WriteTag> all = oldest_first(floors);
  for (const WriteTag& old : std::span(all).first(all.size() - most + most / kOutcomesSteps)) {
    HF_ASSERT(floors.erase({old.gateway, old.session, old.user}) == 1);
    if (of_client && (old.gateway & WriteTag::kHasOneCounter) == WriteTag::kHasOneCounter) {
      raise_floor({old.gateway, WriteTag::kAllClients, old.user}, old.number);
    }
  }
}

void Outcomes::keep_long_within(size_t bytes) {
  while (long_bytes_ > bytes) {  // O5
    const auto [whose, number] = long_.begin()->second;
    HF_ASSERT(drop_reply(whose, number));
  }
}

// Both are null if the write is not known.
std::pair<Outcomes::Client*, Outcomes::Done*> Outcomes::done_of(const Key& key, uint64_t number) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return {};
  const auto all = found->second->done.all();
  const auto done = std::ranges::lower_bound(all, number, {}, &Done::number);
  if (done == all.end() || done->number != number) return {};
  return {&*found->second, &*done};
}

// Returns whether the write is known.
bool Outcomes::drop_reply(const Key& key, uint64_t number) {
  const auto [client, done] = done_of(key, number);
  if (done != nullptr) drop_reply(*client, *done);
  return done != nullptr;
}

void Outcomes::drop_reply(Client& client, Done& done) {
  if (done.quotes) remove_quotes(client.key, done);
  if (done.long_place != 0) {
    HF_ASSERT(long_.erase(std::exchange(done.long_place, 0)) == 1);
    long_bytes_ -= done.size;
  } else {
    bytes_ -= done.size;
    client.bytes -= done.size;
  }
  done.has_reply = false;
  done.size = 0;
  std::string().swap(done.reply);
}

void Outcomes::forget_below(Client& client, uint64_t first) {
  client.first = std::max(client.first, first);
  while (!client.done.all().empty() && client.done.all().front().number < client.first) {
    drop_reply(client, client.done.all().front());
    bytes_ -= kDoneBytes;
    client.bytes -= kDoneBytes;
    client.done.pop_front();
  }
}

// A follower's client 0 has its newest decision, whose number names the client with its progress.
bool Outcomes::is_kept(const Key& key) const {
  return key.gateway == WriteTag::kFollower &&
         (key.sender == 0 || key.sender == newest({.gateway = key.gateway}).number);
}

// A user that has more than half loses clients first, so that it cannot push out the newest of the
// others (O4). A smaller share protects nobody, or users of long ago would fill the table.
void Outcomes::keep_within(size_t bytes) {
  std::unordered_map<uint64_t, size_t> of_users;
  for (const Client& client : clients_) of_users[client.key.user] += kClientBytes + client.bytes;
  for (const size_t spared : {bytes / 2, size_t{0}}) {
    auto oldest = clients_.begin();
    while (bytes_ > bytes && std::next(oldest) != clients_.end()) {
      size_t& of_user = of_users[oldest->key.user];
      if (is_kept(oldest->key) || of_user <= spared) {
        ++oldest;
        continue;
      }
      of_user -= kClientBytes + oldest->bytes;
      HF_ASSERT(!oldest->done.all().empty());
      raise_floor(oldest->key, oldest->done.all().back().number);  // O1
      for (Done& done : oldest->done.all()) drop_reply(*oldest, done);
      bytes_ -= kClientBytes + oldest->bytes;
      by_key_.erase(oldest->key);
      oldest = clients_.erase(oldest);
    }
  }
}

}  // namespace holdfast
