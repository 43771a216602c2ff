// Async and Steps: a command of several steps, as a coroutine that reads from top to bottom.
//
// An Async begins at once, and runs until it awaits something that is not there yet. Every wait
// comes down to Steps::until(). The session resumes the command from its own turn, never from
// within a callback, and destroys it wherever it stands if the client leaves.
//
// Threads: the reactor's only.
#pragma once

#include <coroutine>
#include <exception>
#include <functional>
#include <optional>
#include <utility>

#include "base/assert.h"

// GCC takes a coroutine's frame for a type of a header when the build joins source files.
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wsubobject-linkage"
#endif

namespace holdfast {

template <typename T>
struct AsyncResult {
  void return_value(T given) { value.emplace(std::move(given)); }
  T take() { return std::move(*value); }
  std::optional<T> value;
};

template <>
struct AsyncResult<void> {
  void return_void() {}
  void take() {}
};

template <typename T = void>
class [[nodiscard]] Async {
 public:
  struct Promise : AsyncResult<T> {
    struct ToCaller : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<Promise> ended) noexcept {
        return ended.promise().caller;
      }
    };
    Async get_return_object() { return Async(std::coroutine_handle<Promise>::from_promise(*this)); }
    std::suspend_never initial_suspend() { return {}; }
    ToCaller final_suspend() noexcept { return {}; }
    void unhandled_exception() { std::terminate(); }

    std::coroutine_handle<> caller = std::noop_coroutine();
  };
  using promise_type = Promise;  // NOLINT(readability-identifier-naming): the language's name

  Async(Async&& other) noexcept : handle_(std::exchange(other.handle_, {})) {}
  Async& operator=(Async&&) = delete;
  ~Async() {
    if (handle_) handle_.destroy();
  }

  bool await_ready() const { return handle_.done(); }
  void await_suspend(std::coroutine_handle<> caller) { handle_.promise().caller = caller; }
  T await_resume() { return handle_.promise().take(); }

 private:
  explicit Async(std::coroutine_handle<Promise> handle) : handle_(handle) {}

  std::coroutine_handle<Promise> handle_;
};

// The one command of a session that is in the middle of its steps.
class Steps {
 public:
  struct Wait {
    bool await_ready() const { return steps->is_ready_(); }
    void await_suspend(std::coroutine_handle<> waiter) const { steps->waiter_ = waiter; }
    void await_resume() const {}
    Steps* steps;
  };

  // Whoever makes the condition true must wake the session.
  template <typename Condition>
  Wait until(Condition is_ready) {
    is_ready_ = is_ready;
    return {this};
  }

  bool is_waiting() const { return static_cast<bool>(waiter_); }
  bool may_go_on() const { return !waiter_ || is_ready_(); }
  // begin() and go_on() return true if the command has ended.
  bool begin(Async<> command) {
    HF_ASSERT(!command_);
    command_.emplace(std::move(command));
    return has_ended();
  }
  bool go_on() {
    HF_ASSERT(waiter_ && is_ready_());
    std::exchange(waiter_, {}).resume();
    return has_ended();
  }
  void abandon() {
    waiter_ = {};
    command_.reset();
  }

  // A command that waits for other clients, such as BLPOP, sets this for CLIENT UNBLOCK. It returns
  // whether it was waiting.
  std::function<bool(bool with_error)> unblock;

 private:
  bool has_ended() {
    HF_ASSERT(command_->await_ready() != is_waiting());
    if (is_waiting()) return false;
    command_.reset();
    return true;
  }

  std::optional<Async<>> command_;
  std::coroutine_handle<> waiter_;
  std::function<bool()> is_ready_;
};

}  // namespace holdfast
