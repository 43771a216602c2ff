// See sha.h.
#include "base/sha.h"

#include <openssl/crypto.h>

#include <cstring>

namespace holdfast {

// OpenSSL 3 prefers its EVP functions, but they allocate for each digest and need the library's
// global state, which is freed at exit while other threads may still sign frames.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

Sha1 sha1(std::string_view message) {
  SHA_CTX state;
  Sha1 digest;
  SHA1_Init(&state);
  SHA1_Update(&state, message.data(), message.size());
  SHA1_Final(digest.data(), &state);
  return digest;
}

Sha256Stream::Sha256Stream() { SHA256_Init(&state_); }

void Sha256Stream::update(std::string_view bytes) {
  SHA256_Update(&state_, bytes.data(), bytes.size());
}

Sha256 Sha256Stream::finish() {
  Sha256 digest;
  SHA256_Final(digest.data(), &state_);
  return digest;
}

#pragma GCC diagnostic pop

Sha256 sha256(std::string_view message) {
  Sha256Stream stream;
  stream.update(message);
  return stream.finish();
}

HmacSha256::HmacSha256(std::string_view key) {
  uint8_t block[SHA256_CBLOCK] = {};
  if (key.size() > SHA256_CBLOCK) {
    const Sha256 shorter = sha256(key);
    std::memcpy(block, shorter.data(), shorter.size());
  } else if (!key.empty()) {
    std::memcpy(block, key.data(), key.size());
  }
  const std::string_view view(reinterpret_cast<const char*>(block), SHA256_CBLOCK);
  for (uint8_t& byte : block) byte ^= 0x36;
  inner_.update(view);
  for (uint8_t& byte : block) byte ^= 0x36 ^ 0x5c;
  outer_.update(view);
}

Sha256 HmacSha256::of(std::initializer_list<std::string_view> parts) const {
  Sha256Stream inner = inner_;
  for (const std::string_view part : parts) inner.update(part);
  const Sha256 digest = inner.finish();
  Sha256Stream outer = outer_;
  outer.update({reinterpret_cast<const char*>(digest.data()), digest.size()});
  return outer.finish();
}

bool equal_in_constant_time(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string to_hex(std::span<const uint8_t> bytes) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string text;
  text.reserve(bytes.size() * 2);
  for (const uint8_t byte : bytes) {
    text.push_back(kDigits[byte >> 4]);
    text.push_back(kDigits[byte & 15]);
  }
  return text;
}

}  // namespace holdfast
