// Bytes in one part and in several, and the large blocks that they share.
#include "base/bytes.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>

#include "base/crc32c.h"
#include "base/input_buffer.h"
#include "base/large_block.h"
#include "base/random.h"

namespace holdfast::bytes_test {

namespace {

Bytes of(std::string text) { return std::make_shared<const std::string>(std::move(text)); }

}  // namespace

TEST_CASE("bytes: null is none") {
  const Bytes none;
  CHECK(none == nullptr);
  CHECK(!none);
  CHECK(none.size() == 0);
  CHECK(none.from(0).empty());
  CHECK(of("") != nullptr);
}

TEST_CASE("bytes: parts read as one text does") {
  const std::string text = "abcdefghij";
  const Bytes joined = Bytes::joined({of("abc"), of("d"), of("efghij")});
  CHECK(joined.in_parts());
  CHECK(joined.size() == text.size());
  CHECK(joined.from(1) == "bc");
  CHECK(joined.from(3) == "d");
  CHECK(joined.from(6) == "ghij");
  CHECK(joined.from(10).empty());
  for (const Bytes& bytes : {joined, of(text)}) {
    CHECK(*bytes.together() == text);
    for (size_t at = 0; at <= text.size(); ++at) {
      for (size_t size = 0; size <= text.size() - at; ++size) {
        const Bytes cut = bytes.cut(at, size);
        CHECK(cut.size() == size);
        CHECK(*cut.together() == text.substr(at, size));
        std::string out = "-";
        bytes.append_to(&out, at, size);
        CHECK(out == "-" + text.substr(at, size));
      }
    }
  }
  CHECK(!joined.cut(3, 1).in_parts());
  CHECK(joined.is(Bytes(joined)));
  CHECK(!joined.is(joined.together()));
}

TEST_CASE("large block: who is shown bytes of one keeps them, and what was kept stays") {
  const uint64_t before = LargeBlock::used_by_all();
  std::string text;
  for (size_t i = 0; i < LargeBlock::kLeast + 100; ++i) text.push_back(static_cast<char>(i * 7));
  Bytes kept;
  {
    InputBuffer input;
    for (size_t at = 0; at < text.size(); at += 100'000) {
      input.append(std::string_view(text).substr(at, 100'000), 64 << 20);
      input.sum(50, LargeBlock::kLeast);
    }
    CHECK(input.view() == text);
    const std::string_view value = input.view().substr(50, LargeBlock::kLeast);
    kept = LargeBlock::share(value);
    REQUIRE(kept);
    CHECK(kept->data() == value.data());
    CHECK(LargeBlock::share(value.substr(1)) == nullptr);  // not large
    const uint32_t crc = crc32c(value.data(), value.size());
    CHECK(LargeBlock::of(value)->crc_of(value) == crc);
    CHECK(LargeBlock::of(value)->crc_of(value.substr(9)) ==
          crc32c(value.data() + 9, value.size() - 9));
    input.drop_front(50 + LargeBlock::kLeast);
    CHECK(input.view() == text.substr(50 + LargeBlock::kLeast));
  }
  CHECK(*kept == text.substr(50, LargeBlock::kLeast));
  CHECK(LargeBlock::used_by_all() == before + 50 + LargeBlock::kLeast);
  CHECK(LargeBlock::share(text) == nullptr);  // elsewhere
  kept = nullptr;
  CHECK(LargeBlock::used_by_all() == before);
}

TEST_CASE("input buffer: takes bytes of any size, and gives them away whole" *
          doctest::test_suite("slow")) {
  SeededRandom random(3);
  for (const size_t size : {1, 5000, 300'000, 5'000'000, 20'000'000}) {
    InputBuffer input;
    std::string model;
    while (model.size() < size) {
      const std::string piece(1 + random.below(size / 3 + 1), static_cast<char>(random.below(256)));
      input.append(piece, random.one_in(2) ? 0 : 1 << 30);
      model += piece;
      if (random.one_in(8)) {
        const size_t cut = random.below(model.size());
        input.drop_front(cut);
        model.erase(0, cut);
      }
    }
    REQUIRE((input.view() == model));
    const Bytes taken = input.take();
    CHECK(input.empty());
    CHECK((*taken == model));
  }
}

}  // namespace holdfast::bytes_test
