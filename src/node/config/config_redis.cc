// See config.h: a file in the form of Redis's configuration, one directive a line.
//
// What means the same here is taken, what has no meaning is noted, and what would be a promise that
// nobody keeps is refused. How safe a write is (appendonly, appendfsync, save) is not taken: an OK
// means what Holdfast's own options say, which such a file may have, too ("durability interval").
//
// As in Redis the last line of a directive wins, and relative paths of its directives begin at
// `dir`. What the file does not say is as in Redis where clients would notice: the port and the
// addresses.
#include <glob.h>

#include <algorithm>
#include <deque>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "base/text/plain_text.h"
#include "node/config/config_draft.h"
#include "options/option_kinds.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "resp/protocol/parser.h"

namespace holdfast {
namespace {

using Words = std::vector<std::string_view>;

constexpr int kMostFiles = 100;  // with all that are included, be it by one another

// A directive that would be a promise. `harmless`: a value that promises nothing.
struct Promise {
  std::string_view name;
  std::string_view harmless;
  std::string_view instead;
};
constexpr Promise kPromises[] = {
    {"replicaof", "no one",
     "once it runs, REPLICAOF makes it follow a Redis, and its log keeps that, see "
     "docs/MIGRATING.md; copies of its own are made by cluster.members, see docs/GROUPS.md"},
    {"cluster-enabled", "no",
     "a cluster has coordinators and storage nodes, see docs/CLUSTER.md; a server alone serves all "
     "slots without it"},
    {"min-replicas-to-write", "0",
     "a server alone has no replicas; with cluster.replication: raft each write waits for most of "
     "the copies, see docs/GROUPS.md"},
    {"rename-command", "",
     "commands keep their names; take one away from a user with \"user NAME ... -command\", see "
     "docs/ACL.md"},
    {"lua-enable-deprecated-api", "no", "scripts cannot use getfenv, setfenv or newproxy"},
    {"lua-enable-insecure-api", "no", "scripts cannot use getfenv, setfenv or newproxy"},
    {"loadmodule", "",
     "JSON, search and Bloom filters are built in, and other modules cannot be loaded; remove this "
     "line"},
    {"sentinel", "",
     "this file is for Redis Sentinel; here the nodes replace a primary themselves"},
};

// Redis or Valkey takes these from a file but leaves them out of CONFIG GET *.
constexpr std::string_view kUnlisted[] = {"cluster-message-gossip-perc",
                                          "cluster-ping-interval",
                                          "cluster-slot-migration-max-archived-tasks",
                                          "cluster-slot-migration-sync-buffer-drain-timeout",
                                          "debug-context",
                                          "enable-debug-assert",
                                          "events-per-io-thread",
                                          "io-threads-always-active",
                                          "key-load-delay",
                                          "lazyexpire-nested-arbitrary-keys",
                                          "list-max-ziplist-entries",
                                          "list-max-ziplist-value",
                                          "loading-process-events-interval-bytes",
                                          "lua-replicate-commands",
                                          "min-io-threads-avoid-copy-reply",
                                          "min-string-size-avoid-copy-reply",
                                          "min-string-size-avoid-copy-reply-threaded",
                                          "rdb-key-save-delay",
                                          "repl-rdb-channel",
                                          "use-exit-on-panic",
                                          "watchdog-period"};

const Promise* promise_of(std::string_view name) {
  const auto found = std::ranges::find_if(
      kPromises, [name](const Promise& each) { return equals_ignoring_case(each.name, name); });
  return found == std::end(kPromises) ? nullptr : &*found;
}

// By the name that Redis has for it.
const OptionSpec* redis_option(std::string_view name) {
  const OptionSpec* option = find_option(name);
  return option != own_option(name) ? option : nullptr;
}

bool is_directive(std::string_view name) {
  return redis_option(name) != nullptr || find_redis_setting(name) != nullptr ||
         promise_of(name) != nullptr || equals_ignoring_case(name, "include") ||
         equals_ignoring_case(name, "user");
}

std::string joined(const Words& words) {
  std::string out;
  for (const std::string_view word : words) out.append(out.empty() ? "" : " ").append(word);
  return out;
}

bool is_pattern(std::string_view path) {
  return path.find_first_of("*?[") != std::string_view::npos;
}

std::vector<std::string> matching_files(const std::string& pattern) {
  std::vector<std::string> files;
  glob_t found{};
  if (::glob(pattern.c_str(), 0, nullptr, &found) == 0) {
    files.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  }
  ::globfree(&found);
  return files;
}

class RedisReader {
 public:
  explicit RedisReader(ConfigDraft& draft) : draft_(draft) {}

