// The replies of the FT commands, as a server or a gateway writes them once it has heard from all
// shards. Each has Redis's form for RESP2 and for RESP3.
#pragma once

#include <string>
#include <string_view>

#include "base/clock.h"
#include "resp/protocol/reply_writer.h"
#include "search/aggregation.h"
#include "search/request.h"
#include "search/results.h"

namespace holdfast {

// Applications compare these texts, which is why they differ and lack "ERR".
inline constexpr std::string_view kIndexExists = "Index already exists";
inline constexpr std::string_view kNoIndexToDrop = "Unknown Index name";
inline constexpr std::string_view kNoIndexToShow = "Unknown index name";

inline constexpr std::string_view kIndexesDiffer =
    "ERR the shards have different definitions of this index: drop it and create it again";

// The hits of these two are those of the page.
void reply_search(ReplyWriter& reply, const search::Request& request,
                  const search::Results& results);
void reply_aggregation(ReplyWriter& reply, const search::Aggregation& aggregation,
                       search::Results results, Clock& clock);
void reply_index_info(ReplyWriter& reply, std::string_view name, const search::IndexFacts& facts);

// Whether the request may have that many matches. Otherwise the error is replied.
bool accepts_matches(ReplyWriter& reply, const search::Request& request, uint64_t matches);

}  // namespace holdfast
