// The table of slips: an operator gives nodes the wrong disk, number or address, and undoes that,
// while clients write. See docs/internals/BELONGING.md for the rules, slips.cc for the rows, and
// slip_world.h for how one is played and judged.
#pragma once

namespace holdfast {

// Takes the arguments of campaign.h. Seed N plays row N, and seeds beyond the end of the table go
// through it again with other random choices. Returns the process's exit code.
int run_slips(int argc, char** argv);

}  // namespace holdfast
