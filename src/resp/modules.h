// The modules of Redis whose commands are built in. Applications look for them in MODULE LIST and
// in INFO, and go by their versions.
#pragma once

#include <string_view>

namespace holdfast {

struct BuiltInModule {
  std::string_view name;
  int version;  // 20810 is 2.8.10
};
inline constexpr BuiltInModule kBuiltInModules[] = {
    {"ReJSON", 20800}, {"search", 21000}, {"bf", 20800}};

}  // namespace holdfast
