// See rclone.h.
#include "cli/backup/rclone.h"

#include <fmt/format.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <initializer_list>
#include <map>
#include <memory>
#include <utility>

#include "base/text/plain_text.h"

namespace holdfast {
namespace {

using Variables = std::map<std::string, std::string>;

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
  }
  all.erase("AWS_CA_BUNDLE");
  // With its own timeouts, rclone would be silent about an outage for many minutes.
  all.insert({{"RCLONE_CONTIMEOUT", "10s"},
              {"RCLONE_TIMEOUT", "30s"},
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
  std::string text() const {
    std::string text(static_cast<size_t>(std::max<off_t>(0, ::lseek(descriptor(), 0, SEEK_END))),
                     0);
    const bool rewound = std::fseek(file_.get(), 0, SEEK_SET) == 0;
    text.resize(rewound ? std::fread(text.data(), 1, text.size(), file_.get()) : 0);
    return text;
  }

 private:
  struct Closer {
    void operator()(std::FILE* file) const { (void)std::fclose(file); }
  };
  std::unique_ptr<std::FILE, Closer> file_;
};

// Gives the status of waitpid(). rclone has a process group of its own, so that Ctrl-C lets the
// last upload finish.
Result<int> wait_for_rclone(std::vector<std::string> words, std::vector<std::string> environment,
                            const std::array<MemoryFile, 3>& streams) {
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  int number = 0;
  for (const MemoryFile& stream : streams) {
    ::posix_spawn_file_actions_adddup2(&files, stream.descriptor(), number++);
  }
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
  pid_t pid = 0;
  const int error = ::posix_spawnp(&pid, "rclone", &files, &attributes, as_arguments(words).data(),
                                   as_arguments(environment).data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  if (error == ENOENT) return Status::io("this needs rclone: install it, as by apt install rclone");
  if (error != 0) return Status::from_errno("start rclone", error);
  int status = 0;
  while (::waitpid(pid, &status, 0) < 0) {
    if (errno != EINTR) return Status::from_errno("wait for rclone", errno);
  }
  return status;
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
  // The last message sums up, and may have several lines.
  constexpr std::string_view kLastError = "last error was: ";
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
    if (why.find(sign) != why.npos) return Status::io(fmt::format("{}; {}", why, advice));
  }
  return Status::unavailable(why);
}

}  // namespace

Result<std::string> run_rclone(std::vector<std::string> words, std::string_view input,
                               bool for_s3) {
  constexpr int kNoSuchFolder = 3;
  std::array<MemoryFile, 3> streams;
  auto& [in, out, errors] = streams;
  if (!in.create(input) || !out.create({}) || !errors.create({})) {
    return Status::from_errno("prepare to start rclone", errno);
  }
  words.insert(words.begin(), {"rclone", "--ask-password=false"});
  const Result<int> ended = wait_for_rclone(std::move(words), rclone_environment(for_s3), streams);
  if (!ended.ok()) return ended.status();
  const int status = ended.value();
  if (status == 0) return out.text();
  if (!WIFEXITED(status)) return Status::unavailable("rclone was killed");
  const Status failure = rclone_failure(errors.text());
  return WEXITSTATUS(status) == kNoSuchFolder ? Status::not_found(failure.message()) : failure;
}

}  // namespace holdfast
