// See introduction.h.
#include "server/gateways/introduction.h"

#include <fmt/format.h>

#include <sstream>

#include "base/sha.h"

namespace holdfast {

Introduction Introduction::of(const Options& options, Identity identity, bool labelled,
                              std::span<const std::string_view> words) {
  constexpr size_t kMaxNonceBytes = 64;
  // The processes of one server draw a secret that no other gateway can have.
  const bool has_secret = !options.cluster_secret.empty() && options.machine_processes == 1;
  Introduction own{identity, options.cluster_id, labelled, options.mode == Mode::kCoordinator,
                   has_secret};
  const std::string_view nonce = words[2].substr(0, kMaxNonceBytes);
  for (const std::string& secret : {options.cluster_secret, options.cluster_previous_secret}) {
    const std::string wanted = proof_of_gateway(secret, nonce);
    if (!secret.empty() &&
        (equal_in_constant_time(words[3], wanted) || equal_in_constant_time(words[4], wanted))) {
      own.proof = own.proof_of_node(secret, nonce);
    }
  }
  return own;
}

std::string Introduction::encode() const {
  return fmt::format("{:016x} {} {:d} {:d} {:d} {:d} {}", identity, cluster, labelled, coordinates,
                     has_secret, default_may_accept, proof.empty() ? "-" : proof);
}

// Later releases may add words.
std::optional<Introduction> Introduction::decode(std::string_view text) {
  Introduction node;
  std::istringstream words{std::string(text)};
  words >> std::hex >> node.identity >> std::dec >> node.cluster >> node.labelled >>
      node.coordinates >> node.has_secret >> node.default_may_accept >> node.proof;
  if (!words) return std::nullopt;
  if (node.proof == "-") node.proof.clear();
  return node;
}

std::string Introduction::proof_of_gateway(std::string_view secret, std::string_view nonce) {
  return secret.empty() ? "" : to_hex(HmacSha256(secret).of({"meet as gateway ", nonce}));
}

std::string Introduction::proof_of_node(std::string_view secret, std::string_view nonce) const {
  return to_hex(HmacSha256(secret).of({fmt::format("meet as node of {} ", identity), nonce}));
}

}  // namespace holdfast
