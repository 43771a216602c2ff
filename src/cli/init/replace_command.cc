// See replace_command.h.
#include "cli/init/replace_command.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <optional>
#include <utility>

#include "cli/init/live_deployment.h"
#include "cli/init/setup_folder.h"
#include "cli/tool_output.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

using Site = Deployment::Site;

std::optional<Site> site_at(const std::vector<Site>& sites, const std::string& host) {
  const auto found = std::ranges::find(sites, host, &Site::host);
  return found == sites.end() ? std::nullopt : std::optional(*found);
}

std::optional<GroupMember> coordinator_at(const Deployment& all, const std::string& host) {
  const auto found = std::ranges::find(all.coordinators, host, &GroupMember::host);
  return found == all.coordinators.end() ? std::nullopt : std::optional(*found);
}

class Replacement {
 public:
  Replacement(const ReplaceCommand& command, SetupFolder& setup, LiveDeployment& live)
      : command_(command), setup_(setup), live_(live), all_(setup.all), folders_(all_.sites) {}

  Status run(const std::string& old_host, const std::string& new_host);

 private:
  using Step = std::function<Status()>;

  Status find_old(const std::string& host, const std::string& new_host);
  Status find_new(const std::string& host);
  void join_lists();
  Status write_new();
  Status await_new();
  Status swap_members();
  Status swap_nodes();
  Status save_lists();
  Status await_stop();
  Status forget_old();
  Status finish();
  Status await(const std::string& what, const Step& step) const;
  // Each attempt of the step follows a new survey.
  Status await_change(const std::string& what, const Step& step) const;
  bool is_rebuilt() const { return old_ == new_; }

  const ReplaceCommand& command_;
  SetupFolder& setup_;
  LiveDeployment& live_;
  Deployment& all_;                  // as it runs; later with the new machine, then without the old
  const std::vector<Site> folders_;  // the machines that had folders at the start
  Site old_, new_;
  std::string stop_command_;
  std::set<std::string> absent_;
  std::unique_ptr<NoticeKeeper> notice_;
};

// While members or leaders change, nodes refuse orders in many ways, and an empty node may not know
// the password yet. Only a lack of rights is sure to last.
Status Replacement::await(const std::string& what, const Step& step) const {
  std::fflush(stdout);
  Wait wait(what, {.seconds = command_.seconds, .min_pause_ms = 100});
  std::string reason;
  return wait.until([&] {
    Status status = step();
    if (status.ok() || has_refusal(status, "NOPERM")) return status;
    if (std::exchange(reason, status.message()) != status.message()) wait.extend();
    return Status::unavailable(reason);
  });
}

Status Replacement::await_change(const std::string& what, const Step& step) const {
  return await(what, [&] {
    const Status seen = live_.look();
    return seen.ok() ? step() : seen;
  });
}

// An old machine that has left already is known only from the new one's folder.
Status Replacement::find_old(const std::string& host, const std::string& new_host) {
  std::optional<Site> old = site_at(all_.sites, host);
  const std::optional<Site> noted = setup_.predecessor_of({0, new_host});
  if (!old && noted && noted->host == host) old = noted;
  if (!old && host != new_host && coordinator_at(all_, host)) old = site_at(folders_, host);
  if (old) {
    old_ = *old;
    return {};
  }
  std::vector<std::string> hosts(all_.sites.size());
  std::ranges::transform(all_.sites, hosts.begin(), &Site::host);
  return Status::invalid(fmt::format("{} is not a machine of this {}, which has {}", host,
                                     all_.cluster ? "cluster" : "group", fmt::join(hosts, ", ")));
}

