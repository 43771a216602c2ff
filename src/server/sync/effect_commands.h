// EffectCommands: the Redis commands that do what effects did, for who follows this server and
// knows nothing of effects: each key of his becomes what it is here.
//
// Threads: any one.
#pragma once

#include <cstdint>
#include <deque>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "resp/protocol/append_command.h"
#include "store/effects/effect.h"
#include "store/rdb/rdb_value.h"
#include "store/types/stream/stream_id.h"

namespace holdfast {

class FollowerModules;

// Appends SELECT unless `*selected` is that database already. False: nothing was appended.
bool append_select(int db, int* selected, std::string* out);

class EffectCommands {
 public:
  // Redis puts an element next to another, which it looks for, and not at an index. So the element
  // that is there becomes, for a moment, one that the list does not have before that place.
  static constexpr std::string_view kInsertMark = "here";
  static constexpr std::string_view kInsertAtIndex =
      "local key, at, mark = KEYS[1], tonumber(ARGV[1]), 'here'\n"
      "local before = redis.call('LINDEX', key, at)\n"
      "if not before then return redis.call('RPUSH', key, ARGV[2]) end\n"
      "while redis.call('LPOS', key, mark, 'MAXLEN', at + 1) do mark = mark .. '.' end\n"
      "redis.call('LSET', key, at, mark)\n"
      "redis.call('LINSERT', key, 'BEFORE', mark, ARGV[2])\n"
      "return redis.call('LSET', key, at + 1, before)";

  // `fields_expire`: he surely knows hashes whose fields do. Else he is told of it in a script,
  // which a Redis before 7.4 carries out without effect: there they are until they are deleted
  // here. `modules` outlives this object; without it, the reader has all modules.
  explicit EffectCommands(bool fields_expire, FollowerModules* modules = nullptr)
      : fields_expire_(fields_expire), modules_(modules) {}

  // Makes commands for a feed, whose readers expect LPOP or RPOP for any number of elements.
  static EffectCommands for_feeds() {
    EffectCommands commands(false);
    commands.trims_ = false;
    return commands;
  }

  // Appends the commands in RESP, and gives how many. REQUIRES: the effect is of a key, a database,
  // an index or a library of functions.
  int append(const Effect& effect, std::string* out);
  // Adds commands that set expiries of fields of a hash, which the follower has without them.
  static void append_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries,
                              std::string* out);
  // Appends what an index_command() defines, in a form that does no harm to a follower without
  // search.
  static void append_definition(std::vector<std::string_view> create, std::string* out);
  // Whether the expiry of a field was ever put into a script.
  bool scripted_expiry() const { return scripted_expiry_; }

 private:
  using Words = std::initializer_list<std::string_view>;

  // A word that lives until the command ends.
  std::string_view word(std::string_view text) { return made_.emplace_back(text); }
  std::string_view number(int64_t value) { return made_.emplace_back(std::to_string(value)); }
  std::string_view id(const StreamId& value);
  // A command is made of what is added until end(), which adds its last words.
  void add(Words words) { words_.insert(words_.end(), words); }
  void end(Words words = {});
  // Ends with `words` and then all strings, or all ids, that are left of the operands.
  void end_with_strings(Words words, Reader& operands);
  void end_with_ids(Words words, Reader& operands, Words last = {});

  // Has this effect's commands run by a script, unless the follower surely knows the type.
  void guard(ObjectType type);
  void put(const Effect& effect);
  void put_value(const Effect& effect);
  void edit_hash(const Effect& effect, Reader& operands);
  void expire_fields(std::string_view key, Reader& operands);
  void put_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries);
  void edit_list(const Effect& effect, Reader& operands);
  void edit_set(const Effect& effect, Reader& operands);
  void edit_document(const Effect& effect, Reader& operands);
  void edit_bloom(const Effect& effect, Reader& operands);
  void edit_stream(const Effect& effect, Reader& operands);
  void edit_group(const Effect& effect, Reader& operands);
  void read(std::string_view key, std::string_view group, Reader& operands);
  void claim(std::string_view key, std::string_view group, Reader& operands);
  void release(std::string_view key, std::string_view group, int64_t turn, Reader& operands);
  void edit_producers(const Effect& effect, Reader& operands);

  const bool fields_expire_;
  FollowerModules* const modules_;
  bool trims_ = true;  // Several elements leave a list by LTRIM, which need not read them.
  bool guarded_ = false;
  bool scripted_expiry_ = false;
  std::string* out_ = nullptr;
  int count_ = 0;
  std::vector<std::string_view> words_;
  std::deque<std::string> made_;  // that words are views of
};

}  // namespace holdfast
