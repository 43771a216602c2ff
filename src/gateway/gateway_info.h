// The figures of all kinds of processes, for `holdfast reference --metrics`.
#pragma once

#include "server/metrics/metrics.h"

namespace holdfast {

MetricSheet metrics_reference();

}  // namespace holdfast
