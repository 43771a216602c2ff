// The trials of ClusterWorld in which clients use features together.
//
// Most of them aim at the time in which a transaction over shards is acknowledged, but its
// participants have not heard of the decision. They make that time long, so one attempt is enough.
#include <algorithm>

#include "tests/sim/cluster_world.h"

namespace holdfast {
namespace {

constexpr int64_t kPromptMs = 3000;  // A request that is retried in vain takes longer.

Reply any_reply(Probe& client, const std::string& oracle) {
  const std::optional<Reply> reply = client.next(kPromptMs);
  if (reply) return *reply;
  throw Violation(oracle + ": " + client.door() +
                  (client.closed() ? " closes the connection" : " does not answer"));
}

// Sends the requests at once, and returns the reply to the last, which may be an error.
Reply last_reply(Probe& client, const std::vector<Request>& requests, const std::string& oracle) {
  for (const Request& request : requests) client.send(request);
  for (size_t i = 1; i < requests.size(); ++i) any_reply(client, oracle);
  return any_reply(client, oracle);
}

Request mset_of(const std::vector<std::string>& keys) {
  Request words = {"MSET"};
  for (const std::string& key : keys) words.insert(words.end(), {key, "1"});
  return words;
}

}  // namespace

// The order varies, so that a fault that one trial finds does not hide those of the others.
void ClusterWorld::try_mixtures() {
  call(*probe_gateway(), Workload::load_library());
  std::vector trials = {&ClusterWorld::try_odd_scripts,  &ClusterWorld::try_pipelines,
                        &ClusterWorld::try_unused_watch, &ClusterWorld::try_full_memory,
                        &ClusterWorld::try_long_search,  &ClusterWorld::try_counts};
  std::ranges::rotate(trials, trials.begin() + up_to(std::ssize(trials) - 1));
  decisions_late_ms_ = 20 + up_to(10);
  for (const auto trial : trials) (this->*trial)();
  decisions_late_ms_ = 0;
  try_replica_beside_transaction();
  try_full_table();
  try_frozen_primary();  // It comes last, because a replica whose clock is behind answers no reads.
  note("the trials end");
}

// Any shard may come first, and so be the home of a request. A group has two keys all the same.
std::vector<std::string> ClusterWorld::key_of_each_shard(const std::string& name) {
  if (!coordinated()) return {"{one}" + name, "{two}" + name};
  std::vector<std::string> keys;
  for (const ClusterShard& shard : leading_coordinator()->map().shards) {
    keys.push_back(key_in(shard.id) + name);
  }
  std::ranges::rotate(keys, keys.begin() + up_to(std::ssize(keys) - 1));
  return keys;
}

// C29. Each script counts, calls a command without keys while other keys are pledged, and counts
// again.
void ClusterWorld::try_odd_scripts() {
  using Way = Workload::Way;
  const auto client = probe_gateway(), other = probe_gateway();
  note("a trial runs odd scripts at " + client->door());
  const bool selects = random_.one_in(2);
  if (selects) call(*client, {"SELECT", "1"});
  const bool has_all_keys = selects || !coordinated();
  std::vector<std::string> calls = {"'info', 'server'", "'info', 'keyspace'", "'time'"};
  if (has_all_keys) calls.insert(calls.end(), {"'keys', '*'", "'dbsize'", "'scan', 0"});
  const std::string elsewhere = " 1 " + any_keeper().host() + ":6379";
  const std::vector<std::string> errors = {
      "TRYAGAIN later", "MOVED" + elsewhere, "ASK" + elsewhere, "CLUSTERDOWN now", "LOADING still",
      "READONLY here",  "NOREPLICAS left",   "NOSCRIPT such",   "BUSY now",        "OOM again"};
  for (int round = 0; round < 8; ++round) {
    const std::string key = "odd" + std::to_string(round);
    const std::string error = round < 4 ? "" : errors[random_.below(errors.size())];
    const std::string script = "redis.call(unpack(ARGV)) redis.call(" +
                               calls[random_.below(calls.size())] +
                               ") local n = redis.call(unpack(ARGV)) return " +
                               (error.empty() ? "n" : "redis.error_reply('" + error + "')");
    const bool declares = random_.one_in(2), undone = story_.rollback && !error.empty();
    const bool queued = (declares || has_all_keys) && !undone && random_.one_in(3);
    const Way way = queued ? Way::kScriptInMulti : Way::kScript;
    note((declares ? "with its key: " : "without keys: ") + script);
    call(*other, mset_of(key_of_each_shard("unrelated")));
    const Reply reply = Workload::unwrap(
        way, last_reply(*client, Workload::wrap(way, {"INCR", key}, script, declares),
                        "C29: a script that returns " + (error.empty() ? "a number" : error)));
    if (reply.text != (error.empty() ? "2" : error)) {
      throw Violation("C29: a script that counts to 2 returns " + reply.text);
    }
    const Reply count = call(*client, {"GET", key});
    if (undone ? !count.nil : count.text != "2") {
      throw Violation("C29: a script that counts to 2 leaves " + count.text);
    }
  }
  mark("trials: odd scripts");
}

// C30. The transaction uses another key of the watched slot, a key of another shard, or none.
void ClusterWorld::try_unused_watch() {
  const auto client = probe_gateway(), other = probe_gateway();
  note("a trial watches keys at " + client->door());
  for (size_t round = 0; round < 4; ++round) {
    std::vector<std::string> keys = key_of_each_shard("watched" + std::to_string(round));
    const Request commands[] = {{"INCR", keys[1] + "x"}, {"INCR", keys[0] + "x"}, {"PING"}};
    call(*client, {"WATCH", keys[1]});
    call(*client, {"MULTI"});
    call(*client, commands[round % std::size(commands)]);
    const bool spoils = round < std::size(commands);
    if (!spoils) keys[1] += "y";
    call(*other, mset_of(keys));
    if (call(*client, {"EXEC"}).nil == spoils) continue;
    throw Violation(spoils ? "C30: EXEC runs although a watched key was written"
                           : "C30: EXEC fails although no watched key was written");
  }
  mark("trials: watches of unused keys");
}

// C35. Each of several clients renames a key of its own from shard to shard.
void ClusterWorld::try_counts() {
  constexpr size_t kRenamers = 4, kRenames = 12, kCounts = 4;
  const auto client = probe_gateway();
  note("a trial counts keys at " + client->door());
  const int64_t size = call(*client, {"DBSIZE"}).number + int64_t{kRenamers};
  std::vector<std::unique_ptr<Probe>> renamers;
  for (size_t i = 0; i < kRenamers; ++i) {
    const std::vector<std::string> keys = key_of_each_shard("renamed" + std::to_string(i));
    call(*client, {"SET", keys[0], "x"});
    Probe& renamer = *renamers.emplace_back(probe_gateway());
    for (size_t n = 0; n < kRenames; ++n) {
      renamer.send({"RENAME", keys[n % keys.size()], keys[(n + 1) % keys.size()]});
    }
  }
  const Request counts[] = {{"DBSIZE"}, {"EVAL", "return redis.call('dbsize')", "0"}};
  for (size_t i = 0; i < kCounts; ++i) {
    const int64_t counted = call(*client, counts[random_.below(std::size(counts))]).number;
    if (counted == size) continue;
    throw Violation("C35: DBSIZE counts " + std::to_string(counted) + " of " +
                    std::to_string(size) + " keys");
  }
  for (const auto& renamer : renamers) {
    for (size_t n = 0; n < kRenames; ++n) expect(*renamer, "C35: RENAME", kPromptMs);
  }
  mark("trials: counts of keys");
}

void ClusterWorld::limit_memory(uint64_t bytes, bool exceeded) {
  for (const auto& node : keepers()) {
    if (node->mode() == Mode::kCoordinator) continue;
    node->exceed_memory(exceeded);
    call(*probe(node->host()), {"CONFIG", "SET", "maxmemory", std::to_string(bytes)});
  }
}

// C31. A transaction changes a queue that is larger than memory.limit. The limit is lowered before
// the transaction, or between its decision and its settlement.
void ClusterWorld::try_full_memory() {
  constexpr int64_t kJobs = 24;
  constexpr uint64_t kJobBytes = 500, kLimit = kJobs * kJobBytes / 3;
  const auto client = probe_gateway();
  for (const bool lowers_first : {true, false}) {
    const std::vector<std::string> keys = key_of_each_shard("full");
    const std::string &counter = keys[0], &queue = keys[1];
    const auto job = [](int64_t i) { return std::to_string(i) + std::string(kJobBytes, 'j'); };
    Request push = {"RPUSH", queue};
    for (int64_t i = 0; i < kJobs; ++i) push.push_back(job(i));
    call(*client, push);
    // A checkpoint cuts the queue into pages. SAVE is refused while another one runs.
    const auto saver = probe(primary(shard_of(queue))->host());
    for (int tries = 0; tries < 10 && last_reply(*saver, {{"SAVE"}}, "C4").error(); ++tries) {
      reactor_.run_for(10);
    }
    const std::pair<Request, int64_t> changes[] = {
        {{"LTRIM", queue, "-2", "-1"}, 2},
        {{"LTRIM", queue, "0", "2"}, 3},
        {{"LREM", queue, "1", job(kJobs - 2)}, kJobs - 1},
        {{"LINSERT", queue, "BEFORE", job(kJobs - 2), "new"}, kJobs + 1}};
    const auto& [change, length] = changes[random_.below(std::size(changes))];
    note("a trial runs " + change[0] + " without memory at " + client->door());
    const bool exceeded = random_.one_in(4);
    if (lowers_first) limit_memory(kLimit, exceeded);
    reactor_.run_for(10);
    const Reply reply =
        last_reply(*client, {{"MULTI"}, {"INCR", counter}, change, {"EXEC"}}, "C31");
    if (!lowers_first) limit_memory(kLimit, exceeded);
    const auto done = [&](size_t command) {
      const Reply& own = reply.error() ? reply : reply.elements.at(command);
      if (!own.error()) return true;
      if (lowers_first && own.text.find("OOM") != std::string::npos) return false;
      throw Violation("C31: a transaction returns " + own.text);
    };
    const int64_t counted = done(0) ? 1 : 0, left = done(1) ? length : kJobs;
    const auto check = [&] {
      client->send({"EXISTS", counter});
      client->send({"LLEN", queue});
      for (const int64_t expected : {counted, left}) {
        if (expect(*client, "C31: a key of a transaction", kPromptMs).number == expected) continue;
        throw Violation("C31: a transaction with " + change[0] + " does not do what it replies");
      }
    };
    check();
    limit_memory(nodes_.front()->options().memory_limit, false);
    check();
    call(*client, {"DEL", counter, queue});
    if (!done(1)) mark("trials: transactions without memory");
  }
}

// C1. Pipelines on one key run without any fault, and then while the nodes' replies are lost.
void ClusterWorld::try_pipelines() {
  constexpr uint32_t kClient = 100;  // No ClusterClient has this number.
  constexpr int kHealthyRounds = 10, kRounds = 13;
  Workload& workload = workloads_.front();
  std::unique_ptr<Probe> client;
  for (int round = 0; round < kRounds; ++round) {
    if (client == nullptr || client->closed()) {
      client = probe_gateway();
      note("a trial sends pipelines to " + client->door());
      workload.at_gateway(kClient);
    }
    const bool healthy = round < kHealthyRounds;
    if (!healthy) call(*client, {"RANDOMKEY"});  // The gateway connects to every primary.
    const std::vector<Asked> pipeline = workload.pipeline(kClient);
    for (const Asked& asked : pipeline) {
      for (const Request& request : asked.requests) client->send(request);
    }
    if (!healthy) lose_replies(*client);
    for (const Asked& asked : pipeline) {
      std::vector<Reply> replies;
      for (size_t i = 0; i < asked.requests.size(); ++i) {
        if (const auto reply = client->next(4 * kPromptMs)) replies.push_back(*reply);
      }
      if (replies.size() == asked.requests.size()) {
        const Reply& last = replies.back();
        if (healthy && last.error() && !last.text.ends_with("on purpose")) {
          throw Violation("C4: a pipeline in a healthy system returns " + last.text);
        }
        asked.answered(replies);
      } else if (healthy || !client->closed()) {
        throw Violation("C4: " + client->door() + " does not answer a pipeline");
      }
    }
    if (const std::string wrong = workload.judge(); !wrong.empty()) {
      throw Violation((healthy ? "C1: without a fault, " : "C1: after lost replies, ") + wrong);
    }
    if (!healthy) settle("lost replies");
  }
}

// The nodes run what the client's gateway sends them, and its connections break before it hears so.
void ClusterWorld::lose_replies(const Probe& client) {
  const std::string gateway = client.door().substr(0, client.door().find(':'));
  note(gateway + " loses replies");
  Hosts others = doors(ClusterClient::Door::kDirect);
  std::erase(others, gateway);
  for (const std::string& host : others) net_.cut_one_way(host, gateway);
  reactor_.run_for(5 + up_to(20));
  for (const std::string& host : others) net_.reset(host, gateway);
  net_.heal_all();
  mark("trials: lost replies");
}

// C1. A script bids while the auction is open, which it reads at another shard. Once the closing is
// acknowledged, a replica must show every bid that there will be. Either shard may be the home.
void ClusterWorld::try_replica_beside_transaction() {
  constexpr char kBid[] =
      "if redis.call('get', ARGV[1]) ~= 'yes' then return 0 end "
      "return redis.call('rpush', ARGV[2], 'bid')";
  if (story_.shape != Story::Shape::kCluster) return;
  const auto bidder = probe_gateway(), closer = probe_gateway();
  for (size_t round = 0; round < 4; ++round) {
    const std::vector<std::string> keys = key_of_each_shard("auction" + std::to_string(round));
    const std::string &open = keys[0], &bids = keys[1];
    std::vector<Member> replicas = members_of(shard_of(bids));
    std::erase(replicas, primary(shard_of(bids))->core(shard_of(bids))->self());
    const ClusterNode& replica = *nodes_[replicas[random_.below(replicas.size())].node - 1];
    const auto reader = probe(replica.gateway_door());
    note("a trial reads beside a transaction at " + reader->door());
    call(*reader, {"READONLY"});
    call(*reader, {"LLEN", bids});
    call(*closer, {"SET", open, "yes"});
    pledges_late_ms_ = 30 + up_to(10);
    bidder->send({"EVAL", kBid, "2", keys[round % 2], keys[1 - round % 2], open, bids});
    reactor_.run_for(up_to(15));
    call(*closer, {"SET", open, "no"});
    const Request counts[] = {{"LLEN", bids},
                              {"EVAL_RO", "return redis.call('llen', KEYS[1])", "1", bids}};
    const int64_t shown = call(*reader, counts[round / 2]).number;
    const int64_t made = expect(*bidder, "C4: a script over shards", kPromptMs).number;
    pledges_late_ms_ = 0;
    if (shown != made) {
      throw Violation("C1: " + reader->door() + " shows " + std::to_string(shown) + " of " +
                      std::to_string(made) + " bids after the auction was closed");
    }
    if (made > 0) mark("trials: reads at replicas beside transactions");
  }
}

// I42. A gateway does not hear the reply to a write, and asks again only when other clients have
// pushed it out of the table of replies. Its client may be closed, but the write is done once.
void ClusterWorld::try_full_table() {
  constexpr uint64_t kReplyBytes = 4000;  // Longer replies have a bound of their own.
  const std::string key = "{forgotten}";
  ClusterNode& leads = *primary(shard_of(key));
  // In a pair, the link between the members would be cut too.
  const bool is_pair = members_of(shard_of(key)).size() == 2;
  Hosts all = is_pair ? doors(ClusterClient::Door::kLoneGateway) : gateways();
  std::erase(all, leads.gateway_door());
  if (all.empty()) return;
  const auto client = probe(all[random_.below(all.size())]), other = probe(leads.gateway_door());
  const std::string gateway = client->door().substr(0, client->door().find(':'));
  note("a trial overfills the table of replies while " + gateway + " hears none");
  call(*client, {"SET", key, "0"});
  net_.cut_one_way(leads.host(), gateway);
  client->send({"INCR", key});
  reactor_.run_for(10);
  const std::string script =
      "redis.call('incr', KEYS[1]) return string.rep('x', " + std::to_string(kReplyBytes) + ")";
  std::vector<std::unique_ptr<Probe>> crowd;
  while (crowd.size() <= leads.options().collections.outcome_bytes / kReplyBytes) {
    call(*crowd.emplace_back(probe(other->door())), {"EVAL", script, "1", key + "crowd"});
  }
  // The next primary has what is left of the table from its log, a checkpoint or a move.
  if (random_.one_in(2)) {
    other->send({"SAVE"});
    other->next(kPromptMs);
  }
  change_primary(slot_of(key), *client);
  reactor_.run_for(up_to(300));
  net_.reset(leads.host(), gateway);
  net_.heal_all();
  const std::optional<Reply> reply = client->next(4 * kPromptMs);
  if (!reply && !client->closed()) throw Violation("C4: " + client->door() + " does not answer");
  settle("a full table of replies");
  const std::string count = call(*probe_gateway(), {"GET", key}).text;
  if (count != "1" || (reply && reply->number != 1)) {
    throw Violation("I42: one increment returns " + (reply ? reply->text : "nothing") +
                    " and leaves " + count);
  }
  if (!reply) mark("trials: forgotten writes");
}

// C1. A frozen primary is replaced. When it goes on, it hears its client before the other members,
// and by its clocks no time has passed.
void ClusterWorld::try_frozen_primary() {
  constexpr int64_t kFrozenMs = 1500, kCutMs = kFrozenMs + 100;
  const std::string key = "{frozen}";
  const ShardId shard = shard_of(key);
  ClusterNode& former = *primary(shard);
  if (story_.leases || members_of(shard).size() < 3) return;
  const auto reader = probe(random_.one_in(2) ? former.host() : former.gateway_door());
  call(*reader, {"SET", key, "old"});
  cut_off_from_members(former, kCutMs);
  freeze(former, kFrozenMs);
  const auto succeeds = [&](const auto& node) {
    return node.get() != &former && node->shard(shard) != nullptr &&
           node->shard(shard)->accepts_writes();
  };
  if (reactor_.run_until([&] { return std::ranges::any_of(nodes_, succeeds); }, kFrozenMs)) {
    call(*probe((*std::ranges::find_if(nodes_, succeeds))->host()), {"SET", key, "new"});
    reader->send({"GET", key});
    const std::optional<Reply> reply = reader->next(kCutMs);
    if (reply && !reply->error() && reply->text != "new") {
      throw Violation("C1: " + reader->door() + " shows an old value after it was frozen");
    }
    mark("trials: frozen primaries");
  }
  settle("a primary was frozen");
}

}  // namespace holdfast
