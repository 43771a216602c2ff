// SHA-1 and SHA-256 (FIPS 180-4), HMAC-SHA256 (RFC 2104), by libcrypto. SHA-1 is here for what
// Redis defines by it (DEBUG DIGEST, names of scripts), never to protect anything.
#pragma once

#include <openssl/sha.h>

#include <array>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

namespace holdfast {

using Sha1 = std::array<uint8_t, 20>;
using Sha256 = std::array<uint8_t, 32>;

Sha1 sha1(std::string_view message);
Sha256 sha256(std::string_view message);

// A message that comes in parts. A copy goes on from where its original was.
class Sha256Stream {
 public:
  Sha256Stream();
  void update(std::string_view bytes);
  Sha256 finish();  // the stream is used up

 private:
  SHA256_CTX state_;
};

// Under one key, which is prepared once.
class HmacSha256 {
 public:
  explicit HmacSha256(std::string_view key);
  // Of the parts back to back.
  Sha256 of(std::initializer_list<std::string_view> parts) const;

 private:
  Sha256Stream inner_, outer_;
};

// For secrets: takes as long wherever the first difference is. Lengths are no secret.
bool equal_in_constant_time(std::string_view a, std::string_view b);

// Lower-case hexadecimal digits.
std::string to_hex(std::span<const uint8_t> bytes);

}  // namespace holdfast
