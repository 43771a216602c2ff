// See deployment.h.
#include "cli/init/deployment.h"

#include <arpa/inet.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "base/net/net.h"
#include "base/sha.h"
#include "base/text/plain_text.h"
#include "node/config/config.h"
#include "node/config/yaml.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

using Site = Deployment::Site;

constexpr uint32_t kStorageNumbersFrom = 10;  // the numbers below are for coordinators
constexpr uint32_t kLaterCoordinatorsFrom = 10'000;
constexpr uint16_t kMemberLinkPort = 7401, kStorageLinkPort = 7411;
constexpr uint16_t kOperatorPort = 7401, kCoordinatorLinkPort = 7501;
constexpr uint16_t kDashboardPort = 9380, kStorageHttpPort = 9381;

constexpr std::string_view kScriptHead = R"sh(#!/bin/sh
# Run this as root on {host}.
set -eu
cd "$(dirname "$0")"
fail() {{ echo "install: $*" >&2; exit 1; }}
put() {{
  install -m 600 "$1" "/etc/holdfast/$1.new"
  chown -h --reference=/etc/holdfast "/etc/holdfast/$1.new"
  mv -T "/etc/holdfast/$1.new" "/etc/holdfast/$1"
}}
[ "$(id -u)" -eq 0 ] || fail "run it as root"
[ -d /etc/holdfast ] || fail "there is no /etc/holdfast; install the package holdfast first"
)sh";

// Debian's installer gives a machine's own name the address 127.0.1.1.
constexpr std::string_view kNameCheck = R"sh(
getent ahosts {host} | grep -Eqv '^(127\.|::1 )' ||
  fail "{host} is unknown here, or means loopback; give it this machine's address in /etc/hosts"
)sh";

constexpr std::string_view kInstallSteps = R"sh(
files="{files}"
for file in $files; do
  [ ! -e "/etc/holdfast/$file" ] || cmp -s "$file" "/etc/holdfast/$file" ||
    fail "/etc/holdfast/$file exists and differs; move it away if you want it replaced"
done
# A single server that does not show its keys has been configured by somebody, so it counts as used.
if systemctl is-active holdfast | grep -q ^activ; then
  keys=$(holdfast cli -e info keyspace 2>/dev/null) && ! echo "$keys" | grep -q '^db' ||
    fail "the single server on this machine is in use, and its data would not be served any more.
Save it with 'holdfast backup DIR', run 'systemctl disable --now holdfast', and repeat this.
Afterwards 'holdfast restore DIR' brings the data in."
fi
for file in $files; do put "$file"; done

# The package's single server stops, so that nobody takes it for this one. Its data stays.
systemctl disable --now holdfast
systemctl enable --now {units}
echo "Started {units}."
)sh";

constexpr std::string_view kRenewalSteps = R"sh(
[ -e /etc/holdfast/{file} ] || fail "this folder is for {host}, and this machine has no {file}"
put {file}
echo "Replaced {file}. The servers load it within a minute."
)sh";

std::string endpoint_yaml(const Site& site, uint16_t port) {
  return yaml_scalar(Address::tcp(site.host, port).to_string());
}

std::string list_yaml(std::vector<std::string> words) {
  for (std::string& word : words) word = yaml_scalar(word);
  return fmt::format("[{}]", fmt::join(words, ", "));
}

std::string list_yaml(const std::vector<GroupMember>& members) {
  std::vector<std::string> words(members.size());
  std::ranges::transform(members, words.begin(), &GroupMember::text);
  return list_yaml(words);
}

// One process's configuration file, a line at a time.
struct NodeFile {
  std::string name, text = {};

  void add(std::string_view key, const auto& value) { text += fmt::format("{}: {}\n", key, value); }
};

NodeFile common_settings(const Deployment& all, const Site& site, std::string_view role,
                         uint16_t port, uint16_t http_port) {
  NodeFile file{fmt::format("{}{}", role, site.number)};
  file.text =
      fmt::format("# The service holdfast@{}. Every option: man holdfast.yaml\n", file.name);
  file.add("data.dir", "/var/lib/holdfast/" + file.name);
  file.add("resp.bind", list_yaml({site.host}));
  file.add("resp.port", port);
  file.add("resp.password", yaml_scalar(all.password));
  file.add("http.bind", list_yaml({site.host}));
  file.add("http.port", http_port);
  file.add("http.password", yaml_scalar(all.http_password));
  if (all.tls) {
    std::vector<std::string> names = all.names;
    if (!is_ip_address(site.host)) names.push_back(site.host);
    if (!names.empty()) file.add("http.hosts", list_yaml(names));
    file.add("http.console", "remote");
    file.text += '\n';
    file.add("resp.plain", "no");
    file.add("tls.cert_file", "/etc/holdfast/" + site.certificate_file());
    file.add("tls.ca_file", "/etc/holdfast/ca.crt");
    file.add("tls.clients", "no");
    file.add("tls.links", "yes");
    // This is only for REPLICAOF and MIGRATE, and the Redis that is moved in usually has no TLS.
    file.add("tls.replication", "no");
    file.add("tls.check_names", "yes");
  }
  file.text += '\n';
  file.add("cluster.secret", yaml_scalar(all.secret));
  if (!all.copies_labels) return file;
  // The name differs between deployments, so that a machine can be set up anew for another one.
  const std::string mark = to_hex(HmacSha256(all.secret).of({"label"})).substr(0, 8);
  file.add("cluster.label_copy", fmt::format("{}-{}.label", file.name, mark));
  return file;
}

