// `holdfast cut-over`: see tools.h.
//
// The Redis's writes are paused until the server has them all. Then the Redis is made to refuse
// writes, which is tried out, and only then the server takes them: there are never two that do, and
// nothing is lost. If Sentinels watch the Redis, they are the ones that promote the server. They
// may promote the Redis again only once it replicates the server.

#include <fmt/format.h>

#include <csignal>
#include <cstdio>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/document_comparison.h"
#include "cli/import/definitions.h"
#include "cli/sentinels.h"
#include "cli/settings_comparison.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"
#include "search/definition.h"

namespace holdfast {
namespace {

constexpr int kWritesPauseMs = 10'000;  // then the Redis takes writes again by itself
// The deadline comes well before the end of that pause.
constexpr Wait::Terms kCatchUpWait{.seconds = 5, .min_pause_ms = 2, .max_pause_ms = 2};
constexpr int kAnswersS = 1, kCommitS = 4;
constexpr const char* kNoSuchKey = "holdfast:cut-over:no-such-key";

Result<std::string> info(RespClient& server, const std::string& section) {
  const Result<RespValue> answer = server.ask_ok({"INFO", section});
  return answer.ok() ? Result<std::string>(answer.value().text) : answer.status();
}

Status done(const Result<RespValue>& answer, const std::string& what) {
  if (!answer.ok()) return Status::unavailable(what + ": " + answer.status().message());
  return answer.value().error() ? Status::unavailable(what + ": " + answer.value().text) : Status();
}

std::string joined(const std::string& first, const std::string& second) {
  return first + (first.empty() || second.empty() ? "" : ", ") + second;
}

// A setting of the Redis, which can be put back.
class Setting {
 public:
  Setting(RespClient& redis, std::string name) : redis_(redis), name_(std::move(name)) {
    const Result<RespValue> found = redis.ask({"CONFIG", "GET", name_});
    if (found.ok()) before_ = found.value().field(name_).text;
  }

  const std::string& before() const { return before_; }
  Status set(const std::string& value) {
    const Result<RespValue> answer = redis_.ask({"CONFIG", "SET", name_, value});
    // Without an answer it may be so, or become so.
    changed_ = changed_ || !answer.ok() || !answer.value().error();
    return done(answer, "CONFIG SET " + name_);
  }
  void put_back() {
    if (changed_) changed_ = !redis_.ask({"CONFIG", "SET", name_, back()}).ok();
  }
  // What a person types for that; empty: nothing was changed.
  std::string undo() const { return changed_ ? "CONFIG SET " + name_ + " " + back() : ""; }

 private:
  std::string back() const { return before_.empty() ? "0" : before_; }

  RespClient& redis_;
  const std::string name_;
  std::string before_;
  bool changed_ = false;
};

// Has the Redis answer NOREPLICAS to whatever writes, and finds out whether it does.
class WriteBarrier {
 public:
  // `prober`: another connection there, which may be left waiting.
  WriteBarrier(RespClient& redis, RespClient& prober) : redis_(redis), prober_(prober) {}

  Status raise() {
    constexpr const char* kMoreThanItCanHave = "1000000";
    constexpr const char* kDefaultLag = "10";
    Status status = replicas_.set(kMoreThanItCanHave);
    // With 0 no number of replicas is asked for.
    if (status.ok() && lag_.before() == "0") status = lag_.set(kDefaultLag);
    if (status.ok()) status = try_a_write();
    if (!status.ok()) lower();
    return status;
  }
  void lower() {
    lag_.put_back();
    replicas_.put_back();
  }
  std::string undo() const { return joined(replicas_.undo(), lag_.undo()); }
  // Versions before 7 ask only for what is no script. REQUIRES: writes are not paused.
  bool scripts_write() {
    const Result<RespValue> answer =
        prober_.ask({"EVAL", "return redis.call('DEL', KEYS[1])", "1", kNoSuchKey});
    return answer.ok() && !answer.value().error();
  }

