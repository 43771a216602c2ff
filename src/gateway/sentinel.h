// Sentinel: which gateway is named to the clients that use gateways as Redis Sentinels.
//
// All gateways name the same one, because some libraries ask several and drop their connections
// when the answers differ. It is the one that has been healthy the longest, so a client has to
// change only when its gateway fails. No election is needed: any gateway is right for any client,
// so two that disagree for a moment do no harm.
//
// In a group whose gateways have a sentinel.port, the primary's gateway is named instead, which
// saves each request a hop. So that a primary which leads only briefly moves no clients, its
// gateway *claims* the place after a while, with a number above all earlier claims. The highest
// claim holds until its gateway fails.
//
// A gateway is *healthy* while at least half of the primaries have told it lately that they can
// commit. Gateways tell each other so through the hub, each in a *beat*. One whose
// beats stop is given up, but only by a gateway that hears its own.
//
// A gateway that is not healthy hears no beats, so it asks the others directly. It is *cut off* if
// one of them stays healthy, or half of all cannot be reached. Then it names the one that those are
// going to choose, and closes the clients that may have been sent to it. Otherwise the outage hits
// all gateways alike, and its clients do best to wait.
//
// Without sentinel.port or gateway.read_port, nothing of this runs until some gateway is asked.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "gateway/nodes/nodes.h"
#include "gateway/other_gateways.h"
#include "gateway/sentinel_view.h"

namespace holdfast {

class Sentinel {
 public:
  struct Peer {
    Address address;  // for clients
    std::string run_id;
    int64_t healthy_since_ms = 0;  // by its wall clock; 0: it is cut off, or was never healthy
    MonoTime heard_at = {};
    bool is_gone = false;
    uint16_t sentinel_port = 0, read_port = 0;
    uint64_t claim = 0;
    bool leads = false;  // Its node is a group's primary.

    bool may_be_named() const { return !is_gone && healthy_since_ms != 0 && address.port != 0; }
  };
  struct Hooks {
    std::function<Address()> own_address;  // without a port if it has none
    std::function<void()> on_settled;
    std::function<void(const SentinelEvent&)> on_event;
    // Clients are to leave. It is called `again` for those that have come since.
    std::function<void(bool again)> on_cut_off;
  };

  // Both outlive the object.
  Sentinel(Nodes& nodes, OtherGateways& others, std::string run_id, Hooks hooks);

  // Libraries subscribe to it at a Sentinel.
  static bool has_channel(std::string_view name);

  void activate();
  // This gateway knows enough of the others to answer a client.
  bool is_settled() const { return settled_; }
  // It has only just become healthy for the first time, and the others may be about to. A client
  // that is sent to the wrong one now subscribes too late to hear of the switch, and stays there.
  bool is_waking() const { return is_waking_; }
  bool is_healthy() const { return is_healthy_ && !is_leaving_; }
  const Peer& named() const { return named_; }
  // This gateway is the named one, or shares its address.
  bool is_named() const;
  // REQUIRES: is_settled().
  const SentinelView& view() const { return view_; }
  // The data ports of the others that are not gone.
  std::vector<SentinelView::Instance> others() const;
  // This gateway's connection to the one with that run ID has ended, and is not back.
  bool is_disconnected(const std::string& run_id) const;
  // A beat has come, or another gateway tells of one that it has lost.
  void heard(CommandArgs words);
  void heard_of_lost(CommandArgs words);
  void forget_lost();

  // Whether clients may have been sent here, and another gateway can take them.
  bool can_move_clients() const;
  // This gateway is going to stop, and is no longer named or offered for reads.
  void leave();

 private:
  static constexpr Duration kBeatTime = 250ms;
  // A failover does not make a gateway unhealthy.
  static constexpr Duration kUnhealthyTime = 2s;
  static constexpr Duration kGoneTime = 1250ms;
  // A peer that is gone is still asked for so long: it may be on the majority's side of a cut.
  static constexpr Duration kForgottenTime = 10s;
  static constexpr Duration kSettlesTime = 1s;
  static constexpr Duration kClaimsTime = 5s;
  static constexpr size_t kMaxLost = 16;

  void beat();
  void tell_all();
  void probe();
  void watch_peers();
  void ask_peers();
  void look_at_answers();
  void take_back_last_heard();
  void look();
  void look_at_lead(MonoTime now);
  void note_lost(uint64_t number, const Peer& peer);
  uint64_t highest_claim() const;
  void choose(const std::vector<const Peer*>& among);
  void show();

  Nodes& nodes_;
  OtherGateways& others_;
  const Hooks hooks_;
  Peer self_, named_;
  std::map<uint64_t, Peer> peers_;  // by their numbers
  std::map<uint64_t, Peer> lost_;   // were peers, and are still listed
  SentinelView view_;
  MonoTime leads_since_;
  std::map<const GatewayNode*, MonoTime> ready_at_;  // when each primary last said that it was
  const int64_t started_ms_;
  MonoTime activated_at_;            // 0: it is not active
  MonoTime reached_at_;              // when half of the primaries last were ready; 0: never
  MonoTime echo_at_, echoes_since_;  // of its own beats: the last, and the first in a row
  MonoTime woke_at_;                 // when it first was healthy
  bool settled_ = false, is_waking_ = false;
  bool is_healthy_ = false, was_named_ = false, is_leaving_ = false;
  MonoTime beat_at_;  // of the last

  struct Asked {
    std::unique_ptr<Backend> link;
    bool is_healthy = false, is_out_of_reach = false;
    MonoTime unhealthy_at = {};  // when it last said that it was
  };
  std::map<uint64_t, Asked> asked_;  // the peers, while no majority answers
  struct Watched {
    std::unique_ptr<Backend> link;  // carries nothing
    bool was_connected = false;     // Gateways may not reach the addresses that clients use.
  };
  std::map<std::string, Watched> watched_;  // the peers, by their run IDs
  MonoTime cut_off_at_;                     // when it found that it is; 0: it is not
  Lifetime lifetime_;
};

}  // namespace holdfast
