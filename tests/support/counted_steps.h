// counted_steps: a measure of the server's work that, unlike time, is the same in every run.
//
// A step is a basic block of unoptimised code, or 16 bytes that are copied or filled. Only the
// program of `make cost` counts them (tests/cost/count_steps.cc); in all others this stays 0.
#pragma once

#include <cstdint>

namespace holdfast {

inline int64_t counted_steps = 0;

}  // namespace holdfast
