// libFuzzer target: what `holdfast import` makes of any URL, and of any commands, events and index
// descriptions or values from a running source, and of any announcement at its target.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "cli/import/changes.h"
#include "cli/import/definitions.h"
#include "cli/import/first_writes.h"
#include "cli/import/source_nodes.h"
#include "cli/key_scan.h"
#include "cli/server_url.h"
#include "resp/protocol/parser.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

// Brackets make arrays, and commas separate their strings.
RespValue reply_of(std::string_view* text, int depth) {
  RespValue array{.type = '*', .text = {}, .elements = {}};
  while (!text->empty()) {
    const size_t end = std::min(text->find_first_of("[],"), text->size() - 1);
    const char mark = (*text)[end];
    if (end > 0) {
      array.elements.push_back({'$', std::string(text->substr(0, end)), 0, {}});
    }
    text->remove_prefix(end + 1);
    if (mark == ']') break;
    if (mark == '[' && depth < 8) array.elements.push_back(reply_of(text, depth + 1));
  }
  return array;
}

void read_changes(std::string_view input) {
  RequestParser parser;
  Backlog backlog;
  std::vector<std::string_view> words;
  int db = 0;
  for (size_t at = 0; parser.parse(input, &at, &words, {}) == RequestParser::Outcome::kCommand;) {
    const Change change = Change::of_command(words, &db);
    const std::vector<Backlog::Step> steps = Change::steps_of(words, at);
    if (!steps.empty() && change.keys.size() > steps.size()) std::abort();
    for (size_t i = 0; i < change.keys.size(); ++i) {
      i < steps.size() ? backlog.add(change.keys[i], steps[i], at, {})
                       : backlog.add(change.keys[i], {});
    }
    for (const DbKey& key : Change::of_event(words).keys) {
      backlog.forget(key);
      backlog.copied(key, {.first = at + 40, .last = at + 80});
    }
    words.clear();
  }
  backlog.take(SIZE_MAX, {});
  if (backlog.keys() != 0) std::abort();
}

void read_first_writes(std::string_view input) {
  FirstWrite::read_all(input);
  std::string dump(input);
  put_dump_footer(kRdbVersionWritten, &dump);
  const std::vector<std::string> command = {"RESTORE", "key", "0", dump};
  if (!FirstWrite::of(0, command).has_made(dump)) std::abort();
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string_view input(reinterpret_cast<const char*>(data), size);
  const auto url = holdfast::ServerUrl::parse(input);
  if (url.ok() && (url.value().address.host.empty() || url.value().address.port == 0)) std::abort();
  holdfast::keys_by_database(input);
  holdfast::writers_in_client_list(input);
  holdfast::read_changes(input);
  holdfast::read_first_writes(input);
  holdfast::index_arguments(holdfast::reply_of(&input, 0));
  return 0;
}