  void read(std::string_view text, const std::string& name) {
    int number = 0;
    for (const std::string_view line : lines_of(text)) {
      place_ = name + ":" + std::to_string(++number);
      if (trimmed(line).empty() || trimmed(line)[0] == '#') continue;
      has_quotes_ = line.find_first_of("\"'") != line.npos;
      Words words;
      std::deque<std::string> storage;
      if (!split_inline(line, &words, &storage)) {
        error("a quote is not closed, or something follows it directly");
      } else if (!words.empty()) {  // which it can be after other blanks than trimmed() knows
        take(lower_case(words[0]), {words.begin() + 1, words.end()});
      }
    }
  }

  void finish() {
    const OptionSpec& bind = *find_option("bind");
    const OptionSpec& port = *find_option("port");
    if (!port_said_) (void)draft_.set(port, "6379", "default of Redis");
    if (!bind_said_) (void)draft_.set(bind, "* -::*", "default of Redis");
    if (!closed_.empty()) {
      const bool has_tls = draft_.options().tls.port != 0;
      (void)draft_.set(has_tls ? *find_option("resp.plain") : bind, has_tls ? "no" : "", closed_);
    }
    // Nodes whose files have only tls-replication must keep speaking TLS with each other.
    Options& options = draft_.options();
    if (replication_said_ && !draft_.is_set("tls.links")) {
      options.tls.links = options.tls.for_foreign();
    }
    if (directory_.empty()) relative_.clear();
    for (const auto& [option, said] : relative_) {
      const Status status = draft_.set(*option, directory_ + "/" + said.value, said.place);
      if (!status.ok()) draft_.error(said.place + ": " + status.message());
    }
  }

 private:
  struct Said {
    std::string value;
    std::string place;
  };

  void error(const std::string& text) { draft_.error(place_ + ": " + text); }

  void take(const std::string& name, const Words& values) {
    if (name == "include") return include(values);
    if (name == "user") return take_user(values);
    const RedisSetting* setting = find_redis_setting(name);
    const Promise* promise = promise_of(setting == nullptr ? name : setting->name);
    if (promise != nullptr) {
      const bool harmless =
          !promise->harmless.empty() && equals_ignoring_case(joined(values), promise->harmless);
      return harmless ? void() : error(name + ": " + std::string(promise->instead));
    }
    if (const OptionSpec* option = find_option(name)) return take_option(name, *option, values);
    if (setting != nullptr) return take_setting(name, *setting, values);
    if (std::ranges::count(kUnlisted, name) > 0) {
      return draft_.note(name, "it is obsolete, or tunes the internals of Redis or Valkey");
    }
    error(shown_key(name) + ": not a directive of Redis 8.8, Valkey 9.1 or Holdfast");
  }

  // The one value; null when an error was told.
  bool is_one(const std::string& name, const Words& values) {
    if (values.size() == 1) return true;
    const bool comment =
        std::ranges::any_of(values, [](std::string_view word) { return word.starts_with('#'); });
    error(name + ": takes one value" +
          (comment ? "; a comment has a line of its own in this kind of file" : ""));
    return false;
  }

