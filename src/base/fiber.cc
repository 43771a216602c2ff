// See fiber.h. The sanitizers are told of each switch, or they would report the other stack's
// frames.
#include "base/fiber.h"

#include <sys/mman.h>

#include <new>
#include <utility>
#include <vector>

#include "base/assert.h"

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the sanitizers' names
extern "C" {
[[gnu::weak]] void __sanitizer_start_switch_fiber(void** frames, const void* to, size_t bytes);
[[gnu::weak]] void __sanitizer_finish_switch_fiber(void* frames, const void** from, size_t* bytes);
[[gnu::weak]] void* __tsan_get_current_fiber();
[[gnu::weak]] void* __tsan_create_fiber(unsigned flags);
[[gnu::weak]] void __tsan_destroy_fiber(void* fiber);
[[gnu::weak]] void __tsan_switch_to_fiber(void* fiber, unsigned flags);
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

namespace holdfast {
namespace {

thread_local Fiber* beginning_fiber = nullptr;

bool checks_addresses() { return __sanitizer_start_switch_fiber != nullptr; }
bool checks_threads() { return __tsan_switch_to_fiber != nullptr; }

}  // namespace

// A stack is as large as a thread's, but takes memory only as far as it has been used.
struct Fiber::Stack {
  static constexpr size_t kBytes = 8 << 20, kGuardBytes = 64 << 10;
  static constexpr size_t kMostIdle = 32;
  static thread_local std::vector<std::unique_ptr<Stack>> idle;

  Stack()
      : bytes(mmap(nullptr, kBytes, PROT_READ | PROT_WRITE,
                   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0)) {
    if (bytes == MAP_FAILED) throw std::bad_alloc();
    madvise(bytes, kBytes, MADV_NOHUGEPAGE);
    if (mprotect(bytes, kGuardBytes, PROT_NONE) == 0) return;
    munmap(bytes, kBytes);
    throw std::bad_alloc();
  }
  ~Stack() { munmap(bytes, kBytes); }
  Stack(const Stack&) = delete;
  Stack& operator=(const Stack&) = delete;

  void* const bytes;
  // What the sanitizers keep of this stack and of the caller's.
  void *frames = nullptr, *thread = nullptr, *caller_thread = nullptr;
  const void* caller_bytes = nullptr;
  size_t caller_size = 0;
};

thread_local std::vector<std::unique_ptr<Fiber::Stack>> Fiber::Stack::idle;

Fiber::Fiber(std::function<void()> body) : body_(std::move(body)) {
  Stack::idle.reserve(Stack::kMostIdle);
  if (Stack::idle.empty()) Stack::idle.push_back(std::make_unique<Stack>());
  stack_ = std::move(Stack::idle.back());
  Stack::idle.pop_back();
  HF_ASSERT(getcontext(&own_) == 0);
  own_.uc_stack.ss_sp = stack_->bytes;
  own_.uc_stack.ss_size = Stack::kBytes;
  makecontext(&own_, begin, 0);
  if (checks_threads()) stack_->thread = __tsan_create_fiber(0);
}

Fiber::~Fiber() {
  HF_ASSERT(state_ == State::kNew || state_ == State::kEnded);
  if (checks_threads()) __tsan_destroy_fiber(stack_->thread);
  if (Stack::idle.size() < Stack::kMostIdle) Stack::idle.push_back(std::move(stack_));
}

void Fiber::resume() {
  HF_ASSERT(state_ == State::kNew || state_ == State::kSuspended);
  if (std::exchange(state_, State::kRunning) == State::kNew) beginning_fiber = this;
  void* frames = nullptr;
  if (checks_addresses()) __sanitizer_start_switch_fiber(&frames, stack_->bytes, Stack::kBytes);
  if (checks_threads()) {
    stack_->caller_thread = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(stack_->thread, 0);
  }
  HF_ASSERT(swapcontext(&caller_, &own_) == 0);
  if (checks_addresses()) __sanitizer_finish_switch_fiber(frames, nullptr, nullptr);
  if (thrown_) std::rethrow_exception(std::exchange(thrown_, nullptr));
}

void Fiber::begin() {
  Fiber& fiber = *std::exchange(beginning_fiber, nullptr);
  fiber.arrive();
  try {
    fiber.body_();
  } catch (...) {
    fiber.thrown_ = std::current_exception();
  }
  fiber.leave(State::kEnded);
}

void Fiber::suspend() {
  leave(State::kSuspended);
  arrive();
}

void Fiber::leave(State state) {
  HF_ASSERT(std::exchange(state_, state) == State::kRunning);
  if (checks_addresses()) {
    __sanitizer_start_switch_fiber(state == State::kEnded ? nullptr : &stack_->frames,
                                   stack_->caller_bytes, stack_->caller_size);
  }
  if (checks_threads()) __tsan_switch_to_fiber(stack_->caller_thread, 0);
  HF_ASSERT(swapcontext(&own_, &caller_) == 0);
}

void Fiber::arrive() {
  if (!checks_addresses()) return;
  __sanitizer_finish_switch_fiber(std::exchange(stack_->frames, nullptr), &stack_->caller_bytes,
                                  &stack_->caller_size);
}

}  // namespace holdfast