// Without the announcements, clients would be sent to an address that the certificate lacks.
NodeFile data_node_file(const Deployment& all, const Site& site) {
  NodeFile file = common_settings(all, site, all.cluster ? "s" : "member", Deployment::kNodePort,
                                  all.cluster ? kStorageHttpPort : kDashboardPort);
  const bool named = !is_ip_address(site.host);
  if (all.cluster) {
    file.add("mode", "storage");
    file.add("cluster.node", site.storage_node());
    file.add("cluster.listen", endpoint_yaml(site, kStorageLinkPort));
    if (named) file.add("cluster.announce", endpoint_yaml(site, Deployment::kNodePort));
    file.add("cluster.coordinators", list_yaml(all.coordinators));
  } else {
    file.add("cluster.replication", "raft");
    file.add("cluster.node", site.number);
    file.add("cluster.members", list_yaml(all.members()));
  }
  file.text += '\n';
  file.add("gateway.port", Deployment::kGatewayPort);
  if (all.has_read_port) file.add("gateway.read_port", Deployment::kReadPort);
  if (all.cluster) file.add("gateway.standalone", "yes");
  if (all.has_sentinel_port) file.add("sentinel.port", Deployment::kSentinelPort);
  if (named) file.add("sentinel.announce", endpoint_yaml(site, Deployment::kGatewayPort));
  file.text += '\n';
  if (!all.memory.empty()) file.add("memory.limit", yaml_scalar(all.memory));
  file.add("search.approximate_vectors", "yes");
  return file;
}

NodeFile coordinator_file(const Deployment& all, const Site& site, uint32_t node) {
  NodeFile file = common_settings(all, site, "c", kOperatorPort, kDashboardPort);
  file.add("mode", "coordinator");
  file.add("cluster.node", node);
  file.add("cluster.coordinators", list_yaml(all.coordinators));
  file.add("cluster.shards", all.sites.size());
  file.add("cluster.first_nodes", all.sites.size());
  file.text += '\n';
  file.add("engine.wal_bytes", "16mb");
  file.add("checkpoint.log_bytes", "4mb");
  return file;
}

bool is_dns_name(std::string_view name) {
  constexpr size_t kMaxBytes = 253;
  const auto has = [text = "." + std::string(name) + "."](const char* part) {
    return text.find(part) != text.npos;
  };
  const std::string_view last = name.substr(name.rfind('.') + 1);
  return name.size() <= kMaxBytes && !has("..") && !has(".-") && !has("-.") &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") == name.npos &&
         last.find_first_not_of("0123456789") != last.npos;
}

}  // namespace

Result<std::string> plain_host(std::string_view typed) {
  std::string host = lower_case(without_brackets(typed));
  if (host.ends_with('.')) host.pop_back();
  for (const int family : {AF_INET, AF_INET6}) {
    in6_addr address{};
    std::array<char, INET6_ADDRSTRLEN> text{};
    if (inet_pton(family, host.c_str(), &address) != 1) continue;
    host = inet_ntop(family, &address, text.data(), text.size());
    if (!listens_everywhere(host)) return host;
  }
  if (is_dns_name(host)) return host;
  return Status::invalid(
      fmt::format("\"{}\" is not the host name or IP address of a machine; give one word for each, "
                  "without a user or port",
                  typed));
}

bool is_ip_address(const std::string& host) { return !is_dns_name(host); }

std::string Site::folder() const {
  std::string name = host;
  std::ranges::replace(name, ':', '_');
  return name;
}

std::string Site::certificate_file() const { return fmt::format("machine{}.pem", number); }

GroupMember Site::member() const { return {number, host, kMemberLinkPort, kNodePort}; }

GroupMember Site::coordinator() const {
  const uint32_t node = number <= kStorageNumbersFrom ? number : kLaterCoordinatorsFrom + number;
  return {node, host, kCoordinatorLinkPort, kOperatorPort};
}

uint32_t Site::storage_node() const { return kStorageNumbersFrom + number; }

