// PagesImage: the CollectionImage of a list or stream, which is its pages between a head and a
// tail.
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "store/collection_image.h"
#include "store/parts/parts.h"

namespace holdfast {

using PutPage = void (*)(const PartLabel& label, std::string_view bytes, std::string* out);

class PagesImage final : public CollectionImage {
 public:
  PagesImage(Parts& pages, std::string head, PutPage put, std::string tail = {})
      : hold_(pages),
        next_(hold_.first()),
        head_(std::move(head)),
        put_(put),
        tail_(std::move(tail)) {}

  // Throws ValueUnreadable.
  bool append_some(size_t bytes, std::string* out) override {
    const size_t start = out->size();
    out->append(std::exchange(head_, {}));
    for (; next_ != nullptr && out->size() - start < bytes; next_ = hold_.next(*next_)) {
      put_(*next_, {walk_.enter(*next_), next_->size}, out);
    }
    if (next_ == nullptr) out->append(std::exchange(tail_, {}));
    return next_ != nullptr;
  }
  bool lost() const override { return hold_.lost(); }

 private:
  const Hold hold_;
  Part* next_;
  PageWalk walk_;
  std::string head_;
  const PutPage put_;
  std::string tail_;
};

}  // namespace holdfast
