// `holdfast health`: see tools.h.
//
// It prefers /ready at http.port, which needs neither a password nor a certificate. Without that
// port it asks the client port, which gives the same answer without a login.
#include <unistd.h>

#include <csignal>

#include "base/io/real_disk.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "node/first_start.h"

namespace holdfast {
namespace {

// One alarm bounds the whole check, name lookups and TLS handshakes included.
void give_up_soon() {
  constexpr unsigned kSeconds = 3;
  std::signal(SIGALRM, [](int) {
    constexpr std::string_view kLine = "not ready: no answer within 3 s\n";
    [[maybe_unused]] const ssize_t written = ::write(STDOUT_FILENO, kLine.data(), kLine.size());
    ::_exit(static_cast<int>(ExitCode::kUnhealthy));
  });
  ::alarm(kSeconds);
}

Result<std::string> ask_http_port(const Options& options) {
  const Address address = local_address_of(options.http_bind, options.http_port);
  RespClient client({});
  Status status = client.connect(address.host, address.port);
  if (status.ok()) status = client.send("GET /ready HTTP/1.0\r\nHost: localhost\r\n\r\n");
  if (!status.ok()) return status;
  std::string answer;
  for (auto part = client.receive_some(); part.ok(); part = client.receive_some()) {
    answer += part.value();
    if (!answer.starts_with("HTTP/")) break;
    const size_t head = answer.find("\r\n\r\n");
    if (head == answer.npos || answer.find('\n', head + 4) == answer.npos) continue;
    const std::string body = answer.substr(head + 4);
    if (body == "ready\n" || body.starts_with("not ready: ")) return body;
    break;
  }
  return Status::unavailable(address.to_string() + " does not answer /ready as Holdfast does");
}

Result<Credentials> credentials_for(const Options& options) {
  Credentials credentials;
  if (options.resp_plain) return credentials;
  RealDisk disk;
  Result<TlsFiles> files = TlsFiles::read(disk, options.tls);
  if (!files.ok()) return files.status();
  // Trust the server's own certificate, whoever signed it, and present it as the client's too.
  TlsOptions tls = options.tls;
  tls.ca_file = tls.cert_file;
  files.value().ca += "\n" + files.value().cert;
  const auto context = TlsContext::make(tls, std::move(files.value()));
  if (!context.ok()) return context.status();
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context.value()->get()),
                              X509_V_FLAG_PARTIAL_CHAIN);
  credentials.tls = context.value();
  credentials.check_names = false;
  return credentials;
}

Result<std::string> ask_client_port(const Options& options) {
  const bool tls_port = !options.resp_plain && options.tls.port != 0;
  const uint16_t port = tls_port ? options.tls.port : options.resp_port;
  if (port == 0 || options.resp_bind.empty()) {
    return Status::invalid("the configuration has no fixed TCP port to ask; set http.port");
  }
  const Result<Credentials> credentials = credentials_for(options);
  if (!credentials.ok()) return credentials.status();
  const Address address = local_address_of(options.resp_bind, port);
  RespClient client(credentials.value());
  const Status connected = client.connect(address.host, address.port);
  if (client.fd() < 0) return connected;  // Nothing listens there.
  const Result<RespValue> said = connected.ok() ? client.ask_ok({"GATEWAY", "HEALTH"}) : connected;
  if (said.ok()) return said.value().text;
  if (options.http_port != 0) return ask_http_port(options);
  return Status::unavailable(said.status().message() + "; set http.port");
}

// Returns "ready", or "not ready: " and the reason.
Result<std::string> ask_server(const RunCommand& command) {
  const Result<Config> config =
      load_config(command.config_path, command.overrides, nullptr, holdfast_variables());
  if (!config.ok()) return config.status();
  const Options& options = config.value().options;
  // A default dashboard moves when its port is taken, so another server may be found there.
  const bool has_http = config.value().is_set("http.port") && options.http_port != 0;
  return has_http ? ask_http_port(options) : ask_client_port(options);
}

}  // namespace

ExitCode run_health(const RunCommand& command) {
  give_up_soon();
  const Result<std::string> answer = ask_server(command);
  ::alarm(0);
  std::string line = answer.ok() ? answer.value() : "not ready: " + answer.status().message();
  line = line.substr(0, line.find('\n'));
  say("{}", line);
  return line == "ready" ? ExitCode::kOk : ExitCode::kUnhealthy;
}

}  // namespace holdfast
