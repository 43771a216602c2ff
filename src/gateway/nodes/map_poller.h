// MapPoller: learns who serves which slot by asking nodes (CLUSTER SLOTS), where no coordinator
// tells: from the seeds first, then from any node that it has heard of.
//
// It asks every second, and at once when poll_now() says that something is different. A server that
// is not part of a cluster serves all slots, unless it is a member of a group and redirects a read
// to its primary.
// Threads: the reactor's. No hook destroys it.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "gateway/nodes/backend.h"
#include "replica/cluster_map.h"

namespace holdfast {

// A map out of the whole answer to CLUSTER SLOTS, without revision. `asked`: the node that
// answered, whose address stands where it names none. False: that is no such answer.
bool map_of_slots(std::string_view reply, const std::string& asked, ClusterMap* map);
// One node has all slots.
ClusterMap map_of_one(const std::string& address);

class MapPoller final : public ReplySink {
 public:
  struct Learned {
    ClusterMap map;
    bool unsharded = false;
    bool holdfast = false;  // the node that answered is one
  };
  using OnMap = std::function<void(Learned)>;

  MapPoller(BackendContext& context, std::vector<std::string> seeds, OnMap on_map);
  ~MapPoller() override;

  void start();
  void poll_now();
  // No more questions: somebody else tells.
  void stop();
  // How often an answer came, and since when none.
  uint64_t answers() const { return answers_; }

  void on_reply(NodeCall& call, std::string_view piece, bool done) override;
  void on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view line) override;
  void on_lost(NodeCall& call) override;

 private:
  // Each connection goes through these in order, and repeats the last one that applies. Until a
  // cluster has said that it has the newest format, it is asked that before every kSlots.
  enum class Question : uint8_t { kIsHoldfast, kFormat, kSlots, kPrimary };

  static constexpr int64_t kEveryMs = 1000;
  static constexpr int64_t kAgainMs = 20;  // between two questions, at least
  static constexpr Duration kSayAgain = 5s;
  static constexpr Duration kAnswerTime = 1s;

  void schedule(int64_t delay_ms);
  void ask();
  void send(Question question, uint32_t skipped_replies = 0);
  Question about_slots() const {
    return holdfast_ && format_ < kNewestFormat ? Question::kFormat : Question::kSlots;
  }
  void next_node();
  void finish(NodeCall& call);
  void note(ClusterMap map, bool unsharded);

  BackendContext& context_;
  const std::vector<std::string> seeds_;
  OnMap on_map_;
  std::vector<std::string> known_;  // whom to ask: seeds, and primaries of the last map
  size_t at_ = 0;
  std::unique_ptr<Backend> backend_;
  std::unique_ptr<Backend> leaving_;
  NodeCall* call_ = nullptr;
  Question question_ = Question::kIsHoldfast;
  bool holdfast_ = false;
  StoreFormat format_ = StoreFormat::kOf03;
  std::string answer_;
  TimerId timer_ = 0;
  MonoTime due_;
  MonoTime asked_at_;  // when it asked last
  MonoTime said_at_;   // when it last said that it cannot; 0: never
  uint64_t answers_ = 0;
  bool stopped_ = true;
};

}  // namespace holdfast
