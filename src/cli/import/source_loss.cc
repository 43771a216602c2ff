// See source_loss.h.
//
// IDs can show that a primary still has its data, but not that it has lost them. A restart from an
// append-only file changes all IDs and loses nothing, and one from an old snapshot keeps an ID. So
// a primary that is new to the import is asked for the keys that came from its slots, unless it has
// taken over a known stream at a late enough offset.
#include "cli/import/source_loss.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/text/parse_number.h"
#include "cli/tool_output.h"
#include "options/option_lists.h"

namespace holdfast {

// "ID+OFFSET"
std::string SourceHistory::words_of(const std::vector<SourceIdentity>& identities) {
  std::string words;
  for (const SourceIdentity& one : identities) {
    if (one.position) words += fmt::format(" {}+{}", one.position->id, one.position->offset);
  }
  return words;
}

void SourceHistory::add(const std::vector<SourceIdentity>& identities) {
  add_from_marker(words_of(identities));
}

void SourceHistory::add_from_marker(std::string_view marker) {
  for (const std::string_view word : kinds::split_words(marker)) {
    const size_t plus = word.find('+');
    uint64_t offset = 0;
    if (plus == word.npos || parse_number(word.substr(plus + 1), &offset) != std::errc()) continue;
    uint64_t& seen = offsets_[std::string(word.substr(0, plus))];
    seen = std::max(seen, offset);
  }
}

bool SourceHistory::is_continued_by(const SourceIdentity& identity) const {
  if (!identity.fork) return false;
  const auto seen = offsets_.find(identity.fork->id);
  return seen != offsets_.end() && identity.fork->offset >= seen->second;
}

Result<SourceLoss> find_source_loss(SourceNodes& source, ImportTarget& target,
                                    const std::vector<SourceIdentity>& identities,
                                    const SourceHistory& history,
                                    const std::function<bool(const std::string& id)>& is_known) {
  HF_ASSERT(identities.size() == source.primaries().size());
  struct Counts {
    const SourceIdentity* identity = nullptr;
    uint64_t brought = 0, missing = 0;
  };
  std::map<const SourceNodes::Node*, Counts> strangers;
  for (size_t i = 0; i < identities.size(); ++i) {
    if (is_known(identities[i].life) || history.is_continued_by(identities[i])) continue;
    strangers[source.primaries()[i]] = {.identity = &identities[i]};
  }
  SourceLoss loss;
  if (strangers.empty()) return loss;
  say("checking that the source still has the keys that were imported");
  std::fflush(stdout);
  if (const Status loaded = target.load_ledger(); !loaded.ok()) return loaded;
  const Status scanned = target.scan([&](int db, const std::vector<std::string>& keys) {
    std::vector<SourceNodes::Words> reads;
    for (const std::string& key : keys) {
      if (target.has_brought(db, key) && strangers.contains(&source.owner_of(key))) {
        reads.push_back({"EXISTS", key});
      }
    }
    const auto exist = source.read(db, reads);
    for (size_t i = 0; exist.ok() && i < reads.size(); ++i) {
      Counts& counts = strangers.at(&source.owner_of(reads[i][1]));
      ++counts.brought;
      if (exist.value()[i].number == 0) ++counts.missing;
    }
    return exist.status();
  });
  if (!scanned.ok()) return scanned;
  // Clients may have made the same keys again by now. In a cluster, an empty start proves nothing,
  // because a new primary gets its keys from the others.
  const bool began_anew = identities.size() == 1 && identities[0].started_empty &&
                          std::ranges::none_of(identities[0].ids, is_known);
  for (const auto& [node, counts] : strangers) {
    if (counts.brought == 0) continue;
    const std::string address = node->address.to_string();
    if (began_anew || 2 * counts.missing > counts.brought) {
      loss.grave =
          fmt::format("{} has {}, or is another source, and lacks {} of its {} imported keys",
                      address, began_anew ? "started without data" : "restarted or failed over",
                      counts.missing, counts.brought);
    } else if (counts.missing > 0 || counts.identity->fork || !counts.identity->logs_writes) {
      loss.slight.push_back(fmt::format(
          "{} has restarted or become a primary, and may have lost writes. It lacks {} of its {} "
          "imported keys, and others may have older values",
          address, counts.missing, counts.brought));
    }
  }
  return loss;
}

}  // namespace holdfast