  void take_option(const std::string& name, const OptionSpec& option, const Words& values) {
    const bool own = option.name == name;
    if (option.name == "durability" && !own) {
      return draft_.note(name, "how safe a write is, is up to the option durability");
    }
    if (!option.list && option.type != "output limits" && !is_one(name, values)) return;
    const std::string value = joined(values);
    port_said_ |= option.name == "resp.port";
    bind_said_ |= option.name == "resp.bind";
    replication_said_ |= name == "tls-replication";
    if (option.name == "resp.port" && !own) {
      closed_ = value == "0" ? place_ : "";  // no TCP at all, where our own 0 is any port
      if (value == "0") return;
    }
    const bool zero = value.find_first_not_of('0') == value.npos;
    if (option.name == "resp.unix_socket_mode" && !own && zero) return;  // none given
    const Status status = draft_.set(option, value, place_, has_quotes_);
    if (!status.ok()) return error(name + ": " + status.message());
    // Our own names have our own rules: relative paths begin where the process does.
    relative_.erase(&option);
    if (own || option.type != "path" || value.empty()) return;
    if (option.name == "data.dir") {
      directory_ = draft_.options().data_dir;
    } else if (value[0] != '/' && value[0] != '~') {
      relative_[&option] = {value, place_};
    }
  }

  void take_setting(const std::string& name, const RedisSetting& setting, const Words& values) {
    std::string value = joined(values);
    if (!setting.is_list() && !is_one(name, values)) return;
    // Each line has one more condition, but for the first, which ends those of Redis.
    if (setting.name == "save" && saves_ && !value.empty()) {
      value = redis_setting_text(setting, draft_.options()) + " " + value;
    }
    saves_ |= setting.name == "save";
    const Status status = keep_redis_setting(setting, draft_.options(), value);
    if (!status.ok()) return error(name + ": " + status.message());
    if (!setting.why.empty()) draft_.note(name, setting.why);
  }

  void take_user(const Words& values) {
    const Status added = draft_.add_user(values);
    if (!added.ok()) error("user: " + added.message());
  }

  void include(const Words& values) {
    if (!is_one("include", values)) return;
    const bool absolute = directory_.empty() || values[0].starts_with('/');
    const std::string path = (absolute ? "" : directory_ + "/") + std::string(values[0]);
    const std::string place = place_;
    const auto files = is_pattern(path) ? matching_files(path) : std::vector{path};
    for (const std::string& file : files) {
      const Result<std::string> text = read_config_file(file);
      if (!text.ok()) {
        error("include: " + text.status().message());
      } else if (++files_ > kMostFiles) {
        return error("include: more than " + std::to_string(kMostFiles) + " files");
      } else if (text.value().size() > kMaxConfigBytes) {
        error("include: " + file + " is larger than " + std::to_string(kMaxConfigBytes) + " bytes");
      } else {
        read(plain_text(text.value()), file);
      }
      place_ = place;
    }
  }

  ConfigDraft& draft_;
  std::string place_;        // of the line that is read
  bool has_quotes_ = false;  // that line
  bool replication_said_ = false;
  std::string directory_;  // the last `dir`
  std::map<const OptionSpec*, Said> relative_;
  std::string closed_;  // who said that there is no TCP port
  bool port_said_ = false;
  bool bind_said_ = false;
  bool saves_ = false;
  int files_ = 1;
};

}  // namespace

bool is_redis_conf(std::string_view text) {
  for (const std::string_view each : lines_of(text)) {
    const std::string_view line = trimmed(each);
    if (line.empty() || line[0] == '#') continue;
    const size_t end = std::min(line.find_first_of(" \t"), line.size());
    const std::string_view rest = trimmed(line.substr(end));
    if (rest.empty() || rest[0] == ':' || line.substr(0, end).find(':') != line.npos) return false;
    if (is_directive(line.substr(0, end))) return true;
  }
  return false;
}

void read_redis_config(std::string_view text, const std::string& name, ConfigDraft* draft) {
  draft->is_of_redis();
  RedisReader reader(*draft);
  reader.read(text, name);
  reader.finish();
}

}  // namespace holdfast
