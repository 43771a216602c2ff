// The two files that say whose a store is and how far it was committed.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <string>
#include <vector>

#include "base/crc32c.h"
#include "base/sha.h"
#include "node/belonging/kept_commits.h"
#include "node/belonging/label.h"

namespace holdfast::belonging_test {
namespace {

using enum Label::Role;

constexpr Label kExample{0xc0ffee, kMember, 12};

std::string sealed(std::string_view lines) {
  return fmt::format("{}checksum {:08x}\n", lines, crc32c(lines.data(), lines.size()));
}

// Returns every truncation of the bytes, and the bytes with each single bit flipped.
std::vector<std::string> damaged(const std::string& bytes) {
  std::vector<std::string> all;
  for (size_t at = 0; at < bytes.size(); ++at) {
    all.push_back(bytes.substr(0, at));
    for (int bit = 0; bit < 8; ++bit) {
      all.emplace_back(bytes)[at] = static_cast<char>(bytes[at] ^ (1 << bit));
    }
  }
  return all;
}

}  // namespace

TEST_CASE("label: its bytes") {
  CHECK(kExample.encode() ==
        sealed("version 1\nidentity 0000000000c0ffee\nrole member\nnode 12\nclone 0\n"));
  CHECK(kExample.text() == "node 12 of group 0000000000c0ffee");
  for (const Label::Role role : {kSingle, kMember, kStorage, kCoordinator}) {
    const Label label{UINT64_MAX, role, 19, 0xabc};
    CHECK(Label::decode(label.encode()).value() == label);
  }
}

TEST_CASE("label: damage is told from the work of a newer release") {
  for (const std::string& bytes : damaged(kExample.encode())) {
    CHECK(Label::decode(bytes).status().code() == Code::kCorrupt);
  }
  CHECK(Label::decode(sealed("version 1\nanything\n")).status().code() == Code::kCorrupt);
  CHECK(Label::decode(sealed("version 2\nanything\n")).status().code() == Code::kInvalid);
}

TEST_CASE("label: which settings it fits (L1)") {
  CHECK(fits({}, kExample));
  CHECK(fits(kExample, kExample));
  CHECK(fits(kExample, {0, kMember, 12}));
  CHECK_FALSE(fits(kExample, {0, kMember, 13}));
  CHECK_FALSE(fits(kExample, {0, kStorage, 12}));
  CHECK_FALSE(fits(kExample, {0, kSingle}));
  CHECK_FALSE(fits(kExample, {77, kMember, 12}));

  const Label single{77};
  CHECK(fits(single, {0, kSingle}));
  CHECK(fits(single, {0, kMember, 3}));
  CHECK(fits(single, {0, kStorage, 11}));
  CHECK_FALSE(fits(single, {0, kCoordinator, 1}));
  CHECK_FALSE(fits(single, kExample));

  const Identity rescued = after_rescue(kExample.identity);
  CHECK(fits({rescued}, kExample));
  CHECK_FALSE(fits(kExample, {rescued, kMember, 12}));
}

TEST_CASE("label: the disks of a clone agree on a new identity") {
  const Label clone = kExample.cloned("staging");
  CHECK_FALSE(fits(clone, kExample));
  CHECK(fits(clone, {0, kMember, 12}));
  CHECK(clone.cloned("staging") == clone);
  CHECK(Label{kExample.identity, kMember, 13}.cloned("staging").identity == clone.identity);
  CHECK(are_strangers(kExample.cloned("test").identity, clone.identity));
  CHECK(are_strangers(Label{77, kMember, 12}.cloned("staging").identity, clone.identity));
}

TEST_CASE("label: founders arrive at one identity in any order") {
  const auto of = [](const std::vector<Member>& founders) { return identity_of(founders); };
  CHECK(of({{1, 51}, {2, 52}}) == of({{2, 52}, {1, 51}}));
  CHECK(are_strangers(of({{1, 51}, {2, 52}}), of({{1, 51}, {2, 53}})));
}

TEST_CASE("kept commits: their bytes, and a damaged file says nothing") {
  KeptCommits::Positions positions{{1, {2, 300, 0xdeadbeef}}};
  const std::string one = KeptCommits::encode(positions);
  CHECK(to_hex({reinterpret_cast<const uint8_t*>(one.data()), one.size()}) ==
        "4846433142daa627080102ac02efbeadde");
  positions.insert({{0, {}}, {1, {3, 400, 7}}, {70'000, {UINT64_MAX, UINT64_MAX, 1}}});
  const std::string whole = KeptCommits::encode(positions);
  CHECK(KeptCommits::decode(whole + "the rest of its block") == positions);
  for (const std::string& bytes : damaged(whole)) CHECK(KeptCommits::decode(bytes).empty());
}

}  // namespace holdfast::belonging_test
