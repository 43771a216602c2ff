// EffectCommands: the Redis commands that do what effects did, for who follows this server and
// knows nothing of effects: each key of his becomes what it is here.
//
// Threads: any one.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "front/append_command.h"
#include "store/effect.h"
#include "store/rdb_value.h"
#include "store/types/stream_id.h"

namespace holdfast {

class EffectCommands {
 public:
  // `fields_expire`: he surely knows hashes whose fields do. Else he is told of it in a script,
  // which a Redis before 7.4 carries out without effect: there they are until they are deleted
  // here.
  explicit EffectCommands(bool fields_expire) : fields_expire_(fields_expire) {}

  // Appends the commands in RESP, and gives how many. REQUIRES: the effect is of a key, a database
  // or a library of functions.
  int append(const Effect& effect, std::string* out);
  // Adds commands that set expiries of fields of a hash, which the follower has without them.
  int append_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries,
                      std::string* out);
  // Whether the expiry of a field was ever put into a script.
  bool scripted_expiry() const { return scripted_expiry_; }

 private:
  void begin(std::string_view name, std::string_view key) {
    numbers_.clear();
    words_.assign({name, key});
  }
  void add(std::string_view word) { words_.push_back(word); }
  void add_number(int64_t number) { add(numbers_.emplace_back(std::to_string(number))); }
  void add_id(const StreamId& id);
  void add_strings(Reader& operands);
  void end() {
    append_command(out_, words_);
    ++count_;
  }

  void put(const Effect& effect);
  void put_value(const Effect& effect);
  void expire(const Effect& effect);
  void edit_hash(const Effect& effect, Reader& operands);
  void expire_fields(std::string_view key, Reader& operands);
  void begin_script(std::string_view script, std::string_view key);
  void put_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries);
  void edit_list(const Effect& effect, Reader& operands);
  void edit_set(const Effect& effect, Reader& operands);
  void edit_stream(const Effect& effect, Reader& operands);
  void edit_group(const Effect& effect, Reader& operands);
  void set_group(std::string_view how, std::string_view key, std::string_view group,
                 const StreamId& last, int64_t entries_read);
  void read(std::string_view key, std::string_view group, Reader& operands);
  void claim(std::string_view key, std::string_view group, Reader& operands);

  const bool fields_expire_;
  bool scripted_expiry_ = false;
  std::string* out_ = nullptr;
  int count_ = 0;
  std::vector<std::string_view> words_;
  std::deque<std::string> numbers_;  // that words are views of
};

}  // namespace holdfast
