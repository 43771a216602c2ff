// The host names at which a process listens. After a power cut, DNS may come up later than the
// machine, and in Kubernetes a pod may run before its name is published.
#pragma once

#include "options/options.h"

namespace holdfast {

// Waits until they all resolve. Returns false if the process is told to stop meanwhile.
bool wait_for_own_names(const Options& options);

}  // namespace holdfast
