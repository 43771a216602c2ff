// libFuzzer target: files in the form of Redis's configuration. Any bytes: options or errors, never
// a crash or a hang. Options that can be written as such a file must read back as the same.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "base/text/plain_text.h"
#include "node/config/config.h"
#include "options/option_table.h"
#include "resp/command_table.h"

namespace {

void must(bool holds) {
  if (!holds) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const std::string text = "maxclients 1\n" + holdfast::plain_text(bytes);
  if (holdfast::lower_case(text).find("include") != std::string::npos) return 0;  // other files
  const auto config = holdfast::load_config_text(text, "redis.conf", {});
  if (!config.ok()) {
    must(!config.status().message().empty());
    return 0;
  }
  const holdfast::Options& options = config.value().options;
  const auto own = holdfast::rewritten_config("maxclients 1\n", options);
  must(own.ok());
  const auto again = holdfast::read_config_values(own.value(), "own.conf");
  must(again.ok() && again.value().options.users == options.users);
  for (const holdfast::OptionSpec& option : holdfast::option_table()) {
    must(option.get(again.value().options) == option.get(options));
  }
  return 0;
}
