// Call: one command as its handler sees it: who asks, with which arguments, and where the reply
// goes. A handler that needs no more than that runs at servers and at gateways alike.
//
// Threads: the reactor's only. Arguments live until the handler returns.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "resp/command.h"
#include "resp/front_client.h"
#include "resp/protocol/errors.h"
#include "resp/protocol/reply_writer.h"

namespace holdfast {

class Call {
 public:
  Call(FrontClient& who, const Command& called, std::span<const std::string_view> arguments,
       ReplyWriter& reply_to, int64_t now)
      : client(who), command(called), args(arguments), reply(reply_to), now_ms(now) {}

  FrontClient& client;
  const Command& command;
  std::span<const std::string_view> args;  // args[0] is the command's name
  ReplyWriter& reply;
  const int64_t now_ms;  // wall clock, the same for the whole call

  size_t argc() const { return args.size(); }
  bool is(size_t i, std::string_view word) const;  // case-insensitive
  // Each replies with an error and returns false when the argument is wrong.
  bool integer(size_t i, int64_t* out, std::string_view error = errors::kNotInteger);
  bool integer_between(size_t i, int64_t least, int64_t most, int64_t* out);
  // The error is the same for what is no number and for one below `least`, which is not negative.
  bool number_from(size_t i, int64_t least, std::string_view error, uint64_t* out);
  bool real(size_t i, double* out, std::string_view error = errors::kNotFloat);
  // Replies kSyntax (or another error). For `return c.fail();`.
  void fail(std::string_view error = errors::kSyntax) { reply.error(error); }
};

}  // namespace holdfast