// No number is used twice, so an old machine that comes back is never taken for a later one.
Status Replacement::find_new(const std::string& host) {
  const std::optional<Site> running = site_at(all_.sites, host), written = site_at(folders_, host);
  if (host == old_.host) {
    new_ = old_;
  } else if (written && setup_.predecessor_of(*written) == old_) {
    new_ = *written;
  } else if (running) {
    return Status::invalid(host + " is in use already; name a machine that is not, or take " +
                           old_.host + " out with 'holdfast remove'");
  } else if (written) {
    return Status::invalid(fmt::format("{} has a folder for another purpose; move {} away", host,
                                       (setup_.path / written->folder()).string()));
  } else {
    new_ = {std::max(folders_.back().number, old_.number) + 1, host};
    new_.number = std::max(new_.number, setup_.unused_number());
    while (std::ranges::count(all_.coordinators, new_.coordinator().node, &GroupMember::node) > 0) {
      ++new_.number;
    }
  }
  const bool agrees = !written || *written == new_;
  const bool is_taken = std::ranges::any_of(all_.sites, [this](const Site& site) {
    return (site.number == new_.number) != (site.host == new_.host);
  });
  if (agrees && !is_taken) return {};
  return Status::invalid(
      fmt::format("{} is out of date; move it away", (setup_.path / new_.folder()).string()));
}

// The new machine must know the old member or coordinator, which may lead. Only a group of the
// largest size has no room for both, and it has copies to spare.
void Replacement::join_lists() {
  stop_command_ = fmt::format("ssh -t {} 'sudo systemctl disable --now {}'", old_.host,
                              fmt::join(setup_.services_of(old_), " "));
  if (is_rebuilt()) return;
  if (!site_at(all_.sites, new_.host)) all_.sites.push_back(new_);
  std::ranges::sort(all_.sites, {}, &Site::number);
  if (all_.cluster || all_.sites.size() > GroupMember::kMost) std::erase(all_.sites, old_);
  const bool needs_coordinator =
      coordinator_at(all_, old_.host) || all_.coordinators.size() < Deployment::kFirstCoordinators;
  if (all_.cluster && needs_coordinator && !coordinator_at(all_, new_.host)) {
    all_.coordinators.push_back(new_.coordinator());
    std::ranges::sort(all_.coordinators, {}, &GroupMember::node);
  }
}

Status Replacement::write_new() {
  if (!is_rebuilt() && !setup_.has(new_) && live_.reach(new_.host, Deployment::kNodePort).ok()) {
    return Status::invalid(new_.host + " runs a node already, so it is not new. Name the old " +
                           "machine first, or stop that node and remove its files");
  }
  // An earlier run may have named another new machine, which never came.
  for (const Site& site : folders_) {
    if (setup_.predecessor_of(site) != old_ || std::ranges::count(all_.sites, site) > 0) continue;
    if (Status moved = setup_.retire(site); !moved.ok()) return moved;
  }
  if (setup_.has(new_)) {
    setup_.take_memory_of(new_);
    if (!command_.memory.empty() && command_.memory != all_.memory) {
      return Status::invalid(new_.host + " has its folder already; change memory.limit there");
    }
    const Status listed = setup_.update_lists(new_);
    return listed.ok() && is_rebuilt() ? setup_.update_secrets(new_) : listed;
  }
  setup_.take_memory_of(old_);
  if (!command_.memory.empty()) all_.memory = command_.memory;
  return setup_.add(new_, is_rebuilt() ? std::nullopt : std::optional(old_));
}

// The deployment is left as it is until the new machine runs, because its name may be a mistake.
Status Replacement::await_new() {
  const auto runs = [this] {
    const std::optional<GroupMember> coordinator = coordinator_at(all_, new_.host);
    const Status reached = live_.reach(new_.host, Deployment::kNodePort);
    return reached.ok() && coordinator ? live_.reach(new_.host, coordinator->resp_port) : reached;
  };
  if (!runs().ok()) {
    say("Wrote {}.", (setup_.path / new_.folder()).string());
    say("\nInstall the package holdfast on {}. Then run, in another terminal:", new_.host);
    say_how_to_install(setup_.path, {&new_, 1});
    say("");
    if (Status came = await(new_.host + " to start", runs); !came.ok()) return came;
  }
  notice_ = live_.begin_notice(old_);
  say("{} is running.", new_.host);
  return {};
}

