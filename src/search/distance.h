// The distances between vectors, in the widest vector instructions that the processor has.
//
// Sums are formed in the same order with any instructions, so all processors give the same bits,
// and the shards of a cluster agree on what is nearer. Pure.
#pragma once

#include <cstdint>
#include <span>

namespace holdfast::search {

enum class Metric : uint8_t {
  kL2,            // the square of the Euclidean distance
  kInnerProduct,  // 1 - the inner product
  kCosine,        // 1 - the cosine of the angle
};

// Makes a vector fit for distance(). False if it has a number that is not finite.
bool prepare_vector(Metric metric, std::span<float> vector);
// Never NaN. REQUIRES: both were prepared, and have the same size.
float distance(Metric metric, std::span<const float> a, std::span<const float> b);
// The same in the instructions that every processor of this kind has, for tests.
float baseline_distance(Metric metric, std::span<const float> a, std::span<const float> b);

}  // namespace holdfast::search
