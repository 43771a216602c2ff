// libFuzzer target: a path, and after the first line a document. The place of each match leads to
// that match, also when it is written as a path.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "json/parse.h"
#include "json/select.h"

using namespace holdfast;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const size_t line_end = input.find('\n');
  const Result<json::Path> path = json::Path::parse_of_command(input.substr(0, line_end));
  std::string text;
  if (!path.ok()) return 0;
  if (!json::parse(input.substr(line_end + 1), &text).ok())
    text = R"({"a":[1,{"b":"é"},[]],"b":2.5})";
  const json::Value root(text);
  int matches = 0;
  StepBudget budget;
  (void)json::select(
      path.value(), root, budget, [&](const json::Value& value, const json::Place& place) {
        if (++matches > 100) return;
        const Result<json::Path> again = json::Path::parse_of_command(json::path_of(place));
        if (!again.ok() || !again.value().is_singular() || !json::equal(*root.at(place), value))
          std::abort();
      });
  return 0;
}
