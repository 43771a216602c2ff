// Hashes and sets in pages hold the same as tables do, also while they are being cut.
#include "store/parts/paged_table.h"

#include <doctest/doctest.h>

#include <map>
#include <set>
#include <string>
#include <vector>

#include "store/collection.h"
#include "store/parts/part_records.h"
#include "tests/support/contents.h"

namespace holdfast::paged_table_test {
namespace {

// A table, and another with the same contents that has begun to be cut.
struct Twins {
  Twins(ObjectType its_type, uint64_t names) : type(its_type) {
    for (uint64_t n = 0; n < names; ++n) add(n, 10);
    for (uint64_t n = 0; n < names; n += 7) expire(n, 150 + n);
    paged = {Encoding::kPaged, new PagedTable(type, paged, limits)};
  }
  ~Twins() {
    destroy_collection(type, plain);
    destroy_collection(type, paged);
  }
  void apply(EffectType effect, const std::string& operands) {
    for (Collection* value : {&plain, &paged}) {
      Reader in(operands);
      collection_type(type).apply(effect, in, limits, value);
    }
  }
  void add(uint64_t name, size_t bytes, EffectType of_hash = EffectType::kHashSet) {
    std::string operands;
    put_bytes(operands, std::to_string(name));
    if (is_hash()) put_bytes(operands, std::string(bytes, 'v'));
    apply(is_hash() ? of_hash : EffectType::kSetAdd, operands);
  }
  void remove(uint64_t name) {
    std::string operands;
    put_bytes(operands, std::to_string(name));
    apply(is_hash() ? EffectType::kHashDelete : EffectType::kSetRemove, operands);
  }
  void expire(uint64_t name, uint64_t at_ms) {
    std::string operands;
    put_varint(operands, at_ms);
    put_bytes(operands, std::to_string(name));
    if (is_hash()) apply(EffectType::kHashExpire, operands);
  }
  bool is_hash() const { return type == ObjectType::kHash; }
  PagedTable& table() const { return *paged_table(paged); }
  bool same() const {
    return contents_detail::collection_text(type, plain) ==
           contents_detail::collection_text(type, paged);
  }

  const ObjectType type;
  const CollectionLimits limits = {.hash_max_listpack_entries = 0,
                                   .set_max_intset_entries = 0,
                                   .set_max_listpack_entries = 0,
                                   .part_bytes = 1024,
                                   .hash_seed = 7};
  Collection plain = collection_type(type).create(), paged = collection_type(type).create();
};

constexpr ObjectType kTypes[] = {ObjectType::kHash, ObjectType::kSet};

}  // namespace

TEST_CASE("paged table: random effects give what they give in a table") {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    const uint64_t names = 2 + random.below(600);
    Twins twins(kTypes[seed % 2], names);
    for (int step = 0; step < 1500; ++step) {
      const uint64_t name = random.below(names + 50), what = random.below(10);
      const uint64_t removals = step / 500 == 1 ? 9 : 2;  // It shrinks, and grows again.
      if (what < removals) {
        twins.remove(name);
      } else if (what < 8) {
        twins.add(name, random.below(random.one_in(30) ? 2000 : 40),
                  what % 2 == 0 ? EffectType::kHashSet : EffectType::kHashUpdate);
      } else {
        twins.expire(name, random.below(4) * 100);
      }
      if (seed % 3 != 0 && random.one_in(20)) twins.table().cut_some(1);
      REQUIRE(twins.table().size() == collection_type(twins.type).size(twins.plain));
      const std::string asked = std::to_string(random.below(names));
      if (!twins.is_hash()) {
        REQUIRE(set_contains(twins.paged, asked) == set_contains(twins.plain, asked));
        continue;
      }
      REQUIRE(hash_expiry(twins.paged, asked) == hash_expiry(twins.plain, asked));
      REQUIRE(hash_next_expiry_ms(twins.paged) == hash_next_expiry_ms(twins.plain));
      REQUIRE(hash_count_due(twins.paged, 200) == hash_count_due(twins.plain, 200));
    }
    CHECK(twins.same());
    const Hold hold(twins.table().pages());
    for (const Part* page = hold.first(); page != nullptr; page = hold.next(*page)) {
      CHECK(is_sound(twins.type, *page, page->bytes()));
      CHECK((page->size <= 1024 * 2 / 7 || page->count == 1));
    }
  }
}

TEST_CASE("paged table: an effect with many names, some twice, gives what it gives in a table") {
  using enum EffectType;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    Twins twins(kTypes[seed % 2], 300);
    const auto effects = twins.is_hash()
                             ? std::vector{kHashSet, kHashUpdate, kHashExpire, kHashDelete}
                             : std::vector{kSetAdd, kSetRemove};
    for (int step = 0; step < 40; ++step) {
      const EffectType effect = effects[random.below(effects.size())];
      std::string operands;
      for (uint64_t left = 1 + random.below(300); left > 0; --left) {
        if (effect == kHashExpire) put_varint(operands, random.below(4) * 100);
        put_bytes(operands, std::to_string(random.below(600)));
        if (effect == kHashSet || effect == kHashUpdate) put_bytes(operands, std::to_string(left));
      }
      twins.apply(effect, operands);
      REQUIRE(twins.table().size() == collection_type(twins.type).size(twins.plain));
    }
    CHECK(twins.same());
  }
}

TEST_CASE("paged table: pages are joined when most names are gone") {
  Twins twins(ObjectType::kSet, 5000);
  twins.table().cut_some(UINT64_MAX);
  const uint64_t before = twins.table().pages().count();
  for (uint64_t name = 0; name < 4500; ++name) twins.remove(name);
  CHECK(twins.table().pages().count() < before / 2);
  CHECK(twins.same());
}