 private:
  // What is not refused waits for the end of the pause.
  Status try_a_write() {
    const Result<RespValue> answer = prober_.ask({"DEL", kNoSuchKey});
    if (answer.ok() && has_error_code(answer.value().text, {"NOREPLICAS"})) return {};
    const std::string said = !answer.ok()             ? "it got no answer"
                             : answer.value().error() ? answer.value().text
                                                      : "it was accepted";
    return Status::unavailable("a trial write was not refused: " + said);
  }

  RespClient& redis_;
  RespClient& prober_;
  Setting replicas_{redis_, "min-replicas-to-write"};
  Setting lag_{redis_, "min-replicas-max-lag"};
};

class CutOver {
 public:
  // `theirs` and `prober`: two connections to the Redis, whose HOST:PORT is `where`.
  // `command` has the addresses of both servers.
  CutOver(RespClient& ours, RespClient& theirs, RespClient& prober, std::string where,
          CutOverCommand command)
      : ours_(ours),
        theirs_(theirs),
        prober_(prober),
        where_(std::move(where)),
        command_(std::move(command)) {}

  Status run() {
    for (RespClient* client : {&ours_, &theirs_, &prober_}) client->wait_up_to(kAnswersS);
    Status status = check_whole();
    if (status.ok()) status = check_kind();
    if (status.ok()) status = check_settings();
    if (status.ok()) status = wait_for_all();
    if (status.ok()) status = survey_documents();
    if (status.ok()) status = check_indexes();
    if (status.ok()) status = sentinels_.prepare(command_.source, ours_);
    // Behind a new copy the stream takes a moment to begin: nobody is to wait for that.
    if (status.ok()) status = wait_for_all();
    if (!status.ok()) return status;
    // Whoever ends this now would leave a Redis that refuses writes, and no other server that takes
    // them. All of it takes seconds, whatever happens.
    for (const int signal : {SIGINT, SIGTERM, SIGHUP}) std::signal(signal, SIG_IGN);
    const MonoTime paused_at = clock_.mono();
    status = pause_writes();
    if (!status.ok()) return status;
    status = hand_over();
    const int64_t ms = (clock_.mono() - paused_at) / 1ms;
    // Who would write there now, and lose it, has a few seconds to be stopped.
    const bool rests = gave_ && !refuses_.ok();
    if (!rests) (void)theirs_.ask({"CLIENT", "UNPAUSE"});
    if (!status.ok()) return gave_ ? status : with_what_stays(status);
    RespClient& master = promoted_ == nullptr ? ours_ : *promoted_;
    Status takes = done(master.ask({"COPY", kNoSuchKey, kNoSuchKey + std::string("2")}),
                        "this server has taken over, but refuses writes");
    say("this server has all the data{}; writes were paused for {} ms",
        takes.ok() ? " and accepts writes" : "", ms);
    if (const Status created = create_indexes(master); takes.ok()) takes = created;
    status = sentinels_.wait_until_all_agree();
    if (status.ok() && sentinels_.count() > 0) {
      say("all {} Sentinels name this server as the master", sentinels_.count());
      status = demote_source();
    } else {
      tell_of_source();
    }
    return takes.ok() ? status : takes;
  }

 private:
  void put_back() {
    barrier_.lower();
    priority_.put_back();
  }
  // What a person types for put_back().
  std::string undo_all() const { return joined(barrier_.undo(), priority_.undo()); }

  // The Redis was asked to take writes again, and may be out of reach.
  Status with_what_stays(const Status& failure) const {
    const std::string undo = undo_all();
    return Status::unavailable(
        failure.message() +
        (undo.empty() ? "; nothing has changed"
                      : "; " + where_ + " may refuse writes until you run " + undo + " there"));
  }

  Status check_whole() const {
    const Result<std::string> copy = info(ours_, "replication"), stats = info(ours_, "stats");
    if (!copy.ok() || !stats.ok()) return copy.ok() ? stats.status() : copy.status();
    const uint64_t missing = info_figure(copy.value(), "master_sync_left_out");
    const uint64_t failed = info_figure(stats.value(), "unexpected_error_replies");
    if (missing + failed == 0 || command_.accept) return {};
    return Status::unavailable(
        std::to_string(missing) + " keys could not be copied, and " + std::to_string(failed) +
        " commands failed; this server's log names them. Use --accept to proceed without them");
  }

