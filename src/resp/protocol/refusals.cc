// See refusals.h.
#include "resp/protocol/refusals.h"

#include "base/text/parse_number.h"

namespace holdfast {

std::optional<Redirect> parse_redirect(std::string_view error) {
  if (!has_error_code(error, {"MOVED", "ASK"})) return std::nullopt;
  const auto take_word = [&error] {
    const std::string_view word = error.substr(0, error.find(' '));
    error.remove_prefix(std::min(word.size() + 1, error.size()));
    return word;
  };
  Redirect redirect{.asks = take_word() == "ASK"};
  if (parse_number(take_word(), &redirect.slot) != std::errc() || redirect.slot >= kSlotCount) {
    return std::nullopt;
  }
  const Result<Address> address = Address::parse(take_word());
  if (address.ok()) redirect.address = address.value();
  return redirect;
}

}  // namespace holdfast
