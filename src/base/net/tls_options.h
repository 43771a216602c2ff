// Section tls of the configuration, as plain values; option_table.cc names and explains them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace holdfast {

// What is asked of another side: nothing, what it can give, or that it must.
enum class Demand : uint8_t { kNo, kOptional, kYes };

enum class TlsProtocols : uint8_t { kBoth, k12, k13 };

struct TlsOptions {
  uint16_t port = 0;  // 0: none of its own
  std::string cert_file;
  std::string key_file;  // empty: the key is in cert_file
  std::string ca_file;
  Demand clients = Demand::kYes;      // that they show a certificate
  Demand links = Demand::kNo;         // that nodes speak TLS with each other
  std::optional<Demand> replication;  // that servers which are not nodes do; empty: as `links`
  bool check_names = true;            // the certificate of a dialled server must name its host
  TlsProtocols protocols = TlsProtocols::kBoth;
  std::string ciphers;       // of TLS 1.2; empty: OpenSSL's
  std::string ciphersuites;  // of TLS 1.3; empty: OpenSSL's
  int64_t reload_s = 60;     // 0: only when asked to

  Demand for_foreign() const { return replication.value_or(links); }
  bool operator==(const TlsOptions&) const = default;
};

// Of a certificate; Unix times.
struct CertificateLife {
  int64_t begins_s = 0, ends_s = 0;  // 0: there is none
  std::string problem = {};          // what is wrong with the files, as `status` shows it

  bool is_good(int64_t now_s) const { return now_s >= begins_s && now_s < ends_s; }
  int64_t days_left(int64_t now_s) const { return (ends_s - now_s) / kDayS; }
  // It should have been renewed by now: a tenth of its time is left, and no more than two weeks.
  bool nears_end(int64_t now_s) const {
    const int64_t least_s = (ends_s - begins_s) / 10;
    return ends_s != 0 && ends_s - now_s < (least_s < 14 * kDayS ? least_s : 14 * kDayS);
  }

 private:
  static constexpr int64_t kDayS = 86400;
};

}  // namespace holdfast
