// ElectedCore: a replica whose group elects its leader (Raft: Ongaro and Ousterhout 2014). The
// epoch is the term; the promise and the vote are one durable record.
//
// Pre-vote and check-quorum together: who hears a leader refuses to vote, and a leader that hears
// no majority steps down, so a member with half a network can neither depose nor block anyone.
// Members change one at a time, from when the entry is in the log, and not before the leader has
// committed an entry of its own epoch (Ongaro's correction of 2015). Every epoch's first entry
// names the members too.
//
// A store that has always been alone leads the first epoch whenever it starts, and promises
// nothing: nobody else can have an entry of it. The first change of members ends that, behind a
// promise.
#pragma once

#include <optional>
#include <set>

#include "base/clock.h"
#include "replica/consensus/replica_core.h"

namespace holdfast {

std::string encode_membership(const Membership& members);
Result<Membership> decode_membership(std::string_view bytes);
// Those that the entry, which is sound, names from here on; none: it is about something else.
std::optional<Membership> members_named(const EntryHeader& header, std::string_view entry);

class ElectedCore final : public ReplicaCore {
 public:
  // `members`: as of the base, or of a new group; of a state that is alone there are none. The log
  // behind the base may change them. An
  // election begins when no leader was heard for options.silence to twice that, drawn anew each
  // time. REQUIRES: that is longer than a lease.
  ElectedCore(const ReplicaOptions& options, const ReplicaState& state, Membership members,
              LogSource& source, Random& random, BootTime now);

  const Membership& membership() const override { return configs_.back().members; }
  const Membership& membership_at(Seq seq) const override;
  bool was_member(const Member& member) const override { return named_.contains(member); }
  Status may_change(const Membership& to) const override;

 private:
  struct Config {
    Seq seq;  // of the entry
    Membership members;
  };

  void policy_tick() override;
  bool policy_message(const Message& message) override;
  void policy_promised() override;
  void policy_handover() override;
  void policy_durable_start() override {}
  void policy_committed() override;
  void policy_log_changed(Seq from) override;
  void policy_released() override;
  void policy_snapshot(const SnapshotInstalled& snapshot) override;
  void policy_found(const Membership& members) override;
  void policy_change(const Membership& to) override;
  void policy_not_whole() override;
  void policy_slept(Duration time) override { deadline_ += time; }

  void vote_request(const Message& message, const VoteRequest& request);
  void vote(const Message& message, const Vote& vote);
  void begin_election(bool transfer);
  void ask_for_votes(Epoch epoch);
  void count_votes();
  void wait_for_leader();
  void read_configs(Seq from);
  void adopt();
  bool hears_leader() const;
  bool is_voter() const { return has(self()); }
  bool may_campaign() const;
  bool awaits_busy_voter() const;

  std::vector<Config> configs_;  // the one of the base, then those behind it, in order
  std::set<Member> named_;       // by any of them, even those that were released
  BootTime deadline_;            // of the election timer
  int elections_ = 0;            // in which it has voted since it last knew of a leader
  bool pre_ = false;
  bool transfer_ = false;
  std::set<Member> votes_;
  bool transfer_sent_ = false;
  std::optional<Membership> first_change_;  // waits for the first promise
};

}  // namespace holdfast
