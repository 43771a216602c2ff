// See tls_net.h.
#include "base/net/tls_net.h"

#include <utility>

#include "base/log.h"

namespace holdfast {

TlsNet::TlsNet(Reactor& reactor, Net& sockets, Disk& disk)
    : shared_(reactor, sockets), disk_(disk) {}

TlsNet::~TlsNet() { shared_.reactor.cancel(timer_); }

// --- certificates ---

CertificateLife TlsNet::certificate() const {
  if (context_ == nullptr) return {};
  CertificateLife life = context_->life();
  if (!last_failure_.empty()) {
    life.problem = "the TLS files are not usable, so the old certificate stays: " + last_failure_;
  } else if (!first_failure_.empty()) {
    life.problem = "the TLS files are not usable: " + first_failure_;
  }
  return life;
}

// Every certificate comes through here. The first one is taken even if other nodes would refuse it,
// because there is no better one to keep.
Status TlsNet::load(const TlsOptions& options, std::shared_ptr<const TlsContext>* context) {
  Result<TlsFiles> files = TlsFiles::read(disk_, options);
  if (!files.ok()) return files.status();
  if (*context != nullptr && files.value() == (*context)->files()) return {};
  auto made = TlsContext::make(options, std::move(files.value()));
  if (!made.ok()) return made.status();
  const TlsContext& next = *made.value();
  const Status for_links = options.links == Demand::kNo ? Status() : check_for_links(next, options);
  if (context_ != nullptr && next.files() != context_->files()) {
    if (!next.life().is_good(shared_.reactor.clock().wall_ms() / 1000)) {
      return Status::invalid("tls.cert_file: the new certificate is not valid now");
    }
    if (!for_links.ok()) return for_links;
  }
  first_failure_ = for_links.message();
  *context = std::move(made.value());
  return {};
}

Status TlsNet::configure(const TlsOptions& options) {
  if (options == options_) return {};
  Status status = check_tls(options);
  std::shared_ptr<const TlsContext> context;
  if (status.ok() && !options.cert_file.empty()) status = load(options, &context);
  if (!status.ok()) return status;
  options_ = options;
  context_ = std::move(context);
  last_failure_.clear();
  look_later(options_.reload_s * 1000);
  return {};
}

void TlsNet::look_later(int64_t ms) {
  shared_.reactor.cancel(std::exchange(timer_, 0));
  if (context_ == nullptr || options_.reload_s == 0) return;
  timer_ = shared_.reactor.run_after(from_ms(ms), [this] {
    timer_ = 0;
    look_at_files();
  });
}

void TlsNet::look_at_files() {
  if (context_ == nullptr) return;
  std::shared_ptr<const TlsContext> context = context_;
  const Status status = load(options_, &context);
  const int64_t now_s = shared_.reactor.clock().wall_ms() / 1000;
  const bool is_new = context != context_;
  if (!first_failure_.empty()) first_failure_ = check_for_links(*context, options_).message();
  if (!status.ok()) {
    if (status.message() != std::exchange(last_failure_, status.message())) {
      log_warning("the certificates stay as they were", {{"why", status.message()}});
    }
    return look_later(kAgainMs);
  }
  last_failure_.clear();
  if (is_new) {
    context_ = std::move(context);
    log_info("new certificates", {{"days_left", context_->life().days_left(now_s)}});
  }
  look_later(options_.reload_s * 1000);
}

// --- connections ---

Result<std::unique_ptr<Listener>> TlsNet::listen(const Address& address,
                                                 const ListenOptions& options, OnAccept on_accept) {
  if (address.is_unix()) return shared_.sockets.listen(address, options, std::move(on_accept));
  return shared_.sockets.listen(address, options,
                                [this, options, on_accept = std::move(on_accept)](auto conn) {
                                  on_accept(accepted(std::move(conn), options));
                                });
}

std::unique_ptr<Conn> TlsNet::accepted(std::unique_ptr<Conn> conn, const ListenOptions& options) {
  if (context_ == nullptr || (options.for_nodes && options_.links == Demand::kNo)) return conn;
  TlsTerms terms;
  terms.context = context_;
  terms.is_node = options.for_nodes;
  if (!options.for_nodes) {
    terms.tls = options.tls_only.empty() ? Demand::kOptional : Demand::kYes;
    terms.certificate = options_.clients;
    terms.plain_refusal = options.tls_only;
  } else {
    terms.tls = options_.links;
  }
  return std::make_unique<TlsConn>(shared_, std::move(conn), std::move(terms));
}

Result<std::unique_ptr<Conn>> TlsNet::connect(const Address& address) {
  return dial(address, options_.links);
}

Result<std::unique_ptr<Conn>> TlsNet::connect_foreign(const Address& address) {
  return dial(address, options_.for_foreign());
}

Result<std::unique_ptr<Conn>> TlsNet::dial(const Address& address, Demand tls) {
  auto conn = shared_.sockets.connect(address);
  if (tls == Demand::kNo || !conn.ok()) return conn;
  HF_ASSERT(context_ != nullptr);
  TlsTerms terms;
  terms.context = context_;
  terms.dialled = true;
  terms.tls = tls;
  terms.check_name = options_.check_names;
  return std::unique_ptr<Conn>(
      std::make_unique<TlsConn>(shared_, std::move(conn.value()), std::move(terms)));
}

}  // namespace holdfast
