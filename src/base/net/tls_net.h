// TlsNet: a Net whose connections speak TLS, as section tls of the configuration says.
//
// Clients: once there is a certificate, every port takes TLS and plain text, but for those that are
// for TLS only (ListenOptions::tls_only). Nodes: who connects to them, or is dialled, is another
// node or a gateway; tls.links decides. For foreign servers, tls.replication does.
//
// Files that have changed are loaded every reload_s seconds, and on request. They replace a
// certificate only if they fit together, are valid now, and would be accepted by other nodes.
// Connections go on with what they began with.
//
// Threads: the reactor's. Outlives its connections and listeners.
#pragma once

#include <memory>
#include <string>

#include "base/io/disk.h"
#include "base/net/net.h"
#include "base/net/tls_conn.h"
#include "base/net/tls_context.h"
#include "base/net/tls_options.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class TlsNet final : public Net {
 public:
  // All outlive it. Without configure() it is `sockets`.
  TlsNet(Reactor& reactor, Net& sockets, Disk& disk);
  ~TlsNet() override;

  // Goes over to these options, or says what is wrong with them and stays as it was.
  Status configure(const TlsOptions& options);
  void look_at_files();
  CertificateLife certificate() const;

  Result<std::unique_ptr<Listener>> listen(const Address& address, const ListenOptions& options,
                                           OnAccept on_accept) override;
  Result<std::unique_ptr<Conn>> connect(const Address& address) override;
  Result<std::unique_ptr<Conn>> connect_foreign(const Address& address) override;

 private:
  static constexpr int64_t kAgainMs = 5000;

  std::unique_ptr<Conn> accepted(std::unique_ptr<Conn> conn, const ListenOptions& options);
  Result<std::unique_ptr<Conn>> dial(const Address& address, Demand tls);
  Status load(const TlsOptions& options, std::shared_ptr<const TlsContext>* context);
  void look_later(int64_t ms);

  TlsShared shared_;
  Disk& disk_;
  TlsOptions options_;
  std::shared_ptr<const TlsContext> context_;  // null: there is no certificate
  std::string last_failure_;                   // of a look at the files; told already
  std::string first_failure_;  // why other nodes refuse the certificate of the start
  TimerId timer_ = 0;
};

}  // namespace holdfast
