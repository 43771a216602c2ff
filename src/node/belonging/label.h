// Label: says whose data a directory holds. It is a small text file beside the store, so it can be
// read before the store is opened, whatever the engine. See docs/internals/BELONGING.md.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/identity.h"
#include "base/io/disk.h"
#include "base/status.h"
#include "options/options.h"
#include "replica/consensus/view.h"

namespace holdfast {

struct Label {
  static constexpr std::string_view kFileName = "label";  // in data.dir

  // A single server's data may begin a group or a cluster, under any number.
  enum class Role : uint8_t { kSingle, kMember, kStorage, kCoordinator };

  Identity identity = 0;  // 0: there is no label
  Role role = Role::kSingle;
  NodeId node = 0;     // 0 for a single server
  uint64_t clone = 0;  // stands for the name that `holdfast relabel` was last given, if any

  // The label that these settings ask for.
  static Label of(const Options& options, Identity identity);
  // Returns the label of a clone. All disks of one deployment get the same identity from one name.
  Label cloned(std::string_view name) const;

  // For messages: "node 2 of group 00c0ffee00c0ffee".
  std::string text() const;
  std::string encode() const;
  static Result<Label> decode(std::string_view bytes);
  // A file that is absent gives an empty label.
  static Result<Label> read(Disk& disk, const std::string& path);

  bool operator==(const Label&) const = default;
};

// Whether a store with the label `found` may be used where `wanted` is asked for.
bool fits(const Label& found, const Label& wanted);

// Stores draw their numbers at random, so the founders of a group arrive at the same random
// identity without a word about it.
Identity identity_of(std::span<const Member> founders);

std::string label_path(const std::string& data_dir);
// Where cluster.label_copy is; empty if it is not set.
std::string label_copy_path(const Options& options);

}  // namespace holdfast
