// See rclone.h.
#include "cli/backup/rclone.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <initializer_list>
#include <map>
#include <memory>
#include <utility>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

using Variables = std::map<std::string, std::string>;

constexpr const char* kRcloneTimeout = "30s";
constexpr std::string_view kFailedDeletion = "Couldn't delete";
// These are rclone's exit code for a missing folder, and a shell's for a missing program.
constexpr int kNoSuchFolder = 3, kNoSuchProgram = 127;

// Settings go into variables, because an endpoint may have a password in it, and because the
// user's own RCLONE_* variables can then win.
std::vector<std::string> rclone_environment(bool for_s3) {
  Variables all;
  for (char* const* each = environ; *each != nullptr; ++each) {
    const std::string_view line = *each;
    const size_t equals = line.find('=');
    if (equals == line.npos || line.starts_with("HOLDFAST_")) continue;
    all.emplace(line.substr(0, equals), line.substr(equals + 1));
  }
  const auto pass_on = [&all](const char* to, std::initializer_list<const char*> names) {
    for (const char* name : names) {
      const auto found = all.find(name);
      if (found != all.end() && !found->second.empty()) all.emplace(to, found->second);
    }
  };
  // rclone 1.60 ignores the variables for the endpoint, and fails at the one for authorities.
  if (for_s3) {
    pass_on("RCLONE_S3_ENDPOINT", {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"});
    pass_on("RCLONE_S3_REGION", {"AWS_REGION", "AWS_DEFAULT_REGION"});
    pass_on("RCLONE_CA_CERT", {"AWS_CA_BUNDLE"});
    all.insert({{"RCLONE_S3_PROVIDER", all.contains("RCLONE_S3_ENDPOINT") ? "Other" : "AWS"},
                {"RCLONE_S3_ENV_AUTH", "true"},
                {"RCLONE_S3_NO_CHECK_BUCKET", "true"}});  // A mistyped bucket is not to be created.
    // rclone takes an ETag for an MD5 sum, which it is not in a bucket with SSE-KMS. S3 itself
    // checks each upload against its Content-MD5, whereas other stores need rclone's comparison.
    all.insert({{"RCLONE_IGNORE_CHECKSUM", "true"},
                {"RCLONE_SIZE_ONLY", "true"},
                {"RCLONE_S3_USE_MULTIPART_ETAG", "false"}});
  }
  all.erase("AWS_CA_BUNDLE");
  // With its own timeouts, rclone would be silent about an outage for many minutes.
  all.insert({{"RCLONE_CONTIMEOUT", "10s"},
              {"RCLONE_TIMEOUT", kRcloneTimeout},
              {"RCLONE_LOW_LEVEL_RETRIES", "3"},
              {"RCLONE_RETRIES", "1"}});
  std::vector<std::string> lines;
  for (const auto& [name, value] : all) lines.push_back(fmt::format("{}={}", name, value));
  return lines;
}

std::vector<char*> as_arguments(std::vector<std::string>& words) {
  std::vector<char*> pointers;
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return pointers;
}

// Unlike a pipe, such a file gives rclone all of its input even if this process is killed.
class MemoryFile {
 public:
  bool create(std::string_view bytes) {
    file_.reset(::fdopen(::memfd_create("rclone", MFD_CLOEXEC), "w+"));
    if (file_ == nullptr) return false;
    if (!bytes.empty() && std::fwrite(bytes.data(), bytes.size(), 1, file_.get()) != 1)
      return false;
    return std::fseek(file_.get(), 0, SEEK_SET) == 0;
  }
  int descriptor() const { return ::fileno(file_.get()); }
  // Leaves the file's position alone, because rclone may be writing there.
  std::string text() const {
    struct stat facts{};
    const size_t size = ::fstat(descriptor(), &facts) == 0 ? static_cast<size_t>(facts.st_size) : 0;
    if (size == 0) return {};
    void* bytes = ::mmap(nullptr, size, PROT_READ, MAP_SHARED, descriptor(), 0);
    HF_ASSERT(bytes != MAP_FAILED);
    std::string text(static_cast<const char*>(bytes), size);
    ::munmap(bytes, size);
    return text;
  }

 private:
  struct Closer {
    void operator()(std::FILE* file) const { (void)std::fclose(file); }
  };
  std::unique_ptr<std::FILE, Closer> file_;
};

// rclone has a process group of its own, so that Ctrl-C lets the last upload finish. Only an upload
// may outlive this process, since some stores would keep half an object.
Result<pid_t> start_rclone(std::vector<std::string> words, std::vector<std::string> environment,
                           const std::array<MemoryFile, 3>& streams, bool uploads) {
  words.insert(words.begin(), {"rclone", "--ask-password=false"});
  const std::vector<char*> arguments = as_arguments(words), variables = as_arguments(environment);
  const pid_t pid = ::fork();
  if (pid < 0) return Status::from_errno("start rclone", errno);
  if (pid > 0) return pid;
  ::setpgid(0, 0);
  if (!uploads) ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  int number = 0;
  for (const MemoryFile& stream : streams) ::dup2(stream.descriptor(), number++);
  ::execvpe("rclone", arguments.data(), variables.data());
  ::_exit(kNoSuchProgram);
}

// Gives the bytes that a process and its children have read and written, including those of
// sockets. It is 0 if the system does not tell.
uint64_t traffic_of_process(pid_t pid) {
  std::string name;
  uint64_t read = 0, written = 0;
  std::ifstream(fmt::format("/proc/{}/io", pid)) >> name >> read >> name >> written;
  uint64_t bytes = read + written;
  std::ifstream children(fmt::format("/proc/{0}/task/{0}/children", pid));  // of a wrapper script
  for (pid_t child = 0; children >> child;) bytes += traffic_of_process(child);
  return bytes;
}

bool mentions_any(std::string_view text, std::initializer_list<std::string_view> signs) {
  return std::ranges::any_of(signs, [text](auto sign) { return text.find(sign) != text.npos; });
}

bool has_failed_object(std::string_view messages) {
  return mentions_any(messages, {"Failed to copy", kFailedDeletion});
}

// rclone may be idle for a little longer than its own timeout. It gets an hour if that timeout is
// not in whole seconds or minutes, or if its traffic cannot be seen.
int rclone_patience_s(bool uploads) {
  constexpr int kMarginS = 10, kLongestS = 3600;
  // That limit also slows the filling of an upload's buffer, during which there is no traffic.
  if (uploads && std::getenv("RCLONE_BWLIMIT") != nullptr) return kLongestS;
  std::error_code ignored;  // /proc may be missing, or be that of another namespace.
  const bool sees_traffic =
      std::filesystem::read_symlink("/proc/self", ignored) == std::to_string(::getpid()) &&
      traffic_of_process(::getpid()) > 0;
  const char* given = std::getenv("RCLONE_TIMEOUT");
  std::string_view timeout = given != nullptr ? given : kRcloneTimeout;
  const int unit_s = timeout.ends_with('m') ? 60 : 1;
  if (timeout.ends_with('m') || timeout.ends_with('s')) timeout.remove_suffix(1);
  uint16_t count = 0;
  const bool is_plain = parse_number(timeout, &count) == std::errc() && count > 0;
  return is_plain && sees_traffic ? count * unit_s + kMarginS : kLongestS;
}

// Gives the status of waitpid(). A large object or a long list can take any time, so the deadline
// counts from the last traffic. Once an object has failed, traffic no longer counts: rclone would
// try all the others at a pace of one in several seconds.
Result<int> wait_for_rclone(pid_t pid, const MemoryFile& errors, const std::string& purpose,
                            int patience_s) {
  constexpr uint64_t kIdleBytes = 16 << 10;  // Even an idle rclone reads and writes a little.
  constexpr std::chrono::seconds kLookEvery(3);
  const std::future<void> ended = std::async(std::launch::async, [pid] {
    siginfo_t info{};
    while (::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT) < 0) {
      if (errno != EINTR) break;
    }
  });
  Wait wait("rclone to " + purpose, {.seconds = patience_s});
  Status goes_on;
  uint64_t traffic = 0;
  while (goes_on.ok() && ended.wait_for(kLookEvery) != std::future_status::ready) {
    const uint64_t now = traffic_of_process(pid);
    const bool advances = now > traffic + kIdleBytes && !has_failed_object(errors.text());
    if (advances) {
      traffic = now;
      wait.extend();
    }
    goes_on =
        wait.note(Status::unavailable(advances ? "it is still at work" : "it shows no progress"));
  }
  if (!goes_on.ok()) ::kill(-pid, SIGKILL);
  int status = 0;
  if (::waitpid(pid, &status, 0) < 0) return Status::from_errno("wait for rclone", errno);
  if (status == 0) goes_on = wait.note({});
  return goes_on.ok() ? Result<int>(status) : goes_on;
}

// Each kind of store words an HTTP status in its own way, so only the number is looked for.
bool mentions_passing_http_status(std::string_view text) {
  constexpr int kTooManyRequests = 429, kNotImplemented = 501;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find_first_of(" \n\t\"(),:"));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    int status = 0;
    if (word.size() != 3 || parse_number(word, &status) != std::errc()) continue;
    if (status == kTooManyRequests || (word[0] == '5' && status != kNotImplemented)) return true;
  }
  return false;
}

