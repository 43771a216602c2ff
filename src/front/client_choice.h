// ClientChoice: which clients CLIENT KILL and CLIENT LIST are about, at a server and at a gateway.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "front/client_conn.h"
#include "front/client_line.h"

namespace holdfast {

class ClientChoice {
 public:
  // From all arguments of the command; `is_user`: whether there is a user of that name. The error
  // to be answered if they are wrong, else empty.
  std::string parse_kill(std::span<const std::string_view> args,
                         const std::function<bool(std::string_view)>& is_user);
  std::string parse_list(std::span<const std::string_view> args);

  // A line for each, in the order that CLIENT LIST ID names them.
  std::string lines(const Clients& clients, int64_t now_ms) const;
  // Closes them; returns how many.
  int64_t close(const ClientConn& me, int64_t now_ms) const;

 private:
  std::string parse_option(std::string_view name, std::string_view value,
                           const std::function<bool(std::string_view)>& is_user);
  std::string parse_type(std::string_view type);
  bool has(const ClientFacts& client, int64_t now_ms) const;

  bool by_id_ = false;
  std::vector<int64_t> ids_;
  int64_t min_age_s_ = 0;
  std::string_view address_, local_address_, user_;
  bool by_type_ = false;
  bool never_there_ = false;  // TYPE master: a class that no client of ours has
  ClientClass type_ = ClientClass::kNormal;
  bool skip_me_ = true;
};

}  // namespace holdfast
