// `holdfast cli`: see tools.h.

#include <fmt/ranges.h>
#include <unistd.h>

#include <csignal>
#include <deque>
#include <iostream>
#include <iterator>

#include "cli/client/cli_connection.h"
#include "cli/client/known_commands.h"
#include "cli/client/line_editor.h"
#include "cli/client/shown_reply.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "resp/command_table.h"
#include "resp/protocol/parser.h"
#include "resp/redact.h"

namespace holdfast {
namespace {

constexpr const char* kPromptHelp =
    "Type a command, such as: set greeting \"hello world\"\n"
    "  help COMMAND   shows its syntax\n"
    "  Tab            completes commands and keywords\n"
    "  Up, Ctrl-R     bring back earlier lines\n"
    "  Ctrl-C         discards the line, or stops waiting for a reply\n"
    "  quit, Ctrl-D   leave\n";

volatile std::sig_atomic_t prompt_interrupted = 0;

bool is_prompt_interrupted() { return prompt_interrupted != 0; }

Result<std::vector<std::string>> words_of_line(std::string_view line) {
  std::vector<std::string_view> words;
  std::deque<std::string> storage;
  if (split_inline(line, &words, &storage)) {
    return std::vector<std::string>(words.begin(), words.end());
  }
  return Status::invalid("a quote is not closed, or is not followed by a blank");
}

bool has_secret(const std::vector<std::string>& words) {
  const std::vector<std::string_view> views(words.begin(), words.end());
  return redact(views) != views;
}

bool asks_to_leave(const std::vector<std::string>& words) {
  return words.size() == 1 && (lower_case(words[0]) == "quit" || lower_case(words[0]) == "exit");
}

class ClientTool {
 public:
  ClientTool(const ClientCommand& command, CliConnection::Settings settings)
      : command_(command),
        raw_(command.raw || (!command.formatted && ::isatty(STDOUT_FILENO) == 0)),
        connection_(std::move(settings),
                    {.on_push = [this](const RespValue& push) { print(push, raw_); },
                     .on_redirect = [this](const std::string& slot) { tell_redirect(slot); },
                     .interrupted = is_prompt_interrupted}) {}

  Status run_arguments();
  Status run_scan();
  Status run_input();
  Status run_prompt();

 private:
  Status execute(const std::vector<std::string>& words);
  static void print(const RespValue& reply, bool raw);
  void tell_redirect(const std::string& slot) const;
  std::string where() const;
  std::string prompt() const;
  const KnownCommands& known();
  void help(const std::vector<std::string>& words);

