// See machine_data.h.
#include "cli/machine_data.h"

#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "base/io/real_disk.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/scratch_server.h"
#include "cli/shared_copy.h"
#include "cli/tools.h"
#include "node/belonging/label.h"
#include "node/info_reply.h"
#include "node/machine/machine.h"
#include "node/machine/machine_layout.h"
#include "node/machine/machine_options.h"
#include "node/memory.h"

namespace holdfast {
namespace {

// One side of a conversion: a server that only this process can use.
class PrivateServer {
 public:
  Status start(const Options& configured, uint32_t processes, const std::string& data_dir) {
    Options options;
    options.machine_processes = processes;
    options.resp_port = 0;
    options.resp_shared_users = options.shared_settings = false;
    options.resp_password = choice_.password = random_secret();
    options.resp_max_bulk_bytes =
        std::max(options.resp_max_bulk_bytes, configured.resp_max_bulk_bytes);
    options.engine_wal_bytes = configured.engine_wal_bytes;
    options.checkpoint_log_bytes = configured.checkpoint_log_bytes;
    options.memory_limit = configured.memory_limit / 2;  // both sides run at once; neither evicts
    options.memory_available = available_memory(configured) / 2;
    options.collections = configured.collections;
    options.log = configured.log;
    options.log.level = std::max(options.log.level, LogLevel::kWarning);
    const Status planned = machine_.plan(options, stores_in(data_dir, processes));
    if (!planned.ok()) return planned;
    choice_.port = machine_.address().port;
    const std::optional<ExitCode> failed = machine_.start();
    if (!failed) return {};
    return {failed == ExitCode::kDataError ? Code::kCorrupt : Code::kUnavailable,
            "the stores in " + data_dir + " cannot be opened"};
  }
  Status stop() {
    return machine_.stop() == ExitCode::kOk ? Status() : Status::io("a write to disk failed");
  }
  const ServerChoice& choice() const { return choice_; }

  // Leaves out a shard without slots, whose libraries and indexes may be out of date.
  Result<std::vector<ShardFinder::Found>> shards() const {
    auto found = ShardFinder(choice_, choice_.credentials().value()).find();
    if (found.ok()) std::erase_if(found.value(), [](const auto& one) { return !one.has_slots; });
    return found;
  }

