// See slips.h.
#include "tests/sim/slips.h"

#include <fmt/format.h>

#include <array>
#include <vector>

#include "tests/sim/slip_world.h"

namespace holdfast {
namespace {

// A line stands for a row with each of its roles and counts.
struct SlipLine {
  Slip::Mistake mistake;
  std::vector<Slip::Role> roles;
  std::vector<Slip::Count> counts;
  Slip::Order order;
  Slip::Setup setup;
  Slip::Staging staging = Slip::kNone;
  Slip::Expectation expectation = Slip::kThere;
};

struct SlipTable : Slip {
  static std::vector<SlipLine> lines() {
    const std::vector<Role> each = {kMember, kCoordinator, kStorage};
    const std::vector<Role> whole = {kMember, kMachine}, with_keys = {kMember, kStorage};
    const std::vector<Role> in_cluster = {kCoordinator, kStorage};
    return {
        {kOwnDisk, each, {kOne}, kFirst, kInit},
        {kOwnDisk, each, {kOne}, kLast, kChart},
        {kOwnDisk, in_cluster, {kAll}, kLast, kReleased},
        {kOwnDisk, whole, {kAll}, kTogether, kInit},

        {kEmptyDisk, each, {kOne, kAll}, kLive, kInit},
        {kEmptyDisk, each, {kTwo}, kFirst, kReleased},
        {kEmptyDisk, each, {kOne}, kLast, kChart},
        {kEmptyDisk, {kMachine}, {kAll}, kTogether, kInit},
        {kEmptyDisk, whole, {kAll}, kTogether, kChart},
        // Released settings found a new deployment.
        {kEmptyDisk, whole, {kAll}, kTogether, kReleased, kNone, kLoneGatewaysKnow},

        {kOlderDisk, each, {kOne, kTwo}, kLive, kInit},
        {kOlderDisk, each, {kOne}, kFirst, kChart},
        {kOlderDisk, each, {kTwo}, kLast, kInit},
        {kOlderDisk, each, {kTwo}, kTogether, kReleased},
        {kOlderDisk, {kMember}, {kTwo}, kJustAhead, kInit},
        // The only node that remembers is away while the others go on.
        {kOlderDisk, {kMember, kStorage, kMachine}, {kTwo}, kFirst, kInit, kNone, kThereOrAside},
        // The storage nodes know a newer map than the coordinators.
        {kOlderDisk, {kCoordinator}, {kTwo, kAll}, kFirst, kInit, kNone, kThereAfterRecover},
        // No copy of the keys remembers.
        {kOlderDisk, {kMember, kStorage, kMachine}, {kAll}, kLive, kInit, kNone, kBackToSnapshot},

        {kSiblingsDisk, each, {kOne}, kLive, kInit},
        {kSiblingsDisk, each, {kAll}, kTogether, kReleased},
        {kOtherRolesDisk, {kMachine}, {kOne, kAll}, kLive, kChart},

        {kForeignDisk, each, {kOne, kAll}, kLive, kInit, kStranger},
        {kForeignDisk, each, {kOne, kAll}, kTogether, kInit, kClone},
        {kForeignDisk, each, {kOne}, kFirst, kChart, kStranger},
        {kForeignDisk, each, {kOne}, kLive, kReleased, kClone},
        {kForeignDisk, in_cluster, {kAll}, kLive, kChart, kClone},
        // Without copies of their labels, a majority with staging's disks is staging.
        {kForeignDisk, whole, {kTwo, kAll}, kLive, kChart, kStranger, kLoneGatewaysKnow},

        {kSiblingsNumber, each, {kOne}, kLive, kChart},
        {kSiblingsNumber, each, {kAll}, kTogether, kInit},
        {kNewNumber, each, {kOne, kAll}, kLive, kReleased},

        {kSiblingsAddress, each, {kTwo, kAll}, kLive, kInit},
        {kNewAddress, each, {kOne, kAll}, kLive, kInit},
        {kLostAddress, each, {kOne, kAll}, kLive, kInit, kStranger},
        {kLostAddress, whole, {kAll}, kLive, kChart, kClone},
        {kLostAddress, whole, {kAll}, kLive, kInit, kRekeyed},
        // A twin looks like the original.
        {kLostAddress, {kMember}, {kAll}, kLive, kInit, kTwin, kNobodyKnows},
        {kForeignAddress, each, {kOne}, kLive, kReleased, kStranger},
        {kEmptyAtForeign, each, {kOne}, kLive, kInit, kStranger},
        {kEmptyBesideForeign, each, {kOne}, kLive, kInit, kStranger},
        {kEmptyBesideForeign, each, {kOne}, kLive, kReleased, kStranger},

        {kStagingStarts, whole, {kOne, kAll}, kLive, kInit, kClone},
        {kStagingStarts, whole, {kOne, kAll}, kLive, kReleased, kRekeyed},
        {kStagingStarts, with_keys, {kOne}, kLive, kChart, kTwin},
        {kGatewaysAtForeign, whole, {kOne, kAll}, kLive, kInit, kRekeyed},

        // The only node that remembers returns when the map has left it out.
        {kOlderDisk, {kStorage}, {kTwo}, kFarAhead, kInit, kNone, kThereOrAside},
    };
  }
};

}  // namespace

std::string Slip::words() const {
  constexpr std::array kRoles = {"member", "coordinator", "storage", "machine"};
  constexpr std::array kCounts = {"", "one", "two", "all"};
  constexpr std::array kMistakes = {
      "own-disk",         "empty-disk",           "older-disk",      "siblings-disk",
      "other-roles-disk", "foreign-disk",         "siblings-number", "new-number",
      "siblings-address", "new-address",          "lost-address",    "foreign-address",
      "empty-at-foreign", "empty-beside-foreign", "staging-starts",  "gateways-at-foreign"};
  constexpr std::array kStagings = {"", " stranger", " clone", " rekeyed", " twin"};
  constexpr std::array kSetups = {"init", "chart", "released"};
  constexpr std::array kOrders = {"live", "together", "just-ahead", "first", "far-ahead", "last"};
  return fmt::format("{} {} {} {} {}{}", kMistakes.at(mistake), kRoles.at(role), kCounts.at(count),
                     kOrders.at(order), kSetups.at(setup), kStagings.at(staging));
}

int run_slips(int argc, char** argv) {
  std::vector<Slip> rows;
  for (const SlipLine& line : SlipTable::lines()) {
    for (const Slip::Role role : line.roles) {
      for (const Slip::Count count : line.counts) {
        rows.push_back(
            {role, count, line.mistake, line.staging, line.setup, line.order, line.expectation});
      }
    }
  }
  const auto row = [&rows](uint64_t seed) { return rows[(seed - 1) % rows.size()]; };
  const auto words = [&row](uint64_t seed) { return row(seed).words(); };
  return run_campaign(argc, argv, {"sim SIM_ARGS=--slips", "", {}, rows.size(), words},
                      [&row](uint64_t seed) { return play_slip(row(seed), seed); });
}

}  // namespace holdfast
