// See key_scan.h.
#include "cli/key_scan.h"

#include <utility>

#include "base/text/parse_number.h"
#include "node/info_reply.h"
#include "store/key.h"

namespace holdfast {

std::map<int, uint64_t> keys_by_database(std::string_view info) {
  constexpr std::string_view kName = "db", kCount = "keys=";
  std::map<int, uint64_t> found;
  for (const auto& [name, value] : info_fields(info)) {
    int db = 0;
    if (!name.starts_with(kName) || !value.starts_with(kCount)) continue;
    if (parse_number(name.substr(kName.size()), &db) != std::errc()) continue;
    (void)parse_number(value.substr(0, value.find(',')).substr(kCount.size()), &found[db]);
  }
  return found;
}

Result<std::string> ask_whole_info(RespClient& server) {
  const Result<RespValue> info = server.ask_ok({"INFO"});
  if (!info.ok()) return info.status();
  const std::string& text = info.value().text;
  uint64_t nodes = 0, answering = 0;
  (void)parse_number(info_field(text, "gateway_nodes"), &nodes);
  (void)parse_number(info_field(text, "gateway_nodes_answering"), &answering);
  if (info_field(text, "gateway_all_slots") != "0" && answering >= nodes) return text;
  return Status::unavailable("not all nodes behind the gateway answer; see 'holdfast status'");
}

// A node that answers INFO still leaves out a shard that it does not serve, as while it loads or
// lacks a majority. SCAN waits for such a shard or fails, so only SCAN shows a database to be
// empty.
Result<std::map<int, uint64_t>> ask_databases(RespClient& server, int selected) {
  const Result<std::string> info = ask_whole_info(server);
  if (!info.ok()) return info.status();
  const Result<RespValue> keyspace = server.ask_ok({"INFO", "keyspace"});
  if (!keyspace.ok()) return keyspace.status();
  std::map<int, uint64_t> found = keys_by_database(keyspace.value().text);
  if (info_field(info.value(), "holdfast_role") != "gateway") return found;
  int current = selected;
  for (int db = 0; db < kDbCount; ++db) {
    if (found.contains(db)) continue;
    if (db != current) {
      const Result<RespValue> answer = server.ask({"SELECT", std::to_string(db)});
      if (!answer.ok()) return answer.status();
      if (answer.value().error()) continue;  // Some clusters and some users have only database 0.
      current = db;
    }
    constexpr size_t kCount = 16;
    const Status scanned = scan_keys(server, kCount, [&](const std::vector<std::string>& keys) {
      if (keys.empty()) return Status();
      found[db] = keys.size();
      return Status(Code::kExists, {});  // This only ends the scan.
    });
    if (!scanned.ok() && !found.contains(db)) return scanned;
  }
  const Status restored = current == selected ? Status() : select_database(server, selected);
  if (!restored.ok()) return restored;
  return found;
}

Status select_database(RespClient& server, int db) {
  const Result<RespValue> answer = server.ask({"SELECT", std::to_string(db)});
  if (!answer.ok() || !answer.value().error()) return answer.status();
  return Status::unavailable("database " + std::to_string(db) + ": " + answer.value().text);
}

Status scan_keys(RespClient& server, size_t count, const TakeKeys& take, const std::string& type) {
  std::string cursor = "0";
  do {
    std::vector<std::string> words = {"SCAN", cursor, "COUNT", std::to_string(count)};
    if (!type.empty()) words.insert(words.end(), {"TYPE", type});
    Result<RespValue> part = server.ask_ok(words);
    if (!part.ok()) return part.status();
    if (part.value().elements.size() != 2) return Status::unavailable("SCAN gives no cursor");
    cursor = part.value().elements[0].text;
    std::vector<std::string> keys;
    for (RespValue& key : part.value().elements[1].elements) keys.push_back(std::move(key.text));
    if (const Status taken = take(std::move(keys)); !taken.ok()) return taken;
  } while (cursor != "0");
  return {};
}

}  // namespace holdfast
