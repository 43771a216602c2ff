// The FT commands over several shards. Every slot is asked for once, and what the nodes have found
// is added up, so the reply has the order, counts and scores that one server would give.
#include <algorithm>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "search/aggregate/merger.h"
#include "server/commands/documents/search_replies.h"
#include "server/search/cursors.h"
#include "server/search/freed_in_steps.h"

namespace holdfast {
namespace {

// Nothing if the command has been answered with a node's error.
//
// A search may take long, so its node must not be taken for silent. Any of these commands may be
// sent twice, because a node that has done its part already only says so.
Async<std::optional<std::string>> ask_every_slot(GatewaySession& session, CommandArgs args,
                                                 Merge merge, Trait trait = Trait::kNone) {
  const CommandPlan plan{.route = CommandRoute::kAll,
                         .merge = merge,
                         .waits = true,
                         .writes = false,
                         .every_slot = true,
                         .trait = trait};
  std::string question;
  append_command(&question, args);
  std::string answer = co_await session.ask_primaries(std::move(question), plan);
  if (!answer.starts_with('-')) co_return answer;
  session.replies.as_told(answer);
  co_return std::nullopt;
}

// Nothing if the command has been answered with an error.
template <typename Part>
Async<std::optional<std::vector<Part>>> ask_for_parts(GatewaySession& session, CommandArgs args) {
  const std::optional<std::string> answer =
      co_await ask_every_slot(session, args, Merge::kConcat, Trait::kChecked);
  if (!answer) co_return std::nullopt;
  std::vector<Part> parts;
  ReplyCursor cursor(*answer);
  ReplyElement element;
  bool is_sound = cursor.next(&element) && element.is_aggregate();
  while (is_sound && cursor.next(&element)) {
    std::optional<Part> part = Part::decode(element.text);
    is_sound = part.has_value();
    if (part) parts.push_back(std::move(*part));
  }
  if (is_sound && !parts.empty()) co_return parts;
  session.replies.error(kIndexesDiffer);
  co_return std::nullopt;
}

// One FT.SEARCH or FT.AGGREGATE, for which the nodes may be asked several times.
class Inquiry {
 public:
  Inquiry(GatewaySession& session, CommandArgs args, const search::Request& request)
      : session_(session),
        args_(args),
        end_(session.nodes.clock().mono() + from_ms(request.timeout_ms)) {}

  // Asks all shards, and adds up their answers. False if the command has been answered with an
  // error. Scores need a first round, in which the shards count their words.
  Async<bool> ask(std::string wish) {
    wish_ = std::move(wish);
    const bool is_answered = co_await ask_once();
    if (!is_answered || !results.statistics) co_return is_answered;
    statistics_ = results.statistics->encode();
    co_return co_await ask_once();
  }

  bool wants_contents = true;

  search::Results results;
  std::vector<std::string> rows;
  uint64_t skipped = 0;

 private:
  static bool repeats_shard(const std::vector<search::NodePart>& parts) {
    std::set<uint64_t> seen;
    for (const search::NodePart& part : parts) {
      for (const uint64_t shard : part.shards) {
        if (!seen.insert(shard).second) return true;
      }
    }
    return false;
  }

  // With an old map, the slots of one shard may be asked for in two requests, which see it at
  // different moments. Then all are asked again, by the map that those requests have brought.
  Async<bool> ask_once() {
    std::vector<std::string_view> words(args_.begin(), args_.end());
    const std::string scorer = std::string(search::Request::kWishPrefix) + wish_;
    words.insert(words.end(), {"SCORER", scorer, "SCORER", "BM25STD"});
    if (!statistics_.empty()) {
      words.insert(words.end(), {search::Request::kStatisticsOption, statistics_});
    }
    if (!wants_contents) words.emplace_back("NOCONTENT");
    do {
      auto parts = co_await ask_for_parts<search::NodePart>(session_, words);
      if (!parts) co_return false;
      if (!repeats_shard(*parts)) co_return add_up(std::move(*parts));
    } while (session_.nodes.clock().mono() < end_);
    session_.replies.error(search::Request::kTimedOut);
    co_return false;
  }

