// The FT commands over several shards. Every slot is asked for once, and what the nodes have found
// is added up, so the reply has the order, counts and scores that one server would give.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "server/commands/documents/search_replies.h"

namespace holdfast {
namespace {

// Nothing if the command has been answered with a node's error.
//
// A search may take long, so it goes apart. Any of these commands may be sent twice, because a node
// that has done its part already only says so.
Async<std::optional<std::string>> ask_every_slot(GatewaySession& session, CommandArgs args,
                                                 Merge merge) {
  const CommandPlan plan{.route = CommandRoute::kAll,
                         .merge = merge,
                         .waits = true,
                         .writes = false,
                         .every_slot = true};
  std::string question;
  append_command(&question, args);
  std::string answer = co_await session.ask_primaries(std::move(question), plan);
  if (!answer.starts_with('-')) co_return answer;
  session.replies.as_told(answer);
  co_return std::nullopt;
}

// Nothing if the command has been answered with an error.
template <typename Part>
Async<std::optional<Part>> sum_of_parts(GatewaySession& session, CommandArgs args) {
  const std::optional<std::string> answer = co_await ask_every_slot(session, args, Merge::kConcat);
  if (!answer) co_return std::nullopt;
  std::optional<Part> sum;
  ReplyCursor cursor(*answer);
  ReplyElement element;
  bool agree = cursor.next(&element) && element.is_aggregate();
  while (agree && cursor.next(&element)) {
    std::optional<Part> part = Part::decode(element.text);
    agree = part && (!sum || sum->add(std::move(*part)));
    if (!sum) sum = std::move(part);
  }
  if (agree && sum) co_return sum;
  session.replies.error(kIndexesDiffer);
  co_return std::nullopt;
}

// Scores need a first round, in which the shards count their words.
Async<std::optional<search::Results>> search_all(GatewaySession& session, CommandArgs args) {
  std::optional<search::Results> results = co_await sum_of_parts<search::Results>(session, args);
  if (results && results->statistics) {
    const std::string statistics = results->statistics->encode();
    std::vector<std::string_view> words(args.begin(), args.end());
    words.insert(words.end(), {search::Request::kStatisticsOption, statistics});
    results = co_await sum_of_parts<search::Results>(session, words);
  }
  if (results) results->order.cut_page(&results->hits);
  co_return results;
}

// The nodes count the shards that they have changed. `if_none` is the error if that is none; it may
// be empty.
Async<> change_index(GatewaySession& session, CommandArgs args, std::string_view if_none) {
  const std::optional<std::string> changed = co_await ask_every_slot(session, args, Merge::kSum);
  if (!changed) co_return;
  if (*changed == ":0\r\n" && !if_none.empty()) co_return session.replies.error(if_none);
  session.replies.ok();
}

Async<> index_create(GatewaySession& session, ClientRequest& request) {
  return change_index(session, request.args, kIndexExists);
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
  const auto facts = co_await sum_of_parts<search::IndexFacts>(session, request.args);
  if (!facts) co_return;
  session.replies.answer(
      [&](ReplyWriter& reply) { reply_index_info(reply, request.args[1], *facts); });
}

Async<> index_search(GatewaySession& session, ClientRequest& request) {
  const Result<search::Request> query = search::Request::parse(request.args.subspan(2));
  if (!query.ok()) co_return session.replies.error(query.status().message());
  const auto results = co_await search_all(session, request.args);
  if (!results) co_return;
  session.replies.answer([&](ReplyWriter& reply) { reply_search(reply, query.value(), *results); });
}

Async<> index_aggregate(GatewaySession& session, ClientRequest& request) {
  const Result<search::Aggregation> aggregation =
      search::Aggregation::parse(request.args.subspan(2));
  if (!aggregation.ok()) co_return session.replies.error(aggregation.status().message());
  auto results = co_await search_all(session, request.args);
  if (!results) co_return;
  session.replies.answer([&](ReplyWriter& reply) {
    reply_aggregation(reply, aggregation.value(), std::move(*results), session.nodes.clock());
  });
}

constexpr CommandPlan on_index(CommandPlan::Handler handler, bool writes) {
  CommandPlan plan = with(runs_alone(handler), &CommandPlan::every_slot);
  plan.writes = writes;
  return plan;
}

constexpr PlanRow kSearchPlans[] = {
    {"ft.create", on_index(index_create, true)},
    {"ft._createifnx", on_index(index_change_quietly, true)},
    {"ft.dropindex", on_index(index_drop, true)},
    {"ft._dropindexifx", on_index(index_change_quietly, true)},
    {"ft.info", on_index(index_info, false)},
    {"ft.search", on_index(index_search, false)},
    {"ft.aggregate", on_index(index_aggregate, false)},
};

}  // namespace

std::span<const PlanRow> search_plans() { return kSearchPlans; }

}  // namespace holdfast
