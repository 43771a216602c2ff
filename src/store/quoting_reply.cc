// See quoting_reply.h.
#include "store/quoting_reply.h"

#include "base/assert.h"
#include "base/codec.h"
#include "store/key.h"

namespace holdfast {

std::string QuotingReply::encode() const {
  HF_ASSERT(!pieces.empty());
  std::string bytes;
  put_varint(bytes, size);
  put_fixed(bytes, digest);
  put_varint(bytes, pieces.size());
  for (const auto& [text, quote] : pieces) {
    put_bytes(bytes, text);
    put_fixed<uint8_t>(bytes, quote.db);
    put_bytes(bytes, quote.key);
    put_fixed<uint8_t>(bytes, quote.field ? 1 : 0);
    if (quote.field) put_bytes(bytes, *quote.field);
  }
  return bytes.append(rest);
}

std::optional<QuotingReply> QuotingReply::decode(std::string_view bytes) {
  Reader in(bytes);
  QuotingReply reply;
  reply.size = in.varint();
  reply.digest = in.fixed<uint64_t>();
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    auto& [text, quote] = reply.pieces.emplace_back();
    text = in.sized_bytes();
    quote.db = in.fixed<uint8_t>();
    quote.key = in.sized_bytes();
    const auto has_field = in.fixed<uint8_t>();
    if (quote.db >= kDbCount || has_field > 1) return std::nullopt;
    if (has_field == 1) quote.field = in.sized_bytes();
  }
  reply.rest = in.bytes(in.left());
  if (!in.ok() || reply.pieces.empty() || reply.size <= bytes.size()) return std::nullopt;
  return reply;
}

}  // namespace holdfast
