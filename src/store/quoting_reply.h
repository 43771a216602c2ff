// QuotingReply: a stored reply in which large values are replaced by *quotes*, which name the key
// that has them. store/effects/quotes.h makes such replies, and keeps their quotes true.
//
// Bytes: docs/internals/ONDISK.md, "Replies that quote"; pinned by tests/unit/store/quotes_test.cc.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace holdfast {

struct Quote {
  DbId db = 0;  // physical
  std::string_view key;
  std::optional<std::string_view> field = {};  // of a hash; a string has none
};

struct QuotingReply {
  struct Piece {
    std::string_view text;  // The quoted value follows this.
    Quote quote;
  };

  // The size and the digest are those of the reply as it was sent.
  uint64_t size = 0;
  uint64_t digest = 0;
  std::vector<Piece> pieces;  // at least one
  std::string_view rest;

  std::string encode() const;
  // Returns nothing if the bytes are no such reply. The views live as long as the bytes.
  static std::optional<QuotingReply> decode(std::string_view bytes);
};

}  // namespace holdfast