  const ClientCommand& command_;
  const bool raw_;
  CliConnection connection_;
  KnownCommands known_;
};

void ClientTool::print(const RespValue& reply, bool raw) {
  const std::string text = raw ? raw_reply(reply) : formatted_reply(reply);
  std::fwrite(text.data(), 1, text.size(), stdout);
  std::fflush(stdout);
}

void ClientTool::tell_redirect(const std::string& slot) const {
  if (!raw_) say("-> Redirected to slot [{}] located at {}", slot, where());
}

std::string ClientTool::where() const {
  const Address& address = connection_.settings().address;
  return address.is_unix() ? address.path : address.to_string();
}

// Prints the reply, and after SUBSCRIBE or MONITOR all that follows it.
Status ClientTool::execute(const std::vector<std::string>& words) {
  const std::string name = lower_case(words[0]);
  Result<RespValue> reply = connection_.ask(words);
  if (name == "shutdown" && reply.status().code() == Code::kStale) return {};
  if (!reply.ok()) return reply.status();
  const bool refused = reply.value().error();
  if (refused && command_.stop_at_error) return Status::invalid(reply.value().text);
  print(reply.value(), raw_ || (reply.value().type == '$' && answers_with_report(words)));
  size_t further = 0;  // replies
  if (!refused && !connection_.in_multi()) {
    if (name.ends_with("unsubscribe")) {
      further = std::max<size_t>(words.size(), 2) - 2;
    } else if (name.ends_with("subscribe") || name == "monitor") {
      further = SIZE_MAX;
      if (!raw_) say("Reading messages. Press Ctrl-C to stop.");
    }
  }
  for (; further > 0 && std::ferror(stdout) == 0; --further) {
    reply = connection_.receive();
    if (!reply.ok()) return is_prompt_interrupted() ? Status() : reply.status();
    print(reply.value(), raw_);
  }
  return std::ferror(stdout) == 0 ? Status() : Status::io("the reply could not be written");
}

Status ClientTool::run_arguments() {
  std::vector<std::string> words = command_.words;
  if (command_.last_from_input) {
    words.emplace_back(std::istreambuf_iterator<char>(std::cin), std::istreambuf_iterator<char>());
  }
  return execute(words);
}

Status ClientTool::run_scan() {
  const std::string count = std::to_string(command_.count);
  std::string cursor = "0";
  do {
    const Result<RespValue> reply =
        connection_.ask({"SCAN", cursor, "MATCH", command_.pattern, "COUNT", count});
    if (!reply.ok()) return reply.status();
    const std::vector<RespValue>& parts = reply.value().elements;
    if (parts.size() != 2) return Status::invalid("SCAN: " + reply.value().text);
    for (const RespValue& key : parts[1].elements) print(key, raw_);
    if (std::ferror(stdout) != 0) return Status::io("the keys could not be written");
    cursor = parts[0].text;
  } while (cursor != "0");
  return {};
}

// Stops at the first line that cannot be run, because the lines after it may depend on it.
Status ClientTool::run_input() {
  if (const Status connected = connection_.connect(); !connected.ok()) return connected;
  std::string line;
  for (size_t number = 1; std::getline(std::cin, line); ++number) {
    const Result<std::vector<std::string>> words = words_of_line(line);
    if (words.ok() && words.value().empty()) continue;
    if (words.ok() && asks_to_leave(words.value())) break;
    const Status done = words.ok() ? execute(words.value()) : words.status();
    if (!done.ok()) return {done.code(), fmt::format("line {}: {}", number, done.message())};
  }
  return {};
}

std::string ClientTool::prompt() const {
  if (!connection_.connected()) return "not connected> ";
  const std::string& db = connection_.settings().db;
  return where() + (db == "0" ? "" : "[" + db + "]") + (connection_.in_multi() ? "(TX)> " : "> ");
}

// Asks on a connection of its own, so that the question does not become part of a transaction.
const KnownCommands& ClientTool::known() {
  constexpr int kSeconds = 5;
  if (!known_.empty()) return known_;
  const CliConnection::Settings& own = connection_.settings();
  CliConnection other(
      {.address = own.address, .credentials = own.credentials, .reply_seconds = kSeconds});
  const Result<RespValue> docs = other.ask({"COMMAND", "DOCS"});
  if (docs.ok()) known_.add_docs(docs.value());
  if (!docs.ok() || !docs.value().error()) return known_;
  const Result<RespValue> names = other.ask({"COMMAND"});
  if (names.ok()) known_.add_names(names.value());
  return known_;
}

void ClientTool::help(const std::vector<std::string>& words) {
  const std::string name = fmt::format("{}", fmt::join(words.begin() + 1, words.end(), " "));
  const std::string text = name.empty() ? kPromptHelp : known().help(name);
  std::fputs(text.c_str(), stdout);
  if (text.empty()) say("The server does not describe a command '{}'.", name);
}

Status ClientTool::run_prompt() {
  const auto report = [](const Status& status) {
    if (!status.ok()) fail(ExitCode::kUnhealthy, status.message());
  };
  report(connection_.connect());
  std::signal(SIGINT, [](int) { prompt_interrupted = 1; });
  const char* home = std::getenv("HOME");
  LineEditor editor(
      home == nullptr ? "" : std::string(home) + "/.holdfast_history",
      {.complete = [this](std::string_view line) { return known().completions(line); },
       .interrupted = is_prompt_interrupted});
  while (true) {
    prompt_interrupted = 0;
    const Result<std::string> line = editor.read(prompt());
    if (line.status().code() == Code::kNotFound) return {};
    const Result<std::vector<std::string>> split =
        line.ok() ? words_of_line(line.value()) : line.status();
    report(split.status());
    if (!split.ok() || split.value().empty()) continue;
    const std::vector<std::string>& words = split.value();
    if (asks_to_leave(words)) return {};
    if (!has_secret(words)) editor.remember(line.value());
    if (lower_case(words[0]) == "help") {
      help(words);
    } else if (lower_case(words[0]) == "clear") {
      std::fputs("\x1b[H\x1b[2J", stdout);
    } else {
      report(execute(words));
      if (!is_prompt_interrupted()) continue;
      std::puts("");
      report(connection_.connect());
    }
  }
}

Status talk_to_server(const ClientCommand& command) {
  ServerChoice server = command.server;
  if (const char* typed = command.ask_password ? ::getpass("Password: ") : nullptr) {
    server.password = typed;
  }
  Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  const char* of_redis = std::getenv("REDISCLI_AUTH");
  std::string& password = credentials.value().password;
  if (password.empty() && of_redis != nullptr) password = of_redis;
  const Address address =
      command.socket.empty() ? Address::tcp(std::string(without_brackets(server.host)), server.port)
                             : Address::unix_socket(command.socket);
  ClientTool tool(command,
                  {address, credentials.value(), std::to_string(command.db), command.resp3});
  if (command.scan) return tool.run_scan();
  if (!command.words.empty()) return tool.run_arguments();
  const bool terminal = ::isatty(STDIN_FILENO) != 0 && ::isatty(STDOUT_FILENO) != 0;
  return terminal ? tool.run_prompt() : tool.run_input();
}

}  // namespace

ExitCode run_client(const ClientCommand& command) {
  const Status status = talk_to_server(command);
  return status.ok() ? ExitCode::kOk : fail(ExitCode::kUnhealthy, status.message());
}

}  // namespace holdfast
