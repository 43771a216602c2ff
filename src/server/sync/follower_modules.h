// FollowerModules: whether a follower has the modules that documents and Bloom filters need, and
// whether any such value was meant for it.
//
// A Redis confirms a command that it does not know like any other, and drops the whole transaction
// around it. So it is asked at its own port, and gets such commands bare only if it knows them.
//
// Threads: the reactor's.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "resp/protocol/resp_conn.h"
#include "store/object.h"

namespace holdfast {

class FollowerModules {
 public:
  enum class Support : uint8_t { kPresent, kUnknown, kMissing };

  // Until the first call, the follower is taken to have them all. The clock outlives this object.
  void ask(Net& net, Clock& clock, const Target& follower);
  // Takes the answers that have come, and gives up on those that are late. True: more may come.
  bool poll();

  // Notes that a value of this type is meant for the follower, and tells whether it can take it.
  Support need(ObjectType type);
  // Names the kinds of values that were needed and have that support; empty if there are none.
  std::string needed(Support support) const;

 private:
  struct Module {
    ObjectType type;
    std::string_view command, values;
    Support support = Support::kPresent;
    bool needed = false;
  };

  std::array<Module, 2> modules_{{{ObjectType::kDocument, "JSON.SET", "JSON documents"},
                                  {ObjectType::kBloom, "BF.ADD", "Bloom filters"}}};
  Clock* clock_ = nullptr;  // null: the follower was never asked
  std::unique_ptr<RespConn> conn_;
  MonoTime deadline_;
  bool logs_in_ = false;  // The next answer is that to AUTH.
  size_t answered_ = 0;
};

}  // namespace holdfast