  // What has other offsets, or only a part of the data.
  Status check_kind() const {
    const Result<std::string> server = info(theirs_, "server"), kind = info(theirs_, "cluster");
    if (!server.ok() || !kind.ok()) return server.ok() ? kind.status() : server.status();
    if (!info_field(server.value(), "holdfast_version").empty()) {
      return Status::unavailable(where_ + " is a Holdfast: to hand over, run FAILOVER there");
    }
    if (info_field(kind.value(), "cluster_enabled") != "1") return {};
    const Result<RespValue> cluster = theirs_.ask({"CLUSTER", "INFO"});
    if (const Status status = done(cluster, "CLUSTER INFO"); !status.ok()) return status;
    const std::string masters(info_field(cluster.value().text, "cluster_size"));
    if (masters == "1") return {};
    return Status::unavailable(where_ + " is one of " + masters +
                               " masters of a Redis Cluster, and has only a part of the data: "
                               "use `holdfast import redis://" +
                               where_ + " --follow`");
  }

  // Lists what `server` lacks, under a heading. What cannot be compared is only mentioned.
  std::string lacking_at(RespClient& server, const std::string& name) const {
    std::string lines;
    for (const auto& [what, find] :
         {std::pair{"users", &missing_users}, std::pair{"settings", &missing_settings}}) {
      const Result<std::vector<std::string>> commands = find(theirs_, server);
      if (!commands.ok()) {
        say("the {} of {} were not compared: {}", what, name, commands.status().message());
        continue;
      }
      for (const std::string& command : commands.value()) lines += "\n  " + command;
    }
    return lines.empty() ? lines : "\n" + name + " needs:" + lines;
  }

  // Each member of a group has users and settings of its own, and any may become the primary.
  Status check_settings() const {
    const Result<Survey> survey = glance_at(ours_);
    if (!survey.ok()) return survey.status();
    std::string lacking = survey.value().servers.empty() ? lacking_at(ours_, "this server") : "";
    for (const Address& member : survey.value().servers) {
      if (const auto client = connect_to(member, ours_.credentials()); client.ok()) {
        lacking += lacking_at(*client.value(), member.to_string());
      } else {
        say("{} was not compared: {}", member.to_string(), client.status().message());
      }
    }
    if (lacking.empty()) return {};
    return unless_accepted(where_ + " has users or settings that its clients would miss." + lacking,
                           "Run those commands, then CONFIG REWRITE (and ACL SAVE if there is an "
                           "ACL file)");
  }

  // A copy lacks the indexes, and a replica cannot be given any, so they are made after the switch.
  Status check_indexes() {
    Status status = search_.add_indexes(theirs_);
    if (status.ok()) status = search_.add_aliases(theirs_);
    if (!status.ok()) return Status::unavailable(where_ + ": " + status.message());
    std::erase_if(search_.indexes, [this](const auto& index) {
      const std::vector<std::string_view> words(index.second.begin(), index.second.end());
      const Status parsed = search::Definition::parse(index.first, words).status();
      if (parsed.ok()) return false;
      search_.missing.push_back(
          fmt::format("the index {}: {}", quoted(index.first, kQuotedBytes), parsed.message()));
      return true;
    });
    std::erase_if(search_.aliases, [this](const auto& alias) {
      if (search_.indexes.contains(alias.second)) return false;
      search_.missing.push_back("the alias " + quoted(alias.first, kQuotedBytes));
      return true;
    });
    if (search_.missing.empty()) return {};
    return unless_accepted(
        fmt::format("not all search indexes of {} can be copied. Left out:\n  {}", where_,
                    fmt::join(search_.missing, "\n  ")),
        "Drop what you do not need there, and create the rest here afterwards");
  }