Status Replacement::swap_members() {
  const auto drop = [this] {
    Status left = await_change(old_.host + " to leave", [this] { return live_.drop_member(old_); });
    if (left.ok()) say("{} has left the group.", old_.host);
    return left;
  };
  const bool leaves_first =
      all_.sites.size() == GroupMember::kMost && !site_at(all_.sites, old_.host);
  Status status = leaves_first ? drop() : Status();
  if (!status.ok()) return status;
  status = await_change(new_.host + " to get the data",
                        [this] { return live_.add_member(new_, all_.members(), old_); });
  if (!status.ok()) return status;
  say("{} has the data, and a vote.", new_.host);
  return leaves_first || is_rebuilt() ? Status() : drop();
}

Status Replacement::swap_nodes() {
  Status status;
  const auto step = [&](const std::string& what, const Step& attempt) {
    if (status.ok()) status = await_change(what, attempt);
  };
  const auto has_copies = [this] { return live_.has_copies(new_); };
  if (const std::optional<GroupMember> coordinator = coordinator_at(all_, new_.host)) {
    step("the coordinator on " + new_.host,
         [&] { return live_.add_coordinator(*coordinator, old_); });
    if (status.ok()) say("The coordinator on {} has a vote.", new_.host);
  }
  if (!is_rebuilt()) {
    step("the coordinator on " + old_.host + " to leave",
         [this] { return live_.drop_coordinator(old_); });
    step("the storage node on " + new_.host, has_copies);
    step("the copies on " + old_.host + " to move", [this] { return live_.empty_node(old_); });
    live_.forget_marks();
  }
  step("the copies to catch up", has_copies);
  if (status.ok())
    say("The copies have caught up{}.", is_rebuilt() ? "" : ", and none is on " + old_.host);
  return status;
}

// A node that has lost its disk finds the others by its file alone, which is installed from its
// folder if the whole machine was lost.
Status Replacement::save_lists() {
  if (!is_rebuilt()) {
    std::erase(all_.sites, old_);
    std::erase_if(all_.coordinators, [this](const auto& each) { return each.host == old_.host; });
  }
  for (const Site& site : all_.sites) {
    const bool has_own = site == new_ || std::ranges::count(folders_, site) > 0;
    if (!has_own && setup_.has(site)) continue;  // The folder is that of an earlier machine.
    Status saved = has_own ? setup_.update_lists(site) : setup_.add(site, std::nullopt);
    if (!saved.ok()) return saved;
  }
  return await_change("the other machines", [this] { return live_.save_lists(all_, &absent_); });
}

// The operator stops the old machine, because clients may still use its gateway.
Status Replacement::await_stop() {
  const auto has_stopped = [this] {
    const bool runs = live_.reach(old_.host, Deployment::kNodePort).ok();
    return runs ? Status::unavailable("it is still running") : Status();
  };
  if (has_stopped().ok()) {
    say("\nIf {} ever starts again, stop its services:\n\n  {}\n", old_.host, stop_command_);
  } else {
    say("\nMove your clients from {} to {}. Then run, in another terminal:\n\n  {}\n", old_.host,
        new_.host, stop_command_);
    if (Status stopped = await(old_.host + " to stop", has_stopped); !stopped.ok()) return stopped;
  }
  return {};
}

// A node that is merely forgotten would join as a new one if its machine were switched on again.
Status Replacement::forget_old() {
  const Status retired =
      await(old_.host + " to be retired", [this] { return live_.retire_node(old_); });
  if (!retired.ok()) return retired;
  return await_change(old_.host + " to be forgotten", [this] { return live_.forget_node(old_); });
}

