// See tree.h.
#include "json/tree.h"

#include <xxhash.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"
#include "json/text.h"

namespace holdfast::json {
namespace {

// Runs are cut to this share of what is large, and cut again when they have doubled.
constexpr size_t kRunsInLarge = 8;

}  // namespace

Tree::Tree(std::string_view* text, size_t large)
    : brackets_(text->front() == '{' ? "{}" : "[]"), large_(large) {
  splice_runs(0, 0, cut(text));
}

// A child is first read only as far as a small one could go, so that nested trees are read once.
Tree::Runs Tree::cut(std::string_view* text) const {
  Runs runs;
  const char *at = text->data() + 1, *end = text->data() + text->size();
  for (; *at != brackets_[1]; at += *at == ',' ? 1 : 0) {
    const char* begin = at;
    if (is_object()) at = skip_value(at, end) + 1;
    const char* limit = opens(*at) && std::cmp_greater(end - at, large_) ? at + large_ : end;
    const char* stop = skip_value(at, limit);
    const bool joins = stop != nullptr && !runs.empty() && runs.back()->tree == nullptr &&
                       runs.back()->text.size() + (stop - begin) < large_ / kRunsInLarge;
    if (!joins) runs.push_back(std::make_unique<Run>());
    Run& run = *runs.back();
    run.text.append(1, joins ? ',' : brackets_[0]).append(begin, stop != nullptr ? stop : at);
    ++run.count;
    if (stop == nullptr) {
      std::string_view rest(at, end);
      run.tree = std::make_unique<Tree>(&rest, large_);
      run.text += '0';
      stop = rest.data();
    }
    at = stop;
  }
  for (const auto& run : runs) (run->text += brackets_[1]).shrink_to_fit();
  *text = {at + 1, end};
  return runs;
}

size_t Tree::bytes_of(const Run& run) {
  return run.text.size() - 1 + (run.tree == nullptr ? 0 : run.tree->bytes() - 1);
}

// Puts `fresh` in the place of `count` runs.
void Tree::splice_runs(size_t at, size_t count, Runs fresh) {
  for (const auto& run : std::span(runs_).subspan(at, count)) {
    count_ -= run->count;
    bytes_ -= bytes_of(*run);
    for (TextCursor child(run->text); is_object() && child.next();) forget_name(child.name(), *run);
  }
  for (const auto& run : fresh) {
    count_ += run->count;
    bytes_ += bytes_of(*run);
    for (TextCursor child(run->text); is_object() && child.next();) {
      names_.emplace(hash_of(child.name()), run.get());
    }
  }
  const auto first = runs_.begin() + static_cast<ptrdiff_t>(at);
  runs_.insert(runs_.erase(first, first + static_cast<ptrdiff_t>(count)),
               std::make_move_iterator(fresh.begin()), std::make_move_iterator(fresh.end()));
  if (near_run_ > at) near_run_ = near_first_ = 0;
}

size_t Tree::place_of(const Run& run) const {
  if (near_run_ < runs_.size() && runs_[near_run_].get() == &run) return near_run_;
  const auto is_it = [&run](const auto& each) { return each.get() == &run; };
  return static_cast<size_t>(runs_.rend() - std::find_if(runs_.rbegin(), runs_.rend(), is_it)) - 1;
}

size_t Tree::memory() const {
  constexpr size_t kNameBytes = 40;
  return bytes() + bytes() / 4 + names_.size() * kNameBytes;
}

void Tree::append_to(std::string* out) const {
  out->push_back(brackets_[0]);
  for (const auto& run : runs_) {
    if (run != runs_.front()) out->push_back(',');
    out->append(run->text, 1, run->text.size() - (run->tree == nullptr ? 2 : 3));
    if (run->tree != nullptr) run->tree->append_to(out);
  }
  out->push_back(brackets_[1]);
}

// --- finding ---

// The tree's address is a seed that clients do not know.
uint64_t Tree::hash_of(std::string_view name) const {
  return XXH3_64bits_withSeed(name.data(), name.size(), reinterpret_cast<uintptr_t>(this));
}

Tree::Run* Tree::run_of(std::string_view name) const {
  for (auto [each, end] = names_.equal_range(hash_of(name)); each != end; ++each) {
    if (TextCursor(each->second->text).find(name)) return each->second;
  }
  return nullptr;
}

void Tree::forget_name(std::string_view name, const Run& run) {
  const auto [first, end] = names_.equal_range(hash_of(name));
  names_.erase(std::find_if(first, end, [&run](const auto& each) { return each.second == &run; }));
}

Tree::Position Tree::position_of(size_t index) const {
  HF_ASSERT(index < count_);
  if (index < near_first_ / 2) near_run_ = near_first_ = 0;
  if (index > near_first_ && count_ - index < index - near_first_) {
    near_run_ = runs_.size();
    near_first_ = count_;
  }
  while (index < near_first_) near_first_ -= runs_[--near_run_]->count;
  while (index >= near_first_ + runs_[near_run_]->count) near_first_ += runs_[near_run_++]->count;
  return {near_run_, index - near_first_};
}

// --- changing ---

void Tree::apply(std::span<const Step> place, const Edit& edit) {
  const Step& step = place.front();
  const bool last = place.size() == 1;
  if (last && edit.inserts()) {
    const bool fits = is_object() == (edit.action == Edit::kRestore) && step.index <= count_;
    if (fits) insert(step.index, edit.text);
    return;
  }
  if (step.by_name() != is_object() || (!is_object() && step.index >= count_)) return;
  if (!is_object()) {
    if (last && edit.action == Edit::kRemove) return remove(step.index, edit.count);
    const Position position = position_of(step.index);
    Place in_run(place.begin(), place.end());
    in_run.front().index = position.index;
    return edit_run(*runs_[position.run], in_run, edit);
  }
  near_run_ = near_first_ = 0;
  if (Run* run = run_of(step.name)) {
    if (last && edit.action == Edit::kRemove) forget_name(step.name, *run);
    edit_run(*run, place, edit);
  } else if (last && edit.action == Edit::kPut) {
    insert(count_, ('"' + step.name + "\":").append(edit.text));
  }
}

void Tree::edit_run(Run& run, std::span<const Step> place, const Edit& edit) {
  bytes_ -= bytes_of(run);
  if (run.tree != nullptr && place.size() > 1) {
    run.tree->apply(place.subspan(1), edit);
  } else if (const std::optional<Splice> splice = splice_for(run.text, place, edit)) {
    splice->apply(&run.text);
    run.tree.reset();
  }
  bytes_ += bytes_of(run);
  if (place.size() == 1 && (edit.inserts() || edit.action == Edit::kRemove)) {
    const size_t count = count_children(run.text);
    count_ += count - std::exchange(run.count, count);
  }
  const bool outgrown = run.count > 1 ? run.text.size() > 2 * large_ / kRunsInLarge
                                      : run.text.size() > large_ && run.text.end()[-2] != '"';
  if (run.count > 0 && (!outgrown || run.tree != nullptr)) return;
  std::string_view text = run.text;
  splice_runs(place_of(run), 1, cut(&text));
}

void Tree::insert(size_t index, std::string_view children) {
  Position at{runs_.size(), 0};
  if (index < count_) at = position_of(index);
  if (at.index == 0 && at.run > 0 && runs_[at.run - 1]->text.size() < large_ / kRunsInLarge &&
      runs_[at.run - 1]->tree == nullptr) {
    at = position_of(index - 1);
    ++at.index;
  }
  const std::string wrapped = (brackets_[0] + std::string(children)) + brackets_[1];
  if (at.index == 0 && (at.run == runs_.size() || runs_[at.run]->tree != nullptr)) {
    std::string_view text = wrapped;
    return splice_runs(at.run, 0, cut(&text));
  }
  Run& run = *runs_[at.run];
  for (TextCursor child(wrapped); is_object() && child.next();) {
    names_.emplace(hash_of(child.name()), &run);
  }
  const Step step{at.index};
  edit_run(run, {&step, 1}, {is_object() ? Edit::kRestore : Edit::kInsert, {}, children});
}

void Tree::remove(size_t index, uint64_t count) {
  while (count > 0 && index < count_) {
    const Position at = position_of(index);
    const size_t before = count_;
    size_t whole = 0;  // runs that go entirely
    for (size_t left = count; at.index == 0 && at.run + whole < runs_.size(); ++whole) {
      if (runs_[at.run + whole]->count > left) break;
      left -= runs_[at.run + whole]->count;
    }
    const Step step{at.index};
    if (whole > 0) {
      splice_runs(at.run, whole, {});
    } else {
      edit_run(*runs_[at.run], {&step, 1}, {Edit::kRemove, {}, {}, count});
    }
    count -= before - count_;
  }
}

}  // namespace holdfast::json
