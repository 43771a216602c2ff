// The FT commands: indexes, and searches in them (docs/internals/SEARCH.md).
//
// A gateway asks each node for its part, with WITHIN. The reply is then what the gateway can add
// up: a count, or an array with one string of search/results.h.
#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/mutant.h"
#include "server/commands/documents/index_call.h"
#include "server/commands/documents/search_cursors.h"
#include "server/commands/documents/search_definitions.h"
#include "server/commands/documents/search_replies.h"
#include "server/commands/families.h"
#include "server/search/cursors.h"
#include "server/server.h"

namespace holdfast {
namespace {

void reply_index_part(CommandContext& c, std::string_view encoded) {
  c.reply.array(1);
  c.reply.bulk(encoded);
}

// Applications take num_docs for the number of their keys, so a short build is waited for.
void ft_info(CommandContext& c) {
  constexpr int64_t kPatienceMs = 200;
  IndexCall call(c, kPatienceMs);
  if (!call.open([] { return std::string(kNoIndexToShow); }, kReadsIndex)) return;
  try {
    if (!call.bring_up_to_date()) return;
  } catch (const IndexCall::TimedOut&) {  // NOLINT(bugprone-empty-catch)
    // The reply says how much of the index is done.
  }
  call.observe();
  search::IndexFacts facts = search::facts_of(call.sources()[0]);
  for (const search::Source& source : std::span(call.sources()).subspan(1)) {
    (void)facts.add(search::facts_of(source));
  }
  const std::string& name = call.sources()[0].index->definition()->name;
  if (name != c.args[1]) facts.name = name;
  if (c.within != nullptr) return reply_index_part(c, facts.encode());
  Cursors& cursors = c.server.indexing().cursors();
  cursors.erase_orphans();
  reply_index_info(c.reply, c.args[1], facts, {cursors.size(), cursors.count_of(name)});
}

// --- searches ---

// Values that are on the device only are fetched ahead, side by side. One that is missing
// nevertheless is read on the spot. False: the call has paused.
bool read_unread(CommandContext& c, IndexCall& call, auto& reader, const auto& read_next) {
  constexpr uint64_t kKeptBytes = 4 << 20;  // An aggregation may pass over far more than fits.
  if (!call.may_pause() && reader.has_unread()) {
    std::vector<const Object*> cold;
    reader.look_ahead(UINT32_MAX,
                      [&cold](auto&, auto&, const Object& one) { cold.push_back(&one); });
    c.need_values(cold);
  }
  std::optional<ColdReads>& reads = call.progress().reads;
  while (reader.has_unread()) {
    uint64_t bytes = 0;
    const auto fetch = [&](search::Index& index, const KeyRef&, const Object& object) {
      if (bytes == 0) reads.emplace(c.server.shards(), c.origin.request.budget, c.origin.waker());
      bytes += object.cold_size().bytes;
      reads->add(call.shard_of(index), index.db(), object, bytes <= kKeptBytes);
    };
    if (call.may_pause()) reader.look_ahead(ColdValues::kMaxAhead, std::ref(fetch));
    if (reads && reads->under_way()) {
      call.check_time();
      call.pause_for_device();
      return false;
    }
    read_next();
    if (reader.has_unread() && call.pauses()) return false;
  }
  return true;
}

bool read_page(CommandContext& c, IndexCall& call) {
  search::Search& search = *call.progress().search;
  return read_unread(c, call, search, [&] { search.read_next(c.server.hooks().memory_for_one()); });
}

// Nothing if the call is answered, or has paused.
std::optional<search::Results> search_steps(CommandContext& c, IndexCall& call,
                                            const search::Request& request) {
  std::optional<search::Search>& search = call.progress().search;
  auto& phase = call.progress().phase;
  if (!search || !search->scan().has_sources(call.sources())) {
    if (!call.catch_up()) return std::nullopt;  // Rows can be amended only until a scan begins.
    Result<search::Search> begun =
        search::Search::begin(request, call.sources(), c.within != nullptr);
    if (!begun.ok()) {
      c.fail(begun.status().message());
      return std::nullopt;
    }
    search = std::move(begun.value());
    phase = IndexProgress::kSearching;
  }
  if (!call.bring_up_to_date()) return std::nullopt;
  if (phase == IndexProgress::kReading) {
    if (!read_page(c, call)) return std::nullopt;
    phase = IndexProgress::kSearchingAgain;
  }
  const std::function<void()> check = [&call] { call.check_time(); };
  const int64_t now_ms = mutant(Mutant::kShowExpired) ? 0 : c.now_ms;
  while (search->step(now_ms, check)) {
    if (call.pauses()) return std::nullopt;
  }
  search->choose(now_ms);
  if (phase == IndexProgress::kSearching) {
    phase = IndexProgress::kReading;
    if (!read_page(c, call)) return std::nullopt;
  }
  call.observe();
  for (; search->has_unread(); check()) search->read_next(c.server.hooks().memory_for_one());
  return search->finish();
}

// Null, and the error is replied, if the arguments are wrong. `prepare` completes a new result.
template <typename Parsed>
std::shared_ptr<Parsed> parsed_once(CommandContext& c,
                                    std::shared_ptr<Parsed> IndexProgress::* kept,
                                    const auto& prepare) {
  const auto* progress = static_cast<const IndexProgress*>(c.origin.request.progress.get());
  if (progress != nullptr) return progress->*kept;
  Result<Parsed> parsed = Parsed::parse(c.args.subspan(2));
  if (!parsed.ok()) {
    c.fail(parsed.status().message());
    return nullptr;
  }
  prepare(parsed.value());
  return std::make_shared<Parsed>(std::move(parsed.value()));
}

void reply_node_part(CommandContext& c, const IndexCall& call, search::NodePart part) {
  for (const Shard* shard : call.shards()) part.shards.push_back(shard->id());
  reply_index_part(c, part.encode());
}

void run_on_index(CommandContext& c, int64_t timeout_ms,
                  const std::function<void(IndexCall&)>& run) {
  IndexCall call(c, timeout_ms);
  if (!call.open([&c] { return no_such_index(c.args[1]); }, kReadsIndex)) return;
  try {
    run(call);
  } catch (const IndexCall::TimedOut&) {
    reply_timeout(c, call);
  }
}

void ft_search(CommandContext& c) {
  const auto request = parsed_once(c, &IndexProgress::request, [&c](search::Request& parsed) {
    for (search::Returned& field : parsed.returned) {
      field.booleans_as_digits = c.server.options().search_booleans_as_digits;
    }
    if (c.within == nullptr || !parsed.wish) return;
    parsed.bounds = search::PageBounds::decode(*parsed.wish).value_or(parsed.bounds);
  });
  if (request == nullptr) return;
  run_on_index(c, request->timeout_ms, [&](IndexCall& call) {
    call.progress().request = request;
    const std::optional<search::Results> results = search_steps(c, call, *request);
    if (!results) return;
    if (c.within == nullptr) return reply_search(c.reply, *request, *results);
    const std::string_view mark = results->is_by_text ? search::NodePart::kByText : "";
    reply_node_part(c, call, {{}, results->encode(), std::string(mark)});
  });
}

void ft_tagvals(CommandContext& c) {
  run_on_index(c, search::Request::kMaxTimeoutMs, [&c](IndexCall& call) {
    const search::Definition& index = *call.sources()[0].index->definition();
    const std::optional<size_t> field = index.find(c.args[2]);
    if (!field) return c.fail("No such field");
    if (index.fields[*field].type != search::Field::kTag) return c.fail("Not a tag field");
    if (!call.bring_up_to_date()) return;
    call.observe();
    std::set<std::string_view> tags;
    for (const search::Source& source : call.sources())
      search::collect_tags(source, *field, c.now_ms, &tags);
    c.reply.set(tags.size());
    for (const std::string_view tag : tags) c.reply.bulk(tag);
  });
}

// --- aggregations ---

// An aggregator shows a moment before the turn that replies. A new epoch may have taken back what
// was there then, so the aggregator begins again. False if the call is answered, or has paused.
bool begin_aggregator(CommandContext& c, IndexCall& call, const search::Aggregation& plan) {
  IndexProgress& progress = call.progress();
  std::vector<Epoch> epochs;
  for (const Shard* shard : call.shards()) epochs.push_back(shard->epoch());
  if (progress.epochs == epochs && progress.aggregator->scan().has_sources(call.sources())) {
    return true;
  }
  if (!call.catch_up()) return false;  // Rows can be amended only until a scan begins.
  auto room = std::make_unique<Charge>(
      c.origin.request.budget, c.executor.spare(),
      std::min(c.server.hooks().memory_for_one(), search::kMaxAggregationBytes));
  auto begun = search::Aggregator::begin(plan, call.sources(), c.within != nullptr,
                                         c.random().next(), std::move(room));
  if (!begun.ok()) {
    c.fail(begun.status().message());
    return false;
  }
  progress.aggregator = {begun.value().release(), StepwiseDeleter{&c.server.reactor()}};
  progress.epochs = std::move(epochs);
  return true;
}

void aggregate_steps(CommandContext& c, IndexCall& call, const search::Aggregation& plan) {
  if (!begin_aggregator(c, call, plan) || !call.bring_up_to_date()) return;
  search::Aggregator& aggregator = *call.progress().aggregator;
  const std::function<void()> check = [&call] { call.check_time(); };
  while (true) {
    if (!read_unread(c, call, aggregator, [&aggregator] { aggregator.read_next(); })) return;
    if (!aggregator.step(mutant(Mutant::kShowExpired) ? 0 : c.now_ms, check)) break;
    if (call.pauses()) return;
  }
  call.observe();
  if (c.within != nullptr) return reply_node_part(c, call, aggregator.node_part());
  search::Table table = aggregator.table();
  if (plan.cursor) return begin_cursor(c, 0, *plan.cursor, std::move(table));
  reply_rows(c.reply, table.rows, table.size, table.total);
}

void ft_aggregate(CommandContext& c) {
  if (c.argc() > 3 && c.args[3] == kKeepOption) return keep_rows_of_gateway(c);
  const auto plan = parsed_once(c, &IndexProgress::plan, [&c](search::Aggregation& parsed) {
    if (c.within == nullptr || !parsed.request.wish) return;
    parsed.narrow(search::RowsWish::decode(*parsed.request.wish).value_or(search::RowsWish()));
  });
  if (plan == nullptr) return;
  if (plan->cursor && c.stands_in()) throw AskPrimary{};  // FT.CURSOR goes there.
  run_on_index(c, plan->request.timeout_ms, [&](IndexCall& call) {
    call.progress().plan = plan;
    aggregate_steps(c, call, *plan);
  });
}

constexpr CommandRows kSearchRows{"search", kCatSearch};
constexpr std::string_view kQueryCost = "O(N) where N is the number of matches";
constexpr std::string_view kCreateSyntax =
    "index [ON <HASH | JSON>] [PREFIX count prefix [prefix ...]] [LANGUAGE language] [SCORE score] "
    "[STOPWORDS count [word [word ...]]] SCHEMA field [field ...]";

constexpr CommandSpec kCursorSubcommands[] = {
    kSearchRows.row("del", 4, kReadonly, {}, ft_cursor_del, "1.1.0", "O(1)",
                    "Deletes a cursor of an aggregation.", "index cursor-id"),
    kSearchRows.help("1.1.0"),
    kSearchRows.row("read", -4, kReadonly, {}, ft_cursor_read, "1.1.0",
                    "O(N) where N is the number of rows that are returned",
                    "Returns the next rows of an aggregation.", "index cursor-id [COUNT count]"),
};

constexpr CommandSpec kSearchCommands[] = {
    kSearchRows.row("ft._aliasaddifnx", 3, kWrite | kDenyOom, {}, ft_aliasaddifnx, "2.0.0", "O(1)",
                    "Gives an index another name, unless that is taken. Replicas are sent this.",
                    "alias index"),
    kSearchRows.row("ft._aliasdelifx", 2, kWrite, {}, ft_aliasdelifx, "2.0.0", "O(1)",
                    "Deletes an alias if there is one of that name. Replicas are sent this.",
                    "alias"),
    kSearchRows.row("ft._alterifnx", -6, kWrite | kDenyOom, {}, ft_alterifnx, "2.0.0",
                    "O(1); the keys are indexed again in the background",
                    "Adds fields to an index, unless it has one of them. Replicas are sent this.",
                    "index SCHEMA ADD field [field ...]"),
    kSearchRows.row("ft._createifnx", -5, kWrite | kDenyOom, {}, ft_createifnx, "2.0.0", "O(1)",
                    "Makes an index unless there is one of that name. Replicas are sent this.",
                    kCreateSyntax),
    kSearchRows.in(kCatSearch | kCatDangerous)
        .row("ft._dropindexifx", -2, kWrite, {}, ft_dropindexifx, "2.0.0", "O(1)",
             "Drops an index if there is one of that name. Replicas are sent this.", "index"),
    kSearchRows.row("ft._list", 1, kReadonly, {}, ft_list, "2.0.0",
                    "O(N) where N is the number of indexes", "Returns the names of all indexes."),
    kSearchRows.row("ft.aggregate", -3, kReadonly, {}, ft_aggregate, "1.1.0", kQueryCost,
                    "Groups, computes and sorts the matches of a query.",
                    "index query [step [step ...]]"),
    kSearchRows.row("ft.aliasadd", 3, kWrite | kDenyOom, {}, ft_aliasadd, "1.0.0", "O(1)",
                    "Gives an index another name.", "alias index"),
    kSearchRows.row("ft.aliasdel", 2, kWrite, {}, ft_aliasdel, "1.0.0", "O(1)",
                    "Deletes an alias of an index.", "alias"),
    kSearchRows.row("ft.aliasupdate", 3, kWrite | kDenyOom, {}, ft_aliasupdate, "1.0.0", "O(1)",
                    "Gives an index another name, which may have been that of another index.",
                    "alias index"),
    kSearchRows.row("ft.alter", -6, kWrite | kDenyOom, {}, ft_alter, "1.0.0",
                    "O(1); the keys are indexed again in the background",
                    "Adds fields to an index.", "index SCHEMA ADD field [field ...]"),
    kSearchRows.row("ft.create", -5, kWrite | kDenyOom, {}, ft_create, "1.0.0",
                    "O(1); the keys are indexed in the background",
                    "Makes an index of hashes or JSON documents.", kCreateSyntax),
    kSearchRows.container("ft.cursor", kCursorSubcommands, "1.1.0",
                          "A container for commands on the cursors of aggregations."),
    kSearchRows.in(kCatSearch | kCatDangerous)
        .row("ft.dropindex", -2, kWrite, {}, ft_dropindex, "2.0.0",
             "O(1), or with DD O(N) where N is the number of keys",
             "Drops an index, and with DD deletes its keys.", "index [DD]"),
    kSearchRows.row("ft.info", 2, kReadonly, {}, ft_info, "1.0.0", "O(1)",
                    "Returns the definition and the figures of an index.", "index"),
    kSearchRows.row(
        "ft.search", -3, kReadonly, {}, ft_search, "1.0.0", kQueryCost,
        "Returns the keys of an index that match a query.",
        "index query [NOCONTENT] [VERBATIM] [NOSTOPWORDS] [WITHSCORES] [WITHSORTKEYS] "
        "[INFIELDS count field [field ...]] [RETURN count field [field ...]] "
        "[SORTBY field [ASC | DESC]] [LIMIT offset count] "
        "[PARAMS count name value [name value ...]] [TIMEOUT timeout] [DIALECT dialect]"),
    kSearchRows.row("ft.tagvals", 3, kReadonly, {}, ft_tagvals, "1.0.0",
                    "O(N) where N is the number of tags", "Returns the different tags of a field.",
                    "index field"),
};

}  // namespace

std::span<const CommandSpec> search_commands() { return kSearchCommands; }

}  // namespace holdfast