bool mentions_outage(std::string_view text) {
  return mentions_passing_http_status(text) ||
         mentions_any(text, {"dial tcp",
                             "read tcp",
                             "write tcp",
                             "connection reset",
                             "connection lost",
                             "broken pipe",
                             "EOF",
                             "http2:",
                             "stream error",
                             "timeout",
                             "Timeout",
                             "deadline exceeded",
                             "send request failed",
                             "request send failed",
                             "retry quota exceeded",
                             "Throttl",
                             "LimitExceeded",
                             "too_many_",
                             "failed to retrieve credentials",
                             "failed to refresh cached credentials"});
}

// rclone's exit codes do not tell a refusal from an outage, so its words have to.
Status rclone_failure(std::string_view messages) {
  constexpr std::string_view kKeys =
      "check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the rights of those keys";
  constexpr std::pair<std::string_view, std::string_view> kAdvice[] = {
      {"InvalidAccessKeyId", kKeys},
      {"SignatureDoesNotMatch", kKeys},
      {"AccessDenied", kKeys},
      {"Forbidden", kKeys},
      {"ExpiredToken", kKeys},
      {"NoCredentialProviders", kKeys},
      {"NoSuchBucket", "create the bucket, or correct its name"},
      {"BucketRegionError", "set AWS_REGION to the bucket's region"},
      {"AuthorizationHeaderMalformed", "set AWS_REGION to the bucket's region"},
      {"x509:", "name the store's certificate authority in AWS_CA_BUNDLE or RCLONE_CA_CERT"},
      {"didn't find section", "create that remote with 'rclone config'"}};
  // The last message sums up, and may have several lines. Failed deletions are only counted there.
  constexpr std::string_view kLastError = "last error was: ";
  if (const size_t at = messages.rfind(kFailedDeletion); at != messages.npos) {
    messages = messages.substr(at, messages.find("\n2", at) - at);  // Messages begin with the year.
  }
  const size_t last = messages.rfind("Failed to ");
  messages.remove_prefix(last == messages.npos ? 0 : last);
  if (const size_t at = messages.find(kLastError); at != messages.npos) {
    messages.remove_prefix(at + kLastError.size());
  }
  std::string why = "rclone has failed:";
  for (const std::string_view line : lines_of(messages)) {
    if (!line.starts_with('\t')) why.append(" ").append(line);  // not the request's number
  }
  if (why.ends_with('.') || why.ends_with(':')) why.pop_back();
  for (const auto& [sign, advice] : kAdvice) {
    if (why.find(sign) != why.npos) return Status::denied(fmt::format("{}; {}", why, advice));
  }
  if (mentions_any(why, {"corrupted on transfer", "Etag differ"})) {
    return Status::io(why +
                      "; if the bucket has SSE-KMS, set server_side_encryption in its remote");
  }
  return mentions_outage(messages) ? Status::unavailable(why) : Status::io(why);
}

}  // namespace

