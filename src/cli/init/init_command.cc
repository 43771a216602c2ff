// See init_command.h.
#include "cli/init/init_command.h"

#include <algorithm>
#include <filesystem>
#include <span>

#include "base/text/shell_word.h"
#include "cli/init/setup_folder.h"
#include "cli/tool_output.h"
#include "node/child_server.h"

namespace holdfast {
namespace {

using Path = std::filesystem::path;
using Sites = std::span<const Deployment::Site>;

void say_how_to_log_in(const Path& directory, const Deployment& all) {
  say("\n  export HOLDFAST_PASSWORD=\"$(cat {})\"", shell_word((directory / "password").string()));
  if (all.tls) say("  export HOLDFAST_CACERT={}", shell_word((directory / "ca.crt").string()));
}

class Initializer {
 public:
  Initializer(const InitCommand& command, SetupFolder& setup)
      : command_(command), setup_(setup), directory_(setup.path), all_(setup.all) {}

  Status run();

 private:
  Status found(const std::vector<std::string>& hosts);
  Status add(const std::string& host);
  Status renew();

  const InitCommand& command_;
  SetupFolder& setup_;
  const Path& directory_;
  Deployment& all_;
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
  if (const Status read = setup_.read(); !read.ok()) return read;
  return adds ? add(hosts.value().front()) : renew();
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
  if (!command_.memory.empty()) all_.memory = command_.memory;
  all_.found(hosts);
  FileSet files = {{"password", all_.password + "\n"},
                   {"http-password", all_.http_password + "\n"}};
  if (all_.tls) {
    setup_.authority = PrivateAuthority::make();
    files["ca.crt"] = setup_.authority.certificate;
    files["ca.key"] = setup_.authority.key;
  }
  for (const Deployment::Site& site : all_.sites) {
    const Result<FileSet> folder = setup_.files_for(site);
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
  for (const Deployment::Site& site : all_.sites) {
    const std::optional<Deployment::Site> old = setup_.predecessor_of(site);
    if (!old || std::ranges::count(all_.sites, *old) == 0) continue;
    return Status::unavailable(
        fmt::format("first finish 'holdfast replace {0} {1}'. If {1} was never installed, you can "
                    "delete its folder instead",
                    old->host, site.host));
  }
  if (!command_.memory.empty()) all_.memory = command_.memory;
  all_.sites.push_back({setup_.unused_number(), host});
  const Deployment::Site& site = all_.sites.back();
  const Result<FileSet> folder = setup_.files_for(site);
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
  if (!command_.memory.empty())
    return Status::invalid("'renew' writes no settings; leave out --memory");
  if (!all_.tls) {
    return Status::invalid(
        "these machines were set up with --no-tls, so they have no certificates");
  }
  FileSet files;
  for (const Deployment::Site& site : all_.sites) {
    const Result<std::string> certificate = setup_.certificate_for(site);
    if (!certificate.ok()) return certificate.status();
    files[site.folder() + "/" + site.certificate_file()] = certificate.value();
    files[site.folder() + "/install"] = renewal_script(site);
  }
  const Path folder = setup_.renewal(setup_.last_renewal() + 1);
  if (const Status written = write_new_folder(folder, files); !written.ok()) return written;
  say("Wrote {}, with certificates for {} days.", folder.string(), command_.days);
  say("\nNo server needs a restart, and clients keep their ca.crt. Run:");
  say_how_to_install(folder, all_.sites);
  return {};
}

}  // namespace

ExitCode run_init(const InitCommand& command) {
  Result<SetupFolder> setup = SetupFolder::at(command.directory);
  if (setup.ok()) setup.value().days = command.days;
  const Status status = setup.ok() ? Initializer(command, setup.value()).run() : setup.status();
  return status.ok() ? ExitCode::kOk : fail(status);
}

}  // namespace holdfast