  Status create_indexes(RespClient& master) const {
    std::vector<std::vector<std::string>> commands;
    for (const auto& [name, arguments] : search_.indexes) {
      commands.push_back({"FT._CREATEIFNX", name});
      commands.back().append_range(arguments);
    }
    for (const auto& [alias, index] : search_.aliases) {
      commands.push_back({"FT.ALIASUPDATE", alias, index});
    }
    std::string lacking;
    for (const std::vector<std::string>& words : commands) {
      const Status made = done(master.ask(words), quoted(words[1], kQuotedBytes));
      if (!made.ok()) lacking += "\n  " + made.message();
    }
    if (!lacking.empty()) {
      return Status::unavailable(
          "this server has taken over, but lacks these indexes or aliases; create them:" + lacking);
    }
    if (!search_.indexes.empty()) say("search indexes: {}", search_.indexes.size());
    if (search_.hides_aliases) say("{}, if it has any", IndexList::kHiddenAliases);
    return {};
  }

  // With --accept, the flaw is only mentioned.
  Status unless_accepted(const std::string& flaw, const std::string& remedy) const {
    if (!command_.accept) {
      return Status::unavailable(flaw + "\n" + remedy + "; or go on with --accept");
    }
    say("{}", flaw);
    return {};
  }

  // The survey may take minutes, in which a server would close a connection that is silent.
  Status survey_documents() {
    documents_.emplace([this] {
      const Status alive = prober_.ask({"PING"}).status();
      return alive.ok() ? wait_for_all() : alive;
    });
    const Status status = documents_->find_doubts(command_.source, command_.server);
    if (status.ok()) return {};
    documents_.reset();
    return not_compared(status);
  }

  // REQUIRES: writes are paused, and this server has them all.
  Status check_documents() {
    const Result<std::string> lines = documents_ ? documents_->differences() : std::string();
    if (!lines.ok()) return not_compared(lines.status());
    if (lines.value().empty()) return {};
    return unless_accepted(
        "documents or Bloom filters differ from those of " + where_ + ":" + lines.value(),
        "Copy them again with REPLICAOF NO ONE, and then REPLICAOF as before");
  }

  Status not_compared(const Status& why) const {
    return unless_accepted("documents and Bloom filters were not all compared: " + why.message(),
                           "Mend that and repeat cut-over");
  }

  Status pause_writes() {
    return done(theirs_.ask({"CLIENT", "PAUSE", std::to_string(kWritesPauseMs), "WRITE"}),
                "pausing the writes of " + where_);
  }

  // That was written there up to now. Who follows a replica is sent all, but what others write to
  // its master comes later.
  Status wait_for_all() {
    const Result<std::string> told = info(theirs_, "replication");
    if (!told.ok()) return Status::unavailable(where_ + ": " + told.status().message());
    const std::string& state = told.value();
    if (info_field(state, "role") == "slave") {
      const std::string host(info_field(state, "master_host")),
          port(info_field(state, "master_port"));
      return Status::unavailable(where_ + " is a replica itself, and " + host + ":" + port +
                                 " takes the writes: run REPLICAOF " + host + " " + port +
                                 " on this server, then repeat cut-over");
    }
    uint64_t wanted = 0;
    if (parse_number(info_field(state, "master_repl_offset"), &wanted) != std::errc()) {
      return Status::unavailable(where_ + " does not report its offset in INFO replication");
    }
    return Wait("the last writes", kCatchUpWait).until([&] {
      const Result<std::string> ours = info(ours_, "replication");
      if (!ours.ok()) return Status::invalid(ours.status().message());  // Writers may be waiting.
      if (info_figure(ours.value(), "slave_repl_offset") >= wanted) return Status();
      return Status::unavailable("this server is too far behind " + where_);
    });
  }

