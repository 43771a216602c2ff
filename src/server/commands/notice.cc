// NOTICE: what tools tell of their work (resp/notices.h).
#include <algorithm>
#include <string>

#include "resp/facts.h"
#include "resp/notices.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/commands/share.h"
#include "server/server.h"

namespace holdfast {
namespace {

std::string remark_of_notice(std::string_view name) {
  return std::string(Notice::kRemark) + lower_case(name);
}

// A script that imports file after file, and fails each time, must not fill the shared state.
void make_room_for_notice(SharedState& state) {
  constexpr size_t kMaxNotices = 32;
  std::vector<Notice> all = notices_in(state);
  std::erase_if(all, [](const Notice& notice) { return notice.kind == Notice::kRetired; });
  if (all.size() <= kMaxNotices) return;
  const auto worth = [](const Notice& notice) {
    return std::pair(notice.kind == Notice::kBackup, notice.heard_ms);
  };
  state.settings.erase(remark_of_notice(std::ranges::min(all, {}, worth).name()));
}

// A change is a write, but the category @write must not be enough for it. A retirement decides who
// may join the cluster, so the rights of a backup are not enough for that.
bool may_change_notice(CommandContext& c, std::string_view kind_or_name) {
  const bool retires = lower_case(kind_or_name).starts_with(Notice::kRetired);
  return may_run(c, {"NOTICE", "LIST"}) && (!retires || may_run(c, {"NODE", "FORGET", "1"}));
}

// NOTICE SET kind place host moment interval [argument ...]
void notice_set(CommandContext& c) {
  constexpr int64_t kMaxIntervalMs = 24 * 3'600'000;
  constexpr std::string_view kRange = "ERR value is out of range";
  Notice notice{lower_case(c.args[2]), std::string(c.args[3]), std::string(c.args[4]), c.now_ms};
  if (!may_change_notice(c, c.args[2]) ||
      !integer_within(c, 5, 0, INT64_MAX, kRange, &notice.moment_ms) ||
      !integer_within(c, 6, 0, kMaxIntervalMs, kRange, &notice.due_ms)) {
    return;
  }
  notice.due_ms += c.now_ms;
  notice.moment_ms = std::min(notice.moment_ms, c.now_ms);
  notice.arguments.assign(c.args.begin() + 7, c.args.end());
  if (!Notice::decode(notice.encode())) return c.fail();
  if (notice.encode().size() > Notice::kMaxBytes) {
    return c.fail("ERR a notice takes at most 4 KiB: leave out its arguments");
  }
  const bool changed = change_shared(c, [&notice](SharedState& state) {
    std::string& kept = state.settings[remark_of_notice(notice.name())];
    // A backup that has just been started again does not know its moment yet.
    if (const std::optional<Notice> before = Notice::decode(kept);
        before && notice.moment_ms == 0) {
      notice.moment_ms = before->moment_ms;
    }
    kept = notice.encode();
    make_room_for_notice(state);
  });
  if (changed) c.reply.bulk(notice.name());
}

void notice_del(CommandContext& c) {
  if (!may_change_notice(c, c.args[2])) return;
  size_t deleted = 0;
  const auto erase = [&](SharedState& state) {
    deleted = state.settings.erase(remark_of_notice(c.args[2]));
  };
  if (change_shared(c, erase)) c.reply.integer(static_cast<int64_t>(deleted));
}

void notice_list(CommandContext& c) {
  const std::vector<Notice> all = notices_in(c.server.front().access().shared());
  c.reply.array(all.size());
  for (const Notice& notice : all) {
    CountedFacts facts(c.reply);
    facts.text("name", notice.name());
    facts.text("place", notice.place);
    facts.text("host", notice.host);
    facts.number("running", notice.has_stopped(c.now_ms) ? 0 : 1);
    facts.number("heard_ms", static_cast<uint64_t>(notice.heard_ms));
    facts.number("moment_ms", static_cast<uint64_t>(notice.moment_ms));
    facts.text("command", notice.command());
    facts.end();
  }
}

constexpr uint32_t kNoticeLooks = kAdmin | kNoScript | kNoMulti | kStale;
constexpr uint32_t kNoticeChanges = kNoticeLooks | kWrite | kOnShared;
constexpr std::string_view kPerShared = "O(N) where N is the number of shared users and settings";

constexpr CommandSpec kNoticeSubcommands[] = {
    kServerRows.row("set", -7, kNoticeChanges, {}, notice_set, "0.3.0", kPerShared,
                    "Records that a tool is at work, or that a node has been replaced.",
                    "<IMPORT | RESTORE | BACKUP | REPLACE | RETIRED> place host moment interval "
                    "[argument [argument ...]]"),
    kServerRows.row("del", 3, kNoticeChanges, {}, notice_del, "0.3.0", kPerShared,
                    "Removes a notice.", "name"),
    kServerRows.row("list", 2, kNoticeLooks | kLoading, {}, notice_list, "0.3.0", "O(1)",
                    "Returns the notices, as this node has them."),
    kServerRows.help("0.3.0"),
};

constexpr CommandSpec kNoticeCommands[] = {
    kServerRows.container("notice", kNoticeSubcommands, "0.3.0",
                          "A container for commands on the notices that tools leave."),
};

}  // namespace

std::span<const CommandSpec> notice_commands() { return kNoticeCommands; }

}  // namespace holdfast
