// SetAside: keeps data that an operator's order or a full copy is about to discard, in case it was
// the last copy.
//
// Each set of data is a directory NAME@SECONDS in data.dir/set-aside, with a store that `holdfast
// rescue` reads. The time is that of the wall clock when it was begun. A directory counts once it
// has the file "complete"; one without it is removed, unless it is being written.
//
// Bounds: a directory is removed after data.set_aside_s, and of one name only three stay: the
// oldest, the newest, and the one with the most keys between them. A copy is never allowed to fill
// the disk: it starts over when there is more room. An operator may remove a directory at any time.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/io/disk.h"
#include "base/lifetime.h"
#include "base/problem.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "options/options.h"

namespace holdfast {

class Shard;

class SetAside {
 public:
  class Job;
  // Data whose name begins so has writes that were lost by mistake. It is a problem, and stays,
  // until an operator removes it.
  static constexpr std::string_view kLostWrites = "lost-writes-";

  // All references outlive it, and it outlives its jobs.
  SetAside(Reactor& reactor, Disk& disk, Random& random, const Options& options);

  // Copies what the shard has, in the background. `done` is called once, in a later turn. Ok: the
  // data may be discarded now. kStale: a key has changed meanwhile. After any other failure the job
  // tries again by itself, and problems() says why it waits. Dropping the job cancels it.
  [[nodiscard]] std::shared_ptr<Job> begin(Shard& shard, std::string name, Engine::Done done);

  // One sentence for each directory, for operators.
  std::vector<std::string> describe() const;
  std::vector<Problem> problems() const;

 private:
  struct Kept {
    std::string name;
    int64_t since_s = 0;
  };

  std::string path(const Kept& kept) const;
  void look();
  void look_later(int64_t ms);
  bool remove_some(const std::string& directory);

  Reactor& reactor_;
  Disk& disk_;
  Random& random_;
  const Options& options_;
  std::vector<Kept> kept_;  // complete ones, by name and then by age
  std::vector<Job*> jobs_;
  bool removing_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast
