// See file_visitors.h.
#include "cli/backup/file_visitors.h"

#include <algorithm>
#include <vector>

#include "base/text/parse_number.h"
#include "resp/protocol/parser.h"
#include "store/effects/entry_text.h"

namespace holdfast {
namespace {

constexpr size_t kVisitedBytes = 1 << 20;

}  // namespace

std::optional<LogPlace> place_in(std::string_view note) {
  note.remove_prefix(note.find(':') + 1);
  const size_t colon = note.rfind(':');
  LogPlace place;
  const bool read = parse_position(note.substr(0, colon), &place.position) &&
                    parse_number(note.substr(colon + 1), &place.clock_ms) == std::errc();
  return read ? std::optional(place) : std::nullopt;
}

Status visit_log(File& log, uint64_t size, const std::function<bool(const LogItem&)>& visit) {
  RequestParser parser;
  std::vector<std::string_view> words;
  std::string buffer;
  for (uint64_t read = 0; read < size;) {
    const size_t kept = buffer.size();
    buffer.resize(kept + std::min<uint64_t>(size - read, std::max(kVisitedBytes, kept)));
    const Status status = log.read_at(read, std::span(buffer).subspan(kept));
    if (!status.ok()) return status;
    read += buffer.size() - kept;
    std::string_view input = buffer;
    while (!input.empty()) {
      size_t end = 0;
      std::string_view note;
      words.clear();
      if (input[0] == '#') {
        end = input.find("\r\n");
        if (end == std::string_view::npos) break;
        note = input.substr(0, end);
        end += 2;
      } else {
        const auto outcome = parser.parse(input, &end, &words, {.max_bulk_bytes = UINT32_MAX});
        if (outcome == RequestParser::Outcome::kError) return Status::corrupt(parser.error());
        if (outcome == RequestParser::Outcome::kIncomplete) break;
      }
      if (!visit({note, words, input.substr(0, end), read - input.size() + end})) return {};
      input.remove_prefix(end);
    }
    buffer.erase(0, buffer.size() - input.size());
  }
  return {};
}

Status visit_rdb(Disk& disk, const std::string& path, const RdbVisitor& visit) {
  const auto opened = disk.open(path, {.read_only = true});
  const Result<uint64_t> size = opened.ok() ? opened.value()->size() : opened.status();
  if (!size.ok()) return size.status();
  RdbFile file;
  std::string buffer;
  std::string_view input;
  for (uint64_t read = 0;;) {
    const size_t kept = input.size();
    const Result<RdbFile::Found> found = file.next(&input);
    if (!found.ok()) return found.status();
    if (found.value() == RdbFile::Found::kEnd) return {};
    file.want(RdbPiece::Wanted::kNothing);
    const Status visited = visit(file, found.value(), kept - input.size());
    if (!visited.ok()) return visited;
    if (found.value() != RdbFile::Found::kNothing) continue;
    const size_t rest = input.size();
    const size_t more = std::min<uint64_t>(size.value() - read, std::max(kVisitedBytes, rest));
    if (more == 0) return Status::corrupt(path + " ends too early");
    buffer.erase(0, buffer.size() - rest).resize(rest + more);
    const Status got = opened.value()->read_at(read, std::span(buffer).subspan(rest));
    if (!got.ok()) return got;
    read += more;
    input = buffer;
  }
}

}  // namespace holdfast
