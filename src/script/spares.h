// Spares: Lua machines for the scripts that can be suspended.
//
// Such a script has a machine to itself until it ends. So no other script can change its KEYS, or
// the variables of its library, or take its memory.
//
// Threads: the reactor's only.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

namespace holdfast {

template <typename Machine>
class Spares {
 public:
  // Calls use(machine) with an idle one, or with one from make(). This object may be cleared or
  // destroyed meanwhile.
  void lend(const auto& make, const auto& use) {
    const std::shared_ptr<Pool> pool = pool_;
    if (pool->empty()) pool->push_back(make());
    std::unique_ptr<Machine> machine = std::move(pool->back());
    pool->pop_back();
    use(*machine);
    if (pool->size() < kMostIdle && machine->lua_bytes() < kMostBytes) {
      pool->push_back(std::move(machine));
    }
  }
  void clear() { pool_ = std::make_shared<Pool>(); }

  // Of the idle ones.
  size_t lua_bytes() const {
    size_t bytes = 0;
    for (const auto& machine : *pool_) bytes += machine->lua_bytes();
    return bytes;
  }

 private:
  static constexpr size_t kMostIdle = 32, kMostBytes = 8 << 20;
  using Pool = std::vector<std::unique_ptr<Machine>>;

  std::shared_ptr<Pool> pool_ = std::make_shared<Pool>();
};

}  // namespace holdfast