  bool add_up(std::vector<search::NodePart> parts) {
    rows.clear();
    skipped = 0;
    for (search::NodePart& part : parts) {
      std::optional<search::Results> found = search::Results::decode(part.results);
      if (found && &part == &parts.front()) {
        results = std::move(*found);
      } else if (!found || !results.add(std::move(*found))) {
        session_.replies.error(kIndexesDiffer);
        return false;
      }
      skipped += part.skipped;
      if (!part.rows.empty()) rows.push_back(std::move(part.rows));
    }
    return true;
  }

  GatewaySession& session_;
  const CommandArgs args_;
  const MonoTime end_;
  std::string wish_;  // see Request::wish
  std::string statistics_;
};

// The nodes count the shards that they have changed. `if_none` is the error if that is none; it may
// be empty.
Async<> change_index(GatewaySession& session, CommandArgs args, std::string_view if_none) {
  const std::optional<std::string> changed = co_await ask_every_slot(session, args, Merge::kSum);
  if (!changed) co_return;
  if (*changed == ":0\r\n" && !if_none.empty()) co_return session.replies.error(if_none);
  session.replies.ok();
}

template <const std::string_view& kIfNone>
Async<> index_change(GatewaySession& session, ClientRequest& request) {
  return change_index(session, request.args, kIfNone);
}

Async<> index_change_quietly(GatewaySession& session, ClientRequest& request) {
  return change_index(session, request.args, {});
}

Async<> index_drop(GatewaySession& session, ClientRequest& request) {
  CommandArgs args = request.args;
  if (args.size() == 3 && equals_ignoring_case(args[2], "dd")) {
    const std::optional<std::string> erased = co_await ask_every_slot(session, args, Merge::kSum);
    if (!erased) co_return;
    args = args.first(2);
  }
  co_await change_index(session, args, kNoIndexToDrop);
}

Async<> index_info(GatewaySession& session, ClientRequest& request) {
  auto parts = co_await ask_for_parts<search::IndexFacts>(session, request.args);
  if (!parts) co_return;
  search::IndexFacts& facts = parts->front();
  for (search::IndexFacts& part : std::span(*parts).subspan(1)) {
    if (!facts.add(std::move(part))) co_return session.replies.error(kIndexesDiffer);
  }
  session.replies.answer(
      [&](ReplyWriter& reply) { reply_index_info(reply, request.args[1], facts, {}); });
}

// Any shard may have all hits up to the end of the page. So unless those are few, the first round
// asks only for ranks, and the second for the contents between the ranks around the page. The
// answer is that of the last round alone. If writes have moved the page out of the bounds, they are
// widened.
Async<> index_search(GatewaySession& session, ClientRequest& request) {
  constexpr uint64_t kFewHits = 64;
  const Result<search::Request> parsed = search::Request::parse(request.args.subspan(2));
  if (!parsed.ok()) co_return session.replies.error(parsed.status().message());
  const search::Request& query = parsed.value();
  Inquiry inquiry(session, request.args, query);
  inquiry.wants_contents = query.no_content || query.offset + query.count <= kFewHits;
  search::Results& results = inquiry.results;
  search::PageBounds bounds;
  const auto has_content = [&](const search::Hit& hit) {
    return inquiry.wants_contents && bounds.contain(results.order, hit);
  };
  for (uint64_t margin = 4;; margin *= 8) {
    const bool has_results = co_await inquiry.ask(bounds.encode());
    if (!has_results) co_return;
    results.is_by_text = std::ranges::count(inquiry.rows, search::NodePart::kByText) > 0;
    search::PageBounds wider = results.cut_page(margin);
    if (std::ranges::all_of(results.hits, has_content)) break;
    inquiry.wants_contents = true;
    bounds = std::move(wider);
  }
  session.replies.answer([&](ReplyWriter& reply) { reply_search(reply, query, results); });
}

// --- aggregations ---

Async<> let_others_go_on(GatewaySession& session) {
  bool is_due = false;
  const Lifetime waiting;
  session.gateway.run_after(0s, waiting.guard([&] {
    is_due = true;
    session.resume_soon();
  }));
  co_await session.steps.until([&is_due] { return is_due; });
}

std::unique_ptr<Charge> room_in(GatewaySession& session) {
  const auto spare = [&hooks = session.gateway.hooks()] {
    const uint64_t usable = hooks.process.usable_memory_bytes;
    if (usable == 0 || !hooks.memory_used) return kRoomOfGateway;
    return (usable - std::min(usable, hooks.memory_used())) / 2;
  };
  return std::make_unique<Charge>(session.budget, spare, kRoomOfGateway);
}

// An error is the whole reply.
Async<Result<search::Table>> merged_table(GatewaySession& session, const search::Aggregation& plan,
                                          Inquiry& inquiry) {
  constexpr Duration kSlice = 500us;
  const FreedInSteps<search::Merger> merger(
      new search::Merger(plan, inquiry.results, std::move(inquiry.rows),
                         session.gateway.random().next(), room_in(session)),
      StepwiseDeleter{&session.nodes.context.reactor});
  Clock& clock = session.nodes.clock();
  const MonoTime end_time = clock.mono() + from_ms(plan.request.timeout_ms);
  while (clock.mono() < end_time) {
    try {
      for (const MonoTime pause_at = clock.mono() + kSlice; clock.mono() < pause_at;) {
        if (!merger->step()) co_return merger->table();
      }
    } catch (const std::length_error&) {
      co_return Status::invalid(std::string(errors::kTooMuchMemory));
    }
    co_await let_others_go_on(session);
  }
  co_return Status::invalid(std::string(search::Request::kTimedOut));
}

Async<> ask_node_of_cursor(GatewaySession& session, CommandArgs words, uint64_t id) {
  std::string question;
  append_command(&question, words);
  const Question how{.slot = static_cast<SlotId>(id % kSlotCount), .apart = true};
  const std::string answer = co_await session.ask(std::move(question), how);
  session.replies.as_told(answer);
}

Async<> reply_table(GatewaySession& session, std::string_view index,
                    const std::optional<search::CursorOptions>& cursor,
                    const Result<search::Table>& result) {
  if (!result.ok()) co_return session.replies.error(result.status().message());
  const search::Table& table = result.value();
  if (!cursor || table.size <= cursor->count) {
    co_return session.replies.answer([&](ReplyWriter& reply) {
      if (cursor) reply.array(2);
      reply_rows(reply, table.rows, table.size, table.total);
      if (cursor) reply.integer(0);
    });
  }
  if (table.rows.size() > Cursors::kMostBytes) co_return session.replies.error(kNoRoomForCursor);
  const uint64_t slot = session.gateway.random().below(kSlotCount);
  const std::vector<std::string> numbers{std::to_string(slot), std::to_string(cursor->count),
                                         std::to_string(cursor->idle_ms),
                                         std::to_string(table.total), std::to_string(table.size)};
  std::vector<std::string_view> words{"FT.AGGREGATE", index, "*", kKeepOption};
  words.insert(words.end(), numbers.begin(), numbers.end());
  words.emplace_back(table.rows);
  co_await ask_node_of_cursor(session, words, slot);
}

// Any node may have all rows up to the end of the page. So if that is deep, one round finds a row
// shortly before the page, without contents, and the next asks for the rows from that one on. The
// answer is that of the last round alone. If writes have moved the page too far from the row, the
// margin grows. False if the command is not answered yet, and all rows must be asked for.
Async<bool> answer_deep_page(GatewaySession& session, std::string_view index,
                             search::Aggregation plan, Inquiry& inquiry) {
  const uint64_t offset = plan.stages.front().offset;
  for (uint64_t margin = 8; plan.shows_contents && margin < offset / 8; margin *= 8) {
    const search::RowsWish ranks{.with_contents = false};
    bool has_results = co_await inquiry.ask(ranks.encode());
    if (!has_results) co_return true;
    plan.marked = offset - margin;
    Result<search::Table> table = co_await merged_table(session, plan, inquiry);
    if (table.ok() && table.value().size > 0) {
      const std::string& start = table.value().mark;
      if (start.empty() || start.size() > search::RowsWish::kMostStartBytes) co_return false;
      const search::RowsWish page{true, start, 2 * margin};
      has_results = co_await inquiry.ask(page.encode());
      if (!has_results) co_return true;
      if (inquiry.skipped > offset || offset - inquiry.skipped > 2 * margin) continue;
      plan.stages.front().offset -= inquiry.skipped;
      table = co_await merged_table(session, plan, inquiry);
    }
    co_await reply_table(session, index, plan.cursor, table);
    co_return true;
  }
  co_return false;
}

Async<> index_aggregate(GatewaySession& session, ClientRequest& request) {
  const Result<search::Aggregation> plan = search::Aggregation::parse(request.args.subspan(2));
  if (!plan.ok()) co_return session.replies.error(plan.status().message());
  Inquiry inquiry(session, request.args, plan.value().request);
  const bool is_answered =
      co_await answer_deep_page(session, request.args[1], plan.value(), inquiry);
  if (is_answered) co_return;
  const bool has_results = co_await inquiry.ask(search::RowsWish().encode());
  if (!has_results) co_return;
  const Result<search::Table> table = co_await merged_table(session, plan.value(), inquiry);
  co_await reply_table(session, request.args[1], plan.value().cursor, table);
}

Async<> index_cursor(GatewaySession& session, ClientRequest& request) {
  uint64_t id = 0;
  if (parse_number(request.args[3], &id) != std::errc()) {
    co_return session.replies.error(kBadCursorId);
  }
  std::vector<std::string_view> words(request.args.begin(), request.args.end());
  const std::string token = std::to_string(session.gateway.random().next());
  if (equals_ignoring_case(words[1], "read") && session.nodes.are_holdfast()) {
    words.insert(words.end(), {kOnceOption, token});
  }
  co_await ask_node_of_cursor(session, words, id);
}

constexpr CommandPlan on_cursor() {
  CommandPlan plan = with(runs_alone(index_cursor), &CommandPlan::needs_map);
  plan.writes = false;
  return plan;
}

constexpr CommandPlan on_index(CommandPlan::Handler handler, bool writes) {
  CommandPlan plan = with(runs_alone(handler), &CommandPlan::every_slot);
  plan.writes = writes;
  return plan;
}

constexpr PlanRow kSearchPlans[] = {
    {"ft.create", on_index(index_change<kIndexExists>, true)},
    {"ft._createifnx", on_index(index_change_quietly, true)},
    {"ft.dropindex", on_index(index_drop, true)},
    {"ft._dropindexifx", on_index(index_change_quietly, true)},
    {"ft.alter", on_index(index_change<kFieldsExist>, true)},
    {"ft.aliasadd", on_index(index_change<kAliasExists>, true)},
    {"ft.aliasupdate", on_index(index_change_quietly, true)},
    {"ft.aliasdel", on_index(index_change<kNoAlias>, true)},
    {"ft._alterifnx", on_index(index_change_quietly, true)},
    {"ft._aliasaddifnx", on_index(index_change_quietly, true)},
    {"ft._aliasdelifx", on_index(index_change_quietly, true)},
    {"ft.info", on_index(index_info, false)},
    {"ft.search", on_index(index_search, false)},
    {"ft.aggregate", on_index(index_aggregate, false)},
    {"ft.cursor|read", on_cursor()},
    {"ft.cursor|del", on_cursor()},
};

}  // namespace

std::span<const PlanRow> search_plans() { return kSearchPlans; }

}  // namespace holdfast
