// See part_reader.h.
#include "store/parts/part_reader.h"

#include <utility>

#include "store/parts/part_store.h"

namespace holdfast {

bool PartReader::ready() {
  while (unasked_ != nullptr && asked_bytes_ < kAheadBytes && asked_.size() < kAheadParts) {
    Part& part = *std::exchange(unasked_, hold_.next(*unasked_, forward_));
    asked_bytes_ += part.size;
    fetch(asked_.emplace_back(std::make_shared<Asked>(Asked{&part})));
  }
  fetch(asked_.front());  // It may have left memory since.
  return !asked_.front()->on_its_way;
}

void PartReader::fetch(const std::shared_ptr<Asked>& asked) {
  if (asked->fetched || asked->part->data != nullptr || hold_.lost()) return;
  asked->fetched = asked->on_its_way = true;
  hold_.parts().home()->store->fetch(
      *asked->part, lifetime_.guard([asked, arrived = arrived_](Result<std::string> bytes) {
        asked->on_its_way = false;
        if (bytes.ok()) asked->bytes = std::move(bytes.value());
        if (arrived) arrived();
      }));
}

PartReader::Taken PartReader::take() {
  ready();
  const Part& part = *asked_.front()->part;
  bytes_ = std::move(asked_.front()->bytes);
  if (bytes_.empty() && part.data == nullptr) bytes_ = hold_.parts().read(part);
  asked_.pop_front();
  asked_bytes_ -= part.size;
  bytes_taken_ += part.size;
  return {part, bytes_.empty() ? part.bytes() : bytes_};
}

}  // namespace holdfast
