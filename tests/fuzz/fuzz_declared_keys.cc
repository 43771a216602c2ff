// libFuzzer target: the text of a script. Nothing that follows a call with an undeclared key hides
// it.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "script/declared_keys.h"
#include "server/all_commands.h"

using namespace holdfast;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string script(reinterpret_cast<const char*>(data), size);
  (void)uses_only_declared_keys(script, all_commands());
  if (uses_only_declared_keys("redis.call('get', 'a') " + script, all_commands())) std::abort();
  return 0;
}
