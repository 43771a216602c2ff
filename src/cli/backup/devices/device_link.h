// DeviceLink: a connection to whichever node serves one WAL device or volume.
//
// Threads: one at a time.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/backup/devices/device_index.h"
#include "cli/shard_finder.h"

namespace holdfast {

class DeviceLink {
 public:
  using Words = std::vector<std::string>;

  // The finder outlives the link.
  DeviceLink(ShardFinder& finder, Credentials credentials, DeviceName device)
      : finder_(finder), credentials_(std::move(credentials)), device_(std::move(device)) {}

  // Connects anew. Commands may follow until one of them fails.
  Status open();
  bool in_cluster() const { return in_cluster_; }
  RespClient& client() { return *client_; }

  // Each takes a subcommand and what follows the device's name. Beside the codes of
  // refusal_status(), an error has kNotFound if there is no such device, kStale for STALE, kExists
  // for FENCED, and kNoSpace for WALFULL.
  Result<RespValue> ask(const std::string& subcommand, Words words = {});
  // For CREATE, RESIZE and DROP, which a cluster's coordinators carry out.
  Status order(const std::string& subcommand, Words words = {});
  // Sends many commands before it reads their replies. REQUIRES: ask() has found the node.
  void queue(const std::string& subcommand, const Words& words);
  bool has_enough_queued() const;
  Result<std::vector<RespValue>> send_queued();

 private:
  Status connect(const Address& node);
  Words command(const std::string& subcommand, Words words) const;

  ShardFinder& finder_;
  const Credentials credentials_;
  const DeviceName device_;
  std::unique_ptr<RespClient> client_;
  bool in_cluster_ = false;
  std::string queued_;
  size_t queued_count_ = 0;
};

}  // namespace holdfast
