// See sync_reader.h.
#include "resp/protocol/sync_reader.h"

#include <algorithm>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "resp/protocol/refusal_status.h"

namespace holdfast {

std::string_view SyncReader::take_line(std::string_view* input) {
  input->remove_prefix(std::min(input->find_first_not_of("\r\n"), input->size()));
  const size_t end = input->find("\r\n");
  if (end == std::string_view::npos) return {};
  const std::string_view line = input->substr(0, end);
  input->remove_prefix(end + 2);
  return line;
}

Status SyncReader::read_line(std::string_view line) {
  HF_ASSERT(stage_ == Stage::kAnswer || stage_ == Stage::kLength);
  if (line.starts_with('-')) return refusal_status(line.substr(1));
  if (line.empty() || (stage_ == Stage::kAnswer ? read_answer(line) : read_length(line))) return {};
  return Status::invalid("the server sends no copy, but " + quoted(line, kQuotedBytes));
}

bool SyncReader::read_answer(std::string_view line) {
  const auto take_word = [&line] {
    const std::string_view word = line.substr(0, line.find(' '));
    line.remove_prefix(std::min(word.size() + 1, line.size()));
    return word;
  };
  const std::string_view verb = take_word();
  master_id_ = take_word();
  if (verb == "+CONTINUE") {
    stage_ = Stage::kCommands;
  } else if (verb == "+FULLRESYNC" && parse_number(take_word(), &offset_) == std::errc()) {
    stage_ = Stage::kLength;
  }
  return stage_ != Stage::kAnswer;
}

bool SyncReader::read_length(std::string_view line) {
  constexpr std::string_view kMarked = "$EOF:";
  if (line.starts_with(kMarked) && line.size() > kMarked.size()) {
    mark_ = line.substr(kMarked.size());
    file_bytes_ = UINT64_MAX;
  } else if (!line.starts_with('$') || parse_number(line.substr(1), &file_bytes_) != std::errc()) {
    return false;
  }
  stage_ = Stage::kCopy;
  return true;
}

void SyncReader::skip_file() {
  HF_ASSERT(stage_ == Stage::kCopy);
  file_bytes_ = 0;
}

std::string_view SyncReader::read_copy(std::string_view* input) {
  HF_ASSERT(stage_ == Stage::kCopy);
  size_t size = 0;
  bool ends = false;
  if (mark_.empty()) {
    size = std::min<uint64_t>(file_bytes_, input->size());
    file_bytes_ -= size;
    ends = file_bytes_ == 0;
  } else {
    // A value in the file may contain the mark, so there it counts only at the end of the input.
    // The master sends nothing behind it until the replica has acknowledged the copy.
    const size_t tail = input->size() - std::min(input->size(), mark_.size());
    const size_t found = input->find(mark_, file_bytes_ == 0 ? 0 : tail);
    ends = found != std::string_view::npos;
    size = ends ? found : tail;
  }
  const std::string_view part = input->substr(0, size);
  input->remove_prefix(ends ? size + mark_.size() : size);
  if (ends) stage_ = Stage::kCommands;
  return part;
}

}  // namespace holdfast
