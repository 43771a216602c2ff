// libFuzzer target: ACL files. Any bytes: users or errors, never a crash or a hang. What is saved
// of the users must read back as the same.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "resp/acl/acl.h"
#include "resp/command_table.h"
#include "server/all_commands.h"

namespace {

void must(bool holds) {
  if (!holds) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const holdfast::CommandTable& commands = holdfast::all_commands();
  const auto nobody_minds = [](holdfast::AclUser&) {};
  holdfast::Acl acl(commands);
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (!acl.load(text, "fuzz.acl", nobody_minds).empty()) return 0;
  const std::string saved = acl.file_text();
  must(acl.load(saved, "saved.acl", nobody_minds).empty() && acl.file_text() == saved);
  return 0;
}
