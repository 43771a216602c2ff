// TlsContext: a certificate with its key, and whom to believe, as OpenSSL wants them.
//
// It never changes: other files make another one, and connections keep the one they began with.
// Threads: any.
#pragma once

#include <openssl/ssl.h>

#include <cstdint>
#include <memory>
#include <string>

#include "base/io/disk.h"
#include "base/net/tls_options.h"
#include "base/status.h"

namespace holdfast {

// What is in the files of the options.
struct TlsFiles {
  std::string cert, key, ca;  // empty: none was named

  static Result<TlsFiles> read(Disk& disk, const TlsOptions& options);
  bool operator==(const TlsFiles&) const = default;
};

class TlsContext {
 public:
  // A refusal names the option that is wrong, and says what helps. Without a certificate it can
  // only dial. Without a CA it believes nobody yet: SSL_CTX_set_default_verify_paths() adds those
  // of the system, whose search is slow.
  static Result<std::shared_ptr<const TlsContext>> make(const TlsOptions& options, TlsFiles files);
  ~TlsContext() { SSL_CTX_free(context_); }
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  SSL_CTX* get() const { return context_; }
  const CertificateLife& life() const { return life_; }
  const TlsFiles& files() const { return files_; }

 private:
  explicit TlsContext(TlsFiles files);
  Status take_certificate(const TlsOptions& options);
  Status take_key(const TlsOptions& options);
  Status take_authorities(const TlsOptions& options);
  Status take_ciphers(const TlsOptions& options);

  SSL_CTX* context_;
  const TlsFiles files_;
  CertificateLife life_;
};

// Whether the options go together; a refusal names the one that is to be changed.
Status check_tls(const TlsOptions& options);
// Whether other nodes will accept the certificate, if their files are like these. A refusal says
// why they would not.
Status check_for_links(const TlsContext& context, const TlsOptions& options);

// Whether the certificate passes with those who dial `host` and check names.
bool certificate_names(const TlsContext& context, const std::string& host);

// Tells a connection which host it dials, by name or address. With `check`, the handshake fails
// unless the other side's certificate names that host.
void set_dialled_host(SSL* ssl, const std::string& host, bool check);

// Why a handshake or what came after it failed, for people. Takes OpenSSL's errors of this thread.
std::string tls_failure(const SSL* ssl);

}  // namespace holdfast
