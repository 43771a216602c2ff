// See deliveries.h.
#include "resp/pubsub/deliveries.h"

#include <algorithm>
#include <utility>

#include "resp/client_conn.h"

namespace holdfast {

bool Deliveries::push(ClientConn& to, Push& message) {
  if (to.closing()) return false;
  if (&to == caller_) return keep_behind_reply(message);
  append(to, message.bytes(to.reply.protocol()));
  return true;
}

// A caller that is over its hard limit is closed only after its command, which is still writing to
// the output.
bool Deliveries::keep_behind_reply(Push& message) {
  if (!behind_reply_.empty() && behind_reply_.back().bytes == nullptr) return false;
  const uint64_t total = behind_reply_.empty() ? 0 : behind_reply_.back().total;
  const OutputLimit& limit =
      caller_->clients().options().resp_output_limits[static_cast<size_t>(caller_->client_class())];
  if (limit.hard_bytes != 0 && total > limit.hard_bytes) {
    behind_reply_.push_back({nullptr, total});
    return false;
  }
  const Bytes& bytes = message.bytes(caller_->reply.protocol());
  behind_reply_.push_back({bytes, total + bytes->size()});
  return true;
}

bool Deliveries::touched(const ClientConn& session) const {
  return session.touched_in_round == round_;
}

bool Deliveries::adds_to_flood() const {
  return std::ranges::any_of(touched_, [](const Touched& each) {
    return each.session->flooded() && each.session->client_class() == ClientClass::kPubSub;
  });
}

void Deliveries::append(ClientConn& to, const Bytes& bytes) {
  const uint64_t from = to.output.position();
  if (to.touched_in_round != round_) {
    to.touched_in_round = round_;
    touched_.push_back({&to, from});
  }
  to.output.append_shared(bytes);
  to.flush_soon();
  to.check_push_limit(from);
}

void Deliveries::push_behind_reply() {
  ClientConn* to = std::exchange(caller_, nullptr);
  for (const auto& [bytes, total] : behind_reply_) {
    if (to->closing()) break;
    if (bytes != nullptr) {
      append(*to, bytes);
    } else {
      to->check_piled_up(total);
      // The command may have lifted the limit since, but the client has missed a push.
      to->close_now("output limit");
    }
  }
  behind_reply_.clear();
}

void Deliveries::settle(const Dependency& depends_on) {
  if (touched_.empty()) return;
  if (!depends_on.committed()) {
    const bool lost = depends_on.lost();
    for (const Touched& touched : touched_) {
      Output& output = touched.session->output;
      if (touched.session->closing()) continue;
      if (lost) {
        output.rewind(touched.from);
        continue;
      }
      depends_on.visit([&](const CommitPoint& point) {
        if (!point.committed()) output.hold_from(touched.from, point);
      });
    }
  }
  touched_.clear();
  ++round_;
}

}  // namespace holdfast
