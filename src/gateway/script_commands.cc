// Scripts through a gateway: which texts it remembers (known_scripts.h), and which it sends along.
#include "base/mutant.h"
#include "gateway/gateway.h"
#include "script/declared_keys.h"

namespace holdfast {
namespace {

constexpr size_t kShaDigits = 40;
constexpr CommandPlan to_all(Merge merge) {
  return {.route = CommandRoute::kAll, .merge = merge, .writes = false, .repeatable = true};
}

}  // namespace

// A client may have loaded the script through another gateway, or before this one started.
bool GatewaySession::need_script(std::string_view sha, SlotId slot) {
  KnownScripts& scripts = gateway_.scripts();
  std::shared_ptr<KnownScript> script = scripts.find(sha);
  if (script == nullptr && sha.size() == kShaDigits && gateway_.nodes_are_holdfast() &&
      now_ns_ >= scripts.ask_nodes_from_ns) {
    const std::string* shown = consult(encode_command({"SCRIPT", "SHOW", sha}),
                                       {.of_gateway = true, .fails_fast = true}, slot);
    if (shown == nullptr) return false;
    ReplyElement text;
    if (ReplyCursor(*shown).next(&text) && text.kind == '$') scripts.add(text.text);
    if (shown->starts_with("-ERR") || shown->starts_with("-NOPERM")) {
      scripts.ask_nodes_from_ns = now_ns_ + kNsPerSecond;
    }
    if (text.kind != '$') {
      const OtherGateways::Answers* texts = ask_gateways({"script-show", sha});
      if (texts == nullptr) return false;
      for (const std::string& each : *texts) {
        if (!each.empty()) scripts.add(each);
      }
    }
    script = scripts.find(sha);
  }
  if (script != nullptr) use_script(std::move(script));
  return true;
}

void GatewaySession::use_script(std::shared_ptr<KnownScript> script) {
  script->named = true;
  named_scripts_.insert(script->serial);
  if (!mutant(Mutant::kLoseScript)) needed_scripts_.push_back(std::move(script));
}

// False: the command runs again. *roams is set if the script may use undeclared keys of other
// slots.
bool GatewaySession::note_script(const Command& command, CommandArgs args, int slot, bool* roams) {
  const std::string_view name = command.spec.name;
  std::shared_ptr<KnownScript> script;
  if (name == "eval" || name == "eval_ro") script = gateway_.scripts().add(args[1]);
  if (name.starts_with("evalsha")) {
    if (!need_script(args[1], slot < 0 ? gateway_.any_slot() : static_cast<SlotId>(slot)))
      return false;
    if (!needed_scripts_.empty()) script = needed_scripts_.back();
  }
  if (!gateway_.topology().spans_shards() || gateway_.options().gateway_declared_keys ||
      mutant(Mutant::kOvertakeScript)) {
    return true;
  }
  if (script != nullptr && !script->declares_keys.has_value()) {
    script->declares_keys = uses_only_declared_keys(script->text, gateway_.commands());
  }
  if (script == nullptr || !*script->declares_keys) *roams = true;
  return true;
}

namespace here {

// The other gateways are told at once, because a pool may use the hash there after a failover.
void script_load(GatewaySession& session, CommandArgs args) {
  const std::string* loaded = session.consult_all(session.raw(), to_all(Merge::kFirst));
  if (loaded == nullptr) return;
  if (!loaded->starts_with('-')) {
    session.use_script(session.gateway().scripts().add(args[2]));
    if (session.ask_gateways({"script-load", args[2]}) == nullptr) return;
  }
  session.answer_as_told(*loaded);
}

void script_exists(GatewaySession& session, CommandArgs args) {
  for (const std::string_view sha : args.subspan(2)) {
    if (!session.need_script(sha, session.gateway().any_slot())) return;
  }
  session.forward_to_all(session.raw(), to_all(Merge::kAllTrue), false);
}

void script_show(GatewaySession& session, CommandArgs args) {
  if (!session.need_script(args[2], session.gateway().any_slot())) return;
  session.forward_to_all(session.raw(), to_all(Merge::kAnyOk), false);
}

// The nodes go first, because they know whether the user may do this.
void script_flush(GatewaySession& session, CommandArgs) {
  const std::string* flushed = session.consult_all(session.raw(), to_all(Merge::kOk));
  if (flushed == nullptr) return;
  if (!flushed->starts_with('-')) {
    session.gateway().scripts().clear();
    if (session.ask_gateways({"script-flush"}) == nullptr) return;
  }
  session.answer_as_told(*flushed);
}

}  // namespace here
}  // namespace holdfast