  // The Redis refuses writes before this server takes any: whatever fails in between, there are
  // never two that take them. REQUIRES: its writes are paused.
  Status hand_over() {
    Status status = wait_for_all();
    if (status.ok()) status = check_whole();
    if (status.ok()) status = check_documents();
    if (!status.ok()) return status;
    refuses_ = barrier_.raise();
    if (!refuses_.ok() && !command_.accept) {
      return Status::unavailable(where_ + " cannot be made to refuse writes (" +
                                 refuses_.message() +
                                 "): stop its clients, then repeat with --accept");
    }
    if (sentinels_.count() > 0) status = bar_promotion();
    if (status.ok() && !refuses_.ok()) status = pause_writes();  // for as long again
    // A slow Redis may have taken writes again before it refused them.
    if (status.ok()) status = wait_for_all();
    if (!status.ok()) {
      put_back();
      return status;
    }
    ours_.wait_up_to(kCommitS);
    const Result<RespValue> taken = promote();
    gave_ = !taken.ok() || !taken.value().error();
    if (!gave_) {
      put_back();
      return Status::unavailable(
          (sentinels_.count() > 0 ? "SENTINEL FAILOVER: " : "REPLICAOF NO ONE: ") +
          taken.value().text);
    }
    if (taken.ok()) return {};
    return Status::unavailable(
        "it is not known whether this server has taken over (" + taken.status().message() +
        "): check with ROLE" +
        (refuses_.ok() ? ". " + where_ + " refuses writes until you run " + undo_all() + " there"
                       : ""));
  }

  // After the switch, the Redis has old data until it replicates this server.
  Status bar_promotion() {
    barred_ = priority_.set("0");
    if (barred_.ok()) return {};
    return unless_accepted(
        "the Sentinels could promote " + where_ + " before it has new data: " + barred_.message(),
        "Allow that command");
  }

  // An error reply means that nothing has happened. After any other failure, that is unknown.
  Result<RespValue> promote() {
    if (sentinels_.count() == 0) return ours_.ask({"REPLICAOF", "NO", "ONE"});
    Result<RespValue> begun = sentinels_.fail_over();
    if (!begun.ok() || begun.value().error()) return begun;
    auto promoted = Sentinels::wait_for_promotion(command_.server);
    if (!promoted.ok()) return promoted.status();
    promoted_ = std::move(promoted.value());
    return begun;
  }

  // Does now what the Sentinels would do in ten seconds, so that clients ask them for the master.
  // The barrier has to go, or the Redis would refuse writes if they ever promoted it again.
  Status demote_source() {
    const Address& master = sentinels_.successor();
    theirs_.wait_up_to(kCommitS);
    const Status told =
        theirs_.ask_ok({"REPLICAOF", master.host, std::to_string(master.port)}).status();
    if (!told.ok()) {
      tell_of_source();
      return not_replicating(told);
    }
    (void)theirs_.ask({"CLIENT", "KILL", "TYPE", "normal"});
    const Status kept = theirs_.ask_ok({"CONFIG", "REWRITE"}).status();
    if (!kept.ok()) say("after a restart it accepts writes until they notice: {}", kept.message());
    const bool is_promotable = priority_.before() != "0";
    if (const Status linked = is_promotable ? wait_for_link() : Status(); !linked.ok()) {
      return not_replicating(linked);
    }
    put_back();
    say("{} is now a replica of this server, and the Sentinels {}", where_,
        is_promotable ? "may promote it if this server fails" : "never promote it");
    if (const std::string undo = undo_all(); !undo.empty()) say("run {} there", undo);
    if (kept.ok() && !theirs_.ask_ok({"CONFIG", "REWRITE"}).ok()) say("run CONFIG REWRITE there");
    return {};
  }

  // A copy may take any time, so only the time without one counts, and a signal may end the wait.
  Status wait_for_link() {
    constexpr int kFlushS = 60;
    constexpr int kCopies = 3;  // A copy that fails again and again is no progress.
    for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_DFL);
    say("waiting until {} has copied the data", where_);
    if (barred_.ok()) say("if you interrupt this, run {} there when its link is up", undo_all());
    std::fflush(stdout);
    theirs_.wait_up_to(kFlushS);
    Wait wait(where_ + " to replicate this server", {.seconds = 10, .max_pause_ms = 100});
    int copies = 0;
    bool was_copying = false;
    return wait.until([&] {
      const Result<std::string> state = info(theirs_, "replication");
      if (!state.ok()) return state.status();
      if (info_field(state.value(), "master_link_status") == "up") return Status();
      const bool is_copying = info_figure(state.value(), "master_sync_in_progress") != 0;
      if (!std::exchange(was_copying, is_copying) && is_copying) ++copies;
      if (is_copying && copies <= kCopies) {
        wait.extend();
        return Status::unavailable("its copy is under way");
      }
      return Status::unavailable(
          "its link stays down, and its log says why. Check its masterauth, masteruser and "
          "tls-replication, and that it reaches " +
          sentinels_.successor().to_string());
    });
  }