Site Site::of_storage_node(uint32_t node, std::string host) {
  return {std::max(node, kStorageNumbersFrom) - kStorageNumbersFrom, std::move(host)};
}

void Deployment::found(const std::vector<std::string>& hosts) {
  HF_ASSERT(sites.empty());
  for (const std::string& host : hosts) {
    const auto number = static_cast<uint32_t>(sites.size() + 1);
    sites.push_back({number, host});
    if (cluster && number <= kFirstCoordinators) coordinators.push_back(sites.back().coordinator());
  }
}

Status Deployment::recall(const Options& options) {
  const bool stores = options.mode == Mode::kStorage;
  const auto own =
      std::ranges::find(options.cluster_members, options.cluster_node, &GroupMember::node);
  const Result<Address> listen = Address::parse(options.cluster_listen);
  const bool known = stores ? listen.ok() && options.cluster_node > kStorageNumbersFrom
                            : own != options.cluster_members.end();
  if (!known) {
    return Status::invalid("it is not a member or storage node that 'holdfast init' has set up");
  }
  const Result<std::string> host = plain_host(stores ? listen.value().host : own->host);
  if (!host.ok()) return host.status();
  const Site site{options.cluster_node - (stores ? kStorageNumbersFrom : 0), host.value()};
  if (std::ranges::count(sites, site.number, &Site::number) > 0) {
    return Status::invalid("another folder has the same cluster.node; move one of them away");
  }
  sites.insert(std::ranges::upper_bound(sites, site.number, {}, &Site::number), site);
  if (sites.back().number != site.number) return {};
  cluster = stores;
  copies_labels = !options.cluster_label_copy.empty();
  has_read_port = options.gateway_read_port != 0;
  has_sentinel_port = options.sentinel_port != 0;
  tls = !options.tls.cert_file.empty();
  password = options.resp_password;
  http_password = options.http_password;
  secret = options.cluster_secret;
  coordinators = options.cluster_coordinators;
  names.clear();
  for (const std::string& typed : options.http_hosts) {
    const Result<std::string> name = plain_host(typed);
    if (!name.ok()) return name.status();
    if (name.value() != site.host) names.push_back(name.value());
  }
  return {};
}

std::vector<GroupMember> Deployment::members() const {
  std::vector<GroupMember> all;
  all.reserve(sites.size());
  for (const Site& site : sites) all.push_back(site.member());
  return all;
}

FileSet Deployment::files_of(const Site& site) const {
  std::vector<NodeFile> nodes;
  const auto own = std::ranges::find(coordinators, site.host, &GroupMember::host);
  if (own != coordinators.end()) nodes.push_back(coordinator_file(*this, site, own->node));
  nodes.push_back(data_node_file(*this, site));
  FileSet files;
  std::vector<std::string> installed, units;
  if (tls) installed = {"ca.crt", site.certificate_file()};
  for (const NodeFile& node : nodes) {
    installed.push_back(node.name + ".yaml");
    units.push_back("holdfast@" + node.name);
    files[installed.back()] = node.text;
  }
  std::string& script = files["install"];
  script = fmt::format(kScriptHead, fmt::arg("host", site.host));
  if (!is_ip_address(site.host)) script += fmt::format(kNameCheck, fmt::arg("host", site.host));
  script += fmt::format(kInstallSteps, fmt::arg("files", fmt::to_string(fmt::join(installed, " "))),
                        fmt::arg("units", fmt::to_string(fmt::join(units, " "))));
  return files;
}

std::string written_setting(std::string_view file, std::string_view name) {
  for (const YamlEntry& entry : read_yaml(plain_text(file)).entries) {
    if (entry.path == name && entry.kind == YamlEntry::Kind::kScalar) return entry.values[0];
  }
  return {};
}

std::string with_settings_of(std::string file, std::string_view old_file,
                             const std::string& old_host) {
  const auto is_old_address = [&old_host](const std::string& value) {
    const Result<Address> address = Address::parse(value);
    return (address.ok() ? address.value().host : value) == old_host;
  };
  for (const YamlEntry& entry : read_yaml(plain_text(old_file)).entries) {
    if (entry.values.empty() || std::ranges::any_of(entry.values, is_old_address)) continue;
    NodeFile longer{"", file};
    longer.add(entry.path, entry.kind == YamlEntry::Kind::kList ? list_yaml(entry.values)
                                                                : yaml_scalar(entry.values[0]));
    // A file is refused if it has a setting twice.
    if (read_config_values(longer.text, "").ok()) file = std::move(longer.text);
  }
  return file;
}

std::string renewal_script(const Site& site) {
  return fmt::format(kScriptHead, fmt::arg("host", site.host)) +
         fmt::format(kRenewalSteps, fmt::arg("host", site.host),
                     fmt::arg("file", site.certificate_file()));
}

}  // namespace holdfast
