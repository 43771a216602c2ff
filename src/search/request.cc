// See request.h.
#include "search/request.h"

#include <algorithm>

namespace holdfast::search {
namespace {

FieldFilter take_filter(Arguments& in, size_t words) {
  FieldFilter filter{std::string(in.next()), {}};
  for (const std::string_view word : in.next(words)) filter.bounds.append(word).push_back(' ');
  return filter;
}

}  // namespace

bool Request::take_common_option(Arguments& in) {
  if (in.take("VERBATIM")) {
    options.verbatim = true;
  } else if (in.take("PARAMS")) {
    const Words pairs = in.counted();
    if (pairs.size() % 2 != 0) in.fail("ERR PARAMS needs a name and a value for each parameter");
    for (size_t i = 1; i < pairs.size(); i += 2)
      options.parameters[std::string(pairs[i - 1])] = pairs[i];
  } else if (in.take("DIALECT")) {
    const uint64_t dialect = in.count();
    if (dialect != 1 && dialect != 2) in.fail("ERR only DIALECT 1 and 2 are supported");
    options.dialect = static_cast<int>(dialect);
  } else if (in.take("TIMEOUT")) {
    const auto asked = static_cast<int64_t>(in.count());
    timeout_ms = asked == 0 ? kMaxTimeoutMs : std::min(asked, kMaxTimeoutMs);
  } else if (in.take("SCORER")) {
    has_other_scorer = !in.take_any({"BM25STD", "BM25"});
    const std::string_view other = has_other_scorer ? in.next() : std::string_view();
    if (other.starts_with(kWishPrefix)) wish = other.substr(kWishPrefix.size());
  } else if (in.take(kStatisticsOption)) {
    statistics = Statistics::decode(in.next());
    if (!statistics) in.fail("ERR syntax error");
  } else {
    return false;
  }
  return true;
}

void Request::take_returned(Arguments& outer) {
  constexpr size_t kMaxReturned = 1024;
  Arguments in(outer.counted());
  while (!in.at_end()) {
    std::string_view field = in.next();
    if (field.starts_with('@')) field.remove_prefix(1);
    returned.push_back({std::string(field), std::string(in.take("AS") ? in.next() : field)});
  }
  if (returned.size() > kMaxReturned) in.fail("ERR at most 1024 fields can be returned or loaded");
  if (!in.status().ok()) outer.fail(in.status().message());
}

Result<Request> Request::parse(Words words) {
  Request request;
  Arguments in(words);
  request.query = in.next();
  while (!in.at_end()) {
    if (in.take("NOCONTENT")) {
      request.no_content = true;
    } else if (in.take("WITHSCORES")) {
      request.with_scores = true;
    } else if (in.take("WITHSORTKEYS")) {
      request.with_sort_keys = true;
    } else if (in.take("NOSTOPWORDS")) {
      request.options.no_stop_words = true;
    } else if (in.take("INFIELDS")) {
      for (const std::string_view field : in.counted()) request.options.in_fields.emplace(field);
    } else if (in.take("FILTER")) {
      request.options.filters.push_back(take_filter(in, 2));
    } else if (in.take("GEOFILTER")) {
      request.options.filters.push_back(take_filter(in, 4));
    } else if (in.take("RETURN")) {
      request.take_returned(in);
      request.whole_content = request.with_distance = false;
      request.no_content = request.no_content || request.returned.empty();
    } else if (in.take("SORTBY")) {
      const std::string_view field = in.next();
      request.sort_by = field.substr(field.starts_with('@') ? 1 : 0);
      request.descending = !in.take("ASC") && in.take("DESC");
    } else if (in.take("LIMIT")) {
      request.offset = in.count();
      request.count = in.count();
    } else if (!in.take("WITHCOUNT") && !request.take_common_option(in)) {
      in.refuse_next({"HIGHLIGHT", "SUMMARIZE", "INKEYS", "SLOP", "INORDER", "LANGUAGE", "EXPANDER",
                      "EXPLAINSCORE", "PAYLOAD", "WITHPAYLOADS"});
    }
  }
  if (request.has_other_scorer) in.fail(std::string(kOtherScorer));
  if (!in.status().ok()) return in.status();
  return request;
}

}  // namespace holdfast::search
