// See followed.h.
#include "server/sync/followed.h"

#include <utility>

#include "base/assert.h"
#include "base/codec.h"

namespace holdfast {
namespace {

constexpr uint64_t kFollower = WriteTag::kFollower;
constexpr uint64_t kDecisions = 0;

std::string remembered(uint64_t session, uint64_t number, std::string_view text) {
  return Remembered{{kFollower, session, number, number}, true, text}.encode();
}

}  // namespace

Followed Followed::read(const Outcomes& outcomes) {
  Followed followed;
  const Outcomes::Newest decided = outcomes.newest({kFollower, kDecisions});
  Reader in(decided.reply);
  followed.decision = decided.number;
  followed.host = in.sized_bytes();
  followed.port = in.fixed<uint16_t>();
  followed.master_id = in.sized_bytes();
  followed.offset = in.varint();
  followed.db = in.fixed<uint8_t>();
  followed.left_out = in.varint();
  followed.failed = in.varint();
  followed.takes_over = in.fixed<uint8_t>() != 0;
  if (in.ok() && in.left() > 0) {  // A record of an older release ends earlier.
    followed.replaces_data = in.fixed<uint8_t>() != 0;
    followed.members = in.sized_bytes();
  }
  if (in.ok() && in.left() > 0) followed.first_copy = in.varint();
  if (in.ok() && in.left() > 0) {
    followed.earlier_id = in.sized_bytes();
    followed.halted = in.fixed<uint8_t>() != 0;
  }
  if (!in.ok()) {
    followed = {};
    followed.decision = decided.number;
    return followed;
  }
  const Outcomes::Newest since = outcomes.newest({kFollower, followed.decision});
  Reader progress(since.reply);
  const auto db = progress.fixed<uint8_t>();
  const uint64_t failed = progress.varint();
  if (since.number > followed.offset && progress.ok()) {
    followed.offset = since.number;
    followed.failed = failed;
    followed.db = db;
  }
  return followed;
}

bool Followed::came_from_other_than(std::string_view stream_id) const {
  const std::string_view own = master_id.empty() ? earlier_id : master_id;
  return !own.empty() && !stream_id.starts_with(own.substr(0, kDeploymentDigits));
}

void Followed::leave_stream() {
  HF_ASSERT(!partial());
  if (!master_id.empty()) earlier_id = std::exchange(master_id, {});
  offset = 0;
}

Seq Followed::decided_at(const Outcomes& outcomes) const {
  return outcomes.find({kFollower, kDecisions, decision, decision}).seq;
}

std::string Followed::decide() {
  std::string text;
  put_bytes(text, host);
  put_fixed(text, port);
  put_bytes(text, master_id);
  put_varint(text, offset);
  put_fixed(text, static_cast<uint8_t>(db));
  put_varint(text, left_out);
  put_varint(text, failed);
  put_fixed(text, static_cast<uint8_t>(takes_over ? 1 : 0));
  put_fixed(text, static_cast<uint8_t>(replaces_data ? 1 : 0));
  put_bytes(text, members);
  put_varint(text, first_copy);
  put_bytes(text, earlier_id);
  put_fixed(text, static_cast<uint8_t>(halted ? 1 : 0));
  return remembered(kDecisions, ++decision, text);
}

std::string Followed::progress() const {
  std::string text;
  put_fixed(text, static_cast<uint8_t>(db));
  put_varint(text, failed);
  return remembered(decision, offset, text);
}

}  // namespace holdfast
