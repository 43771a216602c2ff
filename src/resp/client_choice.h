// ClientChoice: which clients CLIENT KILL and CLIENT LIST are about, at a server and at a gateway.
// Both take Valkey's filters, which include Redis's. A client must pass all that are given.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "resp/client_conn.h"
#include "resp/client_line.h"

namespace holdfast {

class ClientChoice {
 public:
  // `me` has sent the command; null if a client of another gateway has. At a node, `of_gateway` are
  // the clients of the gateway in its process, which take the place of their streams.
  ClientChoice(const Clients& clients, const ClientConn* me, int64_t now_ms,
               const Clients* of_gateway = nullptr)
      : clients_(clients), of_gateway_(of_gateway), me_(me), now_ms_(now_ms) {}

  // Each takes all arguments of its command, which must outlive the choice. Returns the error to be
  // answered if they are wrong, else an empty string.
  std::string parse_kill(std::span<const std::string_view> args);
  std::string parse_list(std::span<const std::string_view> args);

  // A line for each, in the order that CLIENT LIST ID names them.
  std::string lines() const;
  // Closes them; returns how many.
  int64_t close() const;

 private:
  using Test = std::function<bool(const ClientFacts&)>;
  struct Filter {
    std::string name;  // in lower case, without "not-"
    bool negated = false;
    Test test;
  };

  std::string parse_filters(std::span<const std::string_view> args);
  std::string parse_ids(std::span<const std::string_view>* args, Filter* filter);
  std::string parse_value(std::string_view value, Filter* filter) const;
  std::vector<ClientConn*> candidates() const;
  bool has(const ClientConn& client, const ClientFacts& facts) const;

  const Clients& clients_;
  const Clients* const of_gateway_;
  const ClientConn* const me_;
  const int64_t now_ms_;
  bool kills_ = false;
  bool skip_me_ = false;
  // By name and negation. As in Redis, a filter replaces an earlier one of its kind.
  std::map<std::pair<std::string, bool>, Test> tests_;
  std::vector<int64_t> ids_;  // of the filter ID
};

}  // namespace holdfast
