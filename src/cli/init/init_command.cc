// See init_command.h.
#include "cli/init/init_command.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <span>

#include "base/io/real_disk.h"
#include "base/net/net.h"
#include "base/text/plain_text.h"
#include "cli/init/authority.h"
#include "cli/init/deployment.h"
#include "cli/tool_output.h"
#include "node/child_server.h"
#include "node/config/config.h"

namespace holdfast {
namespace {

using Path = std::filesystem::path;
using Sites = std::span<const Deployment::Site>;

// --- files ---

// Only the owner may read the files. After a failure none is left, so the command can be repeated.
Status write_new_folder(const Path& folder, const FileSet& files) {
  ::umask(S_IRWXG | S_IRWXO);
  std::error_code error;
  const bool made = std::filesystem::create_directories(folder, error);
  if (error) return Status::from_errno("create " + folder.string(), error.value());
  if (!made && !std::filesystem::is_empty(folder, error)) {
    return {Code::kExists, folder.string() +
                               " is not empty, and nothing is overwritten; choose another --dir, "
                               "or extend this one with 'holdfast init add'"};
  }
  for (const auto& [name, text] : files) {
    std::filesystem::create_directory((folder / name).parent_path(), error);
    Status status = RealDisk().replace_file(folder / name, text);
    if (text.starts_with("#!")) {
      std::filesystem::permissions(folder / name, std::filesystem::perms::owner_all, error);
    }
    if (status.ok()) continue;
    for (const auto& each : files) {
      std::filesystem::remove_all(folder / *Path(each.first).begin(), error);
    }
    if (made) std::filesystem::remove(folder, error);
    return status;
  }
  return {};
}

std::vector<Path> entries_of(const Path& folder) {
  std::vector<Path> all;
  std::error_code error;
  for (std::filesystem::directory_iterator at(folder, error), end; at != end; at.increment(error)) {
    all.push_back(at->path());
  }
  return all;
}

Status read_deployment(const Path& directory, Deployment* all, PrivateAuthority* authority) {
  for (const Path& folder : entries_of(directory)) {
    for (const Path& file : entries_of(folder)) {
      if (file.extension() != ".yaml") continue;
      const Result<std::string> text = read_config_file(file);
      if (!text.ok()) return text.status();
      const Result<Config> config = read_config_values(text.value(), file);
      if (!config.ok()) return Status::corrupt(config.status().message());
      if (config.value().options.mode == Mode::kCoordinator) continue;
      const Status known = all->recall(config.value().options);
      if (!known.ok()) return Status::corrupt(file.string() + ": " + known.message());
    }
  }
  if (all->sites.empty()) {
    return Status::not_found(
        directory.string() +
        " has no machines' folders; give --dir the directory that 'holdfast init' wrote");
  }
  if (!all->tls) return {};
  for (const auto& [name, text] :
       {std::pair{"ca.crt", &authority->certificate}, {"ca.key", &authority->key}}) {
    const Result<std::string> read = read_config_file(directory / name);
    if (!read.ok()) {
      return Status::not_found(read.status().message() +
                               "; new certificates need it, so put it back");
    }
    *text = plain_text(read.value());
  }
  return {};
}

// --- what to run ---

std::string shell_word(const std::string& text) {
  const auto is_safe = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("/._-").find(c) != std::string_view::npos;
  };
  if (std::ranges::all_of(text, is_safe)) return text;
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

// The copy has secrets, so it is removed once they are installed.
void say_how_to_install(const Path& directory, Sites sites) {
  say("");
  for (const Deployment::Site& site : sites) {
    const std::string target = is_ipv6(site.host) ? "[" + site.host + "]" : site.host;
    say("  scp -rp {} {}:", shell_word(directory / site.folder()), shell_word(target));
    say("  ssh -t {0} 'sudo sh {1}/install && rm -r {1}'", site.host, site.folder());
  }
}

void say_how_to_log_in(const Path& directory, const Deployment& all) {
  say("\n  export HOLDFAST_PASSWORD=\"$(cat {})\"", shell_word(directory / "password"));
  if (all.tls) say("  export HOLDFAST_CACERT={}", shell_word(directory / "ca.crt"));
}

// --- the actions ---

class Initializer {
 public:
  Initializer(const InitCommand& command, Path directory)
      : command_(command), directory_(std::move(directory)) {}

