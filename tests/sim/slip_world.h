// SlipWorld: plays one row of the table of slips, with whole nodes.
//
// There is a deployment "production", and where the row needs it another, "staging". Both have the
// same cluster.id, and mostly the same secret, so only their identities tell them apart. Clients
// make keys and users before, during and after the slip. The oracles:
//  - a node that refuses to start has not written to its disk;
//  - once the slip is undone, every gateway serves, and no node has a problem but lost writes;
//  - every gateway shows each acknowledged key and user, unless the row expects less;
//  - no deployment has a key or a user that was sent to the other.
#pragma once

#include <cstdint>
#include <string>

#include "tests/sim/campaign.h"

namespace holdfast {

struct Slip {
  // Whom it hits. A machine of a cluster has a coordinator and a storage node.
  enum Role : uint8_t { kMember, kCoordinator, kStorage, kMachine };
  enum Count : uint8_t { kOne = 1, kTwo, kAll };
  enum Mistake : uint8_t {
    kOwnDisk,             // There is none but the order of starts.
    kEmptyDisk,           // The volume is not mounted.
    kOlderDisk,           // The disk goes back to a snapshot, for good.
    kSiblingsDisk,        // It is a copy of the next node's.
    kOtherRolesDisk,      // A coordinator gets a storage node's, or the reverse.
    kForeignDisk,         // It is taken from the node with that number in staging.
    kSiblingsNumber,      // The node has the next node's number, at its own address.
    kNewNumber,           // It has a number that no node has.
    kSiblingsAddress,     // The nodes pass their addresses round, and tell no others.
    kNewAddress,          // They move, and tell no others.
    kLostAddress,         // They stop, and nodes of staging move to their addresses.
    kForeignAddress,      // They get the addresses and the peers of nodes of staging.
    kEmptyAtForeign,      // They do so without their volumes.
    kEmptyBesideForeign,  // A disk is replaced while a node of staging stands in for a sibling.
    kStagingStarts,       // These nodes of staging start first, at their new addresses.
    kGatewaysAtForeign,   // The lone gateways restart with these nodes' addresses in staging.
  };
  enum Staging : uint8_t {
    kNone,
    kStranger,  // founded by itself
    kClone,     // copies of production's disks, relabelled
    kRekeyed,   // such copies with a secret of their own, not relabelled
    kTwin,      // such copies with neither
  };
  enum Setup : uint8_t {
    kInit,      // cluster.label_copy, on the machine
    kChart,     // cluster.founding is manual
    kReleased,  // neither
  };
  // Except with kLive, all nodes stop. The order says when those that were hit start again. With
  // kFarAhead, the other storage node returns only after a new one has taken its copies.
  enum Order : uint8_t { kLive, kTogether, kJustAhead, kFirst, kFarAhead, kLast };
  // What becomes of acknowledged writes. All but the first two are for what no node can know.
  enum Expectation : uint8_t {
    kThere,
    kThereAfterRecover,  // The coordinators wait, until they are emptied and get VIEW RECOVER.
    kThereOrAside,    // Keys may be in a store that was set aside, and forgotten users may be gone.
    kBackToSnapshot,  // The writes between the snapshot and the slip may be gone.
    kLoneGatewaysKnow,  // During the slip, only the writes through lone gateways count.
    kNobodyKnows,       // During the slip, no writes count.
  };

  Role role;
  Count count;
  Mistake mistake;
  Staging staging;
  Setup setup;
  Order order;
  Expectation expectation;

  // The words that `--with` selects by.
  std::string words() const;
};

SeedResult play_slip(const Slip& slip, uint64_t seed);

}  // namespace holdfast
