// Fiber: a function with a stack of its own, which can stop anywhere and go on in a later turn.
//
// A coroutine is cheaper, and is the choice for our own code. A fiber is for stopping below the
// frames of a library, such as Lua's.
//
// Threads: only the one that made it.
#pragma once

#include <ucontext.h>

#include <exception>
#include <functional>
#include <memory>

namespace holdfast {

class Fiber {
 public:
  // The body begins with the first resume(). Throws std::bad_alloc.
  explicit Fiber(std::function<void()> body);
  // REQUIRES: the body is not suspended, because nothing would destroy what is on its stack.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Runs the body until it suspends itself or ends. Throws what the body has thrown.
  void resume();
  // Called by the body. REQUIRES: it is in no catch block, as the thread has only one list of
  // those.
  void suspend();
  bool is_suspended() const { return state_ == State::kSuspended; }

 private:
  enum class State { kNew, kRunning, kSuspended, kEnded };
  struct Stack;

  static void begin();
  void leave(State state);
  void arrive();

  const std::function<void()> body_;
  std::unique_ptr<Stack> stack_;
  State state_ = State::kNew;
  ucontext_t own_{}, caller_{};
  std::exception_ptr thrown_;
};

}  // namespace holdfast
