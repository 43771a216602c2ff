// Help for somebody who starts a server by hand: the defaults of a start without a configuration
// file, the greeting, and what to try when the start fails.
#pragma once

#include <span>
#include <string>

#include "base/net/net.h"
#include "node/config/config.h"

namespace holdfast {

// Adapts the defaults of a server without a configuration file to this machine: the dashboard
// moves to the next free port, and resp.max_clients shrinks to `most_clients`. Options that
// somebody has set stay as they are.
void adapt_defaults(Config* config, uint64_t most_clients);

// A few lines that say where the server is and how to connect to it.
std::string greeting(const Options& options, std::span<const Address> addresses);

// Returns the error of a failed start, followed by what to try, if anything is known to help.
std::string with_advice(const std::string& error, const Options& options);

// The address at which this machine reaches a port that is bound to `hosts` (as in resp.bind).
// REQUIRES: `hosts` is not empty.
Address local_address_of(const std::vector<std::string>& hosts, uint16_t port);

}  // namespace holdfast
