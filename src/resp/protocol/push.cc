// See push.h.
#include "resp/protocol/push.h"

#include <malloc.h>

#include <utility>

#include "base/held_memory.h"
#include "store/object.h"

namespace holdfast {
namespace {

void append_number(char kind, uint64_t number, std::string* out) {
  char text[24];
  out->push_back(kind);
  out->append(format_int64(static_cast<int64_t>(number), text)).append("\r\n");
}

}  // namespace

// A long message is counted here, once, and not by each client that has still to read it. The
// allocator rounds its size up, and whatever is not counted here would count as data.
Bytes Push::share(std::string message) {
  if (message.size() < Output::kWorthSharing) {
    return std::make_shared<const std::string>(std::move(message));
  }
  struct Counted {
    explicit Counted(std::string its_text) : text(std::move(its_text)) {}
    std::string text;
    const HeldMemory held{sizeof(Counted) + malloc_usable_size(text.data()), HeldMemory::kMessage};
  };
  const auto counted = std::make_shared<const Counted>(std::move(message));
  return {counted, counted->text};
}

void append_push_header(int protocol, uint64_t count, std::string* out) {
  append_number(protocol == 3 ? '>' : '*', count, out);
}

void append_array_header(uint64_t count, std::string* out) { append_number('*', count, out); }

void append_bulk(std::string_view bytes, std::string* out) {
  append_number('$', bytes.size(), out);
  out->append(bytes).append("\r\n");
}

}  // namespace holdfast
