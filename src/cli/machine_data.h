// MachineData: makes the stores in data.dir fit machine.processes before the server starts.
//
// If the option has changed, the old and the new set of processes run side by side on private
// ports. Every key is copied and compared, and only then do the new stores replace the old ones
// (machine_layout.h). A failure or a crash before that leaves the old stores in use.
#pragma once

#include <memory>

#include "base/io/disk.h"
#include "base/status.h"
#include "options/options.h"

namespace holdfast {

class MachineData {
 public:
  // Keeps other servers out of data.dir until this object is destroyed. Does nothing for a server
  // of one process that has always been one.
  Status prepare(const Options& options);

 private:
  std::unique_ptr<File> lock_;
};

}  // namespace holdfast
