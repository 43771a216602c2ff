// Certificates for tests: an authority, and what it signs, as PEM text and as files.
#pragma once

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <cstdint>
#include <fstream>
#include <string>

#include "base/assert.h"
#include "base/net/tls_options.h"
#include "tests/support/scratch_directory.h"

namespace holdfast {

class Authority {
 public:
  struct Signed {
    std::string certificate, key;
  };

  explicit Authority(const std::string& name = "test authority")
      : key_(EVP_EC_gen("P-256")), certificate_(make(name, key_, 0, kHour)) {
    add_extension(certificate_, NID_basic_constraints, "critical,CA:TRUE");
    finish(certificate_);
  }
  ~Authority() {
    X509_free(certificate_);
    EVP_PKEY_free(key_);
  }
  Authority(const Authority&) = delete;
  Authority& operator=(const Authority&) = delete;

  std::string text() const { return text_of(certificate_); }

  // Good from `begins_s` to `ends_s`, counted from now. `use`: "serverAuth", say; null: any.
  Signed sign(const std::string& name, int64_t begins_s = 0, int64_t ends_s = kHour,
              const char* use = nullptr) const {
    EVP_PKEY* const key = EVP_EC_gen("P-256");
    X509* const made = make(name, key, begins_s, ends_s);
    X509_set_issuer_name(made, X509_get_subject_name(certificate_));
    add_extension(made, NID_subject_alt_name, "IP:127.0.0.1,IP:10.0.0.2");
    if (use != nullptr) add_extension(made, NID_ext_key_usage, use);
    finish(made);
    BIO* const out = BIO_new(BIO_s_mem());
    HF_ASSERT(PEM_write_bio_PrivateKey(out, key, nullptr, nullptr, 0, nullptr, nullptr) == 1);
    Signed result{text_of(made), take(out)};
    X509_free(made);
    EVP_PKEY_free(key);
    return result;
  }

 private:
  static constexpr int64_t kHour = 3600;

  static X509* make(const std::string& name, EVP_PKEY* key, int64_t begins_s, int64_t ends_s) {
    static long serial = 0;
    X509* const made = X509_new();
    HF_ASSERT(key != nullptr && made != nullptr);
    X509_set_version(made, 2);
    ASN1_INTEGER_set(X509_get_serialNumber(made), ++serial);
    X509_gmtime_adj(X509_getm_notBefore(made), begins_s);
    X509_gmtime_adj(X509_getm_notAfter(made), ends_s);
    X509_set_pubkey(made, key);
    const auto* bytes = reinterpret_cast<const unsigned char*>(name.c_str());
    X509_NAME_add_entry_by_txt(X509_get_subject_name(made), "CN", MBSTRING_UTF8, bytes, -1, -1, 0);
    X509_set_issuer_name(made, X509_get_subject_name(made));
    return made;
  }
  static void add_extension(X509* to, int id, const char* value) {
    X509_EXTENSION* const made = X509V3_EXT_conf_nid(nullptr, nullptr, id, value);
    HF_ASSERT(made != nullptr && X509_add_ext(to, made, -1) == 1);
    X509_EXTENSION_free(made);
  }
  void finish(X509* made) const { HF_ASSERT(X509_sign(made, key_, EVP_sha256()) > 0); }
  static std::string take(BIO* out) {
    char* bytes = nullptr;
    const long size = BIO_get_mem_data(out, &bytes);
    std::string text(bytes, static_cast<size_t>(size));
    BIO_free(out);
    return text;
  }
  static std::string text_of(X509* certificate) {
    BIO* const out = BIO_new(BIO_s_mem());
    HF_ASSERT(PEM_write_bio_X509(out, certificate) == 1);
    return take(out);
  }

  EVP_PKEY* key_;
  X509* certificate_;
};

// The files that section tls names.
class TlsDirectory {
 public:
  explicit TlsDirectory(const Authority& authority, int64_t ends_s = 3600) {
    write("ca.crt", authority.text());
    renew(authority, ends_s);
  }
  void renew(const Authority& authority, int64_t ends_s = 3600, const char* use = nullptr) const {
    const Authority::Signed own = authority.sign("server", 0, ends_s, use);
    write("server.crt", own.certificate);
    write("server.key", own.key);
  }
  void write(const std::string& name, const std::string& text) const {
    std::ofstream(directory_.file(name), std::ios::binary) << text;
  }
  TlsOptions options() const {
    TlsOptions options;
    options.cert_file = directory_.file("server.crt");
    options.key_file = directory_.file("server.key");
    options.ca_file = directory_.file("ca.crt");
    return options;
  }

 private:
  ScratchDirectory directory_;
};

}  // namespace holdfast
