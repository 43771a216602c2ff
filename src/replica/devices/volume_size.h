// Volumes that become smaller and larger again: what was cut off stays where it is until then, and
// is not to come back.
//
// Threads: the reactor's.
#pragma once

#include "replica/devices/volume.h"

namespace holdfast {

// Before it becomes larger: erases what lies behind its end. A copy that follows does nothing: its
// primary's log tells it. What cannot be read is left, and stays unreadable.
void erase_behind_end(Volume& volume, int64_t now_ms);

}  // namespace holdfast
