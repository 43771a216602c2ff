// Replies that quote: their bytes (pinned; docs/internals/ONDISK.md shows the same example), and
// their place among the outcomes.
#include <doctest/doctest.h>

#include <string>

#include "replica/checkpoint.h"
#include "store/effects/quotes.h"

namespace holdfast::quotes_test {

namespace {

const WriteTag kWrite{77, 1, 1, 1, 7};

std::string example() {
  return QuotingReply{2009, 0x0102030405060708, {{"$2000\r\n", {0, "k"}}}, "\r\n"}.encode();
}

}  // namespace

TEST_CASE("quotes: golden bytes") {
  const std::string bytes = example();
  CHECK(bytes ==
        std::string("\xd9\x0f\x08\x07\x06\x05\x04\x03\x02\x01\x01\x07$2000\r\n\0\x01k\0\r\n", 25));
  CHECK(QuotingReply::decode(bytes).value().encode() == bytes);
  for (size_t size = 0; size < 23; ++size) {
    CHECK(!QuotingReply::decode(std::string_view(bytes).substr(0, size)));
  }
  Remembered back;
  CHECK(Remembered::decode(Remembered{kWrite, true, bytes, true}.encode(), &back));
  CHECK(back.quotes);
  CHECK(!Remembered::decode(Remembered{kWrite, true, "+OK\r\n", true}.encode(), &back));
  CHECK(!Remembered::decode(Remembered{{77, 1, 1, 1}, true, bytes, true}.encode(), &back));
}

TEST_CASE("quotes: a checkpoint keeps which values are quoted") {
  const std::string bytes = example();
  Keyspace keyspace(1), loaded(2);
  keyspace.catalog().remember({kWrite, true, bytes, true}, 1);
  const std::string state = encode_checkpoint_state({}, {}, keyspace);
  LogSummary log;
  Membership members;
  bool whole = false;
  REQUIRE(load_checkpoint_state(state, &log, &members, loaded, &whole).ok());
  CHECK(loaded.catalog().outcomes().quoting(Outcomes::quoted_id(0, "k")).size() == 1);
}

TEST_CASE("quotes: a reply counts with its whole size, and a replay leaves it spelled out (O7)") {
  const std::string bytes = example(), whole(2009, 'x');
  const Remembered quoting{kWrite, true, bytes, true}, amendment{kWrite, true, whole, false, true};
  Outcomes outcomes;
  outcomes.note(amendment, 1);
  CHECK(outcomes.clients() == 0);
  outcomes.note(quoting, 1);
  const size_t counted = outcomes.bytes();
  CHECK(counted > whole.size());
  CHECK(outcomes.memory() < whole.size());
  outcomes.note(amendment, 2);
  outcomes.note(quoting, 1);
  CHECK(outcomes.find(kWrite).reply == whole);
  CHECK(!outcomes.has_quotes());
  CHECK(outcomes.bytes() == counted);
  CHECK(outcomes.memory() > whole.size());
}

TEST_CASE("quotes: another value of the same size gives no reply (Q3)") {
  Keyspace keyspace(1);
  const std::string value(2000, 'x'), reply = "$2000\r\n" + value + "\r\n";
  QuotableKeys keys;
  keys.note(0, "k", *keyspace.put_string(0, keyspace.key("k"), value, 0, 1));
  CHECK(!keys.quote(reply, keyspace, slot_of("other")));
  const std::string quoting = keys.quote(reply, keyspace, slot_of("k")).value();
  CHECK(QuotedValues(keyspace).spell_out(quoting) == reply);
  keyspace.put_string(0, keyspace.key("k"), std::string(2000, 'y'), 0, 2);
  CHECK(!QuotedValues(keyspace).spell_out(quoting));
}

}  // namespace holdfast::quotes_test
