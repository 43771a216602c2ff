// See key_scan.h.
#include "cli/key_scan.h"

#include <utility>

#include "base/text/parse_number.h"
#include "cli/survey/survey.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "store/key.h"

namespace holdfast {
namespace {

// Counts the first keys that SCAN finds in a database, and keeps `selected` up to date. kNotFound:
// the server has no such database, or not for this user.
Result<uint64_t> probe_database(RespClient& server, int db, int* selected) {
  constexpr size_t kCount = 16;
  if (db != *selected) {
    const Status status = select_database(server, db);
    if (status.code() == Code::kUnavailable) return status;
    if (!status.ok()) return Status::not_found(status.message());
    *selected = db;
  }
  uint64_t found = 0;
  const Status scanned = scan_keys(server, kCount, [&](const std::vector<std::string>& keys) {
    found = keys.size();
    return found == 0 ? Status() : Status(Code::kExists, {});  // This only ends the scan.
  });
  if (found == 0 && !scanned.ok()) return scanned;
  return found;
}

}  // namespace

uint64_t number_after(std::string_view name, std::string_view text) {
  const size_t at = text.find(name);
  if (at == text.npos) return 0;
  text.remove_prefix(at + name.size());
  uint64_t number = 0;
  return parse_number(text.substr(0, text.find_first_of(",\r")), &number) == std::errc() ? number
                                                                                         : 0;
}

std::map<int, uint64_t> keys_by_database(std::string_view info) {
  constexpr std::string_view kName = "db", kCount = "keys=";
  std::map<int, uint64_t> found;
  for (const auto& [name, value] : info_fields(info)) {
    int db = 0;
    if (!name.starts_with(kName) || !value.starts_with(kCount)) continue;
    if (parse_number(name.substr(kName.size()), &db) != std::errc()) continue;
    found[db] = number_after(kCount, value);
  }
  return found;
}

Result<std::string> ask_whole_info(RespClient& server) {
  const Result<RespValue> info = server.ask_ok({"INFO"});
  if (!info.ok()) return info.status();
  const std::string& text = info.value().text;
  const bool all_answer =
      info_figure(text, "gateway_nodes_answering") >= info_figure(text, "gateway_nodes");
  if (info_field(text, "gateway_all_slots") != "0" && all_answer) return text;
  return Status::unavailable("not all nodes behind the gateway answer; see 'holdfast status'");
}

// Only SCAN shows a database to be empty. Kvrocks and proxies do not count keys for INFO, and a
// Holdfast leaves out a shard that it does not serve, whereas SCAN waits for that shard or fails.
Result<std::map<int, uint64_t>> ask_databases(RespClient& server, int selected) {
  constexpr int kMaxProbed = 256;
  const Result<std::string> info = ask_whole_info(server);
  if (!info.ok()) return info.status();
  const Result<RespValue> keyspace = server.ask_ok({"INFO", "keyspace"});
  if (!keyspace.ok()) return keyspace.status();
  std::map<int, uint64_t> found = keys_by_database(keyspace.value().text);
  int current = selected;
  for (int db = 0; db < kMaxProbed; ++db) {
    if (found.contains(db) && found[db] > 0) continue;
    const Result<uint64_t> keys = probe_database(server, db, &current);
    if (!keys.ok() && keys.status().code() != Code::kNotFound) return keys.status();
    if (!keys.ok() && db >= kDbCount) break;
    if (!keys.ok() || keys.value() == 0) continue;
    // Kvrocks accepts any number in SELECT, and stays in its only database.
    const Result<uint64_t> anywhere =
        db == 0 ? uint64_t{0} : probe_database(server, INT32_MAX, &current);
    if (anywhere.status().code() == Code::kUnavailable) return anywhere.status();
    if (anywhere.ok() && anywhere.value() > 0) break;
    found[db] = keys.value();
  }
  const Status restored = current == selected ? Status() : select_database(server, selected);
  if (!restored.ok()) return restored;
  return found;
}

Status select_database(RespClient& server, int db) {
  const Result<RespValue> answer = server.ask({"SELECT", std::to_string(db)});
  if (!answer.ok()) return answer.status();
  return with_context("database " + std::to_string(db), answer.value().status());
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
