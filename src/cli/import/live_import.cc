// See live_import.h.
#include "cli/import/live_import.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/text/quoted.h"
#include "cli/import/definitions.h"
#include "cli/import/mirror.h"
#include "cli/import/source_loss.h"
#include "cli/notice.h"
#include "cli/server_url.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "options/option_lists.h"

namespace holdfast {
namespace {

void tell_line(const std::string& line) {
  ProgressLine::clear();
  say("{}", line);
  std::fflush(stdout);
}

// Takes one SIGINT as a request. A second one ends the process, as usual. The signal is blocked and
// asked for, so that it interrupts no read.
class FinishRequest {
 public:
  void listen() {
    if (std::exchange(listens_, true)) return;
    ::sigemptyset(&signals_);
    ::sigaddset(&signals_, SIGINT);
    ::sigprocmask(SIG_BLOCK, &signals_, nullptr);
    std::signal(SIGINT, SIG_DFL);   // A shell ignores it for a command in the background.
    std::signal(SIGPIPE, SIG_IGN);  // Ctrl-C also ends a `tee` that reads the output.
  }
  bool has_come() {
    const timespec at_once{};
    if (!listens_ || has_come_ || ::sigtimedwait(&signals_, nullptr, &at_once) < 0)
      return has_come_;
    ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
    tell_line("finishing; another Ctrl-C would interrupt the import");
    return has_come_ = true;
  }

 private:
  sigset_t signals_{};
  bool listens_ = false, has_come_ = false;
};

class LiveImport {
 public:
  LiveImport(const LiveImportOptions& options, const Address& source, const Credentials& there,
             const ServerChoice& target, const Credentials& here, DatabaseChoice databases,
             NoticeKeeper& notice)
      : options_(options),
        notice_(notice),
        given_(source),
        databases_(databases),
        source_(source, there, options_.master, options_.timeout_s()),
        target_(target, here, databases_, options_.excluded, options_.exact, options_.timeout_s()),
        definitions_(target_) {}

  ExitCode run();

 private:
  Status connect();
  std::string name_in_marker(const std::string& id) const {
    return fmt::format("{}/{}", id, databases_.only);
  }
  std::vector<std::string> names_of_source(const std::vector<SourceIdentity>& identities) const;
  std::string compose_marker(const std::vector<SourceIdentity>& identities) const;
  Status save_positions();
  Status check_no_loss(const std::vector<SourceIdentity>& identities, const std::string& marker);
  Status wait_to_start_over(Status failure);
  Status claim_target();
  Status check_apart();
  Status check_claim();
  Status check_not_displaced(const std::string& marker);
  Status give_up_claim(const std::string& why = {});
  Status leave_target(const Status& why);
  Status wait_until_settled(Wait& wait);
  Result<std::string> describe_writes();
  Result<Mirror::Comparison> finish();
  Result<Mirror::Comparison> attempt();
  Status keep_up_until(const std::function<bool()>& is_done);
  Status update_definitions(bool keys_are_in = false);
  void each_second();
  ExitCode report(const Mirror::Comparison& result);

