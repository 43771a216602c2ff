// Lifetime: a member of an object that hands out callbacks which may be called after it is gone.
//
// Threads: guarded callbacks are called on the thread that destroys the object.
#pragma once

#include <memory>
#include <utility>

namespace holdfast {

class Lifetime {
 public:
  Lifetime() = default;
  ~Lifetime() { end(); }
  Lifetime(const Lifetime&) = delete;
  Lifetime& operator=(const Lifetime&) = delete;

  // Returns `callback` as one that does nothing once this lifetime has ended.
  template <typename Callback>
  auto guard(Callback callback) const {
    return [alive = alive_, callback = std::move(callback)](auto&&... arguments) mutable {
      if (*alive) callback(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  // For code that calls out and must then find out whether the object is still there.
  std::shared_ptr<const bool> alive() const { return alive_; }
  // For a destructor whose own work may call back.
  void end() { *alive_ = false; }
  // Ends the callbacks that were guarded so far, but not those guarded from now on.
  void renew() {
    end();
    alive_ = std::make_shared<bool>(true);
  }

 private:
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace holdfast
