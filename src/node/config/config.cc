// See config.h: what all files have in common. Writing is in config_rewrite.cc and
// config_reference.cc.
#include "node/config/config.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <tuple>

#include "base/net/tls_context.h"
#include "base/text/plain_text.h"
#include "node/cluster/cluster_agent.h"
#include "node/cluster/group.h"
#include "node/config/config_draft.h"
#include "node/machine/machine_layout.h"
#include "node/machine/machine_options.h"
#include "options/client_listeners.h"
#include "options/node_secret.h"
#include "options/redis_settings.h"
#include "resp/acl/hidden_password.h"

namespace holdfast {
namespace {

constexpr std::pair<std::string_view, std::string_view> kShortForms[] = {
    {"--port", "resp.port"}, {"--dir", "data.dir"}, {"--password", "resp.password"}};
constexpr std::string_view kNoFile = "configuration";  // stands for the file's name in errors

void read_file_text(std::string_view text, ConfigDraft* draft) {
  if (text.size() > kMaxConfigBytes) {
    return draft->error_at(1, "larger than " + std::to_string(kMaxConfigBytes) + " bytes");
  }
  const std::string plain = plain_text(text);
  if (is_redis_conf(plain)) return read_redis_config(plain, draft->name(), draft);
  read_yaml_config(plain, draft);
}

void override_with(std::string_view text, ConfigDraft* draft) {
  const size_t equals = text.find('=');
  std::string_view key = text.substr(0, equals);
  std::string where = "--set " + shown_key(key);
  if (equals == std::string_view::npos) {
    return draft->error(where + ": no value; write --set KEY=VALUE");
  }
  const std::string_view value = text.substr(equals + 1);
  const bool in_file = key.ends_with('@');
  if (in_file) key.remove_suffix(1);
  for (const auto& [flag, name] : kShortForms) {
    if (key == flag) std::tie(where, key) = std::pair(flag, name);
  }
  const OptionSpec* option = own_option(key);
  if (option == nullptr) return draft->error(where + ": " + unknown_key(key));
  const Status status = in_file                 ? draft->set_from_file(*option, value, where)
                        : where == "--password" ? draft->set_external(*option, value, where)
                                                : draft->set_override(*option, value, where);
  if (!status.ok()) draft->error(where + ": " + status.message());
}

// A server without a file has a dashboard.
void add_default_dashboard(ConfigDraft* draft) {
  constexpr int kPortsAbove = 3000;
  Options& options = draft->options();
  const int port = options.resp_port + kPortsAbove;
  if (draft->is_set("http.port") || options.http_bind.empty()) return;
  if (options.resp_port == 0 || port > UINT16_MAX) return;
  options.http_port = static_cast<uint16_t>(port);
}

void warn_of_users(ConfigDraft* draft) {
  const Options& options = draft->options();
  std::string acl_file;
  if (!options.resp_acl_file.empty()) {
    const Result<std::string> read = read_config_file(options.resp_acl_file);
    if (!read.ok()) return;  // That is reported when the users are loaded.
    acl_file = read.value();
  }
  if (const auto warning = password_hidden_by_files(options, acl_file)) draft->warn(*warning);
}

// Across options; only when each of them is good, or one mistake would be told twice.
void check_together(ConfigDraft* draft) {
  if (draft->has_errors()) return;
  const Options& options = draft->options();
  if (options.engine_type == EngineType::kMem && options.durability != Durability::kNone) {
    draft->refuse({"durability", "engine.type"},
                  "durability: \"" + own_option("durability")->get(options) +
                      "\" is more than engine.type mem can keep; write durability: none");
  }
  if (!options.users.empty() && !options.resp_acl_file.empty()) {
    draft->refuse({"resp.acl_file"},
                  "resp.acl_file: the configuration has users too; keep them in one of the files");
  }
  if (options.resp_bind.empty() && options.resp_unix_socket.empty()) {
    draft->refuse({"resp.bind"}, "resp.bind: empty, and so is resp.unix_socket: nowhere to listen");
  }
  const std::string tls = check_tls(options.tls).message();
  if (!tls.empty()) {
    draft->refuse({std::string_view(tls).substr(0, tls.find(':')), "tls.cert_file", "tls.links",
                   "tls.replication", "tls.port"},
                  tls);
  }
  if (!options.resp_plain && options.tls.cert_file.empty()) {
    draft->refuse({"resp.plain"}, "resp.plain: no, and there is no certificate; set tls.cert_file");
  }
  if (options.resp_plain && options.resp_port == 0 && options.tls.port != 0) {
    draft->refuse({"resp.port", "tls.port"},
                  "resp.port: 0 is any free port here, for plain text too; for TLS alone write "
                  "resp.plain: no");
  }
  if (options.cluster_secret.empty() && !options.cluster_previous_secret.empty()) {
    draft->refuse({"cluster.previous_secret"},
                  "cluster.previous_secret: it needs a new secret in cluster.secret");
  }
  if (options.http_bind.empty() && options.http_port != 0) {
    draft->refuse({"http.bind"}, "http.bind: empty, so there is nowhere to listen on http.port");
  }
  if (draft->is_empty() && draft->name() != kNoFile) {
    draft->warn("the configuration says nothing: everything has its default");
  }
  if (options.memory_limit > 0 && options.memory_limit < (1 << 20)) {
    draft->warn("memory.limit is " + std::to_string(options.memory_limit) +
                " bytes, which leaves no room for data: is a unit missing, as in 64mb?");
  }
  if (options.mode == Mode::kStandalone && !options.cluster_coordinators.empty()) {
    draft->warn("cluster.coordinators has no effect, as mode is standalone");
  }
  Status status = check_machine(options);
  if (status.ok()) status = check_role(options);
  if (status.ok()) status = check_ports_differ(options);
  const std::string role = status.message();
  if (!role.empty()) draft->refuse({std::string_view(role).substr(0, role.find(':'))}, role);
}

// What the file said, where CONFIG GET tells what is so.
std::string said_of_redis(const Options& options, std::string_view name) {
  const auto found = options.redis_settings.find(name);
  return found == options.redis_settings.end() ? std::string(find_redis_setting(name)->initial)
                                               : found->second;
}

}  // namespace

Result<std::string> read_config_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return Status::from_errno("open " + path, errno);
  std::string text(kMaxConfigBytes + 1, '\0');
  errno = 0;
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (errno != 0) return Status::from_errno("read " + path, errno);
  text.resize(static_cast<size_t>(file.gcount()));
  if (text.size() > kMaxConfigBytes) return text;  // The caller refuses it for its size.
  if (const Status is_text = check_text(text, path); !is_text.ok()) return is_text;
  return text;
}

