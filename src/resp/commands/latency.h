// LATENCY HISTOGRAM, which servers and gateways each answer from their own figures.
#pragma once

#include "front/call_stats.h"
#include "front/caller.h"

namespace holdfast {

void reply_latency_histograms(Caller& c, const CallStats& stats);

}  // namespace holdfast
