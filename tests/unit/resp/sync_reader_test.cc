// The parts of a replication stream are found wherever the network cuts it.
#include "resp/protocol/sync_reader.h"

#include <doctest/doctest.h>

namespace holdfast::sync_reader_test {
namespace {

// Returns the copy, a bar and what follows; or else the error.
std::string read_in_steps(std::string_view stream, size_t step) {
  SyncReader sync;
  std::string buffer, copy;
  for (size_t at = 0; at < stream.size(); at += step) {
    buffer += stream.substr(at, step);
    std::string_view input = buffer;
    while (sync.stage() < SyncReader::Stage::kCopy) {
      const std::string_view line = SyncReader::take_line(&input);
      if (line.empty()) break;
      if (const Status read = sync.read_line(line); !read.ok()) return read.message();
    }
    if (sync.stage() == SyncReader::Stage::kCopy) copy += sync.read_copy(&input);
    buffer.erase(0, buffer.size() - input.size());
  }
  return sync.stage() == SyncReader::Stage::kCommands ? copy + "|" + buffer : "unfinished";
}

}  // namespace

TEST_CASE("sync reader: every form of answer, in pieces of any size") {
  for (size_t step = 1; step < 60; ++step) {
    CHECK(read_in_steps("\n\n+FULLRESYNC id 7\r\n\n$5\r\n\nfilerest", step) == "\nfile|rest");
    CHECK(read_in_steps("+FULLRESYNC id 7\r\n$EOF:mark\r\nfilemarmark", step) == "filemar|");
    CHECK(read_in_steps("+FULLRESYNC id 7\r\n$EOF:mark\r\nfilemar", step) == "unfinished");
    CHECK(read_in_steps("+CONTINUE id\r\nrest", step) == "|rest");
    CHECK(read_in_steps("\n-LOADING wait\r\n", step) == "LOADING wait");
  }
}

TEST_CASE("sync reader: a mark amid the file does not end it") {
  CHECK(read_in_steps("+FULLRESYNC id 7\r\n$EOF:mark\r\na mark in itmark", 99) == "a mark in it|");
}

TEST_CASE("sync reader: any other line is refused") {
  for (const char* stream : {"+OK\r\n", "+FULLRESYNC id\r\n", "+FULLRESYNC id 7\r\n$EOF:\r\n",
                             "+FULLRESYNC id 7\r\n$-1\r\n"}) {
    CHECK(read_in_steps(stream, 99).starts_with("the server sends no copy"));
  }
}

}  // namespace holdfast::sync_reader_test