Result<std::string> run_rclone(std::vector<std::string> words, std::string_view input, bool for_s3,
                               const std::string& purpose) {
  HF_ASSERT(!words.empty());
  std::array<MemoryFile, 3> streams;
  auto& [in, out, errors] = streams;
  if (!in.create(input) || !out.create({}) || !errors.create({})) {
    return Status::from_errno("prepare to start rclone", errno);
  }
  const bool uploads = words.front() == "rcat";
  const Result<pid_t> pid =
      start_rclone(std::move(words), rclone_environment(for_s3), streams, uploads);
  if (!pid.ok()) return pid.status();
  const Result<int> ended =
      wait_for_rclone(pid.value(), errors, purpose, rclone_patience_s(uploads));
  const std::string messages = errors.text();
  if (!ended.ok()) return has_failed_object(messages) ? rclone_failure(messages) : ended.status();
  const int status = ended.value();
  if (status == 0) return out.text();
  if (!WIFEXITED(status)) return Status::io("rclone was killed");
  if (WEXITSTATUS(status) == kNoSuchProgram) {
    return Status::denied("this needs rclone: install it, as by apt install rclone");
  }
  const Status failure = rclone_failure(messages);
  return WEXITSTATUS(status) == kNoSuchFolder ? Status::not_found(failure.message()) : failure;
}

}  // namespace holdfast
