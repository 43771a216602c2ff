// LastWords: a line that is printed if SIGINT or SIGTERM ends the process while the object lives.
// Only one may live at a time.
#pragma once

#include <unistd.h>

#include <csignal>
#include <string>
#include <utility>

namespace holdfast {

class LastWords {
 public:
  explicit LastWords(std::string line) : line_(std::move(line)) {
    living = this;
    on_interrupt_ = take_over(SIGINT);
    on_terminate_ = take_over(SIGTERM);
  }
  ~LastWords() {
    std::signal(SIGINT, on_interrupt_);
    std::signal(SIGTERM, on_terminate_);
    living = nullptr;
  }
  LastWords(const LastWords&) = delete;
  LastWords& operator=(const LastWords&) = delete;

 private:
  using Handler = void (*)(int);

  // A signal that the process ignores or handles stays that way.
  static Handler take_over(int signal) {
    const Handler before = std::signal(signal, print_and_end);
    if (before != SIG_DFL) std::signal(signal, before);
    return before;
  }
  static void print_and_end(int signal) {
    [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, living->text_, living->size_);
    std::signal(signal, SIG_DFL);
    std::raise(signal);
  }

  static inline const LastWords* living = nullptr;
  const std::string line_;
  const char* const text_ = line_.data();  // A signal handler may not call std::string.
  const size_t size_ = line_.size();
  Handler on_interrupt_ = SIG_DFL, on_terminate_ = SIG_DFL;
};

}  // namespace holdfast
