// See reducer.h.
#include "search/aggregate/reducer.h"

#include <algorithm>
#include <utility>

namespace holdfast::search {
namespace {

size_t bytes_of_counted(const Datum& value) {
  constexpr size_t kBytesOfNode = 48;
  return kBytesOfNode + bytes_of(value);
}

}  // namespace

size_t Tally::Pick::bytes() const {
  return bytes_of(by) + sizeof origin + origin.key.size() + bytes_of(value);
}

// The squares are joined as by Chan, Golub and LeVeque (1979), which keeps their precision.
void Tally::Numbers::add(const Numbers& other) {
  if (other.count == 0) return;
  const double difference = other.mean - mean, share = other.count / (count + other.count);
  squares += other.squares + difference * (difference * (count * share));
  mean += difference * share;
  count += other.count;
  sum += other.sum;
  least = std::fmin(least, other.least);
  most = std::fmax(most, other.most);
}

void Tally::count_value(const Datum& value, uint64_t times, Charge& room) {
  const auto [place, is_new] = counts_.try_emplace(value, 0);
  place->second += times;
  if (is_new) room.take(bytes_of_counted(value));
}

void Tally::offer(const Reducer& reducer, Pick pick, Charge& room) {
  const auto is_before = [&reducer](const Pick& a, const Pick& b) {
    const int order =
        (reducer.by_untyped ? compare_untyped : compare)(a.by, b.by, reducer.descending);
    return order != 0 ? order < 0 : a.origin < b.origin;
  };
  room.take(pick.bytes());
  picks_.push_back(std::move(pick));
  std::ranges::push_heap(picks_, is_before);
  if (picks_.size() <= reducer.picks) return;
  std::ranges::pop_heap(picks_, is_before);
  room.give_back(picks_.back().bytes());
  picks_.pop_back();
}

void Tally::add(const Reducer& reducer, const Values& row, double order, const KeyOf& key,
                Random& random, Charge& room) {
  if (reducer.kind == Reducer::kCount) {
    ++numbers_.count;
    return;
  }
  const Datum& value = row[reducer.slot];
  if (reducer.kind == Reducer::kFirst) {
    const Datum by = reducer.by ? row[*reducer.by] : Datum();
    return offer(reducer, {by, {order, std::string(key())}, value}, room);
  }
  if (is_nothing(value)) return;
  if (reducer.kind == Reducer::kSample) {
    // The values with the lowest random numbers are a fair sample, also among those of all nodes.
    return offer(reducer, {static_cast<double>(random.next()), {}, value}, room);
  }
  if (reducer.kind == Reducer::kCountDistinct || reducer.kind == Reducer::kList) {
    const Texts* list = std::get_if<Texts>(&value);
    if (list == nullptr) return count_value(value, 1, room);
    for (const std::string& text : *list) count_value(text, 1, room);
  } else if (const std::optional<double> x = number_of(value)) {
    numbers_.add({1, *x, *x, *x, *x, 0});
    if (reducer.kind == Reducer::kQuantile) count_value(as_datum(*x), 1, room);
  }
}

// The result if no value adds to it.
Datum Tally::figure(Reducer::Kind kind) const {
  switch (kind) {
    case Reducer::kCount:
      return as_datum(numbers_.count);
    case Reducer::kSum:
      return as_result(numbers_.sum);
    case Reducer::kMin:
      return as_datum(numbers_.least);
    case Reducer::kMax:
      return as_datum(numbers_.most);
    case Reducer::kAverage:
      return numbers_.count == 0 ? Datum() : as_result(numbers_.sum / numbers_.count);
    case Reducer::kDeviation:
      return as_result(numbers_.count > 1 ? std::sqrt(numbers_.squares / (numbers_.count - 1)) : 0);
    case Reducer::kCountDistinct:
      return 0.0;
    case Reducer::kList:
    case Reducer::kSample:
      return Texts();
    default:
      return {};
  }
}

// A quantile is the least value that at least its fraction of all values do not exceed.
size_t Tally::finish_next(const Reducer& reducer, Datum* result) {
  if (is_nothing(*result)) *result = figure(reducer.kind);
  if (is_empty()) return 0;
  Datum value;
  size_t bytes = 0;
  if (counts_.empty()) {
    bytes = picks_.back().bytes();
    value = std::move(picks_.back().value);
    picks_.pop_back();
  } else {
    auto least = counts_.extract(counts_.begin());
    bytes = bytes_of_counted(least.key());
    value = std::move(least.key());
    finished_ += least.mapped();
  }
  const bool is_quantile = reducer.kind == Reducer::kQuantile && is_nothing(*result) &&
                           static_cast<double>(finished_) / numbers_.count >= reducer.fraction;
  if (is_quantile || reducer.kind == Reducer::kFirst) {
    *result = std::move(value);
  } else if (reducer.kind == Reducer::kCountDistinct) {
    ++std::get<double>(*result);
  } else if (reducer.kind == Reducer::kList || reducer.kind == Reducer::kSample) {
    std::get<Texts>(*result).push_back(text_of(value));
  }
  return bytes;
}

// Each counted value follows its count, and each pick a 1. A 0 ends both lists.
size_t Tally::encode_some(std::string& out, size_t most_bytes) {
  const Numbers n = std::exchange(numbers_, {});
  for (const double x : {n.count, n.sum, n.least, n.most, n.mean, n.squares}) put_fixed(out, x);
  size_t bytes = 0;
  for (; !counts_.empty() && out.size() < most_bytes; counts_.erase(counts_.begin())) {
    const auto& [value, times] = *counts_.begin();
    put_varint(out, times);
    put_datum(out, value);
    bytes += bytes_of_counted(value);
  }
  put_varint(out, 0);
  for (; !picks_.empty() && out.size() < most_bytes; picks_.pop_back()) {
    const Pick& pick = picks_.back();
    put_varint(out, 1);
    put_datum(out, pick.by);
    put_datum(out, pick.origin.order);
    put_bytes(out, pick.origin.key);
    put_datum(out, pick.value);
    bytes += pick.bytes();
  }
  put_varint(out, 0);
  return bytes;
}

void Tally::merge(const Reducer& reducer, Reader& in, Charge& room) {
  Numbers n;
  for (double* x : {&n.count, &n.sum, &n.least, &n.most, &n.mean, &n.squares}) {
    *x = in.fixed<double>();
  }
  numbers_.add(n);
  while (const uint64_t times = in.varint()) count_value(read_datum(in), times, room);
  while (in.varint() != 0) {
    Pick pick;
    pick.by = read_datum(in);
    pick.origin.order = number_of(read_datum(in)).value_or(0);
    pick.origin.key = in.sized_bytes();
    pick.value = read_datum(in);
    offer(reducer, std::move(pick), room);
  }
}

}  // namespace holdfast::search