  Status run();

 private:
  Status found(const std::vector<std::string>& hosts);
  Status add(const std::string& host);
  Status renew();
  Result<std::string> certificate_for(const Deployment::Site& site) const;
  Result<FileSet> folder_for(const Deployment::Site& site) const;

  const InitCommand& command_;
  const Path directory_;
  Deployment all_;
  PrivateAuthority authority_;
};

Result<std::vector<std::string>> distinct_hosts(const std::vector<std::string>& typed) {
  std::vector<std::string> hosts;
  for (const std::string& word : typed) {
    const Result<std::string> host = plain_host(word.substr(0, word.find('\r')));
    if (!host.ok()) return host.status();
    if (std::ranges::count(hosts, host.value()) > 0) {
      return Status::invalid(host.value() + " is named twice");
    }
    hosts.push_back(host.value());
  }
  return hosts;
}

Status Initializer::run() {
  const Result<std::vector<std::string>> hosts = distinct_hosts(command_.hosts);
  if (!hosts.ok()) return hosts.status();
  if (command_.verb == "group" || command_.verb == "cluster") return found(hosts.value());
  const bool adds = command_.verb == "add";
  if (hosts.value().size() != (adds ? 1 : 0)) {
    return Status::invalid(adds ? "'add' takes one machine at a time" : "'renew' takes no host");
  }
  if (command_.plain || !command_.names.empty()) {
    return Status::invalid(
        "--name and --no-tls are only for a new group or cluster; later names come from http.hosts "
        "in the last machine's folder");
  }
  if (const Status read = read_deployment(directory_, &all_, &authority_); !read.ok()) return read;
  return adds ? add(hosts.value().front()) : renew();
}

Result<std::string> Initializer::certificate_for(const Deployment::Site& site) const {
  std::vector<std::string> hosts = all_.names;
  std::erase(hosts, site.host);
  hosts.insert(hosts.begin(), site.host);
  return authority_.issue(hosts, command_.days);
}

Result<FileSet> Initializer::folder_for(const Deployment::Site& site) const {
  FileSet files = all_.files_of(site);
  if (!all_.tls) return files;
  const Result<std::string> certificate = certificate_for(site);
  if (!certificate.ok()) return certificate.status();
  files[site.certificate_file()] = certificate.value();
  files["ca.crt"] = authority_.certificate;
  return files;
}

Status Initializer::found(const std::vector<std::string>& hosts) {
  all_.cluster = command_.verb == "cluster";
  if (hosts.size() < 3) {
    return Status::invalid("name at least three machines; fewer cannot outlive the loss of one");
  }
  if (!all_.cluster && hosts.size() > GroupMember::kMost) {
    return Status::invalid("a group has at most nine machines; set up a cluster instead");
  }
  const Result<std::vector<std::string>> names = distinct_hosts(command_.names);
  if (!names.ok()) return names.status();
  all_.names = names.value();
  all_.tls = !command_.plain;
  all_.password = random_secret();
  all_.http_password = random_secret();
  all_.secret = random_secret();
  all_.found(hosts);
  FileSet files = {{"password", all_.password + "\n"},
                   {"http-password", all_.http_password + "\n"}};
  if (all_.tls) {
    authority_ = PrivateAuthority::make();
    files["ca.crt"] = authority_.certificate;
    files["ca.key"] = authority_.key;
  }
  for (const Deployment::Site& site : all_.sites) {
    const Result<FileSet> folder = folder_for(site);
    if (!folder.ok()) return folder.status();
    for (const auto& [name, text] : folder.value()) files[site.folder() + "/" + name] = text;
  }
  if (const Status written = write_new_folder(directory_, files); !written.ok()) return written;

  const std::string& first = hosts.front();
  say("Wrote {}. Keep it safe: it has all the secrets.", directory_.string());
  say("\nInstall the package holdfast on each machine. Then run:");
  say_how_to_install(directory_, all_.sites);
  say("\nThe {} begins when all have started. To check it:", command_.verb);
  say_how_to_log_in(directory_, all_);
  say("  holdfast status --host {}", first);
  say("\nClients connect to port {} of any machine, {}.", Deployment::kGatewayPort,
      all_.tls ? "with TLS, ca.crt and that password" : "with that password");
  return {};
}

Status Initializer::add(const std::string& host) {
  if (std::ranges::count(all_.sites, host, &Deployment::Site::host) > 0) {
    return {Code::kExists,
            host + " has a folder in " + directory_.string() + " already; install that one"};
  }
  if (!all_.cluster && all_.sites.size() >= GroupMember::kMost) {
    return Status::invalid("a group has at most nine machines");
  }
  all_.sites.push_back({all_.sites.back().number + 1, host});
  const Deployment::Site& site = all_.sites.back();
  const Result<FileSet> folder = folder_for(site);
  if (!folder.ok()) return folder.status();
  if (const Status written = write_new_folder(directory_ / site.folder(), folder.value());
      !written.ok())
    return written;

  say("Wrote {}.", (directory_ / site.folder()).string());
  say("\nInstall the package holdfast on that machine. Then run:");
  say_how_to_install(directory_, Sites(all_.sites).last(1));
  say("\nThen let it join:");
  say_how_to_log_in(directory_, all_);
  const std::string& first = all_.sites.front().host;
  if (all_.cluster) {
    say("  until holdfast status --host {}; do sleep 1; done", host);
    say("  holdfast rebalance --wait --host {}", first);
    return {};
  }
  std::string members;
  for (const GroupMember& member : all_.members()) {
    members += (members.empty() ? "" : " ") + member.text();
  }
  for (const Deployment::Site& other : Sites(all_.sites).first(all_.sites.size() - 1)) {
    say("  holdfast cli -e -h {} config set cluster.members '{}'", other.host, members);
    say("  holdfast cli -e -h {} config rewrite", other.host);
  }
  say("  until holdfast cli -e -h {} -p {} shard addmember {}; do sleep 1; done", first,
      Deployment::kGatewayPort, site.number);
  return {};
}

Status Initializer::renew() {
  if (!all_.tls) {
    return Status::invalid(
        "these machines were set up with --no-tls, so they have no certificates");
  }
  FileSet files;
  for (const Deployment::Site& site : all_.sites) {
    const Result<std::string> certificate = certificate_for(site);
    if (!certificate.ok()) return certificate.status();
    files[site.folder() + "/" + site.certificate_file()] = certificate.value();
    files[site.folder() + "/install"] = renewal_script(site);
  }
  Path folder;
  std::error_code error;
  for (int number = 1; folder.empty() || std::filesystem::exists(folder, error); ++number) {
    folder = directory_ / fmt::format("renewal-{}", number);
  }
  if (const Status written = write_new_folder(folder, files); !written.ok()) return written;
  say("Wrote {}, with certificates for {} days.", folder.string(), command_.days);
  say("\nNo server needs a restart, and clients keep their ca.crt. Run:");
  say_how_to_install(folder, all_.sites);
  return {};
}

}  // namespace

ExitCode run_init(const InitCommand& command) {
  std::error_code error;
  const Path directory = std::filesystem::absolute(command.directory, error).lexically_normal();
  const Status status = error ? Status::from_errno(command.directory, error.value())
                              : Initializer(command, directory).run();
  if (status.ok()) return ExitCode::kOk;
  return fail(status.code() == Code::kInvalid ? ExitCode::kUsage : ExitCode::kUnavailable,
              status.message());
}

}  // namespace holdfast
