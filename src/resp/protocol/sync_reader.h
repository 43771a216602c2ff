// SyncReader: finds the parts of what a master sends to a replica. Every reader of a replication
// stream goes by it. It does no I/O, and leaves the input with its caller.
//
// The answer to PSYNC has one of these forms, and the answer to SYNC lacks the first line:
//
//   +CONTINUE [ID]                                   commands
//   +FULLRESYNC ID OFFSET    $LENGTH     file        commands
//   +FULLRESYNC ID OFFSET    $EOF:MARK   file MARK   commands
//
// A master that is not ready sends newlines before either line. Holdfast may put commands that
// complete the copy between the file and the mark (FollowerTerms::wants_whole).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast {

class SyncReader {
 public:
  enum class Stage : uint8_t { kAnswer, kLength, kCopy, kCommands };

  // `first` is kAnswer after PSYNC, and kLength after SYNC.
  explicit SyncReader(Stage first = Stage::kAnswer) : stage_(first) {}

  Stage stage() const { return stage_; }
  const std::string& master_id() const { return master_id_; }  // may be empty after CONTINUE
  uint64_t offset() const { return offset_; }
  const std::string& mark() const { return mark_; }  // empty if the copy has a length

  // Removes the next line from `input`, and returns it without its end. The result is empty until a
  // whole line has come.
  static std::string_view take_line(std::string_view* input);
  // Goes to the stage that follows this line, unless it is empty. The master's refusal has the code
  // of refusal_status(). REQUIRES: stage() is kAnswer or kLength.
  Status read_line(std::string_view line);

  // Removes from `input` what is known to belong to the copy, and returns it without the mark.
  // REQUIRES: stage() == kCopy
  std::string_view read_copy(std::string_view* input);
  // A caller that parses the file straight from its input calls this at the file's end, and then
  // read_copy() for what is left of the copy. REQUIRES: stage() == kCopy
  void skip_file();

 private:
  bool read_answer(std::string_view line);
  bool read_length(std::string_view line);

  Stage stage_;
  std::string master_id_, mark_;
  uint64_t offset_ = 0;
  uint64_t file_bytes_ = 0;  // yet to come; UINT64_MAX while only the mark can tell
};

}  // namespace holdfast
