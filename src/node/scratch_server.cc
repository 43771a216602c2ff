// See scratch_server.h.
#include "node/scratch_server.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "base/net.h"
#include "base/quoted.h"
#include "base/random.h"
#include "base/real_disk.h"
#include "node/shard_finder.h"

namespace holdfast {

ScratchServer::~ScratchServer() {
  if (process_ > 0) {
    ::kill(process_, SIGKILL);
    ::waitpid(process_, nullptr, 0);
  }
  std::error_code error;
  if (!directory_.empty()) std::filesystem::remove_all(directory_, error);
}

Status ScratchServer::make_configuration() {
  const std::filesystem::path temporary = std::filesystem::temp_directory_path();
  std::string name = (temporary / "holdfast-XXXXXX").string();
  if (::mkdtemp(name.data()) == nullptr) return Status::from_errno("make " + name, errno);
  directory_ = name;
  SeededRandom random(secure_seed());
  password_ = hex16(random.next()) + hex16(random.next());
  std::ofstream file(directory_ + "/scratch.yaml");
  file << "engine: {type: mem}\ndurability: none\nresp: {bind: 127.0.0.1, port: 0, password: \""
       << password_ << "\"}\nlog: {level: error}\n";
  return file.good() ? Status() : Status::unavailable("cannot write into " + directory_);
}

Status ScratchServer::start() {
  if (const Status made = make_configuration(); !made.ok()) return made;
  std::array<int, 2> output{};
  if (::pipe2(output.data(), O_CLOEXEC) != 0) return Status::from_errno("pipe", errno);
  const std::string config = directory_ + "/scratch.yaml";
  process_ = ::fork();
  if (process_ == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // it holds all the data, and nobody else knows of it
    ::dup2(output[1], STDOUT_FILENO);
    ::execl("/proc/self/exe", "holdfast", config.c_str(), nullptr);
    ::_exit(1);
  }
  ::close(output[1]);
  const Status ready =
      process_ > 0 ? wait_until_ready(output[0]) : Status::from_errno("start a server", errno);
  std::error_code error;
  std::filesystem::remove(config, error);  // it has the password
  ::close(output[0]);
  return ready;
}

// "ready: resp=127.0.0.1:PORT"
Status ScratchServer::wait_until_ready(int output) {
  std::string said;
  std::array<char, 256> chunk;
  while (said.find('\n') == std::string::npos) {
    const ssize_t got = ::read(output, chunk.data(), chunk.size());
    if (got <= 0) return Status::unavailable("a server to restore with did not start");
    said.append(chunk.data(), static_cast<size_t>(got));
  }
  const size_t at = said.find('=') + 1;
  const Result<Address> address = Address::parse(said.substr(at, said.find('\n') - at));
  if (!address.ok()) return address.status();
  port_ = address.value().port;
  return {};
}

ServerChoice ScratchServer::choice() const {
  ServerChoice server;
  server.port = port_;
  server.password = password_;
  return server;
}

Status ScratchServer::save(const std::string& path, bool field_expiry) const {
  RealDisk disk;
  auto file = disk.open(path, {.create = true});
  Status status = file.ok() ? file.value()->truncate(0) : file.status();
  if (!status.ok()) return status;
  const auto connected = connect_to(choice());
  if (!connected.ok()) return connected.status();
  RespClient& client = *connected.value();
  std::vector<std::string> terms = {"REPLCONF", "rdb-only", "1", "capa", "eof"};
  if (field_expiry) terms.insert(terms.end(), {"capa", "field-expiry"});
  status = client.ask(terms).status();
  if (status.ok()) status = client.send("*1\r\n$4\r\nSYNC\r\n");
  if (!status.ok()) return status;
  uint64_t size = 0;
  status = client.receive_copy([&](std::string_view part) {
    const uint64_t at = size;
    size += part.size();
    return file.value()->write_at(at, {part.data(), part.size()});
  });
  return status.ok() ? file.value()->sync() : status;
}

Result<int64_t> ScratchServer::count_expiring_hashes() const {
  // The first byte of a dump is its RDB type, which is 24 for such a hash.
  constexpr const char* kCountSome = R"(
      redis.call('SELECT', ARGV[1])
      local page, count = redis.call('SCAN', ARGV[2], 'COUNT', 1000, 'TYPE', 'hash'), 0
      for _, key in ipairs(page[2]) do
        if (redis.call('DUMP', key) or ''):byte() == 24 then count = count + 1 end
      end
      return {page[1], count})";
  const auto client = connect_to(choice());
  if (!client.ok()) return client.status();
  int64_t count = 0;
  for (int db = 0; db < kDbCount; ++db) {
    std::string cursor = "0";
    do {
      const auto page = client.value()->ask({"EVAL", kCountSome, "0", std::to_string(db), cursor});
      if (!page.ok()) return page.status();
      if (page.value().error()) return Status::unavailable(page.value().text);
      cursor = page.value().elements[0].text;
      count += page.value().elements[1].number;
    } while (cursor != "0");
  }
  return count;
}

}  // namespace holdfast
