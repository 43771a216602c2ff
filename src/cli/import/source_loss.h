// Finds out whether the source of an import has lost its data. The target may then have the only
// copy, which the import would delete by following the source.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "cli/import/import_target.h"
#include "cli/import/source_nodes.h"

namespace holdfast {

// How far an import has seen the source's streams of replication.
class SourceHistory {
 public:
  // The positions of these primaries, as words of the marker. Each has a space before it.
  static std::string words_of(const std::vector<SourceIdentity>& identities);

  void add(const std::vector<SourceIdentity>& identities);
  // Any text is safe.
  void add_from_marker(std::string_view marker);
  // Whether this primary took over a stream with all that the import had seen of it.
  bool is_continued_by(const SourceIdentity& identity) const;

 private:
  std::map<std::string, uint64_t> offsets_;  // by replication ID
};

// Each of these is a sentence about one primary.
struct SourceLoss {
  std::string grave;                // The import must stop, unless this is empty.
  std::vector<std::string> slight;  // It goes on, and the user must be told.
};

// `identities` are those of the source's primaries, and `is_known` tells whether the import has met
// an ID before. It changes no imported key. REQUIRES: the target has the marker.
Result<SourceLoss> find_source_loss(SourceNodes& source, ImportTarget& target,
                                    const std::vector<SourceIdentity>& identities,
                                    const SourceHistory& history,
                                    const std::function<bool(const std::string& id)>& is_known);

}  // namespace holdfast
