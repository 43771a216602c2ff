// See feed_reader.h.
#include "tests/sim/feed_reader.h"

#include <algorithm>
#include <map>
#include <set>

#include "server/dataset_digest.h"
#include "store/types/stream/stream.h"
#include "tests/sim/violation.h"
#include "tests/support/command_fixture.h"

namespace holdfast {
namespace {

constexpr int64_t kAskMs = 50;
constexpr std::string_view kStreams = "changes:{";

using Fields = std::map<std::string, std::string>;
using Digests = std::map<std::string, Sha1>;

struct Messages {
  std::vector<Fields> all;
  size_t read = 0;
};

Messages messages_of(const Stream& stream) {
  Messages messages;
  StreamIterator entry(stream, {}, StreamId::max());
  while (entry.next()) {
    Fields& fields = messages.all.emplace_back();
    for (uint64_t i = 0; i < entry.pairs(); ++i) {
      std::string_view field, value;
      entry.pair(&field, &value);
      fields[std::string(field)] = value;
    }
  }
  return messages;
}

template <typename Visit>
void visit_keys(Keyspace& keyspace, Visit visit) {
  const Holdings& holdings = keyspace.catalog().holdings();
  for (DbId db = 0; db < kDbCount; ++db) {
    const std::string prefix = db == 0 ? "" : std::to_string(db) + "/";
    uint64_t cursor = 0;
    do {
      cursor = keyspace.scan(db, cursor, [&](const Object* object) {
        if (holdings.known && !holdings.has(owning_slot(db, slot_of(object->key())))) return;
        const std::string name = prefix + std::string(object->key());
        visit(name, *keyspace.find_value(db, keyspace.key(object->key())));
      });
    } while (cursor != 0);
  }
}

void carry_out(CommandFixture& server, const Fields& message) {
  server.run({"SELECT", message.at("db")});
  if (message.at("op") == "flushdb" && message.at("db") != "0") server.run({"FLUSHDB"});
  if (!message.contains("cmd")) return;
  const std::string& commands = message.at("cmd");
  for (size_t at = 0; at < commands.size();) {
    Reply words;
    at += parse_reply(std::string_view(commands).substr(at), &words);
    std::vector<std::string> args;
    for (const Reply& word : words.elements) args.push_back(word.text);
    if (const std::string reply = server.run(args); reply[0] == '-') {
      throw Violation("C14: " + args[0] + " " + message.at("key") + ": " + reply);
    }
  }
}

// In the order of docs/internals/REPLICATION_MOVES.md, "Feeds".
void carry_out(CommandFixture& server, std::map<std::string, Messages>& streams,
               MarkCounts& marks) {
  std::set<std::string> moved;
  for (bool more = true; more;) {
    more = false;
    for (auto& [name, messages] : streams) {
      for (; messages.read < messages.all.size(); ++messages.read) {
        const Fields& message = messages.all[messages.read];
        const std::string& op = message.at("op");
        if (op == "taken" && !moved.contains(message.at("move"))) break;
        if (op == "moved") moved.insert(message.at("move"));
        carry_out(server, message);
        ++marks["messages of feeds"];
        more = true;
      }
    }
  }
  for (const auto& [name, messages] : streams) {
    if (messages.read == messages.all.size()) continue;
    throw Violation("C14: nobody gave the slots of move " + messages.all[messages.read].at("move"));
  }
}

}  // namespace

FeedReader::FeedReader(std::vector<std::string> servers, SimReactor& reactor, ConnectTo connect)
    : servers_(std::move(servers)),
      reactor_(reactor),
      asker_(std::move(connect),
             {[this](const Request&, const Reply&) { asker_.disconnect(); }, [] {}}) {}

void FeedReader::start() {
  reactor_.run_after(from_ms(kAskMs), [this] {
    if (stopped_) return asker_.disconnect();
    if (asker_.connected()) asker_.disconnect();
    if (asker_.connect(servers_[at_++ % servers_.size()])) {
      asker_.ask({"FEED", "CREATE", "changes", "MATCH", "*"}, reactor_.clock().mono());
    }
    start();
  });
}

void FeedReader::check(const std::vector<Shard*>& shards, MarkCounts& marks) {
  Digests there, told;
  std::map<std::string, Messages> streams;
  for (Shard* shard : shards) {
    visit_keys(shard->keyspace(), [&](const std::string& key, const Object& object) {
      if (key.starts_with(kStreams)) {
        streams[key] = messages_of(Stream::of(object));
      } else {
        there[key] = value_digest(&object);
      }
    });
  }
  CommandFixture server;
  constexpr int64_t kDayUs = 86'400'000'000;
  server.reactor().clock().step_wall(-kDayUs);  // nothing expires that was not told to
  carry_out(server, streams, marks);
  visit_keys(server.keyspace(), [&told](const std::string& key, const Object& object) {
    told[key] = value_digest(&object);
  });
  if (there == told) return;
  std::string different;
  for (const auto& [key, digest] : there) {
    if (!told.contains(key) || told[key] != digest) different += " " + key;
  }
  for (const auto& [key, digest] : told) {
    if (!there.contains(key)) different += " " + key + " (gone)";
  }
  throw Violation("C14: a feed was told something else of" + different);
}

}  // namespace holdfast
