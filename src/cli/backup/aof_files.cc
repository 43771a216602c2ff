// See aof_files.h.
#include "cli/backup/aof_files.h"

#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "base/text/plain_text.h"
#include "resp/protocol/parser.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kManifest = ".manifest";

Result<fs::path> find_manifest(const fs::path& directory) {
  std::error_code error;
  fs::path found;
  for (const fs::path& within : {directory, directory / "appendonlydir"}) {
    for (const auto& entry : fs::directory_iterator(within, error)) {
      if (entry.path().extension() != kManifest) continue;
      if (!found.empty()) {
        return Status::invalid(
            "the directory has several manifests; name a directory that has only one");
      }
      found = entry.path();
    }
  }
  if (found.empty()) {
    return Status::invalid(
        "the directory has no manifest of an append-only log; to import a dump.rdb, name the file "
        "itself");
  }
  return found;
}

// Redis 7 keeps the parts of its log in a directory of any name beside the dump.
std::vector<fs::path> logs_beside(const fs::path& dump) {
  std::error_code error;
  std::vector<fs::path> logs;
  const fs::path directory = dump.has_parent_path() ? dump.parent_path() : ".";
  for (const auto& entry : fs::directory_iterator(directory, error)) {
    if (entry.path().extension() == ".aof") logs.push_back(entry.path());
    for (const auto& part : fs::directory_iterator(entry.path(), error)) {
      const fs::path kind = part.path().stem().extension(), form = part.path().extension();
      if ((kind == ".base" || kind == ".incr") && (form == ".aof" || form == ".rdb")) {
        logs.push_back(part.path());
      }
    }
  }
  return logs;
}

// A Redis that shuts down writes its dump last, but a copy of both files may have another order.
Status check_not_outdated(const fs::path& dump) {
  constexpr std::chrono::seconds kSameMoment{2};
  if (dump.extension() != ".rdb" || dump.stem().extension() == ".base") return {};
  std::error_code error;
  const fs::file_time_type saved = fs::last_write_time(dump, error);
  if (error) return {};
  for (const fs::path& log : logs_beside(dump)) {
    if (fs::file_size(log, error) == 0 || error) continue;
    if (fs::last_write_time(log, error) <= saved + kSameMoment) continue;
    const fs::path kind = log.stem().extension();
    const fs::path whole = kind == ".base" || kind == ".incr" ? log.parent_path() : log;
    return Status::invalid(log.string() +
                           " is newer, so this dump may lack the last writes. Import " +
                           whole.string() +
                           " instead, or have Redis SAVE first. To import the dump all the same, "
                           "copy it to another directory");
  }
  return {};
}

}  // namespace

Result<std::vector<std::string>> read_manifest(std::string_view text) {
  std::vector<std::string> base, increments;
  for (std::string_view line : lines_of(text)) {
    if (line.ends_with('\r')) line.remove_suffix(1);
    if (line.empty() || line.starts_with('#')) continue;
    std::vector<std::string_view> words;
    std::deque<std::string> storage;
    std::string_view file, type;
    if (split_inline(line, &words, &storage)) {
      for (size_t i = 0; i + 1 < words.size(); i += 2) {
        if (words[i] == "file") file = words[i + 1];
        if (words[i] == "type") type = words[i + 1];
      }
    }
    if (file.empty() || file.find('/') != std::string_view::npos || type.size() != 1) {
      return Status::corrupt("the manifest has a line that cannot be read: " + std::string(line));
    }
    if (type == "b") base.emplace_back(file);
    if (type == "i") increments.emplace_back(file);
  }
  base.insert(base.end(), increments.begin(), increments.end());
  if (base.empty()) return Status::corrupt("the manifest names no file");
  return base;
}

Result<std::vector<std::string>> files_of_redis(const std::string& path) {
  std::error_code error;
  if (path == "-" || !fs::is_directory(path, error)) {
    if (const Status current = check_not_outdated(path); !current.ok()) return current;
    return std::vector<std::string>{path};
  }
  // A part of a backup may have lost its manifest.
  const fs::path of_part = fs::path(path) / "appendonly.aof.manifest";
  const bool is_lost = !fs::exists(of_part, error) && fs::exists(path + "/points", error);
  const Result<fs::path> manifest = is_lost ? of_part : find_manifest(path);
  if (!manifest.ok()) return manifest.status();
  std::ifstream in(manifest.value(), std::ios::binary);
  const std::string text =
      is_lost ? std::string(kPartManifest) : std::string(std::istreambuf_iterator<char>(in), {});
  Result<std::vector<std::string>> names = read_manifest(text);
  if (!names.ok()) return names;
  for (std::string& name : names.value()) {
    name = (manifest.value().parent_path() / name).string();
  }
  return names;
}

}  // namespace holdfast
