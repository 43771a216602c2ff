// Deployment: the machines of a group or cluster, and the files that each of them needs. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "options/options.h"

namespace holdfast {

// Returns a host name or IP address in the one spelling that files and certificates use. It is safe
// as a word of a shell and as the name of a folder.
Result<std::string> plain_host(std::string_view typed);
bool is_ip_address(const std::string& host);

// Texts by their relative paths.
using FileSet = std::map<std::string, std::string>;

struct Deployment {
  static constexpr uint16_t kGatewayPort = 6379, kReadPort = 6381, kSentinelPort = 26379;
  static constexpr uint16_t kNodePort = 6380;
  static constexpr size_t kFirstCoordinators = 3;

  struct Site {
    uint32_t number = 0;  // from 1
    std::string host;

    // scp would take the colons of an IPv6 address for the end of a host.
    std::string folder() const;
    std::string certificate_file() const;
    // The machine's nodes, as the others know them.
    GroupMember member() const;
    GroupMember coordinator() const;
    uint32_t storage_node() const;
    // The machine of a storage node; its number is 0 if `init` gives no node that number.
    static Site of_storage_node(uint32_t node, std::string host);
    bool operator==(const Site&) const = default;
  };

  bool cluster = false;  // otherwise a group
  bool tls = true;
  // The folders of 0.2.0 lack these three options, and that release refuses them.
  bool copies_labels = true, has_read_port = true, has_sentinel_port = true;
  std::string password, http_password, secret;
  std::string memory = "70%";             // of a member or storage node; empty: not set
  std::vector<std::string> names;         // that all certificates have, beside their machine's
  std::vector<Site> sites;                // by number
  std::vector<GroupMember> coordinators;  // of a cluster

  // Numbers the hosts, and in a cluster makes the first three coordinators.
  void found(const std::vector<std::string>& hosts);
  // Adds the machine of a member or storage node. The newest one's settings count for all.
  Status recall(const Options& options);
  std::vector<GroupMember> members() const;  // of a group
  // The machine's configuration files, and the script that installs and starts them.
  FileSet files_of(const Site& site) const;
};

// Returns the value of a setting as the file writes it, or nothing if the file lacks it.
std::string written_setting(std::string_view file, std::string_view name);
// Adds the settings that only `old_file` has, except those that are addresses of `old_host`.
std::string with_settings_of(std::string file, std::string_view old_file,
                             const std::string& old_host);

// The script that replaces a machine's certificate.
std::string renewal_script(const Deployment::Site& site);

}  // namespace holdfast
