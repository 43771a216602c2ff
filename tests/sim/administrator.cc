// See administrator.h.
#include "tests/sim/administrator.h"

#include <utility>

#include "options/options.h"
#include "tests/sim/probe.h"
#include "tests/sim/violation.h"
#include "tests/sim/workload.h"

namespace holdfast {
namespace {

constexpr uint64_t kChangeEveryMs = 400;  // at most
constexpr int64_t kChangePatienceMs = 3000;
constexpr int64_t kReadPatienceMs = 12'000;  // more than gateway.retry_ms
constexpr size_t kLogins = 4;
constexpr char kSetting[] = "slowlog-max-len";

}  // namespace

Administrator::Administrator(std::vector<std::string> gateways, std::vector<std::string> doors,
                             SimReactor& reactor, Random& random, MarkCounts& marks,
                             ConnectTo connect)
    : gateways_(std::move(gateways)),
      doors_(std::move(doors)),
      world_(reactor),
      reactor_(reactor),
      connect_(std::move(connect)),
      random_(random),
      marks_(marks),
      asker_(connect_, {[this](const Request&, const Reply& reply) { changed(reply); }, [] {}}),
      logins_(kLogins) {
  entries_[kSetting].acknowledged = std::to_string(Options().slowlog_max_len);
  for (Login& login : logins_) {
    const auto answered = [this, &login](const Request& asked, const Reply& reply) {
      used(login, asked, reply);
    };
    login.asker = std::make_unique<Asker>(connect_, Asker::Hooks{answered, [] {}});
  }
}

Request Administrator::set_user(const std::string& user, const std::string& password) {
  return {"ACL", "SETUSER", user, "on", "~*", "+@all", "resetpass", ">" + password};
}

void Administrator::start() { think(); }

void Administrator::think() {
  reactor_.run_after(from_ms(1 + static_cast<int64_t>(random_.below(kChangeEveryMs))), [this] {
    for (Login& login : logins_) use(login);
    const Duration time_waited = reactor_.clock().mono() - asker_.asked_at();
    if (asker_.waits() && time_waited > from_ms(kChangePatienceMs)) asker_.disconnect();
    if (changes_ && !asker_.connected() && random_.one_in(2)) change();
    think();
  });
}

void Administrator::change() {
  if (!asker_.connect(gateways_[random_.below(gateways_.size())])) return;
  const uint64_t draw = random_.below(6);
  name_ = user();
  value_ = std::to_string(1000 + ++changes_made_);
  Request request = set_user(name_, value_);
  if (draw < 2) {
    name_ = kSetting;
    request = {"CONFIG", "SET", name_, value_};
  } else if (draw == 2 && entries_.contains(name_)) {
    value_.clear();
    request = {"ACL", "DELUSER", name_};
    ++users_;
  }
  entries_[name_].ever.insert(value_);
  entries_[name_].unknown.insert(value_);
  asker_.ask(std::move(request), reactor_.clock().mono());
}

// An earlier change without an answer may still be on its way, so it stays possible.
void Administrator::changed(const Reply& reply) {
  asker_.disconnect();
  Entry& entry = entries_[name_];
  entry.unknown.erase(value_);
  if (Workload::refused(reply)) return;
  if (reply.error()) throw Violation("C22: a change of " + name_ + " gets " + reply.text);
  entry.acknowledged = value_;
  ++marks_[name_ == kSetting ? "settings shared"
           : value_.empty()  ? "users deleted"
                             : "users shared"];
}

// A login reads now and then. A machine that has lost its power never answers or closes it.
void Administrator::use(Login& login) {
  const MonoTime now = reactor_.clock().mono();
  const bool late = now - login.asker->asked_at() > from_ms(kReadPatienceMs);
  if (login.asker->waits() && late) login.asker->disconnect();
  if (login.asker->connected()) {
    if (!login.asker->waits()) login.asker->ask({"GET", login.user}, now);
    return;
  }
  login.accepted = false;
  const auto entry = entries_.find(user());
  if (!changes_ || entry == entries_.end() || entry->second.acknowledged.empty()) return;
  login.user = user();
  login.door = doors_[random_.below(doors_.size())];
  login.error.clear();
  if (!login.asker->connect(login.door)) return;
  login.asker->ask({"AUTH", login.user, entry->second.acknowledged}, now);
}

void Administrator::used(Login& login, const Request& asked, const Reply& reply) {
  if (asked[0] != "AUTH") {
    login.error = reply.error() && reply.code() != "MOVED" ? reply.text : "";
  } else if (reply.error()) {
    login.asker->disconnect();
  } else {
    login.accepted = true;
    ++marks_["logins of shared users"];
  }
}

// The value of a user is all passwords that are accepted, and any answer that is no verdict.
Administrator::Values Administrator::values_at(const std::string& door, bool with_setting) {
  Probe probe(world_, connect_, door);
  const auto next = [&probe] {
    return probe.next(kChangePatienceMs).value_or(Reply{'-', false, "no answer", 0, {}});
  };
  Values values;
  if (with_setting) {
    probe.send({"CONFIG", "GET", kSetting});
    const Reply setting = next();
    values[kSetting] = setting.elements.size() == 2 ? setting.elements[1].text : setting.text;
  }
  for (const auto& [name, entry] : entries_) {
    if (name == kSetting) continue;
    std::string& value = values[name];
    for (const std::string& password : entry.ever) {
      probe.send({"AUTH", name, password});
      const Reply reply = next();
      if (reply.code() != "WRONGPASS") value += reply.error() ? reply.text : password;
    }
  }
  return values;
}

std::string Administrator::complaint(const std::vector<std::string>& coordinators) {
  if (asker_.connected()) return "a change is not answered";
  Values first;
  for (size_t i = 0; i < doors_.size() + coordinators.size(); ++i) {
    const bool for_data = i < doors_.size();
    const std::string& door = for_data ? doors_[i] : coordinators[i - doors_.size()];
    const Values values = values_at(door, for_data);
    if (first.empty()) first = values;
    for (const auto& [name, value] : values) {
      const Entry& entry = entries_.at(name);
      const std::string has = door + " has '" + value + "' for " + name;
      if (value != entry.acknowledged && !entry.unknown.contains(value)) {
        return has + ", but '" + entry.acknowledged + "' was acknowledged";
      }
      if (value != first[name]) return has + ", but others have '" + first[name] + "'";
    }
  }
  for (const Login& login : logins_) {
    if (!login.accepted || !login.asker->connected()) continue;
    const std::string connection = "a connection of " + login.user + " to " + login.door;
    if (first[login.user].empty()) return connection + " outlives its user";
    if (!login.error.empty()) return connection + " gets " + login.error;
  }
  return {};
}

}  // namespace holdfast
