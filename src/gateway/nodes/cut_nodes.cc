// See cut_nodes.h.
#include "gateway/nodes/cut_nodes.h"

#include <set>
#include <utility>
#include <vector>

namespace holdfast {

void CutNodes::look(MonoTime now) {
  std::set<std::string> silent, cut;
  for (const Backend* backend : context_.backends) {
    if (backend->silent_for(context_.silence, now)) silent.insert(backend->address());
  }
  std::erase_if(tries_, [&silent](const auto& each) { return !silent.contains(each.first); });
  for (const std::string& address : silent) {
    Try& at = tries_[address];
    if (at.connection == nullptr) {
      BackendOptions options;
      options.quiet = options.own_socket = true;
      at.connection = std::make_unique<Backend>(context_, address, std::move(options));
      at.connection->open(now);
    } else if (at.connection->connected()) {
      at.failed = 0;
    } else if (at.connection->closed()) {
      if (++at.failed >= kMostTries) cut.insert(address);
      at.connection->open(now);
    }
  }
  if (cut.empty()) return;
  const std::vector<Backend*> backends(context_.backends.begin(), context_.backends.end());
  for (Backend* backend : backends) {
    if (cut.contains(backend->address()) && backend->silent_for(context_.silence, now)) {
      backend->close("this gateway does not reach it any more");
    }
  }
}

}  // namespace holdfast
