// See arguments.h.
#include "cli/arguments.h"

#include <algorithm>
#include <cstdlib>

#include "base/net/net.h"
#include "cli/status/this_machine.h"
#include "node/config/typed.h"

namespace holdfast {
namespace {

// As people copy it from elsewhere: "redis://HOST", "HOST:PORT", "HOST/0".
std::string host_mistake(const std::string& text) {
  const Address address = Address::tcp(std::string(without_brackets(text)), 1);
  const bool is_host = text.find('/') == text.npos && Address::parse(address.to_string()).ok();
  return is_host ? "" : "\"" + text + "\" is not a host name or address; give the port with --port";
}

// This runs before the command's own callback, which may copy `out`.
void complete_after_parsing(CLI::App& app, ServerChoice& out) {
  app.parse_complete_callback([&app, &out] {
    const auto has = [&app](const char* name) {
      const CLI::Option* option = app.get_option_no_throw(name);
      return option != nullptr && option->count() > 0;
    };
    if (has("--socket") || has("--uri")) return;
    // A tool that changes data must not reach production because a trial server has stopped.
    if (!has("--host") && app.get_name() != "status") return;
    complete_from_this_machine(has("--host"), &out);
  });
}

}  // namespace

const CLI::Validator& is_path() {
  static const CLI::Validator path(
      [](std::string& text) {
        Result<std::string> typed = typed_path(text);
        if (typed.ok()) text = std::move(typed.value());
        return typed.status().message();
      },
      "");
  return path;
}

std::string is_given(const std::string& text) { return text.empty() ? "it is empty" : ""; }

// The colon of a time of day, as in nightly-03:30, has a digit before it and two behind it.
bool looks_remote(std::string_view text) {
  constexpr std::string_view kDigits = "0123456789";
  const std::string_view first = text.substr(0, text.find('/'));
  const size_t colon = first.find(':');
  if (colon == first.npos) return false;
  const size_t digits_end = std::min(first.find_first_not_of(kDigits, colon + 1), first.size());
  return colon == 0 || !kDigits.contains(first[colon - 1]) || digits_end != colon + 3;
}

void add_path(CLI::App& app, const char* name, std::string& out, const char* about) {
  const auto is_local = [](const std::string& text) {
    return looks_remote(text)
               ? "this takes only a path on this machine; if it is one, write ./" + text
               : "";
  };
  app.add_option(name, out, about)
      ->required()
      ->transform(is_path())
      ->check(is_given)
      ->check(is_local);
}

void add_directory(CLI::App& app, std::string& out, const char* about) {
  app.add_option("--dir", out, about)
      ->type_name("DIR")
      ->capture_default_str()
      ->transform(is_path())
      ->check(is_given);
}

void add_access(CLI::App& app, ServerChoice& out) {
  const std::string prefix = out.source ? "--source-" : "--";
  const std::string there = out.source ? " to the other server" : "";
  const char* authority = out.source ? nullptr : std::getenv("HOLDFAST_CACERT");
  if (authority != nullptr && *authority != '\0') out.ca_file = authority;
  app.add_option(prefix + "user", out.user, "Log in" + there + " as this user")->type_name("NAME");
  app.add_flag(prefix + "tls", out.tls, "Connect" + there + " with TLS");
  const auto add_file = [&](const char* name, std::string& path, const char* about) {
    app.add_option(prefix + name, path, about)->type_name("FILE")->transform(is_path());
  };
  add_file("cacert", out.ca_file, "Use TLS, and trust the authorities in this file");
  app.add_flag(prefix + "check-names", out.tls)->group("");  // the default, since 0.4.0
  app.add_flag_callback(
      prefix + "no-check-names", [&out] { out.check_names = false; },
      "Accept a certificate that does not name the host");
  add_file("cert", out.cert_file, "Use TLS, and present this client certificate");
  add_file("key", out.key_file, "The certificate's key, if it is in a separate file");
}

void add_server(CLI::App& app, const std::string& about, ServerChoice& out) {
  const bool has_letters = app.get_name() == "cli";  // elsewhere, -h asks for help
  app.add_option(has_letters ? "-h,--host" : "--host", out.host, about)
      ->type_name("HOST")
      ->capture_default_str()
      ->check(host_mistake);
  app.add_option(has_letters ? "-p,--port" : "--port", out.port, "The server's port")
      ->type_name("PORT")
      ->capture_default_str();
  add_access(app, out);
  complete_after_parsing(app, out);
}

void add_servers(CLI::App& app, const std::string& about, ServerChoice& out,
                 std::vector<std::string>& hosts) {
  app.add_option("--host", hosts, about)
      ->type_name("HOST[:PORT]")
      ->default_str(out.host)
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check([](const std::string& text) {
        const Result<Address> address = Address::parse(text);
        return host_mistake(address.ok() ? address.value().host : text);
      });
  app.add_option("--port", out.port, "The port of hosts that have none")
      ->type_name("PORT")
      ->capture_default_str();
  add_access(app, out);
}

}  // namespace holdfast