Result<Config> load_config_text(std::string_view text, const std::string& name,
                                const std::vector<std::string>& overrides, LogOptions* log,
                                const Environment& environment) {
  ConfigDraft draft(name);
  read_file_text(text, &draft);
  read_environment(environment, &draft);
  for (const std::string& each : overrides) override_with(each, &draft);
  apply_default_bind(environment, &draft);
  report_unused_variables(environment, &draft);
  const Options& options = draft.options();
  if (environment.contains("HOLDFAST_PASSWORD") && options.resp_password.empty() &&
      options.resp_acl_file.empty() && options.users.empty()) {
    draft.warn(
        "HOLDFAST_PASSWORD is for commands such as 'holdfast status'. This server has no "
        "password; to give it one, set HOLDFAST_RESP_PASSWORD");
  }
  check_together(&draft);
  if (name == kNoFile && text.empty()) add_default_dashboard(&draft);
  draft.warn_of_variables();
  warn_of_users(&draft);
  if (log != nullptr) *log = draft.options().log;
  return draft.finish();
}

Result<Config> read_config_values(std::string_view text, const std::string& name) {
  ConfigDraft draft(name);
  read_file_text(text, &draft);
  return draft.finish();
}

Result<Config> load_config(const std::string& path, const std::vector<std::string>& overrides,
                           LogOptions* log, const Environment& environment) {
  if (path.empty()) return load_config_text("", std::string(kNoFile), overrides, log, environment);
  const Result<std::string> text = read_config_file(path);
  if (!text.ok()) return text.status();
  Result<Config> config = load_config_text(text.value(), path, overrides, log, environment);
  if (!config.ok()) return config;
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  config.value().options.config_file = error ? path : absolute.string();
  return config;
}

Status check_role(const Options& options) {
  const bool keeps_data = options.mode == Mode::kStandalone || options.mode == Mode::kStorage;
  if (keeps_data && options.gateway_port == 0 &&
      (options.sentinel_port != 0 || options.gateway_read_port != 0)) {
    return Status::invalid(
        std::string(options.sentinel_port != 0 ? "sentinel.port" : "gateway.read_port") +
        ": it is a port of the gateway, so set gateway.port too");
  }
  if (!options.resp_password.empty() || !options.resp_acl_file.empty() || !options.users.empty()) {
    if (Status secret = check_secret(options); !secret.ok()) return secret;
  }
  switch (options.mode) {
    case Mode::kStorage:
      return ClusterAgent::check(options);
    case Mode::kCoordinator:
      return Group::check(options, options.cluster_coordinators, "cluster.coordinators");
    case Mode::kGateway:
      if (!options.cluster_coordinators.empty()) return ClusterAgent::check(options);
      if (!options.gateway_seeds.empty()) return {};
      return Status::invalid(
          "cluster.coordinators: empty, and gateway.seeds too; allowed: one of them");
    case Mode::kStandalone:
      break;
  }
  if (options.replication == Replication::kNone) return {};
  return Group::check(options, options.cluster_members, "cluster.members");
}

std::string redis_data_beside(Disk& disk, const Options& options) {
  if (options.mode != Mode::kStandalone && options.mode != Mode::kStorage) return {};
  const auto has = [&](const std::string& name) {
    return disk.exists(options.data_dir + "/" + name);
  };
  if (has("wal") || has("CURRENT")) return {};  // of engines disk and rocks
  if (has(kMachineLockFile)) return {};
  std::array<std::string, 3> names = {said_of_redis(options, "appenddirname"),
                                      said_of_redis(options, "appendfilename"),
                                      said_of_redis(options, "dbfilename")};
  // A Redis that has both reads the one that it was told to keep.
  if (said_of_redis(options, "appendonly") == "no") std::ranges::reverse(names);
  const auto found = std::ranges::find_if(names, has);
  return found == names.end() ? std::string() : options.data_dir + "/" + *found;
}

Status check_redis_data(Disk& disk, const Options& options) {
  if (options.engine_type == EngineType::kMem) return {};
  const std::string found = redis_data_beside(disk, options);
  if (found.empty()) return {};
  return Status::invalid(
      found + " was written by Redis, and this server has no store yet: it would start " +
      "without that data. Start it once with --empty, and then run: " + "holdfast import " + found +
      " --port " + std::to_string(options.resp_port) + " (or REPLICAOF, if the Redis still runs)");
}

}  // namespace holdfast
