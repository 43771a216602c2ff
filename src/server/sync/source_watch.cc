// See source_watch.h.
#include "server/sync/source_watch.h"

#include "base/text/parse_number.h"
#include "base/types.h"
#include "resp/protocol/append_command.h"

namespace holdfast {

SourceWatch::SourceWatch(Net& net, Clock& clock, Target target)
    : net_(net), clock_(clock), target_(std::move(target)) {
  ask();
}

void SourceWatch::read(const std::optional<Position>& at) {
  while (conn_ != nullptr) {
    const std::optional<std::string> line = conn_->take_line();
    if (!line) break;
    take_line(*line, at);
  }
}

void SourceWatch::tick(const std::optional<Position>& at) {
  ++ticks_;
  read(at);
  if (!at) samples_.clear();  // A new copy has other offsets.
  for (; at && !samples_.empty() && samples_.front().second <= at->offset; samples_.pop_front()) {
    current_at_ = samples_.front().first;
  }
  if (conn_ != nullptr && (conn_->closed() || ticks_ - asked_at_ > kPatienceS)) conn_ = nullptr;
  if (conn_ == nullptr || (!waits_ && conn_->sent_all())) ask();
}

void SourceWatch::ask() {
  std::string commands;
  if (conn_ == nullptr) {
    conn_ = target_.connect(net_, clock_);
    if (conn_ == nullptr) return;
    fields_.clear();
    may_ask_ = true;
    commands = target_.login();
  }
  if (may_ask_) append_command(&commands, {"INFO"});
  if (may_ask_ && in_cluster_) append_command(&commands, {"CLUSTER", "INFO"});
  append_command(&commands, {"PING"});
  conn_->send(std::move(commands));
  asked_at_ = ticks_;
  waits_ = true;
}

// The answer to PING, or any error, ends the fields before it.
void SourceWatch::take_line(const std::string& line, const std::optional<Position>& at) {
  answered_at_ = ticks_;
  if (!line.starts_with('+') && !line.starts_with('-')) {
    const size_t colon = line.find(':');
    if (colon != line.npos && fields_.size() < kMostFields) {
      fields_[line.substr(0, colon)] = line.substr(colon + 1);
    }
    return;
  }
  waits_ = false;
  if (!fields_.empty()) return take_fields(at);
  if (line.starts_with("-NOPERM") || line.starts_with("-ERR unknown command")) may_ask_ = false;
}

void SourceWatch::take_fields(const std::optional<Position>& at) {
  auto fields = std::exchange(fields_, {});
  members_ = fields["group_members"];
  constexpr size_t kMaxLineageBytes = 2048;
  lineage_.clear();
  for (const char* name : {"run_id", "master_replid", "group_members", "source_lineage"}) {
    if (lineage_.find(fields[name]) == lineage_.npos) lineage_.append(" ").append(fields[name]);
  }
  if (lineage_.size() > kMaxLineageBytes) lineage_.resize(kMaxLineageBytes);
  const bool asked_of_cluster = std::exchange(in_cluster_, fields["cluster_enabled"] == "1");
  const bool has_all_slots = fields["cluster_size"] == "1" &&
                             fields["cluster_slots_assigned"] == std::to_string(kSlotCount);
  part_of_cluster_ = in_cluster_ && asked_of_cluster && !has_all_slots;
  if (fields["master_link_status"] != "down") {
    cut_off_at_ = 0;
  } else if (cut_off_at_ == 0) {
    cut_off_at_ = ticks_;
  }
  if (!at) return;
  // Holdfast has a stream for each follower, and tells no offset while it lags in sending.
  const std::string_view told = fields["holdfast_version"].empty()
                                    ? fields["master_repl_offset"]
                                    : fields["stream_offset_" + std::string(at->stream_id)];
  if (!told.empty() && current_at_ < 0) current_at_ = asked_at_;
  uint64_t offset = 0;
  if (parse_number(told, &offset) == std::errc() && samples_.size() < kMostSamples) {
    samples_.emplace_back(asked_at_, offset);
  }
}

}  // namespace holdfast
