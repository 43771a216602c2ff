// What WAL and VOLUME share: the device that a command names, and how devices are made and dropped.
// A single server keeps its own. In a cluster its coordinators place them on storage nodes.
#pragma once

#include <string>
#include <vector>

#include "replica/cluster_map.h"
#include "replica/devices/devices.h"
#include "server/context.h"

namespace holdfast {

// The one that argument 2 names; null, and the error is replied: there is none. In a cluster the
// command has come to where it is.
Device* named_device(CommandContext& c, DeviceRecord::Kind kind);

// As the device's name, kind and size say. Each replies.
void make_device(CommandContext& c, const DeviceRecord& device);
void drop_device(CommandContext& c, const DeviceRecord& device);
void resize_device(CommandContext& c, const DeviceRecord& device);

// All of that kind that there are, without their copies elsewhere; false, and the error is replied:
// this server keeps none.
bool list_devices(CommandContext& c, DeviceRecord::Kind kind, std::vector<DeviceRecord>* all);

}  // namespace holdfast
