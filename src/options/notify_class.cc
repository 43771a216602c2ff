// See notify_class.h.
#include "options/notify_class.h"

#include <algorithm>

namespace holdfast {
namespace {

struct Letter {
  char letter;
  NotifyClass event;
};

// In the order in which they are printed.
constexpr Letter kLetters[] = {
    {'g', NotifyClass::kGeneric},  {'$', NotifyClass::kString},  {'l', NotifyClass::kList},
    {'s', NotifyClass::kSet},      {'h', NotifyClass::kHash},    {'z', NotifyClass::kZset},
    {'x', NotifyClass::kExpired},  {'e', NotifyClass::kEvicted}, {'t', NotifyClass::kStream},
    {'d', NotifyClass::kModule},   {'n', NotifyClass::kNew},     {'K', NotifyClass::kKeyspace},
    {'E', NotifyClass::kKeyevent}, {'m', NotifyClass::kKeyMiss},
};

// What A stands for: the letters before n.
constexpr NotifyMask kAllClasses = [] {
  NotifyMask mask = 0;
  for (const Letter* each = kLetters; each->letter != 'n'; ++each) mask |= mask_of(each->event);
  return mask;
}();

}  // namespace

std::optional<NotifyMask> parse_notify_classes(std::string_view letters) {
  NotifyMask mask = 0;
  for (const char letter : letters) {
    const Letter* found = std::ranges::find(kLetters, letter, &Letter::letter);
    if (found == std::end(kLetters) && letter != 'A') return std::nullopt;
    mask |= letter == 'A' ? kAllClasses : mask_of(found->event);
  }
  return mask;
}

std::string notify_class_letters(NotifyMask mask) {
  std::string letters;
  if ((mask & kAllClasses) == kAllClasses) {
    letters.push_back('A');
    mask ^= kAllClasses;
  }
  for (const Letter& each : kLetters) {
    if ((mask & mask_of(each.event)) != 0) letters.push_back(each.letter);
  }
  return letters;
}

}  // namespace holdfast