 private:
  Machine machine_;
  ServerChoice choice_;
};

// Refuses if a copy of the keys would leave something behind.
Status check_convertible(const ServerChoice& server,
                         const std::vector<ShardFinder::Found>& shards) {
  const auto client = connect_to(server);
  const Result<RespValue> info =
      client.ok() ? client.value()->ask_ok({"INFO", "replication"}) : client.status();
  if (!info.ok()) return info.status();
  if (const std::string& text = info.value().text; info_field(text, "role") == "slave") {
    return Status::invalid(fmt::format(
        "the server is a standby of {}:{}, which takes one process; run REPLICAOF NO ONE first",
        info_field(text, "master_host"), info_field(text, "master_port")));
  }
  const Result<BackupOrigin> origin = ask_origin(shards, server.credentials().value());
  if (!origin.ok() || origin.value().besides.empty()) return origin.status();
  return Status::invalid(
      fmt::format("feeds, WAL devices and volumes are not copied; drop these: {}",
                  fmt::join(origin.value().besides, ", ")));
}

Status copy_shard(const PrivateServer& from, const ShardFinder::Found& shard,
                  const PrivateServer& to, const std::string& file) {
  ServerChoice node = from.choice();
  node.port = shard.primary.port;
  if (const Status saved = save_rdb(node, shard.shard, file); !saved.ok()) return saved;
  ImportCommand import;
  import.server = to.choice();
  import.path = file;
  import.quiet = import.replace_libraries = true;  // every shard has all libraries
  if (run_import(import) == ExitCode::kOk) return {};
  return Status::invalid(
      "some keys could not be copied. The copy needs free disk space of twice the data, and all "
      "keys (not values) must fit in half of memory.limit");
}

Status copy_and_verify(const Options& options, uint32_t before, const std::string& new_dir) {
  PrivateServer from, to;
  Status status = from.start(options, before, options.data_dir);
  if (!status.ok()) return status;
  const auto shards = from.shards();
  status = shards.ok() ? check_convertible(from.choice(), shards.value()) : shards.status();
  if (status.ok()) status = to.start(options, options.machine_processes, new_dir);
  for (size_t i = 0; status.ok() && i < shards.value().size(); ++i) {
    status = copy_shard(from, shards.value()[i], to, new_dir + "/shard.rdb");
  }
  if (!status.ok()) return status;
  log_info("comparing the copy with the original");
  const CompareCommand compare{to.choice(), fmt::format("127.0.0.1:{}", from.choice().port),
                               from.choice()};
  if (run_compare(compare) != ExitCode::kOk)
    return Status::invalid("the copy could not be confirmed to equal the original");
  status = to.stop();
  return status.ok() ? from.stop() : status;
}

// The server stays the same deployment for the gateways in front of it.
Status copy_identity(Disk& disk, const std::string& from, const std::vector<std::string>& stores) {
  const Result<Label> old = Label::read(disk, label_path(from));
  if (!old.ok() || old.value().identity == 0) return {};
  for (const std::string& store : stores) {
    Result<Label> label = Label::read(disk, label_path(store));
    if (!label.ok()) return label.status();
    label.value().identity = old.value().identity;
    Status written = disk.replace_file(label_path(store), label.value().encode());
    if (!written.ok()) return written;
  }
  return {};
}

Status convert(Disk& disk, Options options, uint32_t before) {
  if (options.mode != Mode::kStandalone) return Status::invalid("mode is not standalone");
  if (options.engine_type != EngineType::kDisk || disk.exists(options.data_dir + "/CURRENT")) {
    return Status::invalid("only engine.type disk is converted; use holdfast backup and restore");
  }
  log_info("machine.processes has changed: copying the data",
           {{"from", before}, {"to", options.machine_processes}});
  // Limits that were changed at the common port count for the copy, too.
  const std::vector<std::string> old_stores = store_directories(options.data_dir, before);
  const Result<SharedState> shared = newest_shared(disk, old_stores);
  if (shared.ok()) apply_settings({}, shared.value().settings, options);
  // A conversion may end at any point. The handler is for process 1, which has no default action.
  for (const int number : {SIGTERM, SIGINT}) std::signal(number, [](int) { ::_exit(0); });
  std::signal(SIGHUP, SIG_IGN);
  const Result<std::string> new_dir = begin_conversion(disk, options.data_dir);
  if (!new_dir.ok()) return new_dir.status();
  // Standard output is for the ready line, but import and compare print their findings to it.
  const int output = ::dup(STDOUT_FILENO);
  ::dup2(STDERR_FILENO, STDOUT_FILENO);
  const Status copied = copy_and_verify(options, before, new_dir.value());
  std::fflush(stdout);
  ::dup2(output, STDOUT_FILENO);
  ::close(output);
  if (!copied.ok()) return copied;
  const auto new_stores = store_directories(new_dir.value(), options.machine_processes);
  const Status labelled = copy_identity(disk, old_stores.front(), new_stores);
  return labelled.ok() ? copy_shared(disk, old_stores, new_stores) : labelled;
}

bool keeps_stores(const Options& options) {
  return options.mode != Mode::kGateway && options.engine_type != EngineType::kMem;
}

}  // namespace

Status remember_processes(Config* config) {
  Options& options = config->options;
  if (config->is_set("machine.processes") || !keeps_stores(options)) return {};
  RealDisk disk;
  const uint32_t processes = remembered_processes(disk, options.data_dir);
  if (processes <= 1) return {};
  const OptionSpec* option = find_option("machine.processes");
  Status status = option->set(options, std::to_string(processes));
  config->places[option] = "as data.dir was last used";
  if (status.ok()) status = check_machine(options);
  if (status.ok()) return {};
  return Status::invalid(fmt::format(
      "{}. The data in {} is for {} processes; to convert it, start once with machine.processes: 1",
      status.message(), options.data_dir, processes));
}

Status check_no_rescue(Disk& disk, const std::string& directory) {
  if (!disk.exists(directory + kRescueMark)) return {};
  return Status::corrupt(directory +
                         " is incomplete, because holdfast rescue has not finished it: if that has "
                         "stopped, empty the directory and run it again");
}

Status MachineData::prepare(const Options& options) {
  if (!keeps_stores(options)) return {};
  RealDisk disk;
  const std::string& dir = options.data_dir;
  if (const Status whole = check_no_rescue(disk, dir); !whole.ok()) return whole;
  const uint32_t wanted = options.machine_processes;
  if (wanted == 1 && !has_conversion(disk, dir)) {
    const Result<uint32_t> found = processes_of_stores(disk, dir);
    // The node reports a directory that it cannot read.
    if (found.ok() && found.value() <= 1) return guard_stores(disk, dir, 1);
    if (!found.ok() && found.status().code() != Code::kInvalid) return {};
  }
  if (const Status made = disk.make_directory(dir); !made.ok()) {
    return {made.code(), "data.dir " + dir + ": " + made.message()};
  }
  auto lock = disk.open(dir + "/" + kMachineLockFile, {.create = true, .exclusive = true});
  if (!lock.ok()) return lock.status();
  lock_ = std::move(lock.value());

  if (const Status finished = finish_conversion(disk, dir); !finished.ok()) return finished;
  const Result<uint32_t> before = processes_of_stores(disk, dir);
  if (!before.ok()) return before.status();
  if (before.value() == wanted || before.value() == 0) return guard_stores(disk, dir, wanted);
  if (const Status copied = convert(disk, options, before.value()); !copied.ok()) {
    (void)finish_conversion(disk, dir);  // frees the space; the next start would, too
    return {copied.code(),
            fmt::format("machine.processes cannot change from {0} to {1}: {2}. The data is "
                        "unchanged, and is served with machine.processes: {0}",
                        before.value(), wanted, copied.message())};
  }
  // The guard is there before the old store goes, and until the new one is in place.
  Status status = guard_stores(disk, dir, std::max(before.value(), wanted));
  if (status.ok()) status = commit_conversion(disk, dir);
  if (status.ok()) status = finish_conversion(disk, dir);
  return status.ok() ? guard_stores(disk, dir, wanted) : status;
}

}  // namespace holdfast
