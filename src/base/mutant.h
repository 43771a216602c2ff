// Mutants: mistakes that docs/internals/ENGINE.md and docs/internals/REPLICATION.md forbid. `make
// mutants` compiles them in and makes them one at a time, by number, and expects a test to fail. In
// every other build mutant() is false and the branch is gone.
#pragma once

#ifdef HOLDFAST_MUTANTS
#include <cstdlib>
#endif

namespace holdfast {

enum class Mutant {
  kNone,
  kCutBelowDurable,        // D1
  kReadErrorEndsLog,       // D2
  kAckFailedFlush,         // D3
  kRetryFailedFlush,       // D4
  kTrimOlderLog,           // D5
  kReuseOlderExtents,      // D6
  kTrustUncertainHead,     // D7
  kFormatDamaged,          // D8
  kForeignBlocks,          // D9
  kRewriteDurableBlock,    // D10
  kResurrectCut,           // D11
  kRepairByDeleting,       // D12
  kCheckpointUncommitted,  // D13
  kReuseGeneration,        // D14
  kSkipDamagedRecords,     // D15
  kLogBeforeData,          // D16
  kReleaseNamedPart,       // V2
  kSkipMissingPart,        // V3
  kCoolUnwrittenPart,      // V4
  kApplyWithoutPages,      // V5
  kUnlinkedRename,         // N1
  kNameHalfPlacedSlice,    // N1
  kRenameOverNewer,        // N1
  kEmptyNewerKeys,         // N1
  kRenameWhileCopied,      // N2
  kResumeBeforeRename,     // N2
  kExportMissesOldKey,     // N3
  kApplyRenameEarly,       // N4
  kRepairRenamedKey,       // N4
  // Of the replication protocol: tests/sim/MUSEUM.md names the bug behind each.
  kMuseum = 100,           //
  kAckUnflushed,           // I2
  kAckUnmatched,           // I3
  kCountOldAcks,           // I3
  kCommitOldEpochByCount,  // I5
  kPromiseUnsaved,         // I9
  kObeyOldEpoch,           // I10
  kCommitForming,          // I14
  kBeatWithStalledDisk,    // I18
  kReadBeforeStart,        // I19
  kReadFromOlderRound,     // I20
  kLeaseFromReply,         // I21
  kHandoverKeepsLease,     // I22
  kMatchAtCommit,          // I24
  kAppendUnmatched,        // I29
  kCountOwnUnflushed,      // I2
  kQuorumTooSmall,         // I1
  kReuseEpoch,             // I13
  kChooseByCommit,         // I12
  kChooseByLength,         // I12
  kFenceTooFew,            // I11
  kActivateUnderLease,     // I21
  kTestifyUnfenced,        // I11
  kTestifyUntrusted,       // I27
  kForgetLease,            // I21
  kResumeEpoch,            // I45
  kVoteForOlderLog,        // I12
  kVoteTwice,              // I38
  kVoteDespiteLeader,      // I39
  kChangeMembersEarly,     // I35
  kMembersAtCommit,        // I36
  kInstallOverNewer,       // I26
  kTrustInMemory,          // I25
  kTrustLateWord,          // I27
  kIgnoreStore,            // I16
  kStaleActivate,          // I40
  kCommitUnmatched,        // I4
  kTruncateOverlap,        // I26
  kReadWithoutLease,       // I21
  kLeaveForOldView,        // I26
  kBusyIsLeader,           // I48
  // Of a cluster: what the simulation of whole nodes is to catch.
  kOfClusters = 200,     //
  kReplyBeforeCommit,    // I1
  kReadUncommitted,      // I6
  kActOnProposal,        // I13
  kCountAnyStore,        // I16
  kServeWithoutLease,    // I19
  kTellMapWithoutLease,  // I19
  kTakeOlderMap,         // I40
  kDoAgain,              // I42
  kForgetUndoStep,       // U1
  kLogUndoneEffects,     // S5
  // Of slots that move, likewise.
  kOfMoves = 300,       //
  kServeGiven,          // M2
  kStreamUncommitted,   // M6
  kTakeWhenCopied,      // M3
  kSkipSlotInMaking,    // M3
  kForgetOutcomes,      // M8
  kEmptyBeforeVerdict,  // M7
  kServeByMap,          // M2
  kExpireWhilePulled,   // M4
  kKeepEmptied,         // M3
  kProgressApart,       // M5
  kGiveUpByTimer,       // M7
  kForgetMove,          // M9
  // Faults that Holdfast itself once had, in one shape or with one class of commands.
  kOfOurOwn = 400,        //
  kScriptUnnumbered,      // I42
  kFlushWhatIsServed,     // C16
  kResendDollar,          // C17
  kWaitBehindStuckShard,  // C19
  kSendIntoFullQueue,     // C4
  kCountCutReplica,       // C20
  kLoseScript,            // C21
  kStaleUser,             // C22
  kMoveForgetsDatabase,   // C1
  // Of searches, likewise.
  kOfSearches = 500,     //
  kIndexKeepsEmptied,    // X2
  kIndexMissesRollback,  // X2
  kSearchWhileBuilding,  // X2
  kSearchAllSlots,       // C26
  kCountDeadRows,        // C26
  kShowExpired,          // C26
  kSearchUncommitted,    // I6
  // Of cross-shard transactions, likewise.
  kOfTransactions = 600,
  kReadPastLock,              // T1
  kExpireLockedKey,           // T1
  kFeedFromTrial,             // T2
  kPledgeUncommitted,         // T3
  kTrustReadBranch,           // T3
  kReadBranchUncommitted,     // T3
  kNoBranchSerial,            // T3
  kPledgeTimesOut,            // T4
  kForgetLocks,               // T4
  kCheckpointWithoutPledges,  // T4
  kSettleUncommitted,         // T5
  kDropWhenDeposed,           // T5
  kOldHomeAnswers,            // T5
  kForgetDecisionEarly,       // T6
  kLookUpNumberEarly,         // T7
  kLockInAnyOrder,            // T8
  kWaitOutOfOrder,            // T8
  kGiveLockedSlot,            // T9
  // Faults that Holdfast once had where two features meet.
  kOfMixtures = 700,
  kRefuseSettlement,    // T10
  kRefuseWithinScript,  // G5
  kRetryByText,         // G5
  kWatchPastPledge,     // T1
  kRereadBehindWrite,   // G2
  kOvertakeScript,      // G2
  kTrustDeposedLog,     // G10
  kRepeatDirect,        // G10
  // Faults by which overload once took nodes down.
  kOfOverload = 800,
  kAdmitAll,         // C32
  kRestartDeposed,   // C33
  kKeepUncommitted,  // C3
  kSearchOnTheSpot,  // C32
  kMissMessages,     // C34
  kNoFence,          // C34
  // Mistakes of reads at replicas.
  kOfReplicaReads = 850,
  kSkipReadIndex,       // C1
  kReplicaPastPledge,   // C1
  kWriteOvertakesRead,  // G2
  // Faults by which an operator's slip destroys data: docs/internals/BELONGING.md.
  kOfSlips = 900,
  kIgnoreLabel,      // L1
  kMeetAnybody,      // L2
  kShareWithNobody,  // L3
  kFoundAgain,       // L4
  kElectForgetful,   // L5
  kCutCommitted,     // L5
  // Faults that gave wrong results with default settings.
  kOfDefaults = 1000,
  kReadUnconfirmed,     // I20
  kTrustForeignCursor,  // C38
  kRunForgotten,        // I42
  kReplicaPastLock,     // C1
};

#ifdef HOLDFAST_MUTANTS
inline bool mutant(Mutant which) {
  static const int made = [] {
    const char* number = std::getenv("HOLDFAST_MUTANT");
    return number == nullptr ? 0 : std::atoi(number);
  }();
  return static_cast<int>(which) == made;
}
#else
constexpr bool mutant(Mutant) { return false; }
#endif

}  // namespace holdfast