  const LiveImportOptions options_;
  NoticeKeeper& notice_;
  const Address given_;
  const DatabaseChoice databases_;
  SourceNodes source_;
  ImportTarget target_;
  Definitions definitions_;
  std::optional<Mirror> mirror_;
  FinishRequest finish_;
  RealClock clock_;
  bool claimed_ = false;     // What the target has may be overwritten.
  std::string marker_;       // as this import has set it
  std::string marker_head_;  // the time of the claim, and the address that was given
  SourceHistory history_;
  std::vector<std::string> warnings_;  // of losses at the source, for the report
  const std::string process_ = fmt::format("{}@{}", ::getpid(), clock_.wall_ms());
  // Each attempt may cost the source a snapshot, so the pauses between them grow long.
  Wait retry_{"the source and the target",
              {.seconds = options_.timeout_s(), .min_pause_ms = 250, .max_pause_ms = 8000}};
  int broken_attempts_ = 0;
  bool told_of_events_ = false;
  std::vector<std::string> told_missing_;
  MonoTime defined_at_ = {}, logged_at_ = clock_.mono();
};

ExitCode LiveImport::run() {
  while (true) {
    retry_.begin_attempt();
    Status status = connect();
    if (status.ok()) status = claim_target();
    if (status.ok()) status = target_.load_ledger();
    if (status.ok()) status = target_.resume_guard();
    const Result<Mirror::Comparison> result = status.ok() ? attempt() : status;
    ProgressLine::clear();
    if (result.ok()) {
      notice_.finish();
      return report(result.value());
    }
    if (target_.is_in_use()) {
      return fail(ExitCode::kUnavailable, leave_target(result.status()).message());
    }
    // The first address may be mistyped, so only an import that follows waits for it.
    const bool waits =
        claimed_ || (options_.follow && result.status().code() == Code::kUnavailable);
    if (!waits) return fail(ExitCode::kUnavailable, result.status().message());
    if (status = wait_to_start_over(result.status()); !status.ok()) {
      return fail(ExitCode::kUnavailable,
                  status.message() + ". The import is incomplete; the same command resumes it");
    }
    (void)finish_.has_come();
  }
}

Status LiveImport::wait_to_start_over(Status failure) {
  constexpr int kMaxBrokenAttempts = 30;  // without --follow
  if (failure.code() == Code::kStale) failure = Status::unavailable(failure.message());
  if (mirror_) {
    if (failure.code() != Code::kUnavailable) return failure;
    if (!options_.follow && ++broken_attempts_ == kMaxBrokenAttempts) return failure;
    if (const Status goes_on = retry_.note(failure); !goes_on.ok()) return goes_on;
    tell_line("starting over: " + failure.message());
    history_.add(mirror_->changes().identities());
    mirror_.reset();
  }
  return retry_.pause_after(failure);
}

Status LiveImport::connect() {
  if (const Status there = source_.connect(); !there.ok()) {
    const std::string& why = there.message();
    // The codes of these errors only choose the advice.
    const bool needs_login = why.find("NOAUTH") != why.npos || why.find("WRONGPASS") != why.npos;
    return {there.code(),
            fmt::format("the source {}: {}{}", given_.to_string(), why,
                        needs_login ? " Give its password in the URL or in REDISCLI_AUTH, and "
                                      "that of a Sentinel in SENTINEL_PASSWORD"
                                    : "")};
  }
  Status status = target_.connect();
  if (status.ok() && options_.follow && !claimed_) status = target_.check_watch();
  return with_context("the target", status);
}

// Any of these names in the marker lets an import resume. The first one is of this process, which
// also follows a source that has restarted. Addresses count only for a source without IDs.
std::vector<std::string> LiveImport::names_of_source(
    const std::vector<SourceIdentity>& identities) const {
  std::vector<std::string> names;
  for (const SourceIdentity& one : identities) {
    names.insert(names.end(), one.ids.begin(), one.ids.end());
  }
  if (names.empty()) {
    for (const SourceNodes::Node* node : source_.primaries()) {
      names.push_back("at-" + node->address.to_string());
    }
  }
  names.insert(names.begin(), process_);
  for (std::string& name : names) name = name_in_marker(name);
  return names;
}

std::string LiveImport::compose_marker(const std::vector<SourceIdentity>& identities) const {
  return fmt::format("{} {}{}", marker_head_, fmt::join(names_of_source(identities), " "),
                     SourceHistory::words_of(identities));
}

// With these, a later run can tell that a failover has lost nothing.
Status LiveImport::save_positions() {
  const std::vector<SourceIdentity> identities = mirror_->changes().identities();
  HF_ASSERT(identities.size() == source_.primaries().size());
  const std::string before = std::exchange(marker_, compose_marker(identities));
  return marker_ == before ? Status() : target_.update_marker(marker_);
}

Status LiveImport::claim_target() {
  const auto identities = source_.identify();
  if (!identities.ok()) return identities.status();
  const std::vector<std::string> names = names_of_source(identities.value());
  const Result<std::string> marker = target_.marker();
  const auto counts = marker.ok() ? target_.count_keys() : marker.status();
  if (!counts.ok()) return counts.status();
  if (const Status ours = check_not_displaced(marker.value()); !ours.ok()) return ours;
  const auto earlier = kinds::split_words(marker.value());
  const bool resumes = std::ranges::find_first_of(names, earlier) != names.end();
  uint64_t keys = 0;
  for (const auto& [number, count] : counts.value()) keys += count;
  // Between two attempts, the target's address may have passed to another server.
  if (keys > 0 && !resumes && claimed_) return give_up_claim();
  const std::string db = databases_.only < 0 ? "" : "/" + std::to_string(databases_.only);
  if (resumes || (earlier.size() > 1 && earlier[1] == given_.to_string() + db)) {
    if (const Status kept = check_no_loss(identities.value(), marker.value()); !kept.ok()) {
      return kept;
    }
  }
  if (keys > 0 && !resumes && !options_.exact) {
    return Status::invalid(fmt::format(
        "the target has {} keys{}. Add --exact to make it equal to the source, which "
        "overwrites or deletes them",
        keys,
        earlier.size() > 1 ? fmt::format(" of an import from {}, which is another source or "
                                         "has restarted since",
                                         earlier[1])
                           : ""));
  }
  marker_head_ = fmt::format("{} {}{}", clock_.wall_ms(), given_.to_string(), db);
  marker_ = compose_marker(identities.value());
  if (const Status set = target_.set_marker(marker_); !set.ok()) return set;
  if (const Status apart = check_apart(); !apart.ok()) {
    const Status undone = target_.set_marker(marker.value());
    return undone.ok() ? apart : undone;
  }
  if (std::exchange(claimed_, true)) return {};
  notice_.begin();
  if (resumes) tell_line("resuming an earlier import");
  if (databases_.only >= 0) tell_line(fmt::format("importing only database {}", databases_.only));
  return {};
}

// The marker keeps the old IDs, so the same command stops here again, even if it has --exact.
Status LiveImport::check_no_loss(const std::vector<SourceIdentity>& identities,
                                 const std::string& marker) {
  const auto earlier = kinds::split_words(marker);
  history_.add_from_marker(marker);
  const Result<SourceLoss> loss = find_source_loss(
      source_, target_, identities, history_,
      [&](const std::string& id) { return std::ranges::count(earlier, name_in_marker(id)) > 0; });
  if (!loss.ok()) return loss.status();
  if (loss.value().grave.empty()) {
    for (const std::string& slight : loss.value().slight) {
      tell_line(fmt::format("warning: {}. The target will follow it, and lose the same", slight));
      if (std::ranges::count(warnings_, slight) == 0) warnings_.push_back(slight);
    }
    return {};
  }
  claimed_ = false;
  return Status::invalid(fmt::format(
      "{}. The import has stopped, because the target may have the only copy. To use the target as "
      "it is, delete its key {}. To make it equal to this source, delete that key and then import "
      "with --exact",
      loss.value().grave, kImportMarker));
}

// Copying a large key onto itself would delete it, and addresses do not show who is who. So the new
// marker must not appear at the source, nor a little later if that is a replica.
Status LiveImport::check_apart() {
  constexpr int kLooksAtReplica = 30, kLookEveryMs = 100;
  const Result<bool> is_replica = source_.has_master();
  if (!is_replica.ok()) return is_replica.status();
  const SourceNodes::Words read = {"LINDEX", std::string(kImportMarker), "0"};
  for (int looks = 1;; ++looks) {
    const auto echo = source_.read(databases_.at_target(databases_.first()), {&read, 1});
    if (!echo.ok()) return echo.status();
    if (echo.value().front().text == marker_) {
      return Status::invalid(fmt::format("the source {}; name the target with --host and --port",
                                         is_replica.value()
                                             ? "is a replica of the target"
                                             : "and the target are the same server"));
    }
    if (!is_replica.value() || looks == kLooksAtReplica) return {};
    if (looks == 1) tell_line("the source is a replica; checking that it does not copy the target");
    pause_ms(kLookEveryMs);
  }
}

// The operator deletes the marker to put the target to use, maybe while this import still runs.
Status LiveImport::check_claim() {
  const Result<std::string> marker = target_.marker();
  if (!marker.ok()) return marker.status();
  return marker.value().empty() ? give_up_claim() : check_not_displaced(marker.value());
}

// Of two imports into one target, the later one goes on.
Status LiveImport::check_not_displaced(const std::string& marker) {
  if (!claimed_ || marker.empty() || marker.find(" " + process_ + "/") != marker.npos) return {};
  claimed_ = false;
  return Status::invalid("another import has taken over the target, so this one has stopped");
}

Status LiveImport::give_up_claim(const std::string& why) {
  claimed_ = false;
  const std::string lost = fmt::format(
      "the target no longer has this import's key {}, so it may be in use, or evict keys",
      kImportMarker);
  return Status::invalid(
      (why.empty() ? lost : why) +
      ". The import is incomplete; --exact starts it again, and overwrites the target");
}

// The marker would let a later run resume, and the notice would advise one.
Status LiveImport::leave_target(const Status& why) {
  Status left = check_claim();
  if (!claimed_) return left;
  if (left.ok()) left = target_.set_marker({});
  notice_.finish();
  return give_up_claim(
      why.message() + ", so the import has stopped" +
      (left.ok() ? "" : fmt::format(". Delete its key {} ({})", kImportMarker, left.message())));
}

Result<Mirror::Comparison> LiveImport::attempt() {
  retry_.extend();
  mirror_.emplace(source_, target_,
                  Mirror::Terms{.databases = databases_,
                                .excluded = options_.excluded,
                                .timeout_s = options_.timeout_s(),
                                .replicates = !options_.scan,
                                .needs_changes = options_.follow,
                                .trusts_events = options_.trust_events,
                                .bytes_per_second = options_.bytes_per_second,
                                .tell = tell_line,
                                .each_second = [this] { each_second(); }});
  Status status = update_definitions();
  if (status.ok()) status = mirror_->copy_all();
  if (status.ok()) status = retry_.note({});
  if (status.ok() && options_.follow && !finish_.has_come()) {
    finish_.listen();
    status = mirror_->compare_early([this] { return finish_.has_come(); });
  }
  if (status.ok() && options_.follow && !finish_.has_come()) {
    tell_line(
        "all keys are copied; following the source. To finish, stop its writers and press Ctrl-C");
    status = keep_up_until([this] { return finish_.has_come(); });
  }
  return status.ok() ? finish() : status;
}

// The first comparison may take long, so the deadline for all further ones begins after it.
Result<Mirror::Comparison> LiveImport::finish() {
  Wait wait("the source to be quiet", {.seconds = options_.timeout_s()});
  Status status = wait_until_settled(wait);
  if (status.ok()) status = wait.note({});
  while (status.ok()) {
    status = check_claim();
    if (status.ok()) status = update_definitions();
    if (!status.ok()) break;
    Result<Mirror::Comparison> result = mirror_->compare_last();
    status = result.ok() ? check_claim() : result.status();
    if (!status.ok()) break;
    if (!result.value().outdated) {
      status = update_definitions(true);
      return status.ok() ? result : status;
    }
    const Result<std::string> writes = describe_writes();
    if (!writes.ok()) return writes.status();
    tell_line("a client has written to the source meanwhile; " + writes.value());
    status = wait.note(Status::unavailable(writes.value()));
    status = status.ok() ? wait_until_settled(wait) : Status::invalid(status.message());
  }
  return status;
}

// The keys of a moving slot may be at a node that has no slots yet, where no scan finds them.
// During a failover, a master may be quiet only because its clients write to its successor.
Status LiveImport::wait_until_settled(Wait& wait) {
  tell_line("waiting until nothing is written to the source");
  for (bool in_upheaval = false;;) {
    const MonoTime begun_at = clock_.mono();
    const Status kept_up = keep_up_until(
        [&] { return (mirror_->is_quiet() && !in_upheaval) || clock_.mono() - begun_at > 2s; });
    if (!kept_up.ok()) return kept_up;
    Result<std::string> reason = mirror_->progress();
    if (mirror_->is_quiet()) {
      reason = source_.describe_upheaval();
      // A failover may have ended since the primaries were last checked.
      if (reason.ok() && reason.value().empty()) return source_.check_primaries();
      in_upheaval = true;
    } else if (mirror_->changes().written_at() > begun_at) {
      reason = describe_writes();
    }
    if (!reason.ok()) return reason.status();
    // To start over would not help once the deadline has passed.
    const Status waited = wait.note(Status::unavailable(reason.value()));
    if (!waited.ok()) return Status::invalid(waited.message());
  }
}

Result<std::string> LiveImport::describe_writes() {
  const Result<std::string> writers = source_.describe_writers();
  if (!writers.ok()) return writers.status();
  return fmt::format(
      "stop all of its writers, or run the import again with --exclude PATTERN. Keys "
      "last written: {}. Clients: {}",
      mirror_->changes().describe_writes(), writers.value());
}

Status LiveImport::keep_up_until(const std::function<bool()>& is_done) {
  constexpr Duration kDefineEvery = 5s;
  Status status;
  do {
    status = mirror_->keep_up(!options_.follow || finish_.has_come());
    if (status.ok() && clock_.mono() - defined_at_ > kDefineEvery) {
      status = check_claim();
      if (status.ok()) status = save_positions();
      if (status.ok()) status = update_definitions();
    }
  } while (status.ok() && !is_done());
  return status;
}

Status LiveImport::update_definitions(bool keys_are_in) {
  defined_at_ = clock_.mono();
  if (const Status done = definitions_.update(source_, keys_are_in); !done.ok()) return done;
  for (const std::string& line : definitions_.missing()) {
    if (std::ranges::count(told_missing_, line) == 0) tell_line("left out " + line);
  }
  told_missing_ = definitions_.missing();
  return {};
}

void LiveImport::each_second() {
  constexpr Duration kLogEvery = 10s;
  retry_.extend();
  (void)finish_.has_come();
  const Address* mute = mirror_->changes().mute();
  if (mute != nullptr && !told_of_events_) {
    tell_line(mute->to_string() +
              " is written to, but sends no keyspace events: set its notify-keyspace-events to EA");
  }
  told_of_events_ = mute != nullptr;
  if (::isatty(STDERR_FILENO) != 0) return ProgressLine::show(mirror_->progress());
  if (clock_.mono() - logged_at_ < kLogEvery) return;
  logged_at_ = clock_.mono();
  tell_line(mirror_->progress());
}

ExitCode LiveImport::report(const Mirror::Comparison& result) {
  constexpr size_t kShownKeys = 20;
  size_t shown = 0;
  for (const auto& [key, what] : result.different) {
    if (++shown > kShownKeys) break;
    const std::string refusal = target_.refusal_of(key.name);
    say("db{} {}: {}", key.db, quoted(key.name, kQuotedBytes), refusal.empty() ? what : refusal);
  }
  shown = 0;
  for (const DbKey& key : result.kept) {
    if (++shown > kShownKeys) break;
    say("db{} {}: written by another client, and kept", key.db, quoted(key.name, kQuotedBytes));
  }
  if (!result.kept.empty()) {
    say("the target has {}{} keys that the source lacks; --exact deletes them",
        result.kept.size() >= Mirror::kMaxDifferent ? "at least " : "", result.kept.size());
  }
  for (const std::string& pattern : options_.excluded) {
    say("left out the keys that match {}", quoted(pattern, kQuotedBytes));
  }
  for (const std::string& warning : warnings_) say("warning: during the import, {}", warning);
  if (definitions_.libraries() > 0) say("function libraries: {}", definitions_.libraries());
  if (definitions_.indexes() > 0) say("search indexes: {}", definitions_.indexes());
  if (definitions_.hides_aliases()) say("{}, if it has any", IndexList::kHiddenAliases);
  if (definitions_.feeds() > 0) say("feeds: {}", definitions_.feeds());
  if (result.different.size() >= Mirror::kMaxDifferent) {
    say("{} keys differ; the remaining keys were not compared", result.different.size());
  } else if (!result.different.empty()) {
    say("{} of {} keys differ", result.different.size(), result.keys);
  } else if (result.evicted == 0) {
    say("{} keys are equal", result.keys);
  }
  if (result.evicted > 0) {
    say("the target evicted {} keys during the comparison: raise its maxmemory", result.evicted);
  }
  if (!result.different.empty() || result.evicted > 0 || !definitions_.missing().empty()) {
    say("the import is incomplete, as listed above. Mend that and run this command again, or "
        "accept it and delete the key {} at the target",
        kImportMarker);
    return ExitCode::kUnhealthy;
  }
  if (const Status unmarked = target_.delete_markers(); !unmarked.ok()) {
    return fail(ExitCode::kUnavailable, unmarked.message() + "; run this command again");
  }
  say("the import is complete: point the clients at the target");
  return ExitCode::kOk;
}

}  // namespace

ExitCode run_live_import(const std::string& source_url, int db, const ServerChoice& target,
                         const LiveImportOptions& options) {
  const Result<ServerUrl> parsed = ServerUrl::parse(source_url);
  if (!parsed.ok()) return fail(ExitCode::kUsage, parsed.status().message());
  const ServerUrl& url = parsed.value();
  if (db >= 0 && url.db >= 0 && db != url.db) {
    return fail(ExitCode::kUsage, "the URL and --db name different databases; leave out one");
  }
  ServerChoice source = options.source;
  source.tls = source.tls || url.tls;
  source.host = url.address.host;
  source.password = url.password;
  if (!url.user.empty()) source.user = url.user;
  const Result<Credentials> there = source.credentials();
  const Result<Credentials> here = there.ok() ? target.credentials() : there;
  if (!here.ok()) return fail(ExitCode::kUsage, here.status().message());
  const DatabaseChoice databases{.only = std::max(db, url.db), .into_zero = db >= 0};
  NoticeKeeper notice(target, Notice::kImport, source_url);
  return LiveImport(options, url.address, there.value(), target, here.value(), databases, notice)
      .run();
}

}  // namespace holdfast
