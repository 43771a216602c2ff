// SpreadPop: a pop or a read of streams whose keys are in several slots, such as BLPOP a b 0.
//
// Such a command needs no transaction across nodes. The gateway asks the nodes which keys have
// something (AWAIT, which takes nothing), and then sends the command for one such key at a time,
// numbered and without waiting. So an element is taken only for a client that gets it. One that
// arrives during the call may be passed over for that of a later key.
//
// Threads: the reactor's only. Owned by its session, as long as the command runs.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "gateway/session.h"

namespace holdfast {

class SpreadPop final : public LongCommand {
 public:
  // Whether the command can run this way.
  static bool takes(const Command& command, bool spans_shards);
  // REQUIRES: takes(), and `args` have keys.
  SpreadPop(GatewaySession& session, const Command& command, CommandArgs args);
  ~SpreadPop() override;

  bool step() override;
  bool waits_for_others() const override { return blocks_; }
  bool unblock(bool with_error) override;

 private:
  struct Key {
    std::string name;
    std::string id;  // of a stream: where to read from
    bool ready = false;
  };
  enum class Phase : uint8_t { kFixIds, kLook, kPop, kWait };

  std::string request_for(const Key& key) const;
  std::string condition_of(const Key& key) const;
  bool fix_ids();
  void await(std::string_view how);
  void awaited(const std::vector<size_t>& keys, std::string_view reply);
  void end_waits();
  bool pop();
  bool finish();

  GatewaySession& session_;
  const Command& command_;
  const bool of_streams_;
  std::vector<std::string> before_, behind_;  // the words around the keys
  std::vector<Key> keys_;
  std::string group_;  // of XREADGROUP
  bool blocks_ = false;

  Phase phase_ = Phase::kPop;
  size_t next_key_ = 0;                 // in kPop
  std::vector<GatewayNode*> awaiting_;  // the nodes that have not answered AWAIT
  int vain_rounds_ = 0;                 // of pops in a row that found nothing
  bool has_looked_ = false, has_waited_ = false, is_over_ = false;
  bool met_other_type_ = false;  // in this round
  std::string found_;            // the reply; of streams, the parts so far
  size_t streams_ = 0;
  std::string error_;
  TimerId timer_ = 0;
  Lifetime round_;  // of AWAIT
};

}  // namespace holdfast
