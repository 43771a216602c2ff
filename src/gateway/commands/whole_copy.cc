// `redis-cli --rdb` at the common port of a server of several processes. The gateway fetches the
// RDB file of one shard after the other, and sends them on as one file.
#include <algorithm>

#include "base/codec.h"
#include "base/log.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "resp/protocol/resp_conn.h"
#include "resp/protocol/sync_reader.h"
#include "store/rdb/rdb_value.h"
#include "store/rdb/rdb_walk.h"

namespace holdfast {

// Owned by its session, which runs nothing else once the copy has begun.
class WholeCopy {
 public:
  explicit WholeCopy(GatewaySession& session) : session_(session), gateway_(session.gateway) {}

  void take_terms(CommandArgs args);
  // False: the client has been answered with an error.
  bool begin();

 private:
  static constexpr uint64_t kMostUnsent = 1 << 20;
  static constexpr Duration kAgain = 2ms;
  enum class Stage : uint8_t { kReplies, kHeader, kFunctions, kKeys };
  using Layout = std::vector<std::pair<ShardId, std::vector<SlotRange>>>;

  Layout layout() const;
  void next_shard();
  void take_input();
  void read_when_sent();
  bool take_replies();
  bool take_beginning();
  void take_keys();
  void pass(size_t bytes, bool wanted);
  void send(std::string_view bytes);
  void fail(const std::string& why);

