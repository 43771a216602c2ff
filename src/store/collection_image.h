// CollectionImage: what CollectionType::encode gives of a large collection as it is now, made a
// part at a time while commands go on changing it. So a checkpoint holds nobody up.
//
// This is for exports, and for stores that keep values whole (docs/internals/ENGINE.md, "A
// checkpoint"). What is about to change and was not encoded yet is encoded, or kept as it was; what
// comes later is left out.
//
// Threads: the keyspace's.
#pragma once

#include <cstddef>
#include <string>

namespace holdfast {

class CollectionImage {
 public:
  CollectionImage() = default;
  // The collection is no longer told of.
  virtual ~CollectionImage() = default;
  CollectionImage(const CollectionImage&) = delete;
  CollectionImage& operator=(const CollectionImage&) = delete;

  // Appends the next part, of `bytes` or a little more; false when there is nothing left.
  // REQUIRES: !lost().
  virtual bool append_some(size_t bytes, std::string* out) = 0;
  // The collection was thrown away before all of it was encoded.
  virtual bool lost() const = 0;
  // From now on a table that is thrown away is encoded before it is freed, so its image is never
  // lost.
  virtual void insist() {}
};

}  // namespace holdfast
