// See tls_context.h.
#include "base/net/tls_context.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <ctime>
#include <utility>

#include "base/assert.h"
#include "base/net/net.h"
#include "base/text/plain_text.h"

namespace holdfast {
namespace {

template <auto Free>
struct FreeWith {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Source = std::unique_ptr<BIO, FreeWith<BIO_free>>;
using Certificate = std::unique_ptr<X509, FreeWith<X509_free>>;
using Key = std::unique_ptr<EVP_PKEY, FreeWith<EVP_PKEY_free>>;

Source source_of(const std::string& text) {
  return Source(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Nobody is there to be asked for one.
int no_password(char*, int, int, void*) { return -1; }

Certificate next_certificate(const Source& source) {
  return Certificate(PEM_read_bio_X509_AUX(source.get(), nullptr, no_password, nullptr));
}

int64_t unix_time(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
}

std::string take_error() {
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason == nullptr ? "unknown" : reason;
}

Status wrong(std::string_view option, const std::string& file, std::string_view why) {
  return Status::invalid(std::string(option) + ": " + file + " " + std::string(why));
}

Status read_text(Disk& disk, std::string_view option, const std::string& path, std::string* text) {
  if (path.empty()) return {};
  Result<std::string> read = disk.read_file(path);
  if (!read.ok()) {
    return {read.status().code(), std::string(option) + ": " + read.status().message()};
  }
  *text = plain_text(read.value());
  return {};
}

// Certificates have neither the final dot of a name nor the interface of an IPv6 address.
std::string as_in_certificates(const std::string& host) {
  return host.substr(0, host.ends_with('.') ? host.size() - 1 : host.find('%'));
}

}  // namespace

Result<TlsFiles> TlsFiles::read(Disk& disk, const TlsOptions& options) {
  TlsFiles files;
  Status status = read_text(disk, "tls.cert_file", options.cert_file, &files.cert);
  if (status.ok()) status = read_text(disk, "tls.key_file", options.key_file, &files.key);
  if (status.ok()) status = read_text(disk, "tls.ca_file", options.ca_file, &files.ca);
  if (!status.ok()) return status;
  return files;
}

TlsContext::TlsContext(TlsFiles files)
    : context_(SSL_CTX_new(TLS_method())), files_(std::move(files)) {
  HF_ASSERT(context_ != nullptr);
  SSL_CTX_set_options(context_, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                    SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_CIPHER_SERVER_PREFERENCE |
                                    SSL_OP_PRIORITIZE_CHACHA);
  SSL_CTX_set_mode(context_, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  // Who comes back shows a ticket: nothing is to be remembered here.
  SSL_CTX_set_session_cache_mode(context_, SSL_SESS_CACHE_OFF);
  constexpr long kTicketS = 300;  // as tls-session-cache-timeout says
  SSL_CTX_set_timeout(context_, kTicketS);
}

Result<std::shared_ptr<const TlsContext>> TlsContext::make(const TlsOptions& options,
                                                           TlsFiles files) {
  ERR_clear_error();
  const std::shared_ptr<TlsContext> made(new TlsContext(std::move(files)));
  Status status = made->take_ciphers(options);
  if (status.ok() && !options.cert_file.empty()) status = made->take_certificate(options);
  if (status.ok() && !options.cert_file.empty()) status = made->take_key(options);
  if (status.ok()) status = made->take_authorities(options);
  // Once, and not with each handshake: what leads to the authority may be in its file, too.
  SSL_CTX_build_cert_chain(
      made->context_, SSL_BUILD_CHAIN_FLAG_UNTRUSTED | SSL_BUILD_CHAIN_FLAG_NO_ROOT |
                          SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR | SSL_BUILD_CHAIN_FLAG_CLEAR_ERROR);
  ERR_clear_error();
  if (!status.ok()) return status;
  return std::shared_ptr<const TlsContext>(made);
}

// Its own, and behind it those that lead to the authority.
Status TlsContext::take_certificate(const TlsOptions& options) {
  const Source source = source_of(files_.cert);
  const Certificate own = next_certificate(source);
  if (own == nullptr) {
    return wrong("tls.cert_file", options.cert_file,
                 "has no certificate in PEM form (-----BEGIN CERTIFICATE-----); 'openssl x509 "
                 "-inform der' and 'openssl pkcs12' make it of other forms");
  }
  if (SSL_CTX_use_certificate(context_, own.get()) != 1) {
    return wrong("tls.cert_file", options.cert_file, "is refused: " + take_error());
  }
  while (Certificate next = next_certificate(source)) {
    if (SSL_CTX_add0_chain_cert(context_, next.get()) != 1) {
      return wrong("tls.cert_file", options.cert_file, "is refused: " + take_error());
    }
    (void)next.release();  // the context's now
  }
  life_ = {unix_time(X509_get0_notBefore(own.get())), unix_time(X509_get0_notAfter(own.get()))};
  return {};
}

Status TlsContext::take_key(const TlsOptions& options) {
  const bool together = options.key_file.empty();
  const std::string& text = together ? files_.cert : files_.key;
  const std::string& file = together ? options.cert_file : options.key_file;
  const Key key(PEM_read_bio_PrivateKey(source_of(text).get(), nullptr, no_password, nullptr));
  if (key == nullptr) {
    const bool locked = text.find("ENCRYPTED") != std::string::npos;
    return wrong("tls.key_file", file,
                 locked ? "has a password, which is not supported; 'openssl pkey' removes it"
                        : "has no private key in PEM form (-----BEGIN PRIVATE KEY-----)");
  }
  if (SSL_CTX_use_PrivateKey(context_, key.get()) != 1) {
    return wrong("tls.key_file", file, "does not fit the certificate: " + take_error());
  }
  return {};
}

Status TlsContext::take_authorities(const TlsOptions& options) {
  if (options.ca_file.empty()) return {};
  const Source source = source_of(files_.ca);
  int count = 0;
  while (const Certificate authority = next_certificate(source)) {
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context_), authority.get());
    SSL_CTX_add_client_CA(context_, authority.get());  // so that clients choose the right one
    ++count;
  }
  if (count > 0) return {};
  return wrong("tls.ca_file", options.ca_file,
               "has no certificate in PEM form (-----BEGIN CERTIFICATE-----)");
}

Status TlsContext::take_ciphers(const TlsOptions& options) {
  const bool only_13 = options.protocols == TlsProtocols::k13;
  const bool only_12 = options.protocols == TlsProtocols::k12;
  SSL_CTX_set_min_proto_version(context_, only_13 ? TLS1_3_VERSION : TLS1_2_VERSION);
  SSL_CTX_set_max_proto_version(context_, only_12 ? TLS1_2_VERSION : TLS1_3_VERSION);
  const std::string& ciphers = options.ciphers;
  if (!ciphers.empty() && SSL_CTX_set_cipher_list(context_, ciphers.c_str()) != 1) {
    return wrong("tls.ciphers", ciphers, "names none; 'openssl ciphers -tls1_2 -s' lists them");
  }
  const std::string& suites = options.ciphersuites;
  if (!suites.empty() && SSL_CTX_set_ciphersuites(context_, suites.c_str()) != 1) {
    return wrong("tls.ciphersuites", suites,
                 "names one that is not known; 'openssl ciphers -tls1_3 -s' lists them");
  }
  return {};
}

Status check_tls(const TlsOptions& options) {
  const bool has_links = options.links != Demand::kNo;
  const bool dials = has_links || options.for_foreign() != Demand::kNo;
  if (options.cert_file.empty()) {
    if (options.port == 0 && !dials) return {};
    const char* user = has_links ? "tls.links" : dials ? "tls.replication" : "tls.port";
    return Status::invalid(std::string("tls.cert_file: empty, and ") + user +
                           " needs a certificate");
  }
  if (!options.ca_file.empty()) return {};
  if (dials) {
    return Status::invalid(
        "tls.ca_file: empty, but nodes need it to check each other's certificates; allowed: the "
        "file of the authority (CA) that signed them");
  }
  if (options.clients == Demand::kNo) return {};
  return Status::invalid(
      "tls.ca_file: empty, and clients are asked for certificates; name the file of the authority "
      "(CA) that signed them, or write tls.clients: no");
}

bool certificate_names(const TlsContext& context, const std::string& host) {
  X509* const own = SSL_CTX_get0_certificate(context.get());
  HF_ASSERT(own != nullptr);
  const std::string bare = as_in_certificates(host);
  const int by_address = X509_check_ip_asc(own, bare.c_str(), 0);  // negative if it is a name
  return by_address == 1 ||
         (by_address < 0 && X509_check_host(own, bare.data(), bare.size(), 0, nullptr) == 1);
}

void set_dialled_host(SSL* ssl, const std::string& host, bool check) {
  const bool is_name = host.find_first_not_of("0123456789.") != std::string::npos && !is_ipv6(host);
  if (is_name) SSL_set_tlsext_host_name(ssl, host.c_str());
  if (!check) return;
  const std::string bare = as_in_certificates(host);
  X509_VERIFY_PARAM* const wanted = SSL_get0_param(ssl);
  if (X509_VERIFY_PARAM_set1_ip_asc(wanted, bare.c_str()) == 1) return;
  // An empty name would switch the check off.
  const bool set = X509_VERIFY_PARAM_set1_host(wanted, bare.empty() ? "?" : bare.c_str(), 0) == 1;
  HF_ASSERT(set);
}

std::string tls_failure(const SSL* ssl) {
  constexpr int kFirstAlert = SSL_AD_REASON_OFFSET;  // what the other side says
  const unsigned long error = ERR_peek_last_error();
  const int reason = ERR_GET_REASON(error);
  const std::string text = error == 0 ? "" : take_error();
  const long verdict = SSL_get_verify_result(ssl);
  if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED && verdict != X509_V_OK) {
    return std::string("its certificate is not accepted: ") +
           X509_verify_cert_error_string(verdict);
  }
  if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) return "it shows no certificate";
  if (error == 0) return "it closed the connection";
  return reason >= kFirstAlert ? "the other side refuses: " + text : text;
}

Status check_for_links(const TlsContext& context, const TlsOptions& options) {
  const std::unique_ptr<X509_STORE_CTX, FreeWith<X509_STORE_CTX_free>> look(X509_STORE_CTX_new());
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context.get(), &chain);
  const bool begun =
      look != nullptr && X509_STORE_CTX_init(look.get(), SSL_CTX_get_cert_store(context.get()),
                                             SSL_CTX_get0_certificate(context.get()), chain) == 1;
  HF_ASSERT(begun);
  X509_STORE_CTX_set_purpose(look.get(), X509_PURPOSE_SSL_SERVER);
  const bool accepted = X509_verify_cert(look.get()) == 1;
  ERR_clear_error();
  if (accepted) return {};
  const int verdict = X509_STORE_CTX_get_error(look.get());
  std::string why = X509_verify_cert_error_string(verdict);
  if (verdict == X509_V_ERR_INVALID_PURPOSE) why += ": it is not made for servers";
  return Status::invalid("tls.cert_file: " + options.cert_file +
                         " would be refused by other nodes, which know certificates by "
                         "tls.ca_file (" +
                         why + ")");
}

}  // namespace holdfast
