// See login_survey.h. resp/acl/logins.h describes the lines of a report.
#include "cli/rotate/login_survey.h"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "base/assert.h"
#include "base/text/plain_text.h"
#include "cli/shared_copy.h"
#include "cli/survey/survey.h"
#include "cli/wait.h"
#include "node/dashboard/steps.h"
#include "node/info_reply.h"

namespace holdfast {
namespace {

constexpr const char* kSurveyorName = "holdfast-rotate";  // of this tool's own connections

Status save_password(RespClient& client, const std::string& password) {
  const Result<RespValue> dir = client.ask_ok({"CONFIG", "GET", "data.dir"});
  if (!dir.ok()) return dir.status();
  if (!is_from_init(dir.value().field("data.dir").text)) {
    return Status::invalid("only files from 'holdfast init' are changed for you");
  }
  const Status set = client.ask_ok({"CONFIG", "SET", "resp.password", password}).status();
  return set.ok() ? client.ask_ok({"CONFIG", "REWRITE"}).status() : set;
}

}  // namespace

void LoginSurvey::take_report(Process process, std::string_view report) {
  for (const std::string_view line : lines_of(report)) {
    std::istringstream words{std::string(line)};
    std::string kind;
    words >> kind;
    if (kind == "accepts") {
      process.knows_user = true;
      process.hashes.assign(std::istream_iterator<std::string>(words), {});
      process.needs_no_password = std::erase(process.hashes, "any") > 0;
    } else if (size_t more = 0; kind == "more" && words >> more) {
      more_open += more;
    } else if (kind == "open" || kind == "closed") {
      Use use{{}, {}, process.name};
      if (kind == "closed") words >> use.ended_ms;
      words >> use.address >> use.name;
      if (use.name != kSurveyorName) (kind == "open" ? open : ended).push_back(use);
    }
  }
  processes.push_back(std::move(process));
}

Result<std::unique_ptr<RespClient>> LoginSurveyor::connect(const Address& address) const {
  return connect_to(address, credentials_, kSurveyorName);
}

Status LoginSurveyor::find(const Address& first) {
  const Result<Survey> found =
      take_survey(first, credentials_, Survey::Depth::kWhole, kSurveyorName);
  if (!found.ok()) return found.status();
  const Survey& survey = found.value();
  if (survey.shape == Survey::Shape::kCluster && survey.all.more->kind.empty())
    return survey.obstacle;
  servers_.clear();
  for (const Address& at : survey.servers.size() > 1 ? survey.servers : std::vector{first}) {
    servers_.push_back({at, std::ranges::contains(survey.all.more->coordinators, at.to_string(),
                                                  &NodeStatus::address)});
  }
  std::ranges::sort(servers_, {},
                    [](const Server& each) { return std::pair(each.coordinates, each.name()); });
  return {};
}

std::vector<std::string> LoginSurveyor::hosts() const {
  std::vector<std::string> all;
  all.reserve(servers_.size());
  for (const Server& server : servers_) all.push_back(server.address.host);
  return all;
}

Status LoginSurveyor::ask_one(const Server& server, RespClient& client, LoginSurvey* into) const {
  const Result<RespValue> reports = client.ask({"SHARE", "LOGINS", user_});
  if (!reports.ok()) return reports.status();
  if (reports.value().error()) return reports.value().status();
  const Result<SharedState> shared = ask_shared(client);
  if (!shared.ok()) return shared.status();
  const Result<RespValue> info = client.ask_ok({"INFO", "server", "persistence"});
  if (!info.ok()) return info.status();

  if (shared.value().revision > into->shared.revision) into->shared = shared.value();
  if (info_field(info.value().text, "holdfast_version") == "0.3.0") into->has_older_node = true;
  if (info_field(info.value().text, "engine") == "mem") into->keeps_nothing = true;
  for (const RespValue& report : reports.value().elements) {
    if (report.elements.size() != 2) return Status::invalid("its report makes no sense");
    const std::string& address = report.elements[0].text;
    const std::string name = address.empty() ? server.name() : "gateway " + address;
    if (report.elements[1].number < 0) {
      into->down.push_back(name);
    } else {
      into->take_report({name, address.empty() && !server.coordinates}, report.elements[1].text);
    }
  }
  return {};
}

Result<LoginSurvey> LoginSurveyor::ask() {
  LoginSurvey survey;
  for (Server& server : servers_) {
    if (!server.is_down) {
      const auto client = connect(server.address);
      server.is_down = client.status().code() == Code::kUnavailable;
      const Status asked =
          client.ok() ? ask_one(server, *client.value(), &survey) : client.status();
      if (!asked.ok() && !server.is_down) return with_context(server.name(), asked);
    }
    if (server.is_down) survey.down.push_back(server.name());
  }
  if (std::ranges::none_of(survey.processes, &LoginSurvey::Process::is_node)) {
    for (Server& server : servers_) server.is_down = false;
    return Status::unavailable("no node answers; see 'holdfast status'");
  }
  std::ranges::sort(survey.ended, {}, &LoginSurvey::Use::ended_ms);
  return survey;
}

std::vector<Status> LoginSurveyor::save_in_files(const std::string& password) const {
  std::vector<Status> failures;
  for (const Server& server : servers_) {
    if (server.is_down) continue;
    const auto client = connect(server.address);
    const Status saved = client.ok() ? save_password(*client.value(), password) : client.status();
    if (!saved.ok()) failures.push_back(with_context(server.name(), saved));
  }
  return failures;
}

Status LoginSurveyor::change(const std::vector<std::string>& words) {
  HF_ASSERT(words.front() == "SHARE");
  Status outcome = Status::unavailable("no node answers; see 'holdfast status'");
  for (const Server& server : servers_) {
    if (server.coordinates || server.is_down) continue;
    const auto client = connect(server.address);
    const Result<RespValue> answer = client.ok() ? client.value()->ask(words) : client.status();
    outcome = answer.ok() ? answer.value().status() : answer.status();
    if (outcome.code() != Code::kUnavailable) return outcome;
  }
  for (Server& server : servers_) server.is_down = false;  // The primary may be among them.
  return outcome;
}

}  // namespace holdfast
