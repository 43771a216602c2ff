// Where clients reach a process: resp.bind at resp.port, and resp.unix_socket.
#pragma once

#include "base/net/listening.h"
#include "options/options.h"

namespace holdfast {

// All of them, or why one that must be there is not.
Result<Listening> listen_for_clients(Net& net, const Options& options,
                                     const Net::OnAccept& on_accept);
// Where other nodes reach this one. It has no host if they do not.
Address link_address(const Options& options);
// Fails if this process could not listen where other nodes are to reach it, if anywhere. To be
// asked before anything is made or loaded.
Status can_listen_for_nodes(Net& net, const Options& options);

// Where this process listens by a host's name, for any of its services. A host that begins with "-"
// is optional.
std::vector<Address> named_listeners(const Options& options);

// The hosts by which other nodes and gateways dial this node, as far as its own options say.
std::vector<std::string> dialled_hosts(const Options& options);

// Refuses options that give one port to two services. The message begins with an option's name.
Status check_ports_differ(const Options& options);

// The options for listening at a further port, which has the hosts and the TLS of resp.port.
Options with_only_port(Options options, uint16_t port);

}  // namespace holdfast