TEST_CASE("paged table: a scan that began in the table misses no name that stays") {
  for (const uint64_t count : {1U, 10U, 300U}) {
    Twins twins(ObjectType::kSet, 2000);
    std::set<std::string> seen;
    uint64_t position = 0, changed = 0;
    for (int i = 0; i < 50; ++i) {
      position = set_table(twins.plain)->table().scan(position, [&seen](const SetEntry* entry) {
        seen.emplace(entry->member());
      });
    }
    while (position != 0) {
      uint64_t found = 0;
      position = twins.table().scan(static_cast<uint32_t>(position), count, [&](const auto& entry) {
        CHECK(seen.emplace(entry.member()).second);
        ++found;
      });
      CHECK(found <= count);
      twins.remove(1000 + changed);
      twins.add(5000 + changed++, 0);
    }
    for (int name = 0; name < 1000; ++name) REQUIRE(seen.contains(std::to_string(name)));
  }
}

TEST_CASE("paged table: each name is drawn equally often, however full its page is") {
  constexpr int kNames = 200, kEach = 200;
  Twins twins(ObjectType::kHash, kNames);
  for (uint64_t name = 0; name < 20; ++name) twins.add(name, 500);  // Each has a page to itself.
  SeededRandom random(1);
  std::map<std::string, int> drawn;
  for (int i = 0; i < kNames * kEach; ++i) ++drawn[std::string(twins.table().draw(random).field())];
  CHECK(drawn.size() == kNames);
  for (const auto& [name, times] : drawn) CHECK(std::abs(times - kEach) < kEach / 3);
}

// Few positions make many ties, which real names almost never have.
TEST_CASE("excerpt: it implies the label and the bytes of a page through any changes") {
  using Entries = std::map<std::string, std::pair<std::string, int64_t>>;
  const auto name_of = [](const std::string& text) {
    return PageName{static_cast<uint32_t>(std::stoul(text) % 12), text};
  };
  const auto entries_of = [](const TablePage& page) {
    Entries all;
    for (uint32_t i = 0; i < page.count(); ++i) {
      const PageEntry entry = page.entry(i);
      all[std::string(entry.field())] = {std::string(entry.value()), entry.expire_at_ms()};
    }
    return all;
  };
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    PageMaker made(0);
    for (uint32_t position = 0; position < 12; ++position) {
      for (uint32_t n = position; n < 48; n += 12) {
        const auto at_ms = static_cast<int64_t>(random.below(2) * random.below(99));
        if (n == 0 || random.one_in(2)) made.add(position, {std::to_string(n), "base", at_ms});
      }
    }
    const TablePage base = made.page();
    Entries model = entries_of(base);
    Excerpt excerpt;
    PartLabel label;
    label.to = 11;
    std::string bytes;
    for (int step = 0; step < 40 && !model.empty(); ++step) {
      const std::string text = std::to_string(random.below(48));
      const PageName name = name_of(text);
      if (name.position < label.from || name.position > label.to) continue;
      excerpt.add(bytes.empty() ? base : TablePage(label, bytes), {&name, 1});
      REQUIRE(excerpt.find(name).has_value() == model.contains(text));
      if (const uint64_t what = random.below(4); what == 0) {
        excerpt.put(name, std::nullopt);
        model.erase(text);
      } else if (what == 1) {
        model[text] = {std::string(random.below(200), 'v'), random.below(3) * 40};
        excerpt.put(name, PageEntry(text, model[text].first, model[text].second));
      }
      if (random.one_in(3)) excerpt.trim({});
      uint32_t border = 0;
      if (auto upper = random.one_in(15) ? excerpt.split(&border) : std::nullopt) {
        const bool goes_up = random.one_in(2);
        if (goes_up) excerpt = *upper;
        (goes_up ? label.from : label.to) = goes_up ? border : border - 1;
        std::erase_if(model, [&](const auto& each) {
          return (name_of(each.first).position >= border) != goes_up;
        });
      }
      label = excerpt.applied_to(label);
      REQUIRE(label.count == model.size());
      if (model.empty()) break;
      bytes = excerpt.rebuild(label, base);
      REQUIRE((entries_of(TablePage(label, bytes)) == model));
    }
  }
}

TEST_CASE("paged table: the records of a page and of a head have these bytes") {
  PageMaker made(0);
  made.add(0x10, {"a", "1", 0});
  made.add(0x20, {"b", "22", 5});
  Parts parts;
  Part& page = *parts.insert(made.page().make_part(0, 2), nullptr);
  page.number = 9;
  page.to = 0x7f;
  std::string image;
  encode_part(ObjectType::kHash, page, page.bytes(), &image);
  using namespace std::string_literals;
  CHECK(image ==
        "\4\x84\x09\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\x7f\0\0\0\5"
        "\x10\0\0\0\3\0\0\0\x20\0\0\0\x0f\0\0\0\2a1\3\5\0\0\0\0\0\0\0b22"s);
  PartNumbers numbers;
  numbers.add(9);
  image.clear();
  encode_head({ObjectType::kHash, 7, 0, 2, "seedseed", false, true}, numbers, &image);
  CHECK(image == "\4\4\7\0\0\0\0\0\0\0\0\2\1\x09\1seedseed"s);
}

TEST_CASE("paged table: names have these positions, which stored pages rely on") {
  Twins twins(ObjectType::kSet, 2);
  twins.table().cut_some(UINT64_MAX);
  const Hold hold(twins.table().pages());
  const TablePage page(*hold.first(), hold.first()->bytes());
  CHECK(page.position(0) == 0x3d4bf634);
  CHECK(page.position(1) == 0x7721890e);
}

}  // namespace holdfast::paged_table_test
