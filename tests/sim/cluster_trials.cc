// The trials of ClusterWorld that change a primary under one class of commands, and what all trials
// share. Those with lasting faults are in cluster_hard_trials.cc.
//
// A trial runs in a healthy system before the workload begins, and knows the one thing that goes
// wrong. So it can demand answers and exact results, where random faults excuse nearly any error.
#include <algorithm>

#include "store/key.h"
#include "tests/sim/cluster_world.h"

namespace holdfast {
namespace {

constexpr int64_t kSettleMs = 20'000;
constexpr int64_t kPauseMs = 9'000;     // that one change may take: less than gateway.retry_ms
constexpr char kCounter[] = "counter";  // a user

std::string text_of(const Reply& reply) { return reply.type + reply.text; }

}  // namespace

void ClusterWorld::run_trials() {
  calm_ = true;
  heal();
  settle("the start");
  const bool has_gateway = probe_gateway() != nullptr;
  if (has_gateway) {
    call(*probe_gateway(), Workload::load_library());
    try_counting();
    try_blocked_clients();
    try_whole_database();
    try_scan();
    try_messages();
    try_subscriber();
  }
  const uint64_t hard = random_.below(4);
  if (story_.shape == Story::Shape::kCluster && !story_.moves && hard == 0) try_strangers();
  if (has_gateway && coordinated() && hard != 0) try_stuck_shard();
  if (has_gateway && story_.small_queues) try_large_values();
  if (!story_.weighs) try_burst();
  try_cut_link();
  if (has_gateway && story_.weighs) try_balance();
  try_slow_node();
  try_direct_requests();
  orders_.reset();
  note("the trials end");
  calm_ = false;
  chaos_ms_ += now_ms();
}

// Waits until every node runs and has everything, and no change is under way.
void ClusterWorld::settle(const std::string& what) {
  const int64_t end_ms = now_ms() + kSettleMs;
  for (int good = 0; good < 3; good = converged() ? good + 1 : 0) {
    if (now_ms() > end_ms) throw Violation("C4: no rest within 20 s after " + what);
    reactor_.run_for(100);
  }
  if (!strangers_) look();
}

std::unique_ptr<Probe> ClusterWorld::probe(const std::string& door) {
  return std::make_unique<Probe>(reactor_, connects_from("probe"), door);
}

// Returns a probe at any gateway, or null if there is none.
std::unique_ptr<Probe> ClusterWorld::probe_gateway() {
  Hosts all = doors(ClusterClient::Door::kLoneGateway);
  const Hosts of_members = doors(ClusterClient::Door::kMembersGateway);
  if (all.empty() || (!of_members.empty() && random_.one_in(2))) all = of_members;
  return all.empty() ? nullptr : probe(all[random_.below(all.size())]);
}

// Returns the next reply, which must come and must not be an error.
Reply ClusterWorld::expect(Probe& probe, const std::string& oracle, int64_t patience_ms) {
  const std::optional<Reply> reply = probe.next(patience_ms);
  if (reply && !reply->error()) return *reply;
  throw Violation(oracle + ": " + probe.door() +
                  (reply            ? " answers " + reply->text
                   : probe.closed() ? " closes the connection"
                                    : " does not answer"));
}

Reply ClusterWorld::call(Probe& probe, const Request& request) {
  probe.send(request);
  return expect(probe, "C4: " + request[0] + " in a healthy system", kPauseMs);
}

ShardId ClusterWorld::shard_of(SlotId slot) {
  return coordinated() ? SlotOwners(leading_coordinator()->map()).owner(slot) : 0;
}

// Returns a key of that shard, or nothing if the shard has few slots or none.
std::string ClusterWorld::key_in(ShardId shard) {
  for (int i = 0; i < 100; ++i) {
    std::string key = "{trial" + std::to_string(i) + "}";
    if (shard_of(key) == shard) return key;
  }
  return {};
}

std::vector<Member> ClusterWorld::members_of(ShardId shard) {
  if (coordinated()) return leading_coordinator()->map().shard(shard)->record.active.members;
  return primary(0)->core(0)->membership().voters;
}

// Sends an operator's command, and does not wait for it.
void ClusterWorld::order(const Request& request) {
  std::string text = "the operator orders";
  for (const std::string& word : request) text += " " + word;
  note(text);
  const ClusterNode* leads = primary(0);
  if (leads == nullptr) throw Violation("C4: a healthy system has no leader");
  orders_ = probe(leads->host());
  orders_->send(request);
}

void ClusterWorld::make_primary(ShardId shard, NodeId node) {
  if (primary(shard)->number() == node) return;
  order({"SHARD", "HANDOVER", std::to_string(shard), std::to_string(node)});
  settle("a handover");
}

void ClusterWorld::move_away(SlotId slot) {
  const ShardId to = shard_of(slot) % nodes_.front()->options().cluster_shards + 1;
  const DbId db = database_at(slot);
  order({"SHARD", "MOVE", std::to_string(to),
         db == 0 ? std::to_string(slot) : "db" + std::to_string(db)});
}

// Begins one change after which another process serves `slot`. The gateway of `spared` stays up.
// Returns true if the change is planned, so that the slot is served until its successor is ready.
bool ClusterWorld::change_primary(SlotId slot, const Probe& spared, bool may_stop) {
  const ShardId shard = shard_of(slot);
  ClusterNode& leads = *primary(shard);
  const std::vector<Member> members = members_of(shard);
  const bool may_end = !spared.door().starts_with(leads.host() + ":");
  const uint64_t how = random_.below(4);
  if (how == 0 && story_.moves) {
    move_away(slot);
  } else if (how == 1 && may_end && may_stop) {
    stop_in_order(leads);
    return false;
  } else if ((how == 2 || members.size() < 2) && may_end) {
    kill(leads);
    return false;
  } else if (members.size() >= 2) {
    const std::string to = std::to_string(members[members[0].node == leads.number() ? 1 : 0].node);
    order(coordinated() ? Request{"SHARD", "HANDOVER", std::to_string(shard), to}
                        : Request{"SHARD", "HANDOVER", to});
  }
  return true;
}

// Returns the database that the client is in afterwards: 0, or that of the story.
int ClusterWorld::select_any(Probe& client) {
  if (story_.database == 0 || random_.one_in(3)) return 0;
  call(client, {"SELECT", std::to_string(story_.database)});
  return story_.database;
}

// C22: in a healthy system, a change holds at every door as soon as it is acknowledged.
void ClusterWorld::expect_password(const std::string& accepted, const std::string& refused) {
  Hosts all = gateways();
  for (const std::string& door : doors(ClusterClient::Door::kDirect)) all.push_back(door);
  const auto client = probe(all[random_.below(all.size())]);
  client->send({"AUTH", kCounter, refused});
  const std::optional<Reply> reply = client->next(kPauseMs);
  if (!reply || reply->code() != "WRONGPASS") {
    throw Violation("C22: " + client->door() + " does not refuse an old password");
  }
  client->send({"AUTH", kCounter, accepted});
  expect(*client, "C22: a new password", kPauseMs);
}

// C17: pipelines of increments, made in every way, count 1, 2, 3 and so on. The client keeps its
// script (C21), and its login although the password changes, until its user is deleted (C22).
void ClusterWorld::try_counting() {
  using Way = Workload::Way;
  const std::string key = "{count}";
  const auto client = probe_gateway();
  note("a trial counts at " + client->door());
  if (story_.users) {
    call(*probe_gateway(), Administrator::set_user(kCounter, "old"));
    // A gateway with seeds needs cluster.secret to keep a client whose password has changed.
    const bool stays = coordinated() || !nodes_.back()->options().cluster_secret.empty() ||
                       client->door() != nodes_.back()->host();
    if (stays) call(*client, {"AUTH", kCounter, "old"});
    call(*probe_gateway(), Administrator::set_user(kCounter, "new"));
    expect_password("new", "old");
    if (!stays) call(*client, {"AUTH", kCounter, "new"});
  }
  const SlotId slot = owning_slot(select_any(*client), slot_of(key));
  const std::string script(Workload::kRunsArguments);
  call(*client, random_.one_in(2) ? Request{"SCRIPT", "LOAD", script}
                                  : Request{"EVAL", script, "1", key, "GET", key});
  const int64_t change_at = 1 + up_to(3);
  int64_t count = 0, end_ms = INT64_MAX;
  for (int64_t round = 0; now_ms() < end_ms; ++round) {
    std::vector<Way> ways(1 + random_.below(6));
    for (Way& way : ways) {
      way = static_cast<Way>(random_.below(Workload::kWays));
      for (const Request& request : Workload::wrap(way, {"INCR", key})) client->send(request);
    }
    if (round == change_at) {
      reactor_.run_for(up_to(3));
      // In a group of two, a stop is two changes: the successor then loses its majority. A script
      // that has met both is not sent a third time.
      change_primary(slot, *client, coordinated() || members_of(0).size() != 2);
      end_ms = now_ms() + 300;
    }
    for (const Way way : ways) {
      Reply last;
      for (size_t i = Workload::wrap(way, {"INCR", key}).size(); i > 0; --i) {
        last = expect(*client, "C17", kPauseMs);
      }
      const Reply reply = Workload::unwrap(way, last);
      if (reply.type == ':' && reply.number == ++count) continue;
      throw Violation("C17: increment " + std::to_string(count) + " returns " + text_of(reply));
    }
  }
  mark("trials: exact counts");
  settle("a change of the primary");
  if (!story_.users) return;
  call(*probe_gateway(), {"ACL", "DELUSER", kCounter});
  if (client->next(kPauseMs) || !client->closed()) {
    throw Violation("C22: a connection to " + client->door() + " outlives its user");
  }
  mark("trials: users");
}

// C17: a reader that waits for new entries gets the first that is added after a change. So does
// a pop that waits for lists of several slots.
void ClusterWorld::try_blocked_clients() {
  const std::string key = "{stream}";
  const auto reader = probe_gateway();
  const auto writer = probe(reader->door());
  note("a trial reads a stream at " + reader->door());
  if (random_.one_in(2)) call(*writer, {"XADD", key, "1-1", "is", "old"});
  call(*reader, {"XLEN", key});
  reader->send({"XREAD", "BLOCK", "0", "STREAMS", key, "$"});
  const auto popper = probe(reader->door());
  popper->send({"BLPOP", "{other}list", key + "list", "0"});
  reactor_.run_for(100);
  const ShardId shard = shard_of(key);
  const ClusterNode* before = primary(shard);
  change_primary(slot_of(key), *reader);
  // An entry that the old primary took would wake the reader before the change.
  reactor_.run_until([&] { return primary(shard) != before || !before->running(); }, 500);
  writer->send({"XADD", key, "2-1", "is", "new"});
  expect(*writer, "C17", kPauseMs);
  const Reply read = expect(*reader, "C17: a blocked XREAD", kPauseMs);
  const auto& entries = read.elements.at(0).elements.at(1).elements;
  if (entries.size() != 1 || entries[0].elements.at(0).text != "2-1") {
    throw Violation("C17: a blocked XREAD returns other entries than the new one");
  }
  call(*writer, {"RPUSH", key + "list", "new"});
  const Reply popped = expect(*popper, "C17: a blocked BLPOP", kPauseMs);
  if (popped.elements.size() != 2 || popped.elements[1].text != "new") {
    throw Violation("C17: a blocked BLPOP does not return the new element");
  }
  mark("trials: stream readers");
  settle("a change of the primary");
}

// C16. The gateway may fail these commands, since it does not number those that write.
void ClusterWorld::try_whole_database() {
  constexpr size_t kKeys = 40;
  const auto client = probe_gateway();
  note("a trial lists or flushes all keys at " + client->door());
  Request write = {"MSET"}, exist = {"EXISTS"};
  for (size_t i = 0; i < kKeys; ++i) {
    exist.push_back("all:" + std::to_string(i));
    write.insert(write.end(), {exist.back(), "x"});
  }
  const int db = select_any(*client);
  call(*client, write);
  const int64_t size = call(*client, {"DBSIZE"}).number;
  const bool flushes = !random_.one_in(3);
  change_primary(owning_slot(db, slot_of(exist[1 + random_.below(kKeys)])), *client);
  reactor_.run_for(up_to(random_.one_in(2) ? 5 : 100));
  if (flushes) {
    client->send({random_.one_in(2) ? "FLUSHALL" : "FLUSHDB"});
    const std::optional<Reply> flushed = client->next(2 * kPauseMs);
    settle("a change of the primary");
    const auto other = probe_gateway();
    call(*other, {"SELECT", std::to_string(db)});
    const int64_t left = call(*other, exist).number;
    if (!flushed || flushed->error()) return;
    if (left > 0) throw Violation("C16: a flush says OK, and leaves " + std::to_string(left));
    return mark("trials: flushes");
  }
  client->send({"DBSIZE"});
  client->send({"KEYS", "all:*"});
  const int64_t counted = expect(*client, "C16: DBSIZE", kPauseMs).number;
  const size_t listed = expect(*client, "C16: KEYS", kPauseMs).elements.size();
  if (counted != size || listed != kKeys) throw Violation("C16: DBSIZE or KEYS miscounts");
  settle("a change of the primary");
}

// C38. Each process orders a table by a seed of its own, and the members are too long for a
// listpack. The client may go on at another gateway, as one with a pool of connections does.
void ClusterWorld::try_scan() {
  constexpr size_t kMembers = 60;
  constexpr std::pair<const char*, const char*> kKinds[] = {
      {"HSET", "HSCAN"}, {"SADD", "SSCAN"}, {"ZADD", "ZSCAN"}};
  const auto& [add, scan] = kKinds[random_.below(std::size(kKinds))];
  const std::string key = "{scanned}";
  auto client = probe_gateway();
  note(std::string("a trial runs ") + scan + " at " + client->door());
  const int db = select_any(*client);
  std::set<std::string> unseen;
  Request fill = {add, key};
  for (size_t i = 0; i < kMembers; ++i) {
    const std::string member = std::to_string(i) + std::string(64, 'm');
    unseen.insert(member);
    if (fill[0] == "ZADD") fill.emplace_back("1");
    fill.push_back(member);
    if (fill[0] == "HSET") fill.emplace_back("1");
  }
  call(*client, fill);
  std::string cursor = "0";
  const auto go_on = [&] {
    client->send({scan, key, cursor, "COUNT", "5"});
    const Reply reply = expect(*client, "C38", kPauseMs);
    for (const Reply& found : reply.elements.at(1).elements) unseen.erase(found.text);
    cursor = reply.elements.at(0).text;
    return cursor != "0";
  };
  bool changed = false;
  for (size_t calls = 0; go_on(); ++calls) {
    if (calls > 3 * kMembers) throw Violation(std::string("C38: ") + scan + " does not end");
    if (changed || unseen.size() > kMembers / 2) continue;
    changed = true;
    change_primary(owning_slot(db, slot_of(key)), *client);
    // Most changes take longer than the rest of the scan would.
    if (random_.one_in(4)) continue;
    settle("a change of the primary");
    client = probe_gateway();
    call(*client, {"SELECT", std::to_string(db)});
    mark("trials: scans");
  }
  if (!unseen.empty()) {
    throw Violation(std::string("C38: ") + scan + " skips " + std::to_string(unseen.size()) +
                    " members");
  }
  settle("a scan");
  call(*client, {"DEL", key});
}

// C18.
void ClusterWorld::try_messages() {
  constexpr int kMessages = 30, kChannels = 7;
  const auto subscriber = probe_gateway(), publisher = probe_gateway();
  note("a trial publishes at " + publisher->door() + " for " + subscriber->door());
  reactor_.run_for(1200);  // A gateway with seeds hears of a new primary within a second.
  if (random_.one_in(2)) {
    call(*subscriber, {"PSUBSCRIBE", "channel*"});
  } else {
    for (int i = 0; i < kChannels; ++i) {
      call(*subscriber, {"SUBSCRIBE", "channel" + std::to_string(i)});
    }
  }
  for (int i = 0; i < kMessages; ++i) {
    publisher->send({"PUBLISH", "channel" + std::to_string(i % kChannels), std::to_string(i)});
  }
  for (int i = 0; i < kMessages; ++i) {
    const std::string got = expect(*subscriber, "C18", kPauseMs).elements.back().text;
    if (got == std::to_string(i)) continue;
    throw Violation("C18: message " + got + " comes in place of " + std::to_string(i));
  }
  mark("trials: messages");
}

// C34. A script publishes at the node of its key, so the source of the messages changes with the
// primary. What the old one sends to the subscriber's gateway may be held up on the way.
void ClusterWorld::try_subscriber() {
  const std::string name = "{subscribed}";
  const auto subscriber = probe_gateway();
  auto publisher = probe_gateway();
  note("a trial listens at " + subscriber->door() + " to " + publisher->door());
  const uint64_t way = random_.below(3);
  call(*subscriber, {way == 0 ? "SSUBSCRIBE" : "SUBSCRIBE", name});
  const std::string source = primary(shard_of(name))->host();
  const std::string gateway = subscriber->door().substr(0, subscriber->door().find(':'));
  std::vector<std::string> sent;  // and acknowledged
  int number = 0;
  const auto publish = [&] {
    const std::string message = std::to_string(++number);
    if (publisher->closed()) publisher = probe(subscriber->door());
    publisher->send(way == 2 ? Request{"EVAL", "return redis.call('publish', KEYS[1], ARGV[1])",
                                       "1", name, message}
                             : Request{way == 0 ? "SPUBLISH" : "PUBLISH", name, message});
    const std::optional<Reply> reply = publisher->next(2 * kPauseMs);
    if (reply && !reply->error()) sent.push_back(message);
    reactor_.run_for(up_to(10));
  };
  if (gateway != source && random_.one_in(2)) cut_for({{source, gateway}}, up_to(60));
  publish();
  const bool is_planned = change_primary(slot_of(name), *subscriber);
  for (int i = 0; i < 40; ++i) publish();
  settle("a change of the primary");
  publish();
  size_t heard = 0;
  int last = 0;
  while (const std::optional<Reply> pushed = subscriber->next(500)) {
    const std::string& message = pushed->elements.back().text;
    if (std::stoi(message) <= last) throw Violation("C34: message " + message + " comes late");
    last = std::stoi(message);
    if (heard < sent.size() && message == sent[heard]) ++heard;
  }
  if (heard < sent.size() && (!subscriber->closed() || std::stoi(sent[heard]) < last)) {
    throw Violation("C34: " + subscriber->door() + " misses message " + sent[heard]);
  }
  if (is_planned && subscriber->closed()) {
    throw Violation("C34: a planned change closes a subscriber at " + subscriber->door());
  }
  mark(subscriber->closed() ? "trials: subscribers that were closed"
                            : "trials: subscribers that stayed");
}

}  // namespace holdfast
