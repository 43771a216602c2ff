// Handlers of CLIENT's subcommands for client-side caching; their rows are in client.cc.
#pragma once

namespace holdfast {

class Caller;

void client_tracking(Caller& c);
void client_tracking_info(Caller& c);
void client_caching(Caller& c);
void client_getredir(Caller& c);

}  // namespace holdfast
