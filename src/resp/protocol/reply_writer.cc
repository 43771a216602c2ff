// See reply_writer.h.
#include "resp/protocol/reply_writer.h"

#include "base/large_block.h"
#include "resp/protocol/reply_blocks.h"

namespace holdfast {
namespace {

constexpr size_t kNumberLine = 24;  // kind, 20 digits, CR LF

inline char* write_number(char* out, char kind, int64_t value) {
  *out++ = kind;
  if (value >= 0 && value < 10) {
    *out++ = static_cast<char>('0' + value);
  } else if (value >= 0 && value < 100) {
    *out++ = static_cast<char>('0' + value / 10);
    *out++ = static_cast<char>('0' + value % 10);
  } else {
    out += format_int64(value, out).size();
  }
  *out++ = '\r';
  *out++ = '\n';
  return out;
}

// Most elements are so short that calling memcpy() would cost more than the copy. Two moves that
// overlap cover every size between one and two words.
template <size_t kWord>
void copy_ends(char* out, std::string_view bytes) {
  std::memcpy(out, bytes.data(), kWord);
  std::memcpy(out + bytes.size() - kWord, &bytes[bytes.size() - kWord], kWord);
}

inline void copy_element(char* out, std::string_view bytes) {
  if (bytes.size() > 32) {
    std::memcpy(out, bytes.data(), bytes.size());
  } else if (bytes.size() >= 16) {
    copy_ends<16>(out, bytes);
  } else if (bytes.size() >= 8) {
    copy_ends<8>(out, bytes);
  } else if (bytes.size() >= 4) {
    copy_ends<4>(out, bytes);
  } else if (!bytes.empty()) {
    copy_ends<1>(out, bytes);
    out[bytes.size() / 2] = bytes[bytes.size() / 2];
  }
}

}  // namespace

void ReplyWriter::number(char kind, int64_t value) {
  char* start = out_->reserve(kNumberLine);
  out_->commit(static_cast<size_t>(write_number(start, kind, value) - start));
}

void ReplyWriter::fill(const Late& late, char kind, uint64_t count) {
  char text[kNumberLine];
  const char* end = write_number(text, kind, static_cast<int64_t>(count));
  out_->fill(late, {text, static_cast<size_t>(end - text)});
}

void ReplyWriter::line(char kind, std::string_view text) {
  char* out = out_->reserve(text.size() + 3);
  *out++ = kind;
  for (const char c : text) *out++ = c == '\r' || c == '\n' ? ' ' : c;
  *out++ = '\r';
  *out++ = '\n';
  out_->commit(text.size() + 3);
}

void ReplyWriter::error(std::string_view text, bool counted) {
  ++error_count_;
  last_error_code_.clear();
  if (counted) {
    constexpr size_t kMostCode = 32;  // as in Redis; without a code it counts as ERR
    const size_t end = text.substr(0, kMostCode).find(' ');
    last_error_code_ = end == std::string_view::npos ? "ERR" : text.substr(0, end);
  }
  line('-', text);
}

std::optional<std::string> ReplyWriter::error_at(const Mark& mark) const {
  if (error_count_ == mark.errors) return {};
  std::string reply;
  out_->copy_from(mark.position, &reply);
  if (!reply.starts_with('-')) return {};
  return reply.substr(1, reply.find('\r') - 1);
}

void ReplyWriter::bulk(const Bytes& bytes) {
  number('$', static_cast<int64_t>(bytes.size()));
  out_->append_shared(bytes);
  out_->append("\r\n");
}

void ReplyWriter::bulk(std::string_view bytes) {
  if (bytes.size() >= LargeBlock::kLeast) {
    if (const Bytes shared = share_with_reply(bytes)) return bulk(shared);
  }
  char* start = out_->reserve(bytes.size() + kNumberLine + 2);
  char* out = write_number(start, '$', static_cast<int64_t>(bytes.size()));
  copy_element(out, bytes);
  out += bytes.size();
  *out++ = '\r';
  *out++ = '\n';
  out_->commit(static_cast<size_t>(out - start));
}

void ReplyWriter::null() { out_->append(resp3() ? "_\r\n" : "$-1\r\n"); }

void ReplyWriter::null_array() { out_->append(resp3() ? "_\r\n" : "*-1\r\n"); }

void ReplyWriter::map(uint64_t pairs) {
  number(resp3() ? '%' : '*', static_cast<int64_t>(resp3() ? pairs : pairs * 2));
}

void ReplyWriter::real(double value) {
  char text[kMaxDoubleText];
  real_text(format_double(value, text));
}

void ReplyWriter::real_text(std::string_view digits) {
  if (resp3()) {
    line(',', digits);
  } else {
    bulk(digits);
  }
}

void ReplyWriter::boolean(bool value) {
  if (resp3()) {
    out_->append(value ? "#t\r\n" : "#f\r\n");
  } else {
    integer(value ? 1 : 0);
  }
}

void ReplyWriter::big_number(std::string_view digits) {
  if (resp3()) {
    line('(', digits);
  } else {
    bulk(digits);
  }
}

void ReplyWriter::verbatim(std::string_view format, std::string_view text) {
  if (!resp3()) {
    bulk(text);
    return;
  }
  number('=', static_cast<int64_t>(text.size() + 4));
  out_->append(format);
  out_->append(":");
  out_->append(text);
  out_->append("\r\n");
}

void ReplyWriter::bulk_integer(int64_t value) {
  char text[24];
  bulk(format_int64(value, text));
}

}  // namespace holdfast