  GatewaySession& session_;
  Gateway& gateway_;
  bool reads_to_mark_ = false, copy_only_ = false, functions_only_ = false;
  Layout layout_;     // at the beginning; empty before it
  size_t shard_ = 0;  // in layout_
  std::unique_ptr<RespConn> conn_;
  Stage stage_ = Stage::kReplies;
  std::string mark_;  // ends the whole file; empty until its first byte is sent
  SyncReader sync_;   // of this shard
  uint64_t crc_ = 0;
  Lifetime lifetime_;
};

void WholeCopy::take_terms(CommandArgs args) {
  if (args.size() % 2 == 0) return session_.replies.error(errors::kSyntax);
  for (size_t i = 1; i < args.size(); i += 2) {
    const std::string term = lower_case(args[i]), value = lower_case(args[i + 1]);
    if (term == "capa") {
      reads_to_mark_ = reads_to_mark_ || value == "eof";
    } else if (term == "rdb-only") {
      copy_only_ = value == "1";
    } else if (term == "rdb-filter-only" && value == "functions") {
      functions_only_ = true;
    } else {
      return session_.replies.error("ERR a server of several processes has no replicas");
    }
  }
  session_.replies.ok();
}

bool WholeCopy::begin() {
  if (!reads_to_mark_ || !copy_only_ || !session_.delivery.idle()) {
    session_.replies.error(
        "ERR a server of several processes has no replicas: use holdfast backup, or the --rdb of "
        "redis-cli 6.2 or later");
    return false;
  }
  layout_ = layout();
  if (layout_.empty()) {
    session_.replies.error("TRYAGAIN slots are moving, or not served");
    return false;
  }
  next_shard();
  return true;
}

// Empty while a slot moves, because its keys could then be in two files or in none.
WholeCopy::Layout WholeCopy::layout() const {
  const Topology& topology = gateway_.topology();
  Layout shards;
  if (!topology.map().moves.empty()) return shards;
  for (const ClusterShard& shard : topology.map().shards) {
    if (!shard.slots.empty()) shards.emplace_back(shard.id, shard.slots);
  }
  return shards;
}

void WholeCopy::next_shard() {
  if (layout() != layout_) return fail("slots have moved meanwhile");
  if (shard_ == layout_.size()) {
    send("\xff");
    std::string end;
    put_fixed(end, crc_);
    send(end + mark_);
    return session_.close_after_reply();
  }
  const ShardId shard = layout_[shard_].first;
  const GatewayNode* node = gateway_.topology().leader(shard);
  const Result<Address> address = Address::parse(node == nullptr ? "" : node->address);
  if (!address.ok()) return fail("shard " + std::to_string(shard) + " is not served");
  auto conn = gateway_.context().net.connect(address.value());
  if (!conn.ok()) return fail(conn.status().message());
  conn_ = std::make_unique<RespConn>(std::move(conn.value()), gateway_.context().reactor.clock(),
                                     [this] { take_input(); });
  stage_ = Stage::kReplies;
  sync_ = SyncReader(SyncReader::Stage::kLength);

  // The client's right was checked, so the gateway logs in as itself.
  const Options& options = gateway_.options();
  std::string request;
  const Access& access = gateway_.front().access();
  if (const auto proofs = access.own_passwords(); !access.shared().key.empty() && !proofs.empty()) {
    append_command(&request, auth_command(kGatewayName, proofs.front()));
  } else if (!options.gateway_user.empty()) {
    append_command(&request, auth_command(options.gateway_user, options.gateway_password));
  } else if (!options.resp_password.empty()) {
    append_command(&request, auth_command({}, options.resp_password));
  }
  append_command(&request,
                 {"REPLCONF", "capa", "eof", "rdb-only", "1", "shard", std::to_string(shard)});
  if (functions_only_) append_command(&request, {"REPLCONF", "rdb-filter-only", "functions"});
  append_command(&request, {"SYNC"});
  conn_->send(std::move(request));
}

void WholeCopy::take_input() {
  if (session_.closing()) return conn_.reset();
  if (take_replies() && take_beginning()) take_keys();
  if (conn_ == nullptr || !conn_->closed()) return read_when_sent();
  fail(conn_->connected() ? "a process has broken off its part" : "a process cannot be reached");
}

// A shard's file is read no faster than the client takes it.
void WholeCopy::read_when_sent() {
  if (conn_ == nullptr) return;
  const bool reads = session_.unsent_bytes() <= kMostUnsent;
  conn_->want_read(reads);
  if (!reads) gateway_.run_after(kAgain, lifetime_.guard([this] { read_when_sent(); }));
}

// True when the shard's file has begun.
bool WholeCopy::take_replies() {
  while (stage_ == Stage::kReplies) {
    const std::optional<std::string> taken = conn_->take_line();
    if (!taken) return false;
    const std::string& line = *taken;
    if (line.starts_with('+')) continue;
    if (!sync_.read_line(line).ok() || sync_.mark().empty()) {
      fail("a process has answered " + line);
      return false;
    }
    if (shard_ == 0) {
      mark_ = sync_.mark();
      session_.output.append(line + "\r\n");
    }
    stage_ = Stage::kHeader;
  }
  return true;
}

// Every shard's file begins with a header and all functions, which the whole file has only once.
// True when the keys have begun.
bool WholeCopy::take_beginning() {
  constexpr size_t kHeaderBytes = 9;
  constexpr char kLibrary = '\xf5';
  if (stage_ == Stage::kHeader) {
    if (conn_->input().size() < kHeaderBytes) return false;
    pass(kHeaderBytes, shard_ == 0);
    stage_ = Stage::kFunctions;
  }
  while (stage_ == Stage::kFunctions && conn_->input().starts_with(kLibrary)) {
    RdbWalk in(conn_->input());
    in.bytes(1);
    in.strings(1);
    if (!in.ok()) return false;
    pass(in.at(), shard_ == 0);
  }
  if (!conn_->input().empty()) stage_ = Stage::kKeys;
  return stage_ == Stage::kKeys;
}

// The last bytes are held back, because they may be the file's end and its checksum.
void WholeCopy::take_keys() {
  constexpr size_t kEndBytes = 1 + sizeof(uint64_t);
  std::string_view input = conn_->input();
  const size_t size = sync_.read_copy(&input).size();
  pass(size - std::min(size, kEndBytes), true);
  if (sync_.stage() == SyncReader::Stage::kCopy) return;
  conn_.reset();
  ++shard_;
  next_shard();
}

void WholeCopy::pass(size_t bytes, bool wanted) {
  const std::string_view taken = conn_->take(bytes);
  if (wanted) send(taken);
}

void WholeCopy::send(std::string_view bytes) {
  crc_ = crc64(bytes, crc_);
  session_.output.append(bytes);
  session_.flush_soon();
}

// Once the file has begun, only the missing mark can tell the client.
void WholeCopy::fail(const std::string& why) {
  log_warning("a client's copy of all data has failed", {{"reason", why}});
  conn_.reset();
  if (mark_.empty()) session_.replies.error("ERR no copy can be made now: " + why);
  session_.close_after_reply();
}

namespace {

bool is_whole_server(GatewaySession& session, const ClientRequest&) {
  return session.gateway.hooks().whole_server != nullptr;
}

// Null if the client has been refused.
Async<WholeCopy*> copy_for(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return nullptr;
  if (session.whole_copy == nullptr) session.whole_copy = std::make_shared<WholeCopy>(session);
  co_return session.whole_copy.get();
}

Async<> copy_terms(GatewaySession& session, ClientRequest& request) {
  WholeCopy* copy = co_await copy_for(session, request);
  if (copy != nullptr) copy->take_terms(request.args);
}

Async<> copy_all(GatewaySession& session, ClientRequest& request) {
  WholeCopy* copy = co_await copy_for(session, request);
  if (copy == nullptr || !copy->begin()) co_return;
  co_await session.steps.until([] { return false; });  // The copy ends the connection.
}

// Any other gateway refuses these.
constexpr PlanRow kWholeCopyPlans[] = {
    {"replconf", {.here = copy_terms, .applies = is_whole_server}},
    {"sync", {.here = copy_all, .applies = is_whole_server}},
};

}  // namespace

std::span<const PlanRow> whole_copy_plans() { return kWholeCopyPlans; }

}  // namespace holdfast
