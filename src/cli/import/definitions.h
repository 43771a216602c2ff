// Definitions: brings the function libraries, search indexes and feeds of a running source to the
// target, and names what else it has beside keys. Redis saves its indexes in a private format, so
// they are made from what FT.INFO shows.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cli/import/import_target.h"
#include "cli/import/source_nodes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// The arguments of FT.CREATE behind the index's name, from a reply of FT.INFO in RESP2. What is not
// known here is passed on, for the target to refuse. Any reply is safe to read.
std::vector<std::string> index_arguments(const RespValue& info);

// The search indexes of some servers, and their aliases.
struct IndexList {
  static constexpr const char* kHiddenAliases =
      "the source cannot list the aliases of its indexes; add them with FT.ALIASADD";

  // Each takes a server that has selected database 0. The aliases come second.
  Status add_indexes(RespClient& server);
  Status add_aliases(RespClient& server);

  std::map<std::string, std::vector<std::string>> indexes;  // with their index_arguments()
  std::map<std::string, std::string> aliases;               // with the names of their indexes
  bool hides_aliases = false;
  std::vector<std::string> missing;  // a line for each thing that exists but could not be listed
};

class Definitions {
 public:
  // The target outlives it.
  explicit Definitions(ImportTarget& target) : target_(target) {}

  // Brings what the target lacks, and what has changed at the source since the last call. Feeds
  // come only once `keys_are_in`, because they would tell of each key that is copied.
  Status update(SourceNodes& source, bool keys_are_in);

  size_t libraries() const { return libraries_.size(); }
  size_t indexes() const { return indexes_.size(); }
  size_t feeds() const { return feeds_; }
  // Whether the source may have aliases that it cannot list.
  bool hides_aliases() const { return hides_aliases_; }
  // A line for each that the target lacks, as of the last update.
  const std::vector<std::string>& missing() const { return missing_; }

 private:
  using Words = std::vector<std::string>;
  using ByName = std::map<std::string, Words>;  // the last arguments of the command that makes each

  Status list_libraries(RespClient& server, ByName* found);
  bool may_delete(int kind, const std::string& name) const;
  std::string name_is_taken() const;
  Status delete_unwanted(int kind, const ByName& there, const ByName& wanted, RespClient& client);
  Status update_libraries(const ByName& wanted, RespClient& client);
  Status update_indexes(const ByName& wanted, RespClient& client);
  Result<std::string> create_index(const std::string& name, const Words& arguments,
                                   const Words* there, RespClient& client);
  Status update_aliases(const std::map<std::string, std::string>& wanted, RespClient& client);
  Status update_feeds_and_devices(RespClient& source, bool keys_are_in);
  Status name_devices(RespClient& source, RespClient& client);
  Status drop_feeds(RespClient& client);
  Status create_feed(const RespValue& feed);

  ImportTarget& target_;
  ByName libraries_, indexes_;                  // of the source, as far as the target has them
  std::map<std::string, std::string> aliases_;  // likewise
  size_t feeds_ = 0;
  bool hides_aliases_ = false;
  bool awaits_keys_ = false;  // The target has none of the import's feeds, and devices are listed.
  Words missing_, missing_feeds_and_devices_;
};

}  // namespace holdfast
