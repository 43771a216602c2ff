// See session.h.
#include "server/session.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/recycle.h"
#include "base/text/parse_number.h"
#include "server/server.h"
#include "server/sync/follower.h"

namespace holdfast {
namespace {

// A source sends all that one command changes as one argument.
constexpr uint64_t kMostBytesOfSource = UINT32_MAX;
}  // namespace

Session::Session(Server& server, uint64_t id, std::unique_ptr<Conn> conn)
    : FrontClient(server.front(), server.front().clients(), id, std::move(conn)), server_(server) {}

Session::~Session() {
  ++server_.sessions_ended;
  server_.reactor().cancel(block_timer_);
  if (has_transaction()) server_.watched_keys().unwatch_all(*transaction_);
  forget_key_wait();
  request.end();  // A request over shards still uses the transaction.
}

uint32_t Session::effective_flags(const Command& command) const {
  const bool runs_queue = command.has(kRunsQueue) && has_transaction();
  return command.flags | (runs_queue ? transaction_->flags() : 0);
}

// A gateway closes its own clients when their password is revoked, so its streams may stay.
bool Session::log_in(Call& call, std::string_view name, std::string_view password) {
  if (!front.log_in(call, name, password)) return false;
  if (is_stream && has_secret) front.access().logins().forget(*this);
  return true;
}

int Session::next_database() const {
  return in_multi && has_transaction() ? transaction_->database(settings.db) : settings.db;
}

// A gateway's connection begins in its client's database, and returns there after a transaction.
bool Session::follows_its_client() const {
  const bool greets = last_command != nullptr && last_command->full_name == "gateway|features";
  return of_gateway() && (greets || in_multi);
}

void Session::discard_transaction() {
  in_multi = multi_refused = false;
  if (!has_transaction()) return;
  server_.watched_keys().unwatch_all(*transaction_);
  transaction_->end();
  transaction_->clear_spoiled();
}

// RESET ends the login, and with it what gateways and followers are sent without asking.
void Session::reset() {
  source = nullptr;
  if (server_.hub().number_of(*this) != 0 || (follower != nullptr && follower->begun())) {
    close_after_reply();
  }
}

size_t Session::query_buffer_limit() const {
  return FrontClient::query_buffer_limit() + (source != nullptr ? kMostBytesOfSource : 0);
}

ClientFacts Session::facts() const {
  ClientFacts facts = common_facts(blocked(), has_transaction() && transaction_->spoiled());
  if (in_multi) facts.queued = has_transaction() ? std::ssize(transaction_->commands()) : 0;
  if (has_transaction()) facts.queued_bytes = transaction_->argument_bytes();
  facts.memory = memory() + request.budget.bytes();
  return facts;
}

size_t Session::state_memory() const {
  return (follower != nullptr ? follower->memory() : 0) +
         (has_transaction() ? transaction_->memory() : 0) +
         (key_wait_ != nullptr ? key_wait_->memory() : 0) +
         (subscribed() ? subscriptions->memory() : 0);
}

bool Session::is_idle() const {
  return !blocked() && !monitor && !subscribed() && source == nullptr && follower == nullptr &&
         !(is_stream && has_secret) && server_.hub().number_of(*this) == 0;
}

Seq Session::rests_on(const Shard& shard) const {
  const bool spoiled =
      has_transaction() && transaction_->spoiled() && transaction_->spoiled_by().shard == &shard;
  return std::max(depends_on.of(&shard), spoiled ? transaction_->spoiled_by().seq : 0);
}

std::span<const std::string_view> Session::args_of(const ParsedRequest& parsed) const {
  return server_.batch().args_of(parsed);
}

// `before`: the request before it, or null. In a pipeline its command is often the same.
void Session::resolve(ParsedRequest& parsed, const ParsedRequest* before) {
  const auto& args = server_.batch().args;
  const std::string_view name = args[parsed.first_arg];
  parsed.key_index = 0;
  const bool same = before != nullptr && same_text(args[before->first_arg], name);
  parsed.command = same ? before->command : server_.commands().find(name);
  parsed.same_command = same;
  if (parsed.command == nullptr) return;
  if (!same &&
      parsed.command->traces_another(std::span(args).subspan(parsed.first_arg, parsed.argc))) {
    ++parsed.first_arg;
    --parsed.argc;
    parsed.traced = true;
    return resolve(parsed, nullptr);
  }
  const KeySpec& spec = parsed.command->spec.keys[0];
  const size_t at = spec.first + (spec.find == KeySpec::kCounted ? 1 : 0);
  if (spec.find == KeySpec::kKeyword || !spec.has_keys() || at >= parsed.argc) return;
  if (spec.find == KeySpec::kCounted && args[parsed.first_arg + spec.first] == "0") return;
  parsed.key_index = static_cast<uint32_t>(at);
  const std::string_view key = args[parsed.first_arg + parsed.key_index];
  parsed.same_key =
      before != nullptr && before->key_index != 0 && same_text(before->key.bytes, key);
  parsed.key = parsed.same_key ? before->key : server_.shards().key(key);
}

// False when parsing ended in a protocol error, which is answered after the batch ran.
bool Session::parse_batch(std::string_view input, size_t* offset) {
  auto& args = server_.batch().args;
  auto& batch = server_.batch().requests;
  recycle(args, 1 << 20);
  batch.clear();
  // Before AUTH each command may change the limits for the next.
  const bool trusted = !front.access().needs_auth(*this);
  const ParserLimits limits{
      source != nullptr ? kMostBytesOfSource : server_.options().resp_max_bulk_bytes, trusted};
  const size_t most = trusted ? Batch::kMaxRequests : 1;
  while (batch.size() < most) {
    const size_t first = args.size();
    switch (parser_.parse(input, offset, &args, limits)) {
      case RequestParser::Outcome::kCommand:
        batch.push_back({nullptr, first, args.size() - first, *offset, {}, 0, false});
        break;
      case RequestParser::Outcome::kIncomplete:
        return true;
      case RequestParser::Outcome::kError:
        return false;
    }
  }
  return true;
}

void Session::resolve_batch() {
  const ParsedRequest *before = nullptr, *tag_before = nullptr;
  for (ParsedRequest& parsed : server_.batch().requests) {
    parsed.is_tag = parsed.argc == 5 && args_of(parsed)[0] == "TAG";
    resolve(parsed, std::exchange(parsed.is_tag ? tag_before : before, &parsed));
  }
}

// While a script runs for long, no turn ends, and a gathered source would be answered BUSY.
bool Session::gains_by_prefetch() const {
  return server_.scripting().running == nullptr && source == nullptr && !is_stream;
}

void Session::prefetch(int pass, std::string_view input) {
  next_key_.prefetch(pass, input, server_.batch(), server_.shards(), settings.db);
}

// Runs all complete requests of `input`; returns how many bytes they took.
size_t Session::process(std::string_view input) {
  MonoTime clock_now = server_.clock().mono();
  const MonoTime read_at = clock_now;
  const size_t used = run_requests(input, &clock_now);
  server_.admission().spent(clock_now - read_at);
  if (used < input.size()) input_waits();
  input_used_ += used;
  return used;
}

void Session::read_confirmed(const Shard& shard, uint64_t end) {
  std::erase_if(confirmed_, [&shard](const Confirmed& each) { return each.shard == &shard; });
  confirmed_.push_back({&shard, shard.commit_seq(), end});
}

bool Session::is_confirmed(const Shard& shard, size_t end) const {
  const auto found = std::ranges::find(confirmed_, &shard, &Confirmed::shard);
  return found != confirmed_.end() && input_used_ + end <= found->end &&
         shard.commit_seq() >= found->applied;
}

void Session::take_tag(std::span<const std::string_view> args) {
  WriteTag& tag = request.number;
  // A gateway expects one reply for TAG and its command together, so the command gets the refusal.
  if (front.access().needs_auth(*this)) {
    tag = {.user = WriteTag::kNoLogin};
    return;
  }
  tag.user = user->id();
  const auto read = [&](size_t i, uint64_t* to) {
    return parse_number(args[i], to) == std::errc();
  };
  request.guards = args[0].size() != std::string_view("TAG").size();
  const bool numbers =
      read(1, &tag.gateway) && read(2, &tag.session) && read(3, &tag.number) && read(4, &tag.first);
  if (!numbers || !tag.given() || tag.first > tag.number || tag.gateway == WriteTag::kFollower) {
    tag = {};
    return close_now("a tag that is none");
  }
  tag.is_lone = tag.first == 0 && of_gateway();
  if (tag.is_lone) tag.first = tag.number;
}

void Session::protocol_error() {
  log_debug("protocol error", {{"client", id()}, {"error", parser_.error()}});
  reply.error("ERR " + parser_.error());
  close_after_reply();
}

void Session::close_now(std::string_view reason) {
  forget_key_wait();  // what comes is for those behind it
  ClientConn::close_now(reason);
}

}  // namespace holdfast