  Status not_replicating(const Status& why) const {
    const std::string advice =
        barred_.ok() ? "The Sentinels do not promote it. When its link is up, run " +
                           joined(undo_all(), "CONFIG REWRITE") + " there"
                     : "Mend that or stop it now, because the Sentinels can promote it";
    return Status::unavailable("this server has taken over, but " + where_ +
                               " does not replicate it: " + why.message() + ".\n" + advice);
  }

  void tell_of_source() {
    if (!refuses_.ok()) {
      say("{} will accept writes again in {} s: stop it or its clients before then ({})", where_,
          kWritesPauseMs / 1000, refuses_.message());
      return;
    }
    const std::string undo = undo_all();
    const Status kept = done(theirs_.ask({"CONFIG", "REWRITE"}), "CONFIG REWRITE");
    if (kept.ok()) {
      say("{} refuses writes, even after a restart (to undo that: {}, CONFIG REWRITE)", where_,
          undo);
    } else {
      say("{} refuses writes only until it restarts, so do not restart it: {} (to undo the "
          "refusal: {})",
          where_, kept.message(), undo);
    }
    if (barrier_.scripts_write()) say("but scripts can still write there: stop it");
    const Result<std::string> state = info(theirs_, "replication");
    if (state.ok() && info_figure(state.value(), "connected_slaves") > 0) {
      say("it has replicas, and one of them will accept writes if it is promoted");
    }
  }

  RespClient &ours_, &theirs_, &prober_;
  const std::string where_;
  const CutOverCommand command_;
  Sentinels sentinels_;
  IndexList search_;  // of the Redis, as far as this server can have them
  std::optional<DocumentComparison> documents_;  // empty: the survey has failed
  std::unique_ptr<RespClient> promoted_;         // replaces ours_, which a Sentinel has closed
  WriteBarrier barrier_{theirs_, prober_};
  Setting priority_{theirs_, "replica-priority"};
  Status barred_;      // ok: no Sentinel promotes the Redis
  Status refuses_;     // ok: the Redis refuses writes
  bool gave_ = false;  // this server takes them, or may do so
  RealClock clock_;
};

Status cut_over(CutOverCommand command) {
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return credentials.status();
  ShardFinder finder(command.server, credentials.value());
  finder.look_behind_gateways();
  command.server = finder.at_primary(command.server);
  const auto ours = connect_to(command.server);
  if (!ours.ok()) return ours.status();
  const Result<std::string> told = info(*ours.value(), "replication");
  if (!told.ok()) return told.status();
  const std::string& state = told.value();
  if (info_field(state, "master_sync_left_out").empty()) {  // nor does a backup of a group
    return Status::unavailable("this server is not a replica: run REPLICAOF HOST PORT first");
  }
  ServerChoice& source = command.source;
  source.host = info_field(state, "master_host");
  const std::string where = source.host + ":" + std::string(info_field(state, "master_port"));
  if (info_field(state, "master_link_status") != "up") {
    return Status::unavailable("this server is not connected to its source " + where +
                               ", or its copy is not complete yet: see holdfast status");
  }
  if (parse_number(info_field(state, "master_port"), &source.port) != std::errc()) {
    return Status::unavailable("this server does not report the port of its source");
  }
  const auto theirs = connect_to(source);
  // Only the first request can tell that a server wants TLS.
  const Status answers = theirs.ok() ? theirs.value()->ask({"PING"}).status() : theirs.status();
  if (!answers.ok()) return {answers.code(), "the source " + where + ": " + answers.message()};
  const auto prober = connect_to(source);
  if (!prober.ok()) return prober.status();
  return CutOver(*ours.value(), *theirs.value(), *prober.value(), where, std::move(command)).run();
}

}  // namespace

ExitCode run_cut_over(const CutOverCommand& command) {
  const Status status = cut_over(command);
  return status.ok() ? ExitCode::kOk : fail(ExitCode::kUnavailable, status.message());
}

}  // namespace holdfast
