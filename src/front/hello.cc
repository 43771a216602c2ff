// See hello.h.
#include "front/hello.h"

#include <string>

#include "base/version.h"
#include "front/client_line.h"

namespace holdfast {

bool parse_hello(Caller& c, Hello* hello) {
  if (c.argc() == 1) return true;
  if (!c.integer(1, &hello->protocol, "ERR Protocol version is not an integer or out of range")) {
    return false;
  }
  if (hello->protocol < 2 || hello->protocol > 3) {
    c.fail(errors::kNoProto);
    return false;
  }
  for (size_t i = 2; i < c.argc(); ++i) {
    const size_t more = c.argc() - 1 - i;
    if (c.is(i, "AUTH") && more >= 2) {
      hello->user = c.args[i + 1];
      hello->password = c.args[i + 2];
      i += 2;
    } else if (c.is(i, "SETNAME") && more >= 1) {
      if (!is_client_text(c.args[i + 1])) {
        c.fail(kBadClientName);
        return false;
      }
      hello->name = c.args[++i];
    } else {
      c.fail("ERR Syntax error in HELLO option '" + std::string(c.args[i].substr(0, 128)) + "'");
      return false;
    }
  }
  return true;
}

void reply_greeting(Caller& c, std::string_view mode, std::string_view role) {
  c.reply.map(7);
  c.reply.bulk("server");
  c.reply.bulk("redis");
  c.reply.bulk("version");
  c.reply.bulk(kRedisVersion);
  c.reply.bulk("proto");
  c.reply.integer(c.reply.protocol());
  c.reply.bulk("id");
  c.reply.integer(static_cast<int64_t>(c.client.id()));
  c.reply.bulk("mode");
  c.reply.bulk(mode);
  c.reply.bulk("role");
  c.reply.bulk(role);
  c.reply.bulk("modules");
  c.reply.array(0);
}

}  // namespace holdfast
