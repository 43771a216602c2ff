// See gateway_process.h.
#include "node/gateway_process.h"

#include "base/log.h"
#include "base/text/quoted.h"
#include "node/config/config.h"
#include "options/option_table.h"

namespace holdfast {
namespace {

// Connects to every primary as soon as the map tells of it, and again when a connection broke: a
// balancer that looks at /ready sends the first client only then.
void stay_connected(Gateway& gateway) {
  constexpr Duration kPollInterval = 100ms;
  (void)gateway.why_not_ready();  // which connects to one more
  gateway.run_after(kPollInterval, [&gateway] { stay_connected(gateway); });
}

}  // namespace

GatewayProcess::GatewayProcess(NodeSystem system, Options& options)
    : system_(std::move(system)),
      options_(options),
      agent_(system_, options_, agent_hooks()),
      dashboard_(system_.reactor, options_.cluster_node, dashboard_hooks()) {
  GatewayHooks hooks;
  hooks.change_tls = system_.facts.change_tls;
  hooks.certificate = system_.facts.certificate;
  hooks.memory_used = system_.facts.memory_used;
  hooks.process_usage = system_.facts.process_usage;
  hooks.process = system_.facts.process;
  hooks.on_suspect = [this](ShardId, NodeId node) { agent_.suspect(node); };
  hooks.accept = [this](Identity identity) { accept(identity); };
  gateway_ = std::make_unique<Gateway>(system_.reactor, system_.net, system_.random, options_,
                                       std::move(hooks));
}

ClusterAgent::Hooks GatewayProcess::agent_hooks() {
  ClusterAgent::Hooks hooks;
  hooks.map_changed = [this](const ClusterMap& map) {
    gateway_->context().deployment.tell(agent_.identity(), true);
    gateway_->set_map(map);
  };
  hooks.busy = [this](NodeId node) { gateway_->is_busy(agent_.client_address(node)); };
  return hooks;
}

Dashboard::Hooks GatewayProcess::dashboard_hooks() {
  Dashboard::Hooks hooks;
  hooks.own = [this] {
    Figures figures;
    figures.commands = static_cast<uint64_t>(gateway_->ops_per_second());
    add_gateway(*gateway_, &figures);
    if (system_.facts.memory_used) figures.memory_bytes = system_.facts.memory_used();
    return figures;
  };
  hooks.net = [this] { return agent_.net(); };
  hooks.address = [this] {
    return addresses().empty() ? std::string() : addresses()[0].to_string();
  };
  return hooks;
}

Status GatewayProcess::start() {
  Status status = check_role(options_);
  if (status.ok()) status = gateway_->listen();
  if (status.ok()) status = open_http();
  if (status.ok()) status = open_nbd();
  if (status.ok() && !options_.cluster_coordinators.empty()) status = join();
  if (!status.ok()) return status;
  stay_connected(*gateway_);
  log_listening(addresses(), options_.resp_protected_mode, options_.resp_password.empty());
  return {};
}

Status GatewayProcess::open_http() {
  auto opened = holdfast::open_http(
      system_, gateway_->front(),
      {.why_not_ready = [this] { return gateway_->why_not_ready(); },
       .add_metrics = [this](MetricSheet& sheet) { gateway_->add_metrics(sheet); }});
  if (opened.ok()) http_ = std::move(opened.value());
  if (http_ == nullptr) return opened.status();
  dashboard_.open(*http_);
  return opened.status();
}

Status GatewayProcess::open_nbd() {
  auto opened = holdfast::open_nbd(system_, options_, cluster_volumes(*gateway_));
  if (opened.ok()) nbd_ = std::move(opened.value());
  return opened.status();
}

Status GatewayProcess::join() {
  const auto adopt = [this](const SharedState& state, bool catching_up) {
    gateway_->adopt(state, catching_up);
  };
  SharedKeeper::Hooks hooks{[this] { return agent_.net(); }, adopt, system_.nonce};
  hooks.keys_changed = [this] { gateway_->front().access().set_keys(shared_->drawn_keys()); };
  shared_ = std::make_unique<SharedKeeper>(system_.reactor, system_.disk, "", std::move(hooks));
  shared_->draw_key(options_);
  agent_.on_connected = [this](NodeId node) { shared_->connected(node); };
  agent_.on_notice = [this](const Message& message) {
    const auto* figures = std::get_if<Figures>(&message.body);
    const auto* shared = std::get_if<SharedIs>(&message.body);
    if (figures != nullptr) dashboard_.receive(message.from.node, *figures);
    if (shared != nullptr) shared_->receive(message.from.node, *shared);
    return figures != nullptr || shared != nullptr;
  };
  agent_.set_identity(options_.accepted_identity);
  look_for_strangers();
  return agent_.start(0, addresses().empty() ? std::string() : addresses()[0].to_string());
}

void GatewayProcess::look_for_strangers() {
  constexpr Duration kLookInterval = 500ms;
  gateway_->run_after(kLookInterval, [this] {
    for (const NodeId node : agent_.net()->nodes()) {
      const PeerLink& link = *agent_.net()->link(node);
      if (link.stranger() != 0)
        gateway_->context().deployment.refuse(link.address().to_string(), link.stranger());
    }
    look_for_strangers();
  });
}

// Clients, users, settings and scripts all belong to the old deployment, so the gateway starts
// anew. The reply leaves first.
void GatewayProcess::accept(Identity identity) {
  gateway_->run_after(kDrainPollTime, [this, identity] {
    log_warning("starting anew for another deployment", {{"identity", hex16(identity)}});
    for (const auto& [name, value] : gateway_->front().access().shared().settings) {
      if (const OptionSpec* option = find_option(name))
        (void)option->set(options_, option->get(configured_));
    }
    options_.accepted_identity = identity;
    system_.ended(ExitCode::kAgain, "another deployment was accepted");
  });
}

void GatewayProcess::stop() {
  if (stopping_) return;
  stopping_ = true;
  log_info("stopping");
  gateway_->stop_serving();
  drain(system_.reactor.clock().mono() + kDrainTime);
}

void GatewayProcess::drain(MonoTime deadline) {
  if (gateway_->drained() || system_.reactor.clock().mono() >= deadline) {
    log_info("stopped");
    system_.ended(ExitCode::kOk, "stopped");
    return;
  }
  system_.reactor.run_after(kDrainPollTime, [this, deadline] { drain(deadline); });
}

}  // namespace holdfast
