// See merger.h.
#include "search/aggregate/merger.h"

#include <utility>

namespace holdfast::search {

Merger::Merger(const Aggregation& plan, const Results& results, std::vector<std::string> parts,
               uint64_t seed, std::unique_ptr<Charge> room)
    : plan_(plan),
      parts_(std::move(parts)),
      room_(std::move(room)),
      pipeline_(plan, results.order.nearest, 0, seed, *room_) {
  std::vector<bool> untyped(plan.inputs.size());
  for (const std::string& part : parts_) {
    Reader in(part);
    in.varint();  // the number of rows that have arrived
    for (auto&& is_untyped : untyped) is_untyped = in.varint() == kUntypedInput || is_untyped;
  }
  pipeline_.set_untyped(untyped);
}

bool Merger::take_one() {
  if (parts_.empty()) {
    return pipeline_.advance() || pipeline_.write_next(&table_);
  } else if (!in_) {
    in_.emplace(parts_.back());
    pipeline_.arrived() += in_->varint();
    for (size_t i = 0; i < plan_.inputs.size(); ++i) in_->varint();
  } else if (in_->ok() && !in_->at_end()) {
    pipeline_.merge_next(*in_);
  } else {
    is_sound_ = in_->ok();
    in_.reset();
    parts_.pop_back();
  }
  return true;
}

bool Merger::step() {
  do {
    if (!is_sound_ || !take_one()) return false;
  } while (!pipeline_.ends_step());
  return true;
}

Result<Table> Merger::table() {
  if (!is_sound_) return Status::invalid("ERR a node's part of this aggregation cannot be read");
  return std::move(table_);
}

}  // namespace holdfast::search
