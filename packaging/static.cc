// Linked into the static program only. It adapts libraries that expect a shared C library.
#include <nss.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <sched.h>
#include <unistd.h>

#include <cstdlib>
#include <initializer_list>
#include <tuple>

namespace {

// A C++ library that was built for an older glibc, as conda-forge's is, refers to these functions
// only weakly. The linker would then leave them out, and a call would jump to address 0.
[[gnu::used]] constexpr auto kThreadFunctions =
    std::make_tuple(pthread_cond_broadcast, pthread_cond_destroy, pthread_cond_signal,
                    pthread_cond_wait, pthread_create, pthread_detach, pthread_getspecific,
                    pthread_join, pthread_key_create, pthread_key_delete, pthread_mutex_lock,
                    pthread_mutex_unlock, pthread_once, pthread_rwlock_rdlock,
                    pthread_rwlock_unlock, pthread_rwlock_wrlock, pthread_setspecific, sched_yield);

// OpenSSL looks for the system's certificate authorities where Debian keeps them.
void find_certificate_authorities() {
  for (const char* bundle : {"/etc/ssl/certs/ca-certificates.crt",  // Debian, Alpine, Arch
                             "/etc/pki/tls/certs/ca-bundle.crt",    // Red Hat, Amazon Linux
                             "/etc/ssl/ca-bundle.pem"}) {           // SUSE
    if (::access(bundle, R_OK) == 0) ::setenv("SSL_CERT_FILE", bundle, /*replace=*/0);
  }
}

// The machine's shared modules were built for another C library, and would crash the process.
[[gnu::constructor]] void use_no_modules() {
  // These two sources of host names are built in. /etc/nsswitch.conf may name others.
  __nss_configure_lookup("hosts", "files dns");
  // openssl.cnf may name providers and engines.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
  find_certificate_authorities();
}

}  // namespace
