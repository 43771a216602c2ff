// See label.h. The bytes: docs/internals/ONDISK.md, "The label".
#include "node/belonging/label.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <sstream>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/sha.h"
#include "base/store_format.h"

namespace holdfast {
namespace {

constexpr unsigned kLabelVersion = 1;
constexpr std::array<std::string_view, 4> kRoleWords = {"single", "member", "storage",
                                                        "coordinator"};

std::string with_checksum(std::string_view lines) {
  return fmt::format("{}checksum {:08x}\n", lines, crc32c(lines.data(), lines.size()));
}

// The result is never 0.
uint64_t number_from(std::string_view text) {
  const Sha256 digest = HmacSha256("holdfast identity").of({text});
  return load_fixed<uint64_t>(reinterpret_cast<const char*>(digest.data())) | 1;
}

}  // namespace

Label Label::of(const Options& options, Identity identity) {
  const Role role = options.mode == Mode::kStorage              ? Role::kStorage
                    : options.mode == Mode::kCoordinator        ? Role::kCoordinator
                    : options.replication != Replication::kNone ? Role::kMember
                                                                : Role::kSingle;
  return {identity, role, role == Role::kSingle ? 0 : options.cluster_node};
}

Label Label::cloned(std::string_view name) const {
  if (clone == number_from(name)) return *this;
  return {number_from(fmt::format("{} {}", identity, name)), role, node, number_from(name)};
}

std::string Label::text() const {
  const auto named = [this](std::string_view kind) {
    return identity == 0 ? fmt::format("a {}", kind) : fmt::format("{} {:016x}", kind, identity);
  };
  if (role == Role::kSingle) return named("single server");
  if (role == Role::kMember) return fmt::format("node {} of {}", node, named("group"));
  return fmt::format("{} {} of {}", role == Role::kStorage ? "storage node" : "coordinator", node,
                     named("cluster"));
}

std::string Label::encode() const {
  return with_checksum(fmt::format("version {}\nidentity {:016x}\nrole {}\nnode {}\nclone {:x}\n",
                                   kLabelVersion, identity, kRoleWords[static_cast<size_t>(role)],
                                   node, clone));
}

Result<Label> Label::decode(std::string_view bytes) {
  const std::string lines(bytes.substr(0, bytes.rfind("checksum ")));
  if (with_checksum(lines) != bytes) return Status::corrupt("the label is damaged");
  Label label;
  unsigned version = 0;
  std::string name, role;
  std::istringstream(lines) >> name >> version >> name >> std::hex >> label.identity >> name >>
      role >> name >> std::dec >> label.node >> name >> std::hex >> label.clone;
  if (version > kLabelVersion) return written_by_newer("the label", version);
  const auto known = std::ranges::find(kRoleWords, role);
  if (known != kRoleWords.end()) label.role = static_cast<Role>(known - kRoleWords.begin());
  if (label.encode() != bytes) return Status::corrupt("the label is damaged");
  return label;
}

Result<Label> Label::read(Disk& disk, const std::string& path) {
  if (path.empty() || !disk.exists(path)) return Label();
  const Result<std::string> bytes = disk.read_file(path);
  if (!bytes.ok()) return bytes.status();
  Result<Label> label = decode(bytes.value());
  if (label.ok()) return label;
  return Status(label.status().code(), path + ": " + label.status().message());
}

bool fits(const Label& found, const Label& wanted) {
  if (found.identity == 0) return true;
  if (wanted.identity != 0 && !continues(wanted.identity, found.identity)) return false;
  if (found.role == Label::Role::kSingle) return wanted.role != Label::Role::kCoordinator;
  return found.role == wanted.role && found.node == wanted.node;
}

Identity identity_of(std::span<const Member> founders) {
  uint64_t sum = 0;
  for (const Member& founder : founders) sum += founder.store;
  return number_from(std::to_string(sum));
}

std::string label_path(const std::string& data_dir) {
  return fmt::format("{}/{}", data_dir, Label::kFileName);
}

std::string label_copy_path(const Options& options) {
  if (options.cluster_label_copy.empty()) return {};
  return std::filesystem::path(options.config_file).parent_path() / options.cluster_label_copy;
}

}  // namespace holdfast
