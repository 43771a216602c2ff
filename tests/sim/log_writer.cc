// See log_writer.h.
#include "tests/sim/log_writer.h"

#include <algorithm>
#include <cstdlib>

#include "tests/sim/violation.h"

namespace holdfast {
namespace {

constexpr uint64_t kLogThinkMs = 40;
constexpr Duration kLogPatience = 1500ms;
constexpr std::string_view kName = "log";

std::string record(uint64_t number, size_t padding) {
  return std::to_string(number) + ":" + std::string(padding, 'r');
}

}  // namespace

LogWriter::LogWriter(std::vector<std::string> coordinators, std::vector<std::string> servers,
                     SimReactor& reactor, Random& random, MarkCounts& marks, ConnectTo connect)
    : coordinators_(std::move(coordinators)),
      servers_(std::move(servers)),
      reactor_(reactor),
      random_(random),
      marks_(marks),
      asker_(std::move(connect),
             {[this](const Request& asked, const Reply& reply) { answered(asked, reply); },
              [this] { begin_anew(); }}) {}

void LogWriter::think() {
  reactor_.run_after(from_ms(1 + static_cast<int64_t>(random_.below(kLogThinkMs))), [this] {
    act();
    think();
  });
}

// What was on its way may have been done, or not.
void LogWriter::begin_anew() {
  asker_.disconnect();
  if (step_ != Step::kCreate && !finished()) step_ = Step::kOpen;
}

void LogWriter::act() {
  if (finished()) return;
  const MonoTime now = reactor_.clock().mono();
  if (!asker_.connected()) {
    const auto& hosts = step_ == Step::kCreate ? coordinators_ : servers_;
    if (host_.empty()) host_ = hosts[random_.below(hosts.size())];
    asker_.connect(std::exchange(host_, {}));
  } else if (!asker_.waits()) {
    asker_.ask(next(), now);
  } else if (now - asker_.asked_at() > kLogPatience) {
    begin_anew();
  }
}

Request LogWriter::next() {
  const std::string name(kName);
  switch (step_) {
    case Step::kCreate:
      return {"WAL", "CREATE", name, "SIZE", "16mb"};
    case Step::kOpen:
      return {"WAL", "OPEN", name};
    case Step::kFollow:
    case Step::kReadAll:
      return {"WAL",   "READ", name, std::to_string(last_.lsn == 0 ? 0 : last_.lsn + 1),
              "COUNT", "50"};
    default:
      break;
  }
  if (answered_.number > kept_.number && random_.one_in(60)) {
    may_begin_ = answered_.number;
    return {"WAL", "TRIM", name, std::to_string(answered_.lsn), "FENCE", fence_};
  }
  return append();
}

Request LogWriter::append() {
  appends_ = 1 + random_.below(4);
  Request request{"WAL",  "APPEND",  std::string(kName),      "FENCE",
                  fence_, "RECORDS", std::to_string(appends_)};
  for (uint64_t i = 1; i <= appends_; ++i) {
    request.push_back(record(last_.number + i, random_.below(random_.one_in(3) ? 200'000 : 2000)));
  }
  return request;
}

void LogWriter::answered(const Request& asked, const Reply& reply) {
  if (finished()) return;
  if (reply.error()) return refused(asked, reply);
  ++marks_["WAL " + asked[1]];
  if (asked[1] == "CREATE") {
    step_ = Step::kOpen;
    asker_.disconnect();
  } else if (asked[1] == "OPEN") {
    fence_ = std::to_string(reply.number);
    step_ = finishing_ ? Step::kReadAll : Step::kFollow;
    last_ = finishing_ ? Place{} : answered_;
  } else if (asked[1] == "READ") {
    take_records(reply);
  } else if (asked[1] == "TRIM") {
    kept_ = answered_;
  } else {
    last_ = {last_.number + appends_, static_cast<Seq>(reply.number) + appends_ - 1};
    answered_ = last_;
    if (finishing_) step_ = Step::kOpen;
  }
}

void LogWriter::refused(const Request& asked, const Reply& reply) {
  ++marks_["WAL refused"];
  if (reply.text.find("there is a WAL device") != std::string::npos) step_ = Step::kOpen;
  if (reply.code() == "WALFULL") {
    ++marks_["WAL devices that were full"];
    if (answered_.number == kept_.number) return;
    may_begin_ = answered_.number;
    return asker_.ask(
        {"WAL", "TRIM", std::string(kName), std::to_string(answered_.lsn), "FENCE", fence_},
        reactor_.clock().mono());
  }
  if (reply.code() == "TRIMMED") throw Violation("C11: " + asked[3] + " was not trimmed");
  begin_anew();
  // "ASK slot host:port"
  if (reply.code() != "ASK" && reply.code() != "MOVED") return;
  const size_t at = reply.text.rfind(' ') + 1;
  host_ = reply.text.substr(at, reply.text.rfind(':') - at);
}

void LogWriter::take_records(const Reply& reply) {
  for (const Reply& each : reply.elements) {
    const uint64_t number = std::strtoull(each.elements[1].text.c_str(), nullptr, 10);
    const auto lsn = static_cast<Seq>(each.elements[0].number);
    if (last_.number == 0) {
      if (number < std::max<uint64_t>(kept_.number, 1) || number > may_begin_) {
        throw Violation("C11: the log begins with record " + std::to_string(number) +
                        ", and was trimmed to " + std::to_string(kept_.number));
      }
    } else if (number != last_.number + 1) {
      throw Violation("C11: record " + std::to_string(number) + " follows " +
                      std::to_string(last_.number));
    }
    last_ = {number, lsn};
  }
  if (!reply.elements.empty()) return;
  if (last_.number < answered_.number) {
    throw Violation("C11: record " + std::to_string(answered_.number) +
                    " was answered, and the last one is " + std::to_string(last_.number));
  }
  if (last_.number > 0) answered_ = last_;  // what is read is committed
  step_ = step_ == Step::kReadAll ? Step::kDone : Step::kAppend;
}

}  // namespace holdfast
