// `holdfast check`: see tools.h.

#include <map>

#include "base/io/real_disk.h"
#include "base/net/tls_context.h"
#include "base/text/quoted.h"
#include "cli/machine_data.h"
#include "cli/shared_copy.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "node/config/yaml.h"
#include "node/machine/machine_layout.h"
#include "node/machine/machine_options.h"
#include "options/client_listeners.h"
#include "options/node_secret.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "resp/acl/acl.h"
#include "resp/acl/hidden_password.h"
#include "resp/command_table.h"
#include "server/all_commands.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {
namespace {

// As the server finds it at its start.
Status check_users(const Options& options) {
  if (options.resp_acl_file.empty()) return {};
  const Result<std::string> text = RealDisk().read_file(options.resp_acl_file);
  if (!text.ok()) return text.status();
  const std::string errors =
      Acl(all_commands()).load(text.value(), options.resp_acl_file, [](AclUser&) {});
  return errors.empty() ? Status() : Status::invalid(errors);
}

Status check_certificates(const Options& node) {
  const TlsOptions& options = node.tls;
  if (options.cert_file.empty()) return {};
  RealDisk disk;
  Result<TlsFiles> files = TlsFiles::read(disk, options);
  if (!files.ok()) return files.status();
  const auto context = TlsContext::make(options, std::move(files.value()));
  if (!context.ok() || options.links == Demand::kNo) return context.status();
  if (Status signer = check_for_links(*context.value(), options); !signer.ok()) return signer;
  for (const std::string& host : dialled_hosts(node)) {
    if (!options.check_names || certificate_names(*context.value(), host)) continue;
    return Status::invalid(fmt::format(
        "tls.cert_file: {} would be refused by other nodes, because it does not name {}; add that "
        "to its subjectAltName, or set tls.check_names: no on all nodes and gateways",
        options.cert_file, host));
  }
  return {};
}

// A damaged file is no reason to refuse: the server takes the state from its log then.
Status check_shared_passwords(Disk& disk, const Options& options) {
  const Result<SharedState> shared = SharedKeeper::read(disk, options.data_dir);
  return shared.ok() && shared.value().has_passwords() ? check_secret(options) : Status();
}

// Puts the shared settings of data.dir into `config`, as the server would. Returns comments that
// list all that is shared.
std::string take_shared(Disk& disk, Config* config) {
  Options& options = config->options;
  if (options.mode == Mode::kGateway || options.mode == Mode::kCoordinator) return {};
  if (options.engine_type == EngineType::kMem) return {};
  const uint32_t processes = remembered_processes(disk, options.data_dir);
  const auto shared = newest_shared(disk, store_directories(options.data_dir, processes));
  if (!shared.ok()) {
    config->warnings.push_back("shared settings are not shown: " + shared.status().message());
    return {};
  }
  for (const OptionSpec* option : apply_settings({}, shared.value().settings, options)) {
    std::string& place = config->places[option];
    place = fmt::format("shared, wins over {}", place.empty() ? "the default" : place);
  }
  if (const auto hidden = password_hidden_by_shared(options, shared.value())) {
    config->warnings.push_back(hidden->text);
  }
  std::string lines;
  for (const auto& [name, value] : shared.value().settings) {
    if (SharedState::is_remark(name)) continue;
    lines += fmt::format("#   setting {} {}\n", name, quoted(value, kQuotedBytes));
  }
  for (const auto& [name, rules] : shared.value().users) {
    if (!options.resp_shared_users) break;
    lines += fmt::format("#   user {}{}\n", name, rules.empty() ? " is deleted" : "");
  }
  if (lines.empty()) return {};
  return "\n# Set through a gateway and kept in data.dir. These win over files and options:\n" +
         lines;
}

}  // namespace

std::string format_config(const Config& config) {
  constexpr size_t kColumn = 48;  // of who said it, where there is room
  std::string out;
  for (const OptionSpec& option : option_table()) {
    const bool hidden = option.type == "secret" && !option.get(config.options).empty();
    std::string line(option.name);
    line.append(": ").append(hidden ? "!hidden" : yaml_value(option, config.options));
    if (line.size() < kColumn) line.resize(kColumn, ' ');
    const auto said = config.places.find(&option);
    out += line + "  # " + (said == config.places.end() ? "default" : said->second) + '\n';
  }
  for (const RedisSetting& setting : redis_settings()) {
    const std::string value = redis_setting_text(setting, config.options);
    if (!setting.why.empty() || value == setting.initial) continue;
    out += fmt::format("{}: {}\n", setting.name, yaml_scalar(value));
  }
  if (!config.options.users.empty()) out += "users: !hidden\n";
  for (const std::string& warning : config.warnings) out += "\n# Warning: " + warning + '\n';
  std::map<std::string_view, std::string> by_reason;
  for (const auto& [name, why] : config.notes) {
    std::string& names = by_reason[why];
    names.append(names.empty() ? "" : ", ").append(name);
  }
  if (!by_reason.empty()) out += "\n# Without effect here:\n";
  for (const auto& [why, names] : by_reason) {
    out.append("#   ").append(names).append(": ").append(why).append("\n");
  }
  return out;
}

ExitCode run_check(const RunCommand& command) {
  Result<Config> config =
      load_config(command.config_path, command.overrides, nullptr, holdfast_variables());
  if (!config.ok()) return fail(ExitCode::kConfig, config.status().message());
  const Status fits = remember_processes(&config.value());
  if (!fits.ok()) return fail(ExitCode::kConfig, fits.message());
  const Status users = check_users(config.value().options);
  if (!users.ok()) return fail(ExitCode::kConfig, "resp.acl_file: " + users.message());
  const Status certificates = check_certificates(config.value().options);
  if (!certificates.ok()) return fail(ExitCode::kConfig, certificates.message());
  if (const Options& options = config.value().options; options.machine_processes > 1) {
    ReservedPorts ports;
    const Status planned = machine_options(options, {}, {}, ports).status();
    if (!planned.ok()) return fail(ExitCode::kConfig, planned.message());
  }
  RealDisk disk;
  const Status secret = check_shared_passwords(disk, config.value().options);
  if (!secret.ok()) return fail(ExitCode::kConfig, secret.message());
  const Status data = check_redis_data(disk, config.value().options);
  if (!data.ok()) config.value().warnings.push_back(data.message());
  const std::string shared = take_shared(disk, &config.value());
  std::fputs((format_config(config.value()) + shared).c_str(), stdout);
  return ExitCode::kOk;
}

}  // namespace holdfast
