// See authority.h.
#include "cli/init/authority.h"

#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>

#include "base/assert.h"
#include "base/random.h"
#include "cli/init/deployment.h"

namespace holdfast {
namespace {

using OwnedCertificate = std::unique_ptr<X509, decltype(&X509_free)>;
using OwnedKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using PemBuffer = std::unique_ptr<BIO, decltype(&BIO_free)>;

// The calls below fail only for lack of memory.
void must(int result) { HF_ASSERT(result > 0); }

OwnedKey new_key() {
  OwnedKey key(EVP_EC_gen("P-256"), EVP_PKEY_free);
  HF_ASSERT(key != nullptr);
  return key;
}

OwnedCertificate new_certificate(const std::string& title, EVP_PKEY* key, int days) {
  constexpr int kMaxTitleBytes = 64;  // RFC 5280
  OwnedCertificate made(X509_new(), X509_free);
  HF_ASSERT(made != nullptr);
  must(X509_set_version(made.get(), X509_VERSION_3));
  must(ASN1_INTEGER_set_uint64(X509_get_serialNumber(made.get()), secure_seed() | 1));
  // A certificate begins an hour ago, because a machine's clock may be behind this one.
  constexpr long kEarlyS = -3600;
  const bool timed =
      X509_time_adj_ex(X509_getm_notBefore(made.get()), 0, kEarlyS, nullptr) != nullptr &&
      X509_time_adj_ex(X509_getm_notAfter(made.get()), days, kEarlyS, nullptr) != nullptr;
  HF_ASSERT(timed);
  const std::string name = title.substr(0, kMaxTitleBytes);
  must(X509_NAME_add_entry_by_NID(X509_get_subject_name(made.get()), NID_commonName, MBSTRING_ASC,
                                  reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1, 0));
  must(X509_set_pubkey(made.get(), key));
  return made;
}

void add_extension(X509* certificate, X509* issuer, int kind, const std::string& value) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  X509_EXTENSION* const extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
  HF_ASSERT(extension != nullptr);
  must(X509_add_ext(certificate, extension, -1));
  X509_EXTENSION_free(extension);
}

// Strict clients, such as Python 3.13, insist on both identifiers.
void sign_certificate(X509* certificate, X509* issuer, EVP_PKEY* issuers_key) {
  add_extension(certificate, issuer, NID_subject_key_identifier, "hash");
  if (issuer != certificate) {
    add_extension(certificate, issuer, NID_authority_key_identifier, "keyid");
  }
  must(X509_set_issuer_name(certificate, X509_get_subject_name(issuer)));
  must(X509_sign(certificate, issuers_key, EVP_sha256()));
}

std::string pem_text(const auto& write) {
  const PemBuffer buffer(BIO_new(BIO_s_mem()), BIO_free);
  must(write(buffer.get()));
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(buffer.get(), &bytes);
  return {bytes, static_cast<size_t>(size)};
}

std::string pem_of(const OwnedCertificate& certificate) {
  return pem_text([&](BIO* out) { return PEM_write_bio_X509(out, certificate.get()); });
}

std::string pem_of(const OwnedKey& key) {
  return pem_text([&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
}

PemBuffer pem_source(const std::string& text) {
  return {BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free};
}

}  // namespace

PrivateAuthority PrivateAuthority::make() {
  constexpr int kDays = 30 * 365;
  const OwnedKey own_key = new_key();
  // Each authority has a name of its own, so that a client can trust several.
  const OwnedCertificate own =
      new_certificate("Holdfast authority " + std::to_string(secure_seed()), own_key.get(), kDays);
  add_extension(own.get(), own.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  add_extension(own.get(), own.get(), NID_key_usage, "critical,keyCertSign,cRLSign");
  sign_certificate(own.get(), own.get(), own_key.get());
  return {pem_of(own), pem_of(own_key)};
}

Result<std::string> PrivateAuthority::issue(std::span<const std::string> hosts, int days) const {
  HF_ASSERT(!hosts.empty());
  const OwnedCertificate own(
      PEM_read_bio_X509(pem_source(certificate).get(), nullptr, nullptr, nullptr), X509_free);
  const OwnedKey own_key(PEM_read_bio_PrivateKey(pem_source(key).get(), nullptr, nullptr, nullptr),
                         EVP_PKEY_free);
  if (own == nullptr || own_key == nullptr ||
      X509_check_private_key(own.get(), own_key.get()) != 1) {
    return Status::corrupt(
        "ca.crt and ca.key are damaged, or do not belong together; restore them");
  }
  const OwnedKey made_key = new_key();
  const OwnedCertificate made = new_certificate(hosts.front(), made_key.get(), days);
  if (ASN1_TIME_compare(X509_get0_notAfter(own.get()), X509_get0_notAfter(made.get())) < 0) {
    return Status::unavailable("ca.crt expires before the new certificates would; lower --days");
  }
  std::string names;
  for (const std::string& host : hosts) {
    HF_ASSERT(plain_host(host).ok());
    names += (names.empty() ? "" : ",") + std::string(is_ip_address(host) ? "IP:" : "DNS:") + host;
  }
  add_extension(made.get(), own.get(), NID_subject_alt_name, names);
  add_extension(made.get(), own.get(), NID_basic_constraints, "critical,CA:FALSE");
  add_extension(made.get(), own.get(), NID_key_usage, "critical,digitalSignature");
  add_extension(made.get(), own.get(), NID_ext_key_usage, "serverAuth,clientAuth");
  sign_certificate(made.get(), own.get(), own_key.get());
  return pem_of(made) + pem_of(made_key);
}

}  // namespace holdfast
