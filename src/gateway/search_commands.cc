// The FT commands over several shards. Every slot is asked for once, and what the nodes have found
// is added up, so the reply has the order, counts and scores that one server would give.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "server/commands/documents/search_replies.h"

namespace holdfast::here {
namespace {

// Null if the command will run again, or has been answered with a node's error.
//
// A search may take long, so it goes over the client's own connections. Any of these commands may
// be sent twice, because a node that has done its part already only says so.
const std::string* ask_every_slot(GatewaySession& session, CommandArgs args, Merge merge) {
  const CommandPlan plan{.route = CommandRoute::kAll,
                         .merge = merge,
                         .waits = true,
                         .writes = false,
                         .every_slot = true};
  std::string question;
  append_command(&question, args);
  const std::string* answer = session.consult_all(question, plan);
  if (answer == nullptr || !answer->starts_with('-')) return answer;
  session.answer_as_told(*answer);
  return nullptr;
}

// Nothing if the command will run again, or has been answered with an error.
template <typename Part>
std::optional<Part> sum_of_parts(GatewaySession& session, CommandArgs args) {
  const std::string* answer = ask_every_slot(session, args, Merge::kConcat);
  if (answer == nullptr) return std::nullopt;
  std::optional<Part> sum;
  ReplyCursor cursor(*answer);
  ReplyElement element;
  bool agree = cursor.next(&element) && element.is_aggregate();
  while (agree && cursor.next(&element)) {
    std::optional<Part> part = Part::decode(element.text);
    agree = part && (!sum || sum->add(std::move(*part)));
    if (!sum) sum = std::move(part);
  }
  if (agree && sum) return sum;
  session.answer_error(kIndexesDiffer);
  return std::nullopt;
}

// Scores need a first round, in which the shards count their words.
std::optional<search::Results> search_all(GatewaySession& session, CommandArgs args) {
  std::optional<search::Results> results = sum_of_parts<search::Results>(session, args);
  if (results && results->statistics) {
    const std::string statistics = results->statistics->encode();
    std::vector<std::string_view> words(args.begin(), args.end());
    words.insert(words.end(), {search::Request::kStatisticsOption, statistics});
    results = sum_of_parts<search::Results>(session, words);
  }
  if (results) results->order.cut_page(&results->hits);
  return results;
}

// The nodes count the shards that they have changed.
void change_index(GatewaySession& session, CommandArgs args, std::string_view if_none) {
  const std::string* changed = ask_every_slot(session, args, Merge::kSum);
  if (changed == nullptr) return;
  const bool quietly = session.last_command->full_name.starts_with("ft._");
  if (*changed == ":0\r\n" && !quietly) return session.answer_error(if_none);
  session.answer_ok();
}

}  // namespace

void index_create(GatewaySession& session, CommandArgs args) {
  change_index(session, args, kIndexExists);
}

void index_drop(GatewaySession& session, CommandArgs args) {
  const bool with_keys = args.size() == 3 && equals_ignoring_case(args[2], "dd") &&
                         session.last_command->full_name == "ft.dropindex";
  if (with_keys && ask_every_slot(session, args, Merge::kSum) == nullptr) return;
  change_index(session, with_keys ? args.first(2) : args, kNoIndexToDrop);
}

void index_info(GatewaySession& session, CommandArgs args) {
  if (const auto facts = sum_of_parts<search::IndexFacts>(session, args)) {
    session.answer([&](ReplyWriter& reply) { reply_index_info(reply, args[1], *facts); });
  }
}

void index_search(GatewaySession& session, CommandArgs args) {
  const Result<search::Request> request = search::Request::parse(args.subspan(2));
  if (!request.ok()) return session.answer_error(request.status().message());
  if (const auto results = search_all(session, args)) {
    session.answer([&](ReplyWriter& reply) { reply_search(reply, request.value(), *results); });
  }
}

void index_aggregate(GatewaySession& session, CommandArgs args) {
  const Result<search::Aggregation> aggregation = search::Aggregation::parse(args.subspan(2));
  if (!aggregation.ok()) return session.answer_error(aggregation.status().message());
  if (auto results = search_all(session, args)) {
    session.answer([&](ReplyWriter& reply) {
      reply_aggregation(reply, aggregation.value(), std::move(*results), session.gateway().clock());
    });
  }
}

}  // namespace holdfast::here