Status Replacement::finish() {
  if (!is_rebuilt() && std::ranges::count(folders_, old_) > 0) {
    if (Status moved = setup_.retire(old_); !moved.ok()) return moved;
  }
  if (!absent_.empty()) {
    return Status::unavailable(
        fmt::format("{} has its place now, but {} is down. Replace that too, or start it",
                    new_.host, fmt::join(absent_, " and ")));
  }
  notice_->finish();
  if (!is_rebuilt()) {
    say("Put {} in place of {} for your clients, for Prometheus, and in --host of your backups.",
        new_.host, old_.host);
    say("A running backup finds the new machine by itself, but forgets it when restarted.");
  }
  if (all_.cluster)
    say("To spread the load evenly, run 'holdfast rebalance --host {}'.", new_.host);
  say("done: {} {}; {} machines{}", new_.host,
      is_rebuilt() ? "is back" : "has replaced " + old_.host, all_.sites.size(),
      all_.cluster ? fmt::format(", {} coordinators", all_.coordinators.size()) : "");
  return {};
}

Status Replacement::run(const std::string& old_host, const std::string& new_host) {
  constexpr int kSurveySeconds = 15;
  const Wait::Terms terms{.seconds = std::min(command_.seconds, kSurveySeconds)};
  Status status = Wait("the machines to answer", terms).until([this] { return live_.look(); });
  if (status.ok()) status = live_.list_machines(old_host, &all_);
  if (status.code() == Code::kUnavailable) {
    return Status::unavailable(status.message() + ". Name a running machine with --host; if most " +
                               "are lost, see docs/RECOVERY.md, \"A majority\"");
  }
  if (status.ok()) status = find_old(old_host, new_host);
  if (status.ok()) status = find_new(new_host);
  if (!status.ok()) return status;
  join_lists();
  status = write_new();
  if (status.ok()) status = await_new();
  if (status.ok()) status = all_.cluster ? swap_nodes() : swap_members();
  if (status.ok()) status = save_lists();
  if (status.ok() && !is_rebuilt()) status = await_stop();
  if (status.ok() && !is_rebuilt() && all_.cluster) status = forget_old();
  if (status.ok()) status = finish();
  if (status.code() != Code::kUnavailable) return status;
  return Status::unavailable(status.message() + ". To go on, run this command again");
}

ServerChoice access_by(const SetupFolder& setup, ServerChoice access) {
  const char* password = std::getenv("HOLDFAST_PASSWORD");
  if (password == nullptr || *password == '\0') access.password = setup.all.password;
  if (setup.all.tls && access.ca_file.empty()) access.ca_file = setup.path / "ca.crt";
  return access;
}

Status replace_machine(const ReplaceCommand& command) {
  std::vector<std::string> named;
  for (const std::string& typed : {command.old_host, command.new_host, command.any_host}) {
    if (named.size() == 2 && typed.empty()) break;
    const Result<std::string> host = plain_host(typed.substr(0, typed.find('\r')));
    if (!host.ok()) return host.status();
    named.push_back(host.value());
  }
  Result<SetupFolder> setup = SetupFolder::at(command.directory);
  if (Status read = setup.ok() ? setup.value().read() : setup.status(); !read.ok()) return read;
  const ServerChoice access = access_by(setup.value(), command.access);
  const Result<Credentials> credentials = access.credentials();
  if (!credentials.ok()) return credentials.status();
  // The old and the new machine are the least likely to answer.
  std::vector<std::string> hosts(named.begin() + 2, named.end());
  for (const Site& site : setup.value().all.sites) hosts.push_back(site.host);
  std::ranges::stable_partition(
      hosts, [&named](const std::string& host) { return host != named[0] && host != named[1]; });
  LiveDeployment live(setup.value().all.cluster, access, credentials.value(), hosts);
  return Replacement(command, setup.value(), live).run(named[0], named[1]);
}

}  // namespace

ExitCode run_replace(const ReplaceCommand& command) {
  const Status status = replace_machine(command);
  if (status.ok()) return ExitCode::kOk;
  std::fflush(stdout);
  return fail(status);
}

}  // namespace holdfast
