// See names.h.
#include "base/net/names.h"

#include <algorithm>
#include <cstring>
#include <thread>
#include <utility>

namespace holdfast {
namespace {

bool same_address(const SocketAddress& a, const SocketAddress& b) {
  return a.size == b.size && std::memcmp(&a.storage, &b.storage, a.size) == 0;
}

}  // namespace

Names::Names(Reactor& reactor, LookUp look_up)
    : reactor_(reactor), look_up_(std::move(look_up)), shared_(std::make_shared<Shared>()) {
  shared_->names = this;
}

Names::~Names() {
  for (const auto& [text, name] : names_) reactor_.cancel(name.again);
  const std::lock_guard lock(shared_->mutex);
  shared_->names = nullptr;
}

std::vector<SocketAddress> Names::find(const Address& address, Done done) {
  Name& name = names_[address.to_string()];
  name.waiting.push_back(std::move(done));
  look_up(address);
  return name.last;
}

void Names::look_up(const Address& address) {
  Name& name = names_[address.to_string()];
  if (std::exchange(name.looked_up, true)) return;
  reactor_.cancel(std::exchange(name.again, 0));
  std::thread([shared = shared_, resolver = look_up_, address] {
    const Found result = resolver(address);
    const std::lock_guard lock(shared->mutex);
    if (shared->names == nullptr) return;
    shared->names->reactor_.post([shared, address, result] {
      if (shared->names != nullptr) shared->names->found(address, result);
    });
  }).detach();
}

// A name that is not found any more keeps its address: the server may know it again in a moment.
void Names::found(const Address& address, const Found& found) {
  Name& name = names_[address.to_string()];
  name.looked_up = false;
  const bool stands = found.ok()
                          ? std::ranges::is_permutation(name.last, found.value(), same_address)
                          : !name.last.empty();
  if (found.ok()) name.last = found.value();
  const Found news = stands ? Found(std::vector<SocketAddress>()) : found;
  for (Done& done : std::exchange(name.waiting, {})) {
    if (done(news)) name.waiting.push_back(std::move(done));
  }
  if (name.waiting.empty() || name.looked_up) return;
  name.again = reactor_.run_after(from_ms(kAgainMs), [this, &name, address] {
    name.again = 0;
    look_up(address);
  });
}

}  // namespace holdfast
