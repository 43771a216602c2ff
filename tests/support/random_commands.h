// RandomCommands: calls of all commands, made from the syntax that COMMAND DOCS tells, with options
// in any number and order, and arguments from the ends of their ranges or of another kind.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "resp/command_table.h"
#include "resp/syntax.h"

namespace holdfast {

class RandomCommands {
 public:
  // `keys`: names that arguments called keys get.
  RandomCommands(Random& random, std::vector<std::string> keys)
      : random_(random), keys_(std::move(keys)) {}

  // The words of one call; `command` may be a subcommand.
  std::vector<std::string> call(const Command& command) {
    words_.clear();
    const size_t bar = command.full_name.find('|');
    words_.push_back(command.full_name.substr(0, bar));
    if (bar != std::string::npos) words_.push_back(command.full_name.substr(bar + 1));
    const size_t first = words_.size();
    count_at_ = 0;
    for (const SyntaxNode& node : parse_syntax(command.spec.syntax, 1)) add(node);
    if (random_.one_in(8)) spoil(first);
    return words_;
  }

 private:
  void add(const SyntaxNode& node) {
    if (node.optional && random_.one_in(2)) return;
    const uint64_t times =
        node.multiple || (node.optional && random_.one_in(4)) ? 1 + random_.below(3) : 1;
    for (uint64_t i = 0; i < times; ++i) {
      if (!node.token.empty() && (i == 0 || node.multiple_token || node.optional)) {
        words_.push_back(node.token);
      }
      add_value(node);
    }
    if (node.type == "key" && count_at_ != 0) {
      words_[count_at_] = std::to_string(times);
      count_at_ = 0;
    }
  }
  void add_value(const SyntaxNode& node) {
    if (node.type == "oneof") return add(node.children[random_.below(node.children.size())]);
    if (node.type == "block") {
      for (const SyntaxNode& child : node.children) add(child);
      return;
    }
    if (node.type == "pure-token") return;
    if (node.name == "numkeys" && !random_.one_in(10)) count_at_ = words_.size();
    words_.push_back(value_of(node));
  }
  std::string value_of(const SyntaxNode& node) {
    if (node.type == "key") return any(keys_);
    if (node.type == "string" || node.type == "pattern") {
      return random_.one_in(4) ? any(kIds) : random_.one_in(2) ? any(kTexts) : any(kSmall);
    }
    return random_.one_in(4) ? any(kNumbers) : any(kSmall);
  }
  // Something is missing, doubled, or another thing.
  void spoil(size_t first) {
    if (words_.size() <= first) return;
    const size_t at = first + random_.below(words_.size() - first);
    switch (random_.below(3)) {
      case 0:
        words_.erase(words_.begin() + static_cast<ptrdiff_t>(at));
        break;
      case 1:
        words_.push_back(words_[at]);
        break;
      default:
        words_[at] = random_.one_in(2) ? any(kNumbers) : any(keys_);
    }
  }
  template <typename List>
  std::string any(const List& list) {
    return std::string(list[random_.below(std::size(list))]);
  }

  static constexpr std::array<std::string_view, 6> kSmall = {"0", "1", "2", "3", "-1", "10"};
  static constexpr std::array<std::string_view, 20> kNumbers = {"-2",
                                                                "1000",
                                                                "65536",
                                                                "2147483647",
                                                                "-2147483648",
                                                                "2147483648",
                                                                "4294967296",
                                                                "9223372036854775807",
                                                                "-9223372036854775808",
                                                                "18446744073709551615",
                                                                "99999999999999999999",
                                                                "1.5",
                                                                "-0",
                                                                "1e300",
                                                                "inf",
                                                                "-inf",
                                                                "nan",
                                                                "",
                                                                "0x10",
                                                                " 1"};
  static constexpr std::array<std::string_view, 10> kTexts = {"a",  "b", "member", "*",   "m",
                                                              "km", "",  "u8",     "i64", "STORE"};
  static constexpr std::array<std::string_view, 8> kIds = {"$", ">",   "*",  "-",
                                                           "+", "1-1", "(1", "[a"};

  Random& random_;
  const std::vector<std::string> keys_;
  std::vector<std::string> words_;
  size_t count_at_ = 0;  // where the number of the keys that come next stands; 0: nowhere
};

}  // namespace holdfast
