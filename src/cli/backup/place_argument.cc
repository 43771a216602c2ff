// See place_argument.h.
#include "cli/backup/place_argument.h"

#include <algorithm>
#include <utility>

#include "base/text/plain_text.h"
#include "cli/arguments.h"
#include "cli/backup/object_store.h"

namespace holdfast {
namespace {

// Gives the spellings of what HOST:PATH may have been meant as.
std::string remote_spellings(const std::string& text) {
  const size_t colon = text.find(':');
  if (!equals_ignoring_case(text.substr(0, colon), "s3")) {
    return "rclone:REMOTE:PATH for another host or cloud, or s3://BUCKET/PATH";
  }
  const size_t bucket = std::min(text.find_first_not_of('/', colon + 1), text.size());
  return "s3://" + text.substr(bucket);
}

std::string check_backup_place(std::string& text) {
  if (names_object_store(text)) {
    Result<std::string> place = typed_object_store(text);
    if (place.ok()) text = std::move(place.value());
    return place.status().message();
  }
  if (text.contains("://")) {
    return "backups cannot go to this kind of address; write s3://BUCKET/PATH, or "
           "rclone:REMOTE:PATH for other clouds and SFTP";
  }
  if (!looks_remote(text)) return is_path()(text);
  return "for a directory on this machine, write ./" + text + "; otherwise " +
         remote_spellings(text);
}

}  // namespace

void add_backup_place(CLI::App& app, std::string& out, const std::string& about) {
  app.add_option("DIR", out, about + ", s3://BUCKET/PATH, rclone:REMOTE:PATH or file:///PATH")
      ->required()
      ->transform(CLI::Validator(check_backup_place, ""))
      ->check(is_given);
}

}  // namespace holdfast
