// Distances are right, and have the same bits on every processor.
#include "search/distance.h"

#include <doctest/doctest.h>

#include <bit>
#include <cmath>
#include <vector>

#include "base/random.h"

namespace holdfast::distance_test {

using search::Metric;

TEST_CASE("distance: as in doubles, and the same with any instructions") {
  SeededRandom random(1);
  uint32_t digest = 0;
  for (const size_t size : {1, 7, 32, 33, 100, 768}) {
    std::vector<float> a(size), b(size);
    double squares = 0, product = 0, of_a = 0, of_b = 0;
    for (size_t i = 0; i < size; ++i) {
      a[i] = static_cast<float>(random.below(2001)) / 1000 - 1;
      b[i] = static_cast<float>(random.below(2001)) / 1000 - 1;
      squares += std::pow(a[i] - b[i], 2);
      product += a[i] * b[i];
      of_a += a[i] * a[i];
      of_b += b[i] * b[i];
    }
    for (const auto& [metric, wanted] : {std::pair(Metric::kL2, squares),
                                         {Metric::kInnerProduct, 1 - product},
                                         {Metric::kCosine, 1 - product / std::sqrt(of_a * of_b)}}) {
      REQUIRE((prepare_vector(metric, a) && prepare_vector(metric, b)));
      const float found = distance(metric, a, b);
      CHECK(found == doctest::Approx(wanted).epsilon(1e-5));
      CHECK(found == baseline_distance(metric, a, b));
      digest = digest * 31 + std::bit_cast<uint32_t>(found);
    }
  }
  CHECK(digest == 491397682);  // All processors give these very bits.
}

TEST_CASE("distance: odd vectors give a number") {
  std::vector<float> zero = {0, 0}, huge = {3e38F, 3e38F}, opposed = {3e38F, -3e38F};
  std::vector<float> endless = {INFINITY, 0}, no_number = {NAN, 0};
  CHECK(prepare_vector(Metric::kCosine, zero));
  CHECK(distance(Metric::kCosine, zero, zero) == 1);
  CHECK(prepare_vector(Metric::kInnerProduct, huge));
  CHECK(std::isinf(distance(Metric::kInnerProduct, huge, opposed)));
  CHECK_FALSE(prepare_vector(Metric::kL2, endless));
  CHECK_FALSE(prepare_vector(Metric::kCosine, no_number));
}

}  // namespace holdfast::distance_test
