// Runs rclone, which does all signing and finds all credentials for backups in object storage.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast {

// Gives what rclone has printed. `for_s3` sets up its remote ":s3:" from the AWS_* variables.
// kNotFound: there is no such folder. kUnavailable: it may work later.
Result<std::string> run_rclone(std::vector<std::string> words, std::string_view input, bool for_s3);

}  // namespace holdfast
