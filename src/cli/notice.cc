// See notice.h.
#include "cli/notice.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "cli/server_url.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

constexpr int64_t kRetryNoticeMs = 2000;

// Each report is logged by all nodes, so a backup, which runs for ever, reports seldom.
int64_t renewal_ms(const Notice& notice) {
  return notice.kind == Notice::kBackup ? 60'000 : 10'000;
}

// Leaves the password out of a URL. As for redis-cli, a login without a colon is a password.
std::string without_password(std::string word) {
  const size_t slashes = word.find("://"), at = word.rfind('@');
  if (at == word.npos || slashes > at || !ServerUrl::parse(word).ok()) return word;
  const size_t login = slashes + 3, colon = word.find(':', login);
  const bool has_user = colon < at && colon > login;
  return has_user ? word.erase(colon + 1, at - colon - 1) : word.erase(login, at + 1 - login);
}

// Returns a name of the place that holds in any directory.
std::string lasting_place(const std::string& place) {
  if (ServerUrl::is_meant(place) || place.starts_with("rclone:") || place == "-") {
    return without_password(place);
  }
  std::error_code error;
  const std::filesystem::path path = std::filesystem::absolute(place, error).lexically_normal();
  if (error) return place;
  return path.has_filename() ? path : path.parent_path();
}

std::vector<std::string>& tool_arguments() {
  static std::vector<std::string> arguments;
  return arguments;
}

// Returns the arguments behind the subcommand, among which only the place can have a password. The
// package's unit tells its name instead.
std::vector<std::string> repeating_arguments(const std::string& place) {
  const char* unit = std::getenv("BACKUP_UNIT");
  if (unit != nullptr && std::string_view(unit).starts_with(Notice::kService)) return {unit};
  std::vector<std::string> words = tool_arguments();
  std::ranges::replace(words, place, without_password(place));
  size_t bytes = 0;
  for (const std::string& word : words) bytes += word.size() + 2;
  if (bytes > Notice::kMaxBytes / 2) return {lasting_place(place), "..."};
  return words;
}

std::string own_host_and_directory() {
  std::array<char, 256> name{};
  (void)::gethostname(name.data(), name.size() - 1);
  std::error_code error;
  const std::string directory = std::filesystem::current_path(error);
  return error ? name.data() : fmt::format("{}:{}", name.data(), directory);
}

}  // namespace

void remember_arguments(std::vector<std::string> arguments) {
  tool_arguments() = std::move(arguments);
}

Result<RespValue> ask_notice(ShardFinder& finder, const Credentials& credentials,
                             const std::vector<std::string>& words) {
  const Result<std::vector<Address>> primaries = finder.primaries();
  if (!primaries.ok()) return primaries.status();
  Address address = primaries.value().front();
  for (int redirections = 0; redirections < 2; ++redirections) {
    RespClient client(credentials);
    if (const Status connected = client.connect(address); !connected.ok()) return connected;
    Result<RespValue> answer = client.ask(words);
    if (!answer.ok() || !answer.value().error()) return answer;
    const std::optional<Redirect> redirect = parse_redirect(answer.value().text);
    if (!redirect) return answer.value().status();
    address = redirect->address;
  }
  return Status::unavailable("the primary is changing");
}

NoticeKeeper::NoticeKeeper(const ServerChoice& server, std::string_view kind,
                           const std::string& place, const std::vector<std::string>& repeat_with)
    : notice_{.kind = std::string(kind),
              .place = kind == Notice::kReplace ? place : lasting_place(place),
              .host = own_host_and_directory(),
              .arguments = repeating_arguments(place)} {
  notice_.arguments.insert(notice_.arguments.end(), repeat_with.begin(), repeat_with.end());
  Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return;
  credentials_ = std::move(credentials.value());
  finder_.emplace(server, credentials_);
}

NoticeKeeper::~NoticeKeeper() {
  if (!renewing_.joinable()) return;
  stop_renewing();
  (void)report(false);
}

void NoticeKeeper::add_server(const Address& server) {
  if (finder_) finder_->add_server(server);
}

Status NoticeKeeper::send(const std::vector<std::string>& words) {
  return finder_ ? ask_notice(*finder_, credentials_, words).status() : Status();
}

Status NoticeKeeper::report(bool goes_on) {
  std::unique_lock lock(mutex_);
  const int64_t interval_ms = goes_on ? renewal_ms(notice_) * 5 / 2 : 0;  // One may be lost.
  std::vector<std::string> words = {"NOTICE",
                                    "SET",
                                    notice_.kind,
                                    notice_.place,
                                    notice_.host,
                                    std::to_string(notice_.moment_ms),
                                    std::to_string(interval_ms)};
  words.insert(words.end(), notice_.arguments.begin(), notice_.arguments.end());
  has_news_ = false;
  lock.unlock();
  const Status sent = send(words);
  if (sent.message().find("NOPERM") != std::string::npos && !std::exchange(warned_, true)) {
    remark("holdfast status will not know of this {}: the user needs +notice", words[2]);
  }
  return sent;
}

void NoticeKeeper::renew(Status last) {
  // The tool's own thread has to get the signals, because they end its waits.
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  while (true) {
    std::unique_lock lock(mutex_);
    const std::chrono::milliseconds pause(last.code() == Code::kUnavailable ? kRetryNoticeMs
                                                                            : renewal_ms(notice_));
    woken_.wait_for(lock, pause, [this] { return stops_ || has_news_; });
    if (stops_) return;
    lock.unlock();
    last = report(true);
  }
}

void NoticeKeeper::stop_renewing() {
  {
    const std::lock_guard lock(mutex_);
    stops_ = true;
  }
  woken_.notify_one();
  renewing_.join();
}

void NoticeKeeper::begin() {
  if (renewing_.joinable() || stops_) return;
  renewing_ = std::thread(&NoticeKeeper::renew, this, report(true));
}

void NoticeKeeper::reach(int64_t moment_ms) {
  const std::lock_guard lock(mutex_);
  notice_.moment_ms = moment_ms;
  has_news_ = true;
  woken_.notify_one();
}

void NoticeKeeper::finish() {
  if (renewing_.joinable()) stop_renewing();
  const std::vector<std::string> words = {"NOTICE", "DEL", notice_.name()};
  const Status sent =
      Wait("the notice of this " + notice_.kind + " to be removed", {.seconds = 10}).until([&] {
        const Status status = send(words);
        return status.code() == Code::kUnavailable ? status : Status();
      });
  if (!sent.ok())
    remark("to tell the deployment that it is done, run: holdfast dismiss {}", words[2]);
}

}  // namespace holdfast
