// The figures of all kinds of processes, for `holdfast reference --metrics`.
#pragma once

#include "resp/metrics.h"

namespace holdfast {

MetricSheet metrics_reference();

}  // namespace holdfast
