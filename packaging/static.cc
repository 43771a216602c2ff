// Linked into the static program only. It keeps the libraries from loading the machine's shared
// modules, which were built for another C library and would crash the process.
#include <nss.h>
#include <openssl/crypto.h>
#include <unistd.h>

#include <cstdlib>
#include <initializer_list>

namespace {

// OpenSSL looks for the system's certificate authorities where Debian keeps them.
void find_certificate_authorities() {
  for (const char* bundle : {"/etc/ssl/certs/ca-certificates.crt",  // Debian, Alpine, Arch
                             "/etc/pki/tls/certs/ca-bundle.crt",    // Red Hat, Amazon Linux
                             "/etc/ssl/ca-bundle.pem"}) {           // SUSE
    if (::access(bundle, R_OK) == 0) ::setenv("SSL_CERT_FILE", bundle, /*replace=*/0);
  }
}

[[gnu::constructor]] void use_no_modules() {
  // These two sources of host names are built in. /etc/nsswitch.conf may name others.
  __nss_configure_lookup("hosts", "files dns");
  // openssl.cnf may name providers and engines.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
  find_certificate_authorities();
}

}  // namespace
