// See scratch_server.h.
#include "cli/backup/scratch_server.h"

#include "base/io/real_disk.h"
#include "base/process.h"
#include "cli/backup/part_sink.h"
#include "cli/shard_finder.h"
#include "cli/wait.h"

namespace holdfast {

Status ScratchServer::start(uint64_t file_bytes) {
  if (const Status created = directory_.create(); !created.ok()) return created;
  const Result<std::vector<uint16_t>> port = ports_.reserve(1);
  if (!port.ok()) return port.status();
  Options& options = server_.options();
  // Data takes more room in memory than in a file, and an export runs two such servers.
  const uint64_t memory = process_facts().usable_memory_bytes;
  if (file_bytes <= memory / 16) {
    options.engine_type = EngineType::kMem;
  } else {
    options.data_dir = directory() + "/data";
    options.engine_wal_bytes = 256 << 20;
    options.memory_limit = memory / 3;
  }
  options.durability = Durability::kNone;
  options.log.level = LogLevel::kError;
  options.resp_port = choice_.port = port.value()[0];
  options.resp_password = choice_.password = random_secret();
  if (const Status started = server_.start(); !started.ok()) return started;
  constexpr int kStartS = 300, kLookMs = 1000;  // It may have to write its log to a slow disk.
  return Wait("the temporary server", {.seconds = kStartS}).until([this] {
    if (server_.is_ready(kLookMs)) return Status();
    const std::optional<ChildServer::Exit> ended = server_.exited();
    return ended ? Status::io(server_.name() + " did not start (" + ended->text() + ")")
                 : Status::unavailable("it is still starting in " + directory());
  });
}

Status save_rdb(const ServerChoice& server, ShardId shard, const std::string& path,
                RdbDialect dialect) {
  constexpr int kLongestStepS = 60;  // the server may have to read values from its device
  RealDisk disk;
  auto file = disk.open(path, {.create = true});
  Status status = file.ok() ? file.value()->truncate(0) : file.status();
  if (!status.ok()) return status;
  const auto connected = connect_to(server);
  if (!connected.ok()) return connected.status();
  RespClient& client = *connected.value();
  client.wait_up_to(kLongestStepS);
  std::vector<std::string> terms = {"REPLCONF", "rdb-only", "1", "capa", "eof"};
  if (dialect == RdbDialect::kRedis70) terms.insert(terms.end(), {"capa", "no-field-expiry"});
  if (dialect == RdbDialect::kValkey9) terms.insert(terms.end(), {"version", "9.0.0"});
  if (shard != 0) terms.insert(terms.end(), {"shard", std::to_string(shard)});
  status = client.ask(terms).status();
  if (status.ok()) status = client.send("*1\r\n$4\r\nSYNC\r\n");
  if (!status.ok()) return status;
  uint64_t size = 0;
  SyncReader sync(SyncReader::Stage::kLength);
  status = client.receive_copy(sync, [&](std::string_view part) {
    const uint64_t at = size;
    size += part.size();
    return write_and_pace(*file.value(), at, part);
  });
  return status.ok() ? file.value()->sync() : status;
}

Status ScratchServer::save(const std::string& path, RdbDialect dialect) const {
  return save_rdb(choice_, 0, path, dialect);
}

Result<int64_t> ScratchServer::count_expiring_hashes() const {
  // The first byte of a dump is its RDB type, which is 24 for such a hash.
  constexpr const char* kCountSome = R"(
      redis.call('SELECT', ARGV[1])
      local page, count = redis.call('SCAN', ARGV[2], 'COUNT', 1000, 'TYPE', 'hash'), 0
      for _, key in ipairs(page[2]) do
        if (redis.call('DUMP', key) or ''):byte() == 24 then count = count + 1 end
      end
      return {page[1], count})";
  const auto client = connect_to(choice());
  if (!client.ok()) return client.status();
  int64_t count = 0;
  for (int db = 0; db < kDbCount; ++db) {
    std::string cursor = "0";
    do {
      const auto page = client.value()->ask({"EVAL", kCountSome, "0", std::to_string(db), cursor});
      if (!page.ok()) return page.status();
      if (page.value().error()) return Status::unavailable(page.value().text);
      cursor = page.value().elements[0].text;
      count += page.value().elements[1].number;
    } while (cursor != "0");
  }
  return count;
}

}  // namespace holdfast
