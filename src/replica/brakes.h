// Brakes: a copy that needs the log behind its beginning may take long, because of large values. So
// that the log has room until the copy ends, writers get no further ahead than the copy has come.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "engine/engine.h"

namespace holdfast {

// Holds while its copy goes on with large values, and until it is released or destroyed.
class Brake {
 public:
  // Writers may log `budget` bytes while the copy does `total`.
  Brake(Clock& clock, uint64_t budget, uint64_t total)
      : clock_(clock), budget_(budget), total_(total) {}

  // The copy has come so many bytes further.
  void advance(uint64_t bytes);
  // Writers have logged so many bytes more.
  void wrote(uint64_t bytes) { written_ += bytes; }
  // The copy has read everything, and only the log behind it is left. Nobody is held up for that.
  void release() { total_ = 0; }
  bool holds() const { return written_ > allowed() && is_on(); }
  // Whether the copy has worked on a large value lately, so that it can be expected to end.
  bool copy_goes_on() const;

 private:
  bool is_on() const;
  uint64_t allowed() const;

  Clock& clock_;
  const uint64_t budget_;
  uint64_t total_, done_ = 0, written_ = 0;
  MonoTime advanced_at_;
};

class Brakes {
 public:
  // `most_bytes`: of log that a copy can count on, if the engine has room for four times as much.
  // The references outlive the brakes.
  Brakes(Clock& clock, const Engine& engine, uint64_t most_bytes)
      : clock_(clock), engine_(engine), most_bytes_(most_bytes) {}

  // For a copy that will have so many bytes of large values.
  std::shared_ptr<Brake> begin(uint64_t total);
  // For a copy that keeps what it needs of the log in memory, and tells its brake of that itself.
  std::shared_ptr<Brake> begin_own(uint64_t budget, uint64_t total);
  void wrote(uint64_t bytes);
  bool hold() const { return !all_.empty() && any_holds(); }
  bool any_copy_goes_on() const;

 private:
  struct Known {
    std::weak_ptr<Brake> brake;
    bool counts_log;
  };

  bool any_holds() const;

  Clock& clock_;
  const Engine& engine_;
  const uint64_t most_bytes_;
  std::vector<Known> all_;
};

}  // namespace holdfast
