// Polygons: what is inside, and that no place inside is outside of the ranges that are looked at.
#include "store/types/geohash.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "base/random.h"

namespace holdfast::geohash_test {

TEST_CASE("geohash: a polygon with a dent") {
  GeoShape shape;
  shape.polygon = {{0, 0}, {10, 0}, {10, 10}, {5, 2}, {0, 10}};
  shape.center = geo_middle(shape.polygon);
  double distance = -1;
  CHECK(shape.contains({1, 5}, &distance));
  CHECK(distance == geo_distance(shape.center, {1, 5}));
  CHECK(shape.contains({9, 5}, &distance));
  CHECK_FALSE(shape.contains({5, 5}, &distance));
  CHECK_FALSE(shape.contains({-1, 5}, &distance));
}

TEST_CASE("geohash: ranges hold all of a polygon") {
  SeededRandom random(1);
  const auto between = [&random](double low, double high) {
    return low + (high - low) * static_cast<double>(random.next() % 1000000) / 1e6;
  };
  uint64_t inside = 0;
  for (int round = 0; round < 300; ++round) {
    const double size = round % 3 == 0 ? 0.01 : round % 3 == 1 ? 2 : 40;
    const GeoPoint corner{between(-170, 170 - size), between(-80, 80 - size)};
    GeoShape shape;
    const uint64_t corners = 3 + random.next() % 6;
    for (uint64_t i = 0; i < corners; ++i) {
      shape.polygon.push_back(
          {corner.longitude + between(0, size), corner.latitude + between(0, size)});
    }
    shape.center = geo_middle(shape.polygon);
    const std::vector<GeoHashRange> ranges = geo_ranges(shape);
    for (int i = 0; i < 200; ++i) {
      const GeoPoint point{corner.longitude + between(0, size), corner.latitude + between(0, size)};
      double distance;
      if (!shape.contains(point, &distance)) continue;
      ++inside;
      const uint64_t hash = geo_encode(point);
      CHECK(std::ranges::any_of(ranges, [hash](const GeoHashRange& range) {
        return range.first <= hash && hash < range.end;
      }));
    }
  }
  CHECK(inside > 5000);
}

}  // namespace holdfast::geohash_test
