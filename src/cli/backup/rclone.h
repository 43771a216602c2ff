// Runs rclone, which does all signing and finds all credentials for backups in object storage.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast {

// Gives what rclone has printed. `for_s3` sets up its remote ":s3:" from the AWS_* variables.
// `purpose`, such as "list objects", is printed if the run takes long. A run that stalls is ended.
// kNotFound: there is no such folder. kUnavailable: the store is away or overloaded.
// kDenied: a person has to act, and the message says how. Other codes: the error is unknown to us.
Result<std::string> run_rclone(std::vector<std::string> words, std::string_view input, bool for_s3,
                               const std::string& purpose);

}  // namespace holdfast
