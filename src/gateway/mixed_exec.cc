// See mixed_exec.h.
#include "gateway/mixed_exec.h"

#include <algorithm>

namespace holdfast {
namespace {

bool sets_replies(const GatewayTransaction& queued, const char* mode) {
  return std::ranges::any_of(queued.own, [mode](const GatewayTransaction::Own& command) {
    return std::ranges::equal(command.words, std::array{"client", "reply", mode},
                              equals_ignoring_case);
  });
}

}  // namespace

bool MixedExec::step() {
  ReplyMode& mode = session_.settings.reply_mode;
  if (!begun_ && asks_node_) {
    of_node_ = *session_.consult("EXEC", {});
    session_.forget_answers();
    replies_ = ReplyCursor(of_node_);
    ReplyElement header;
    if (!replies_.next(&header) || !header.is_aggregate() || header.null) {
      session_.answer_as_told(of_node_);
      return true;
    }
  }
  if (!std::exchange(begun_, true)) {
    // The array is one reply, so CLIENT REPLY OFF or SKIP drops all of it.
    const bool off = mode == ReplyMode::kOff || sets_replies(queued_, "off");
    skips_ = !off && sets_replies(queued_, "skip");
    if (off || skips_) mode = ReplyMode::kOff;
    session_.answer([this](ReplyWriter& to) { to.array(queued_.count + queued_.own.size()); });
  }
  for (;; ++next_own_) {
    const bool is_last = next_own_ == queued_.own.size();
    for (; passed_ < (is_last ? queued_.count : queued_.own[next_own_].behind); ++passed_) {
      const std::string_view reply = replies_.next_whole();
      session_.answer([reply](ReplyWriter& to) { to.output().append(reply); });
    }
    if (is_last) break;
    if (!enter(queued_.own[next_own_].database)) return false;
    if (!session_.run_queued(queued_.own[next_own_].words)) return false;
  }
  if (skips_) mode = ReplyMode::kSkipNext;
  return enter(queued_.selected < 0 ? session_.settings.db : queued_.selected);
}

// False: an earlier command has to be answered first.
bool MixedExec::enter(int database) {
  session_.run_alone();
  if (!session_.idle()) return false;
  session_.enter_database(database);
  return true;
}

}  // namespace holdfast
