// Facts: writes a reply that is a map of names and values, a pair at a time. The caller begins the
// map and says how many pairs follow.
#pragma once

#include <string>
#include <string_view>

#include "resp/protocol/reply_writer.h"

namespace holdfast {

struct Facts {
  ReplyWriter& reply;
  void number(std::string_view name, uint64_t value) const {
    reply.bulk(name);
    reply.integer(static_cast<int64_t>(value));
  }
  void text(std::string_view name, std::string_view value) const {
    reply.bulk(name);
    reply.bulk(value);
  }
};

// Writes such a map when the number of its pairs is not known in advance.
class CountedFacts {
 public:
  explicit CountedFacts(ReplyWriter& reply) : facts_{reply}, late_(reply.late()) {}
  void number(std::string_view name, uint64_t value) {
    ++pairs_;
    facts_.number(name, value);
  }
  void text(std::string_view name, std::string_view value) {
    ++pairs_;
    facts_.text(name, value);
  }
  void real(std::string_view name, double value) {
    this->name(name);
    facts_.reply.real(value);
  }
  // The caller writes the value.
  void name(std::string_view name) {
    ++pairs_;
    facts_.reply.bulk(name);
  }
  // Call once, after the last pair.
  void end() { facts_.reply.map_was(late_, pairs_); }

 private:
  const Facts facts_;
  const ReplyWriter::Late late_;
  uint64_t pairs_ = 0;
};

}  // namespace holdfast
