// Handlers of CLIENT's subcommands for client-side caching; their rows are in client.cc.
#pragma once

namespace holdfast {

class Call;

void client_tracking(Call& c);
void client_tracking_info(Call& c);
void client_caching(Call& c);
void client_getredir(Call& c);

}  // namespace holdfast
