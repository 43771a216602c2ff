// DeviceRecorder: a thread that makes one copy of a WAL device or volume (device_index.h), and then
// adds what is written to the device. After a broken connection it goes on at the node that serves
// the device then.
//
// Threads: made, asked and ended by one; the rest is its own thread's.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

#include "base/clock.h"
#include "cli/backup/devices/device_index.h"
#include "cli/backup/devices/device_link.h"
#include "cli/backup/one_moment.h"
#include "cli/wait.h"

namespace holdfast {

class DeviceRecorder {
 public:
  struct Work {
    ShardFinder& finder;
    ObjectStore& store;
    Credentials credentials;
    uint64_t bytes_per_second = 0;
    bool patient = false;  // It waits for the server and the store as long as it takes.
  };

  // The recorder goes on with a copy that is whole. REQUIRES: the copy's last run is new.
  DeviceRecorder(const Work& work, DeviceCopy copy);
  ~DeviceRecorder();
  DeviceRecorder(const DeviceRecorder&) = delete;
  DeviceRecorder& operator=(const DeviceRecorder&) = delete;

  // What the store has.
  DeviceCopy copy() const;
  uint64_t bytes() const { return bytes_; }
  // The thread makes one attempt to bring a whole copy up to the present, and then ends.
  void finish() { finishes_ = true; }
  bool ended() const { return ended_; }
  // Why it has ended, in the codes of DeviceLink. kIo: the store has failed. REQUIRES: ended().
  const Status& outcome() const { return outcome_; }

 private:
  bool gives_up() const { return stops_ || (finishes_ && !copy_.whole()); }
  void run();
  Status check_objects();
  Status record();
  Status begin();
  Status copy_some();
  Status read_round();
  Status take_changes(const RespValue& reply);
  void add(DeviceChange change);
  int64_t converted(int64_t server_ms) const;
  Status put_if(bool due);
  Status publish();
  void pace();

  const Work work_;
  DeviceCopy copy_;  // including what is pending
  DeviceLink link_;
  Wait wait_;
  RemoteClock remote_clock_;
  std::string pending_;    // changes for the next object
  uint64_t copied_ = 0;    // a volume's bytes below that offset have been read
  int64_t round_ms_ = 0;   // when the round that is under way began; 0: none is
  int64_t stamp_ms_ = 0;   // the time of the newest change; it never goes back
  int64_t server_ms_ = 0;  // the same by the server's clock
  MonoTime published_at_;
  bool has_looked_at_store_ = false;
  const MonoTime begun_at_ = RealClock().mono();
  Status outcome_;
  std::atomic<uint64_t> bytes_ = 0;
  std::atomic<bool> finishes_ = false, stops_ = false, ended_ = false;
  mutable std::mutex mutex_;
  DeviceCopy published_;  // guarded by mutex_
  std::thread thread_;    // last: it uses all others
};

}  // namespace holdfast
