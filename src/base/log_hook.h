// A hook that sees every event that is logged, whatever the level: the timeline of a simulation.
#pragma once

#include <functional>
#include <initializer_list>
#include <string_view>

#include "base/log.h"

namespace holdfast {

// Called before the line is written, on the thread that logs. Must not log.
using LogHook = void (*)(LogLevel level, std::string_view message,
                         std::initializer_list<LogField> fields);
// Null: none.
void set_log_hook(LogHook hook);

// Adds the field "process" to every line, for processes that share a log. REQUIRES: no other thread
// runs yet.
void set_log_process(std::string_view name);
// A line for which `is_detail` returns true is logged at the level debug. It is called on any
// thread. REQUIRES: no other thread runs yet.
void set_log_details(std::function<bool(LogLevel, std::string_view message)> is_detail);

}  // namespace holdfast
