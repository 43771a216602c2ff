// See identity_commands.h.
#include "cli/init/identity_commands.h"

#include "base/io/real_disk.h"
#include "base/sha.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "engine/rocks_store.h"
#include "node/belonging/label.h"
#include "node/config/config.h"
#include "node/machine/machine_layout.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {
namespace {

// The original's key must not open the clone. All its nodes arrive at the same new one, and the
// higher revision makes that win over the state in their logs.
Status renew_shared_key(Disk& disk, const Options& options, const Label& label) {
  Result<SharedState> read = SharedKeeper::read(disk, options.data_dir);
  if (!read.ok() || !read.value().has_old_key()) return read.status();
  SharedState& state = read.value();
  const std::string identity = std::to_string(label.identity);
  state.key = to_hex(HmacSha256(state.key).of({"clone ", identity, options.cluster_secret}));
  ++state.revision;
  const std::string path = options.data_dir + "/" + std::string(SharedKeeper::kFileName);
  return SharedKeeper::write_file(disk, path, state.encode());
}

// The store's lock is held meanwhile, because a running node would go on with its old identity.
Status relabel_store(const Options& options, const std::string& name) {
  RealDisk disk;
  const std::string path = label_path(options.data_dir), copy = label_copy_path(options);
  const Result<Label> old = Label::read(disk, path);
  if (!old.ok()) return old.status();
  if (old.value().identity == 0) {
    return Status::not_found(
        options.data_dir +
        " has no label. If it is a store whose upgrade is not finished, keep the clone apart with "
        "a cluster.secret of its own");
  }
  RocksStore rocks;
  const auto log = disk.open(options.data_dir + "/wal", {.read_only = true, .exclusive = true});
  Status status = disk.exists(options.data_dir + "/CURRENT")
                      ? open_rocks_store(options.data_dir, &rocks)
                      : log.status();
  const Label label = old.value().cloned(name);
  if (status.ok() && label.identity != old.value().identity) {
    status = renew_shared_key(disk, options, label);
  }
  if (status.ok()) status = disk.replace_file(path, label.encode());
  rocks.close();
  if (status.ok() && !copy.empty() && disk.exists(copy)) {
    status = disk.replace_file(copy, label.encode());
  }
  if (status.ok()) say("{} is now the store of {}.", options.data_dir, label.text());
  return status;
}

}  // namespace

ExitCode run_found(const FoundCommand& command) {
  const auto order = [&command]() -> Result<RespValue> {
    constexpr int kPatienceSeconds = 10;
    const auto node = connect_to(command.server);
    if (!node.ok()) return node.status();
    node.value()->wait_up_to(kPatienceSeconds);
    return node.value()->ask_ok({"SHARD", "FOUND"});
  };
  const Result<RespValue> reply =
      Wait("the first nodes", {.seconds = command.seconds}).until(order);
  if (!reply.ok()) return fail(ExitCode::kUnhealthy, reply.status().message());
  say("{}", reply.value().number == 0 ? "The node belongs to a deployment already."
                                      : "The node belongs to a deployment now.");
  return ExitCode::kOk;
}

ExitCode run_relabel(const RelabelCommand& command) {
  const Result<Config> config =
      load_config(command.of.config_path, command.of.overrides, nullptr, holdfast_variables());
  if (!config.ok()) return fail(ExitCode::kConfig, config.status().message());
  // With another directory than the file's, the file's copy of the label may be the original's.
  Options options = config.value().options;
  const Result<Config> of_file = load_config(command.of.config_path, {}, nullptr, {});
  if (of_file.ok() && of_file.value().options.data_dir != options.data_dir &&
      of_file.value().options.cluster_label_copy == options.cluster_label_copy) {
    options.cluster_label_copy.clear();
  }
  RealDisk disk;
  const uint32_t processes = remembered_processes(disk, options.data_dir);
  if (processes > 1) options.cluster_label_copy.clear();
  for (const std::string& store : store_directories(options.data_dir, processes)) {
    options.data_dir = store;
    const Status status = relabel_store(options, command.name);
    if (!status.ok()) return fail(ExitCode::kUnavailable, status.message());
  }
  return ExitCode::kOk;
}

}  // namespace holdfast
