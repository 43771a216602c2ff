// See rotate_command.h.
#include "cli/rotate/rotate_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>

#include "base/text/shell_word.h"
#include "cli/backup/moment.h"
#include "cli/init/setup_folder.h"
#include "cli/rotate/login_survey.h"
#include "cli/rotate/password_file.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "node/child_server.h"
#include "resp/acl/revoked.h"

namespace holdfast {
namespace {

using Hashes = std::vector<std::string>;
using Surveyed = LoginSurvey::Process;

bool has_hash(const Hashes& hashes, const std::string& hash) {
  return std::ranges::count(hashes, hash) > 0;
}

bool has_machine_folder(const std::string& directory, std::string host) {
  std::ranges::replace(host, ':', '_');
  std::error_code error;
  return std::filesystem::is_directory(std::filesystem::path(directory) / host, error);
}

std::string use_text(const LoginSurvey::Use& use) {
  return fmt::format("{}{} at {}", use.address, use.name.empty() ? "" : " (" + use.name + ")",
                     use.process);
}

std::string count_of_processes(const LoginSurvey& survey) {
  const size_t count = survey.processes.size();
  return count == 1 ? "the server" : fmt::format("{} servers and gateways", count);
}

void say_connections(std::string_view title, const LoginSurvey& survey) {
  say("{}: {}", title, survey.open.size() + survey.more_open);
  for (const LoginSurvey::Use& use : survey.open) say("  {}", use_text(use));
  if (survey.more_open > 0) say("  and {} more", survey.more_open);
}

void say_last_uses(const LoginSurvey& survey) {
  constexpr size_t kMostShown = 10;
  if (survey.ended.empty()) return say("No connection with it has ended since the rotation began.");
  say("Connections with the old password that ended recently:");
  for (const auto& use : std::span(survey.ended).first(std::min(kMostShown, survey.ended.size()))) {
    say("  {} ({} s ago): {}", moment_text(RealClock().wall_ms() - use.ended_ms),
        use.ended_ms / 1000, use_text(use));
  }
}

class Rotation {
 public:
  Rotation(const RotateCommand& command, const Credentials& credentials)
      : command_(command), user_(command.user), surveyor_(credentials, user_) {}

  Status run();

 private:
  Status log_in();
  Status learn_passwords();
  Status check_files_agree() const;
  PasswordFile file_for(const std::vector<std::string>& hosts) const;
  void update_folders() const;
  Status add();
  Result<std::string> choose_password() const;
  Status set_password(const std::string& password);
  Status revoke();
  void save_in_files(const std::string& password) const;
  // Waits until `flaw` is empty for each process that can be reached.
  Status confirm(const std::function<std::string(const Surveyed&)>& flaw, bool closes);
  void say_who_is_down() const;
  void say_how_to_log_in() const;

  bool is_own_user() const {
    return user_ == (command_.server.user.empty() ? "default" : command_.server.user);
  }
  bool has_old_password() const {
    return survey_.shared.users.contains(user_) && hashes_.size() > 1;
  }
  bool is_under_way() const {
    if (has_old_password() && is_newest(file_.current())) return true;
    const auto remark = survey_.shared.settings.find(std::string(kRotationOf) + user_);
    return has_old_password() && remark != survey_.shared.settings.end() &&
           remark->second == hashes_.back();
  }
  bool is_newest(const std::string& password) const {
    return !password.empty() && password_hash(password) == hashes_.back();
  }
  bool was_revoked(const std::string& password) const {
    return is_revoked(survey_.shared, user_, password_hash(password));
  }
  // A file that has any other password must not be overwritten.
  bool is_ours(const PasswordFile& file) const {
    return !file.exists() || has_hash(hashes_, password_hash(file.current())) ||
           was_revoked(file.current());
  }

  const RotateCommand& command_;
  const std::string& user_;
  LoginSurveyor surveyor_;
  LoginSurvey survey_;
  Hashes hashes_;      // of the user's passwords, the newest last
  std::string given_;  // by --password-file
  PasswordFile file_{""};
};

// The folder is this deployment's if it has one of these hosts, and no password of another one.
PasswordFile Rotation::file_for(const std::vector<std::string>& hosts) const {
  if (!command_.save.empty()) return PasswordFile(command_.save);
  const PasswordFile in_setup = PasswordFile::in_setup(command_.directory, user_);
  const auto is_there = [this](const auto& host) {
    return has_machine_folder(command_.directory, host);
  };
  const bool fits = std::ranges::any_of(hosts, is_there) && (hashes_.empty() || is_ours(in_setup));
  return fits ? in_setup : PasswordFile::apart(user_);
}

// HOLDFAST_PASSWORD may have been revoked by the very run that is being repeated.
Status Rotation::log_in() {
  const Address first = Address::tcp(command_.server.host, command_.server.port);
  const Status refused = surveyor_.find(first);
  if (refused.code() != Code::kDenied || !is_own_user()) return refused;
  const PasswordFile file = file_for({first.host});
  for (const std::string& password : {given_, file.current(), file.staged()}) {
    if (password.empty()) continue;
    surveyor_.log_in_with(password);
    if (const Status found = surveyor_.find(first); found.code() != Code::kDenied) return found;
  }
  return Status::invalid(refused.message() + "; put the current password into HOLDFAST_PASSWORD");
}

Status Rotation::learn_passwords() {
  Result<LoginSurvey> survey = Wait("the nodes", {}).until([this] { return surveyor_.ask(); });
  if (has_refusal(survey.status(), "WRONGPASS")) {
    return Status::invalid(survey.status().message() +
                           "; if its file has another password, stop it and run this again");
  }
  if (!survey.ok()) return survey.status();
  survey_ = std::move(survey.value());
  const Surveyed& node = *std::ranges::find_if(survey_.processes, &Surveyed::is_node);
  const auto shared = survey_.shared.users.find(user_);
  const bool is_shared = shared != survey_.shared.users.end();
  hashes_ = is_shared ? hashes_in(shared->second) : node.hashes;
  if (!node.knows_user) return Status::invalid("there is no user " + shell_word(user_));
  if (hashes_.empty()) {
    return Status::invalid("user " + shell_word(user_) +
                           " has no password to change; give it one with ACL SETUSER");
  }
  return is_shared ? Status() : check_files_agree();
}

// The first change shares the user as a node has it, and so ends any other password at once.
Status Rotation::check_files_agree() const {
  const auto is_known = [this](const std::string& hash) { return has_hash(hashes_, hash); };
  for (const Surveyed& process : survey_.processes) {
    const bool agrees = !process.needs_no_password && std::ranges::all_of(process.hashes, is_known);
    if (agrees && (!process.is_node || process.hashes.size() == hashes_.size())) continue;
    return Status::invalid(fmt::format(
        "{} has other passwords for user {} than the nodes, so its clients would be locked out. "
        "Correct its file, or give all processes the nodes' with: SHARE ACL SETUSER {}",
        process.name, shell_word(user_), shell_word(user_)));
  }
  return {};
}

Status Rotation::run() {
  if (!command_.password_file.empty()) {
    if (command_.password_file == "-" && ::isatty(STDIN_FILENO) != 0) {
      remark("Type the new password, and then press Enter and Ctrl-D:");
    }
    const Result<std::string> given = read_password(command_.password_file);
    if (!given.ok()) return with_context("--password-file", given.status());
    given_ = given.value();
  }
  if (const Status in = log_in(); !in.ok()) return in;
  if (const Status learned = learn_passwords(); !learned.ok()) return learned;
  std::vector<std::string> hosts = surveyor_.hosts();
  hosts.push_back(command_.server.host);
  file_ = file_for(hosts);
  // A run was killed after the deployment had taken its password.
  if (is_newest(file_.staged()) && is_ours(file_)) {
    if (const Status moved = file_.commit(); !moved.ok()) return moved;
  }
  update_folders();
  return command_.revoke ? revoke() : add();
}

// New machines get the password of the folders. A fault there must not hold up a revocation.
void Rotation::update_folders() const {
  const std::string password = file_.current();
  const bool is_in_setup = file_.path() == PasswordFile::in_setup(command_.directory, user_).path();
  if (user_ != "default" || !is_in_setup || !is_newest(password)) return;
  const Status written = write_password_to_folders(command_.directory, password);
  if (!written.ok())
    remark("correct resp.password in the machines' folders: {}", written.message());
}

Status Rotation::confirm(const std::function<std::string(const Surveyed&)>& flaw, bool closes) {
  // A gateway without cluster.secret loses its connections to the nodes too, and must come back.
  const MonoTime deadline = RealClock().mono() + 5s;
  std::set<std::string> before;
  for (const Surveyed& process : survey_.processes) before.insert(process.name);
  return Wait("all processes to have the change", {}).until([&]() -> Status {
    Result<LoginSurvey> now = surveyor_.ask();
    if (!now.ok()) return now.status();
    survey_ = std::move(now.value());
    std::set<std::string> missing = before;
    for (const std::string& name : survey_.down) missing.erase(name);
    for (const Surveyed& process : survey_.processes) {
      missing.erase(process.name);
      const std::string why = flaw(process);
      if (!why.empty()) return Status::unavailable(process.name + " " + why);
    }
    if (closes && !survey_.open.empty()) {
      return Status::unavailable(use_text(survey_.open.front()) + " is still connected");
    }
    if (!missing.empty() && RealClock().mono() < deadline) {
      return Status::unavailable(*missing.begin() + " does not answer");
    }
    survey_.down.insert(survey_.down.end(), missing.begin(), missing.end());
    return {};
  });
}

void Rotation::say_who_is_down() const {
  for (const std::string& name : survey_.down) {
    say("Not reached: {}. It gets the change when it is back.", name);
  }
  if (survey_.keeps_nothing) say("engine.type is mem, so the change ends when the server stops.");
}

void Rotation::say_how_to_log_in() const {
  if (!is_own_user() || !is_newest(file_.current())) return;
  say("  export HOLDFAST_PASSWORD=\"$(cat {})\"", shell_word(file_.path()));
}

// --- the first step ---

// Returns an empty text if no password is to be added.
Result<std::string> Rotation::choose_password() const {
  if (!given_.empty() && was_revoked(given_)) {
    return Status::invalid("--password-file: that password has been revoked; choose another one");
  }
  if (!given_.empty() || is_under_way()) return given_;
  const std::string staged = file_.staged();
  return staged.empty() || was_revoked(staged) ? random_secret() : staged;
}

Status Rotation::set_password(const std::string& password) {
  // Who gives a password has it already, and gets no further file that was not asked for.
  const bool saves = given_.empty() || file_.path() != PasswordFile::apart(user_).path();
  if (saves && !is_ours(file_)) {
    return Status::invalid(file_.path() + " has something else than a password of this user, " +
                           "and is not overwritten; move it away, or give --save FILE");
  }
  if (const Status staged = saves ? file_.stage(password) : Status(); !staged.ok()) {
    return Status::invalid(staged.message() + "; give --save FILE for the new password");
  }
  const std::string hash = password_hash(password);
  const Status changed = Wait("the primary", {}).until([&] {
    return surveyor_.change({"SHARE", "ACL", "ROTATE", user_, hash});
  });
  if (changed.code() == Code::kInvalid && survey_.has_older_node) {
    return Status::invalid(changed.message() +
                           "; upgrade the nodes of 0.3.0, or use their holdfast");
  }
  if (!changed.ok()) return changed;
  std::erase(hashes_, hash);
  hashes_.push_back(hash);
  Status saved = saves ? file_.commit() : Status();
  update_folders();
  return saved;
}

Status Rotation::add() {
  const Result<std::string> password = choose_password();
  if (!password.ok()) return password.status();
  const bool has_it = is_newest(password.value()) && (is_under_way() || hashes_.size() == 1);
  const bool adds = !password.value().empty() && !has_it;
  if (const Status set = adds ? set_password(password.value()) : Status(); !set.ok()) return set;
  const std::string name = shell_word(user_);
  if (hashes_.size() == 1) {
    say("That is the only password of user {} already.", name);
    return {};
  }
  say("{} for user {}.{}", adds ? "Added a new password" : "A rotation is under way", name,
      is_newest(file_.current()) ? " The new password is in " + file_.path() + "." : "");
  const auto flaw = [this](const Surveyed& process) {
    return has_hash(process.hashes, hashes_.back()) ? "" : "does not accept the new password";
  };
  if (const Status confirmed = confirm(flaw, false); !confirmed.ok()) return confirmed;
  say("The new password is now accepted by {}.", count_of_processes(survey_));
  say_who_is_down();
  say_connections("\nConnections with the old password", survey_);
  if (!adds) say_last_uses(survey_);
  say("\nGive the new password to all clients and backups. Run this again to see who is left. "
      "Then:\n");
  say_how_to_log_in();
  say("  holdfast rotate --revoke{}", command_.arguments);
  return {};
}

// --- the second step ---

// Nodes go by their files again when all have lost their disks.
void Rotation::save_in_files(const std::string& password) const {
  if (user_ != "default") return;
  for (const Status& failure : surveyor_.save_in_files(password)) {
    remark("change resp.password yourself in the settings of {}", failure.message());
  }
}

Status Rotation::revoke() {
  const std::string name = shell_word(user_), staged = file_.staged();
  const bool is_pending = !given_.empty() ? !is_newest(given_) : !staged.empty() && !is_under_way();
  if (is_pending || (!has_old_password() && revoked_hashes(survey_.shared, user_).empty())) {
    return Status::invalid(
        fmt::format("user {} has not got a new password yet; first run: "
                    "holdfast rotate{}",
                    name, command_.arguments));
  }
  const std::string own = is_own_user() ? surveyor_.password() : "";
  const std::array known{given_, file_.current(), own};
  const auto* newest = std::ranges::find_if(known, [this](auto& each) { return is_newest(each); });
  if (newest == known.end()) {
    return Status::invalid(fmt::format(
        "the new password is not in {}, so revoking could lock you out; give it with "
        "--password-file. If it is lost, add another with: holdfast rotate --password-file FILE",
        file_.path()));
  }
  if (is_own_user()) surveyor_.log_in_with(*newest);
  // The first step may have been run in another directory.
  if (file_.exists() && is_ours(file_) && file_.current() != *newest) {
    Status saved = file_.stage(*newest);
    if (saved.ok()) saved = file_.commit();
    if (!saved.ok()) return saved;
    update_folders();
  }

  const LoginSurvey before = survey_;
  if (has_old_password()) {
    std::vector<std::string> words = {"SHARE", "ACL", "REVOKE", user_};
    words.insert(words.end(), hashes_.begin(), hashes_.end() - 1);
    const Status changed = Wait("the primary", {}).until([&] { return surveyor_.change(words); });
    if (!changed.ok()) return changed;
  }
  const auto flaw = [this](const Surveyed& process) {
    return process.hashes == Hashes{hashes_.back()} ? "" : "does not go by the new password alone";
  };
  if (const Status confirmed = confirm(flaw, true); !confirmed.ok()) return confirmed;
  save_in_files(*newest);
  say_connections("Connections with the old password that were closed", before);
  say_who_is_down();
  say("done: the old password of user {} is revoked, and refused by {}.", name,
      count_of_processes(survey_));
  return {};
}

}  // namespace

ExitCode run_rotate(const RotateCommand& command) {
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return fail(ExitCode::kUsage, credentials.status().message());
  const Status status = Rotation(command, credentials.value()).run();
  if (status.ok()) return ExitCode::kOk;
  std::fflush(stdout);
  if (status.code() == Code::kInvalid) return fail(ExitCode::kUsage, status.message());
  return fail(ExitCode::kUnavailable, status.message() + "; it is safe to run this again");
}

}  // namespace holdfast
