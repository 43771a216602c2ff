// The option table: one row an option, in the order of conf/reference.yaml. Sections stay together.
//
// A row's name, bounds and text are what files, CONFIG and the reference show; nothing else in the
// project repeats them.
#include "options/option_table.h"

#include "base/text/plain_text.h"
#include "options/option_forms.h"

namespace holdfast {

namespace {

using namespace kinds;  // the table reads as prose

// And the words of Redis's appendfsync.
const WordSet<Durability> kDurabilityWords{"always, interval, none",
                                           {{"always", Durability::kAlways},
                                            {"interval", Durability::kInterval},
                                            {"none", Durability::kNone},
                                            {"everysec", Durability::kInterval},
                                            {"no", Durability::kNone}}};
const WordSet<EngineType> kEngineWords{
    "disk, mem, rocks",
    {{"disk", EngineType::kDisk}, {"mem", EngineType::kMem}, {"rocks", EngineType::kRocks}}};
const WordSet<Mode> kModeWords{"standalone, storage, coordinator, gateway",
                               {{"standalone", Mode::kStandalone},
                                {"storage", Mode::kStorage},
                                {"coordinator", Mode::kCoordinator},
                                {"gateway", Mode::kGateway}}};
const WordSet<Founding> kFoundingWords{
    "once, auto, manual",
    {{"once", Founding::kOnce}, {"auto", Founding::kAuto}, {"manual", Founding::kManual}}};
const WordSet<bool> kReadsWords{"primary, nearest", {{"primary", false}, {"nearest", true}}};
const WordSet<Replication> kReplicationWords{
    "none, raft", {{"none", Replication::kNone}, {"raft", Replication::kRaft}}};
const WordSet<EvictionPolicy> kEvictionWords{
    "noeviction, allkeys-lru, allkeys-lrm, allkeys-lfu, allkeys-random, volatile-lru, "
    "volatile-lrm, volatile-lfu, volatile-random, volatile-ttl",
    {{"noeviction", EvictionPolicy::kNone},
     {"allkeys-lru", EvictionPolicy::kAllKeysLru},
     {"allkeys-lrm", EvictionPolicy::kAllKeysLrm},
     {"allkeys-lfu", EvictionPolicy::kAllKeysLfu},
     {"allkeys-random", EvictionPolicy::kAllKeysRandom},
     {"volatile-lru", EvictionPolicy::kVolatileLru},
     {"volatile-lrm", EvictionPolicy::kVolatileLrm},
     {"volatile-lfu", EvictionPolicy::kVolatileLfu},
     {"volatile-random", EvictionPolicy::kVolatileRandom},
     {"volatile-ttl", EvictionPolicy::kVolatileTtl}}};
// Redis's verbose and notice are taken as the level of ours that shows at least as much.
const WordSet<LogLevel> kLogLevelWords{"debug, info, warning, error, off",
                                       {{"debug", LogLevel::kDebug},
                                        {"info", LogLevel::kInfo},
                                        {"warning", LogLevel::kWarning},
                                        {"error", LogLevel::kError},
                                        {"off", LogLevel::kOff},
                                        {"verbose", LogLevel::kDebug},
                                        {"notice", LogLevel::kInfo},
                                        {"warn", LogLevel::kWarning},
                                        {"nothing", LogLevel::kOff}}};
const WordSet<Demand> kDemandWords{"no, yes, optional",
                                   {{"no", Demand::kNo},
                                    {"yes", Demand::kYes},
                                    {"optional", Demand::kOptional},
                                    {"required", Demand::kYes}}};
const WordSet<std::optional<Demand>> kForeignWords{"auto, no, yes, optional",
                                                   {{"auto", std::nullopt},
                                                    {"no", Demand::kNo},
                                                    {"yes", Demand::kYes},
                                                    {"optional", Demand::kOptional},
                                                    {"required", Demand::kYes}}};
const WordSet<ConsoleAccess> kConsoleWords{"no, local, remote",
                                           {{"no", ConsoleAccess::kNo},
                                            {"local", ConsoleAccess::kLocal},
                                            {"remote", ConsoleAccess::kRemote}}};
const WordSet<bool> kChannelWords{"allchannels, resetchannels",
                                  {{"resetchannels", false}, {"allchannels", true}}};
const WordSet<bool> kLogFormatWords{"text, json", {{"text", false}, {"json", true}}};

std::string redis_log_level(const Options& o) {
  if (o.log.level == LogLevel::kDebug) return "debug";
  return o.log.level == LogLevel::kInfo ? "notice" : "warning";  // Redis has nothing quieter
}

std::string redis_durability(const Options& o) {
  if (o.durability == Durability::kAlways) return "always";
  return o.durability == Durability::kInterval ? "everysec" : "no";
}

// Redis has no port then.
std::string redis_port(const Options& o) {
  return o.resp_plain ? std::to_string(o.resp_port) : "0";
}
// Redis knows only whether.
std::string redis_links(const Options& o) { return o.tls.links == Demand::kNo ? "no" : "yes"; }
std::string redis_replication(const Options& o) {
  return o.tls.for_foreign() == Demand::kNo ? "no" : "yes";
}
std::string redis_output_limits(const Options& o) { return output_limits_text(o, "slave"); }

constexpr bool kRuntime = true;
constexpr bool kAtStart = false;

// What one command changes is one log entry, whose length has 32 bits: its arguments, or the one
// value that it copies, must fit in.
constexpr int64_t kMaxBulkBytes = int64_t{1} << 30;
constexpr int64_t kMaxQueryBytes = int64_t{3} << 30;
constexpr size_t kMaxSocketPath = 107;  // sun_path

using O = Options;
using C = CollectionLimits;
auto tls(auto field) { return within(&O::tls, field); }
auto balance(auto field) { return within(&O::balance, field); }
auto limit(auto field) { return within(&O::collections, field); }

// Made before main(): nothing that is itself made then may ask for an option.
const OptionSpec kTable[] = {
    {choice(&O::mode, kModeWords), "mode", "", "", kAtStart,
     "The role of this process. standalone: a complete server, alone or in a group. The other "
     "roles make up a cluster. storage: holds data. coordinator: decides which node serves which "
     "data. gateway: lets clients without cluster support use the whole cluster."},

    {hosts(&O::resp_bind), "resp.bind", "bind", "", kRuntime,
     "Addresses on which to listen for clients. With an empty list, the server listens only on "
     "resp.unix_socket."},
    {port(&O::resp_port), "resp.port", "port", "", kRuntime,
     "TCP port for clients. 0: any free port, which the server prints in its ready line.", "",
     redis_port},
    {yes_no(&O::resp_plain), "resp.plain", "", "", kAtStart,
     "Whether clients may connect over TCP without TLS. no: TLS is required, and if tls.port is "
     "set, it is the only port for clients."},
    {file_path(&O::resp_unix_socket, 0, kMaxSocketPath), "resp.unix_socket", "unixsocket", "",
     kAtStart, "Path of a Unix socket on which to listen as well. Empty: none."},
    {socket_mode(&O::resp_unix_socket_mode), "resp.unix_socket_mode", "unixsocketperm", "",
     kAtStart, "File permissions of the Unix socket."},
    {integer(&O::resp_backlog, 1, 65535), "resp.backlog", "tcp-backlog", "connections", kAtStart,
     "How many new connections the kernel queues until the server accepts them. The kernel's own "
     "limit (net.core.somaxconn) also applies."},
    {integer(&O::resp_max_clients, 1, 4294967295), "resp.max_clients", "maxclients", "clients",
     kRuntime,
     "The most clients that may be connected at once; further ones are refused. At startup, the "
     "limit on open files must be high enough for this many."},
    {integer(&O::resp_idle_timeout_s, 0, kMaxInt), "resp.idle_timeout_s", "timeout", "s", kRuntime,
     "A client that sends nothing for this long is disconnected, unless it is waiting in a "
     "blocking command. 0: never."},
    {integer(&O::resp_keepalive_s, 0, kMaxInt), "resp.keepalive_s", "tcp-keepalive", "s", kRuntime,
     "Interval between TCP keepalive probes, which detect dead clients. 0: off. A change applies "
     "to new connections."},
    {yes_no(&O::resp_protected_mode), "resp.protected_mode", "protected-mode", "", kRuntime,
     "While there is no password, accept only clients on the same host. Turn this off only if none "
     "but trusted clients can reach the port."},
    {secret(&O::resp_password), "resp.password", "requirepass", "", kRuntime,
     "Password of the default user. Clients must send it with AUTH or HELLO before any other "
     "command. Empty: no password. Make the configuration file readable only by its owner."},
    {secret(&O::resp_previous_password), "resp.previous_password", "", "", kRuntime,
     "A second password of the user default, for changing it one node at a time. A gateway tries "
     "it at nodes that refuse gateway.password. Empty: none."},
    {file_path(&O::resp_acl_file), "resp.acl_file", "aclfile", "", kAtStart,
     "File that lists the users and their permissions. It is read at startup and by ACL LOAD, and "
     "written by ACL SAVE and CONFIG REWRITE. resp.password holds unless the file gives the user "
     "default a password. Empty: CONFIG REWRITE saves the users in the configuration file."},
    {yes_no(&O::resp_shared_users), "resp.shared_users", "", "", kAtStart,
     "Whether users that were changed through a gateway win over this process's own. Start one "
     "gateway, or node with a gateway, with no to get back in after a mistake in the users."},
    {integer(&O::resp_acl_log_max_len, 0, 1000000), "resp.acl_log_max_len", "acllog-max-len",
     "entries", kRuntime, "How many denied requests ACL LOG keeps. The oldest are dropped first."},
    {choice(&O::resp_acl_all_channels, kChannelWords), "resp.acl_pubsub_default",
     "acl-pubsub-default", "", kRuntime,
     "Which Pub/Sub channels a new user may use until a rule says otherwise. resetchannels: none. "
     "allchannels: all."},
    {byte_size(&O::resp_max_bulk_bytes, 1 << 20, kMaxBulkBytes), "resp.max_bulk_bytes",
     "proto-max-bulk-len", "bytes", kRuntime,
     "Maximum size of one argument of a command, and therefore of a string value."},
    {byte_size(&O::resp_query_buffer_bytes, 1 << 20, kMaxQueryBytes), "resp.query_buffer_bytes",
     "client-query-buffer-limit", "bytes", kRuntime,
     "A client is disconnected when its unprocessed input exceeds this size."},
    {output_limits(), "resp.output_limits", "client-output-buffer-limit", "bytes, bytes, s",
     kRuntime,
     "Limits on the unsent replies of one client. The client is disconnected as soon as they "
     "exceed HARD, or when they have exceeded SOFT for SECONDS. 0: no limit. A class that is left "
     "out keeps its default.",
     "", redis_output_limits},

    {port(tls(&TlsOptions::port)), "tls.port", "tls-port", "", kRuntime,
     "A second TCP port for clients, which accepts only TLS. 0: none. Once a certificate is set, "
     "resp.port accepts TLS as well as plain text."},
    {file_path(tls(&TlsOptions::cert_file)), "tls.cert_file", "tls-cert-file", "", kRuntime,
     "This server's certificate in PEM format, followed by any intermediate certificates. Empty: "
     "TLS is off."},
    {file_path(tls(&TlsOptions::key_file)), "tls.key_file", "tls-key-file", "", kRuntime,
     "The certificate's private key in PEM format, without a passphrase. Empty: the key is in "
     "tls.cert_file. Make the file readable only by its owner."},
    {file_path(tls(&TlsOptions::ca_file)), "tls.ca_file", "tls-ca-cert-file", "", kRuntime,
     "Certificates of the authorities (CAs) that are trusted to sign the certificates of clients "
     "and other nodes."},
    {choice(tls(&TlsOptions::clients), kDemandWords), "tls.clients", "tls-auth-clients", "",
     kRuntime,
     "Whether TLS clients must present a certificate signed by an authority in tls.ca_file. "
     "optional: they need not, but a certificate that is presented must be valid."},
    {choice(tls(&TlsOptions::links), kDemandWords), "tls.links", "tls-cluster", "", kAtStart,
     "Whether nodes, coordinators and gateways use TLS with each other; each side then presents "
     "its certificate. optional: use TLS with those that support it. To convert a running cluster, "
     "restart the nodes one at a time with optional, and then again with yes.",
     "", redis_links},
    {choice(tls(&TlsOptions::replication), kForeignWords), "tls.replication", "tls-replication", "",
     kRuntime,
     "Whether this server uses TLS with the source of REPLICAOF and the target of MIGRATE. auto: "
     "as tls.links says. optional: use TLS with those that support it.",
     "", redis_replication},
    {yes_no(tls(&TlsOptions::check_names)), "tls.check_names", "", "", kRuntime,
     "Whether the certificate of a node or server to which this one connects must contain the host "
     "name or IP address that was used. no: any certificate from tls.ca_file's authorities will "
     "do."},
    {protocols(tls(&TlsOptions::protocols)), "tls.protocols", "tls-protocols", "", kRuntime,
     "The TLS versions to accept."},
    {any_text(tls(&TlsOptions::ciphers)), "tls.ciphers", "tls-ciphers", "", kRuntime,
     "Ciphers for TLS 1.2, in OpenSSL's notation. Empty: OpenSSL's defaults."},
    {any_text(tls(&TlsOptions::ciphersuites)), "tls.ciphersuites", "tls-ciphersuites", "", kRuntime,
     "Cipher suites for TLS 1.3, in OpenSSL's notation. Empty: OpenSSL's defaults."},
    {integer(tls(&TlsOptions::reload_s), 0, kMaxInt), "tls.reload_s", "tls-auto-reload-interval",
     "s", kRuntime,
     "How often to check the certificate, key and CA files, and reload them if they have changed. "
     "0: only on SIGHUP."},

    {file_path(&O::data_dir, 1), "data.dir", "dir", "", kAtStart,
     "Data directory, which is created if it does not exist. A relative path starts at the "
     "server's working directory. Only one process may use it at a time."},
    {integer(&O::data_set_aside_s, 0, kMaxInt), "data.set_aside_s", "", "s", kRuntime,
     "How long data stays in data.dir/set-aside after a full copy has replaced it, or its shard "
     "was given up. 0: such data is deleted at once."},

    {choice(&O::engine_type, kEngineWords), "engine.type", "", "", kAtStart,
     "Where the data is stored. disk: on disk, in Holdfast's own engine. rocks: on disk, in "
     "RocksDB. mem: only in memory, so it is lost when the process ends; this requires durability: "
     "none."},
    {byte_size(&O::engine_wal_bytes, 1 << 20), "engine.wal_bytes", "", "bytes", kAtStart,
     "Size of the write-ahead log, a ring that is reused (engine.type disk). The size is fixed "
     "when the store is created; later changes have no effect. A single server allocates the space "
     "gradually, other nodes all at once. It should be several times checkpoint.log_bytes."},
    {yes_no(&O::engine_accept_uncertain_tail), "engine.accept_uncertain_tail", "", "", kAtStart,
     "Start even though the end of the write-ahead log is damaged, and discard that end, which may "
     "contain acknowledged writes. Set this for one start only, after the server has refused to "
     "start for that reason."},
    {yes_no(&O::engine_upgrade_format), "engine.upgrade_format", "", "", kAtStart,
     "Has no effect: the server migrates the store of an older release by itself."},
    {integer(&O::engine_scrub_mb_per_second, 1, 1000), "engine.scrub_mb_per_second", "", "MiB/s",
     kRuntime,
     "How fast ENGINE SCRUB START reads the stored data to check it (engine.type disk). A change "
     "does not affect a scrub that is already running."},

    {choice(&O::durability, kDurabilityWords), "durability", "appendfsync", "", kAtStart,
     "When a write is acknowledged. always: after it has been flushed to disk. interval: before; "
     "data is flushed about once a second, so a crash of the machine can lose the last second. "
     "none: before; the operating system decides when to flush. An appendfsync line in a "
     "redis.conf does not change this option.",
     "", redis_durability},

    {byte_size(&O::checkpoint_log_bytes, 1024), "checkpoint.log_bytes", "", "bytes", kAtStart,
     "A checkpoint, which saves changed data so that it need not be replayed from the write-ahead "
     "log, starts after this much has been logged. A smaller value means faster recovery but more "
     "disk writes."},

    {memory_size(&O::memory_limit), "memory.limit", "maxmemory", "bytes", kRuntime,
     "Memory for data. A percentage is a share of the container's memory limit, or of the "
     "machine's memory if there is none. Above the limit, values that have not been used recently "
     "are kept only on disk and read back when needed (engine.type disk); keys stay in memory. "
     "Commands that may need more memory wait while some can be freed, and fail with OOM when none "
     "can. The memory that INFO reports as mem_not_counted_for_evict comes on top. 0: a default "
     "limit keeps the process within memory.available. It never evicts keys, and refuses commands "
     "only when that memory is used up."},
    {memory_size(&O::memory_available), "memory.available", "", "bytes", kAtStart,
     "The memory that the server may take in all, as a size or a percentage, if it shares its "
     "machine or container with other programs. The default for memory.limit follows from it. 0: "
     "all of the container or machine."},
    {choice(&O::memory_policy, kEvictionWords), "memory.policy", "maxmemory-policy", "", kRuntime,
     "Which keys to delete at memory.limit. noeviction: none; values move to disk instead. The "
     "other policies are for caches. allkeys-* may delete any key, volatile-* only keys with an "
     "expiry time. lru picks the least recently used, lrm the least recently modified, lfu the "
     "least frequently used, random any, and ttl those that expire soonest."},
    {memory_share(&O::memory_clients), "memory.clients", "maxmemory-clients", "bytes", kRuntime,
     "Memory for the buffers of all clients together; a percentage is a share of memory.limit. "
     "Above it, the clients that take the most are disconnected. 0: they share a sixteenth of "
     "memory.limit or of the default limit, at least 8 MiB, and only clients that have stopped "
     "reading are disconnected."},
    {yes_no(&O::memory_compaction), "memory.compaction", "activedefrag", "", kRuntime,
     "Move keys and values together in the background, so that the memory between them goes back "
     "to the system."},
    {integer(&O::lfu_log_factor, 0, kMaxInt), "memory.lfu_log_factor", "lfu-log-factor", "",
     kRuntime,
     "Under the lfu policies, each key has a usage counter from 0 to 255, which rises more slowly "
     "the higher it is. A larger factor slows it further: at 10, it takes a million uses to reach "
     "255."},
    {integer(&O::lfu_decay_minutes, 0, kMaxInt), "memory.lfu_decay_minutes", "lfu-decay-time",
     "min", kRuntime,
     "The usage counter of an unused key drops by one each time this many minutes have passed. 0: "
     "never."},

    {integer_or_auto(&O::network_threads, 0, 16), "threads.network", "", "threads", kRuntime,
     "Threads that read, write and encrypt for clients, so that the thread with the data only "
     "runs commands. auto: none below three processors, otherwise as many as are busy, and at "
     "most one for each further processor. A change applies to new connections."},

    {integer(&O::machine_processes, 1, 64), "machine.processes", "", "processes", kAtStart,
     "Above 1, a single server spreads its keys over this many processes behind resp.port, and "
     "they share memory.limit. If the option is not set, the server keeps the number that data.dir "
     "was last used with."},

    {integer(&O::poll_us, 0, 1000), "reactor.poll_us", "", "us", kAtStart,
     "How long the server polls for the next request before it sleeps, provided that recent "
     "requests came that quickly. Polling avoids the delay of waking up, and uses only spare "
     "processor time: other processes go first. It is off at 0, and with fewer than two processors "
     "(a container's limit counts)."},

    {integer(&O::expire_budget_us, 50, 100000), "expire.budget_us", "", "us", kRuntime,
     "The longest time spent on removing expired keys before clients are served again."},

    {choice(&O::replication, kReplicationWords), "cluster.replication", "", "", kRuntime,
     "raft: this server is a member of a group, in which each member holds a copy of the data. The "
     "members elect a primary, and a write is acknowledged once a majority has it on disk. none: "
     "this server holds the only copy."},
    {integer(&O::cluster_id, 1, kMaxBytes), "cluster.id", "", "", kRuntime,
     "A number that identifies the cluster or group. Nodes with a different number are refused."},
    {integer(&O::cluster_node, 0, 4294967295), "cluster.node", "", "", kRuntime,
     "This node's number, from 1, which must be unique in its group or cluster. 0: not set."},
    {members(&O::cluster_members), "cluster.members", "", "", kRuntime,
     "All members of the group, including this one. Each entry gives the node's number, the "
     "address at which other nodes reach it, and its port for clients."},
    {members(&O::cluster_coordinators), "cluster.coordinators", "", "", kAtStart,
     "All coordinators of the cluster. Each entry gives the node's number, the address at which "
     "other nodes reach it, and its port for clients. Use the same list on all nodes."},
    {endpoint(&O::cluster_listen), "cluster.listen", "", "", kAtStart,
     "The HOST:PORT on which a storage node listens for other nodes. They connect to this address "
     "unless cluster.announce_links is set."},
    {endpoint(&O::cluster_announce), "cluster.announce", "", "", kAtStart,
     "The HOST:PORT at which clients reach a storage node, as reported by MOVED and CLUSTER SLOTS. "
     "Empty: the first address of resp.bind, with resp.port."},
    {endpoint(&O::cluster_announce_links), "cluster.announce_links", "", "", kAtStart,
     "The HOST:PORT at which other nodes reach a storage node, if it differs from cluster.listen, "
     "as it may behind a proxy or in a container."},
    {byte_size(&O::cluster_move_rate, 0), "cluster.move_rate", "", "bytes", kRuntime,
     "How many bytes per second a shard's primary sends when keys move to another shard while it "
     "is serving clients, which have priority. Without clients the limit does not apply. 0: no "
     "limit."},
    {any_text(&O::cluster_zone), "cluster.zone", "", "", kAtStart,
     "A name shared by nodes that may fail together, such as a rack or a building. A cluster "
     "spreads the copies of a shard over as many zones as possible. Empty: the node is a zone of "
     "its own."},
    {integer(&O::cluster_priority, 0, kMaxInt), "cluster.priority", "replica-priority", "",
     kRuntime,
     "In a group or cluster, the copy with the lowest number becomes the primary as soon as it "
     "has caught up. 0: this node leads only while no other can. Redis Sentinel reads the same "
     "setting.",
     "slave-priority"},
    {integer(&O::cluster_shards, 1, 1024), "cluster.shards", "", "", kAtStart,
     "Into how many shards (parts, each with its own primary) the keys are divided. Only "
     "coordinators use this, when they create a cluster."},
    {integer(&O::cluster_replicas, 1, 9), "cluster.replicas", "", "", kAtStart,
     "How many copies each shard has, each on a different node. A write is acknowledged once more "
     "than half of them have it. Set this on the coordinators, before they create the cluster."},
    {integer(&O::cluster_first_nodes, 0, 4096), "cluster.first_nodes", "", "", kAtStart,
     "How many storage nodes to wait for before shards are placed on them. 0: as many as "
     "cluster.replicas. Coordinators use this when they create a cluster. In a group: how many of "
     "cluster.members start it, lowest numbers first (0: all). The others join when they start "
     "with an empty data.dir."},
    {choice(&O::cluster_founding, kFoundingWords), "cluster.founding", "", "", kAtStart,
     "What happens when all the first nodes of a group or cluster start with an empty data.dir. "
     "once: they begin a new one if all have cluster.label_copy and none has that file yet; "
     "otherwise they wait for 'holdfast found'. auto: they also begin without cluster.label_copy, "
     "which suits data that may be thrown away. manual: they always wait."},
    {any_text(&O::cluster_label_copy), "cluster.label_copy", "", "", kAtStart,
     "A file in which this node remembers its group or cluster. Keep it on another disk than "
     "data.dir. Once it exists, the node refuses the disk of another deployment, and does not "
     "begin a new one when its own disk is missing. A relative path starts at the configuration "
     "file's directory. Empty: there is none. It needs machine.processes 1."},
    {integer(&O::cluster_failure_timeout_ms, 250, 60000), "cluster.failure_timeout_ms", "", "ms",
     kAtStart,
     "A primary that has been silent for this long is replaced. Use the same value on all nodes, "
     "including gateways. Coordinators notice at once when a process has ended. A group without "
     "coordinators does not: it elects a new primary after one to two times this timeout."},
    {integer(&O::cluster_busy_timeout_ms, 0, 3600000), "cluster.busy_timeout_ms", "", "ms",
     kAtStart,
     "A node that is running one long command or script cannot answer, but reports to the other "
     "nodes that it is busy, so that they do not replace it. After this time a script is ended and "
     "undone. With any other command the node stops reporting, and counts as silent. 0: it never "
     "reports, and ends no script."},
    {yes_no(&O::cluster_lease_reads), "cluster.lease_reads", "", "", kAtStart,
     "no: a primary confirms each batch of reads with the other copies, which takes one round "
     "trip. yes: it answers on its own while it holds a lease, which is their promise not to "
     "replace it for the next 200 ms. A read can then be stale if the machine is paused together "
     "with its clock, as a virtual machine can be."},
    {secret(&O::cluster_secret), "cluster.secret", "", "", kRuntime,
     "A secret that all nodes share, and with which they authenticate each other. Use at least 32 "
     "random bytes, written as text. A node that has a password and listens for nodes beyond "
     "loopback needs it, or tls.links. Make the configuration file readable only by its owner."},
    {yes_no(&O::cluster_require_secret), "cluster.require_secret", "", "", kAtStart,
     "no: nodes without a secret are accepted, and so is anyone else who can reach the port. It is "
     "for adding cluster.secret one node at a time."},
    {secret(&O::cluster_previous_secret), "cluster.previous_secret", "", "", kAtStart,
     "A second secret that other nodes may have, for changing cluster.secret one node at a time. "
     "Empty: none."},

    {any_text(balance(&BalanceOptions::primary_zone)), "balance.primary_zone", "", "", kRuntime,
     "The cluster.zone in which primaries should be. Set it on all storage nodes, or on all "
     "members of a group. It counts before cluster.priority, unless that is 0. Empty: any zone."},
    {byte_size(balance(&BalanceOptions::split_bytes), 0), "balance.split_bytes", "", "bytes",
     kRuntime,
     "While SHARD BALANCE is on, the coordinators add a shard when one holds more than this. 0: "
     "never."},
    {byte_size(balance(&BalanceOptions::merge_bytes), 0), "balance.merge_bytes", "", "bytes",
     kRuntime,
     "While SHARD BALANCE is on, the coordinators merge two shards that together hold less than "
     "this. They keep at least cluster.shards, and one shard for each node. 0: never."},
    {integer(balance(&BalanceOptions::window_s), 1, 3600), "balance.window_s", "", "s", kRuntime,
     "Storage nodes average the load of each slot over this time. The coordinators move slots "
     "for their load once it has been uneven for three times as long."},

    {any_text(&O::source_user), "source.user", "masteruser", "", kRuntime,
     "The user as which this server logs in to a Redis that it replicates (REPLICAOF). Empty: the "
     "default user.",
     "primaryuser"},
    {secret(&O::source_password), "source.password", "masterauth", "", kRuntime,
     "The password of source.user. Empty: the server does not log in. Make the configuration file "
     "readable only by its owner.",
     "primaryauth"},

    {port(&O::gateway_port), "gateway.port", "", "", kAtStart,
     "A second port of a storage node or group member, for clients without cluster support. "
     "Whichever node they connect to, their commands are forwarded to the node that has the keys, "
     "even after a failover. 0: none."},
    {port(&O::gateway_read_port), "gateway.read_port", "", "", kAtStart,
     "A port at which a gateway looks like a Redis replica, and which Sentinels list as one. Its "
     "reads go to the nearest copy, and see every acknowledged write. 0: none."},
    {choice(&O::gateway_reads_nearest, kReadsWords), "gateway.reads", "", "", kRuntime,
     "Where a gateway sends reads. primary: to the primary, unless the client has sent READONLY or "
     "uses gateway.read_port. nearest: to the nearest copy. Either way they see every "
     "acknowledged write."},
    {endpoints(&O::gateway_seeds), "gateway.seeds", "", "", kAtStart,
     "For a gateway without coordinators: the nodes that it asks once a second which node serves "
     "which keys (CLUSTER SLOTS). It also asks the nodes named in their answers. A server that is "
     "not part of a cluster serves all keys."},
    {any_text(&O::gateway_user), "gateway.user", "", "", kAtStart,
     "The user as which a gateway logs in to the nodes. Empty: the default user."},
    {secret(&O::gateway_password), "gateway.password", "", "", kAtStart,
     "The password of gateway.user. Empty: the gateway does not log in. The gateway at "
     "gateway.port uses resp.password instead, unless gateway.user is set. Make the configuration "
     "file readable only by its owner."},
    {integer(&O::gateway_connections, 1, 64), "gateway.connections", "", "connections", kAtStart,
     "Has no effect: a gateway has one link to each node."},
    {integer(&O::gateway_retry_ms, 0, 3600000), "gateway.retry_ms", "", "ms", kRuntime,
     "How long a gateway retries a command that no node has run. While a primary is being "
     "replaced, clients wait up to this long, and then get an error."},
    {yes_no(&O::gateway_split), "gateway.split", "", "", kRuntime,
     "yes: MGET, MSET, DEL and their like are split by slot, which is faster but not atomic, and "
     "suits a cache. no: they are atomic over all shards."},
    {yes_no(&O::gateway_declared_keys), "gateway.declared_keys", "", "", kRuntime,
     "Matters only without gateway.ordered. yes: a script or function keeps its place in a "
     "pipeline only for the keys that it declares, which is faster. no: for all keys."},
    {yes_no(&O::gateway_ordered), "gateway.ordered", "", "", kRuntime,
     "yes: in a cluster, all commands of a pipeline take effect in order, and go in batches that "
     "lock their keys. no: only those on the same key do, which is faster."},
    {yes_no(&O::gateway_standalone), "gateway.standalone", "", "", kRuntime,
     "yes: a cluster's gateway appears as a plain server, so that clients which look for a cluster "
     "stay with it. no: INFO and CLUSTER describe the nodes."},
    {byte_size(&O::gateway_queue_bytes, 64 << 10), "gateway.queue_bytes", "", "bytes", kAtStart,
     "When requests of more than this size wait for one node, the gateway stops reading from the "
     "clients that have more for it. Each may still send one short command."},

    {port(&O::sentinel_port), "sentinel.port", "", "", kAtStart,
     "A port at which a gateway is a Redis Sentinel and nothing else; 26379 is usual. 0: none."},
    {any_text(&O::sentinel_name), "sentinel.name", "", "", kAtStart,
     "The name of the master for clients that use gateways as Sentinels."},
    {endpoint(&O::sentinel_announce), "sentinel.announce", "", "", kAtStart,
     "The HOST:PORT at which such clients reach this gateway. Empty: its port, with the address "
     "that it is bound to, or by which the nodes know it."},
    {yes_no(&O::sentinel_open), "sentinel.open", "", "", kAtStart,
     "yes: a client may ask for the addresses of the gateways without logging in, as many that are "
     "set up for Sentinel do. Everything else still needs a login."},

    {yes_no(&O::transaction_rollback), "transaction.rollback", "transaction-rollback", "", kRuntime,
     "yes: a transaction or script that fails is rolled back. no: its earlier writes remain, as in "
     "Redis, unless the transaction contains ATOMIC. Use the same value on all nodes."},
    {integer(&O::script_busy_ms, 0, kMaxBytes), "script.busy_ms", "busy-reply-threshold", "ms",
     kRuntime,
     "Once a script has run for this long, other clients get the error BUSY, and SCRIPT KILL can "
     "stop the script if it has not written anything. 0: never.",
     "lua-time-limit"},

    {integer(&O::slowlog_slower_than_us, -1, kMaxBytes), "slowlog.slower_than_us",
     "slowlog-log-slower-than", "us", kRuntime,
     "Commands that run for at least this long are recorded in the slow log (SLOWLOG). 0: all "
     "commands. -1: none.",
     "commandlog-execution-slower-than"},
    {integer(&O::slowlog_max_len, 0, 1000000), "slowlog.max_len", "slowlog-max-len", "entries",
     kRuntime, "How many entries the slow log keeps. The oldest are dropped first.",
     "commandlog-slow-execution-max-len"},

    {integer(&O::commandlog_request_bytes, -1, kMaxBytes), "commandlog.request_bytes",
     "commandlog-request-larger-than", "bytes", kRuntime,
     "Requests of at least this size are recorded for COMMANDLOG. 0: all requests. -1: none."},
    {integer(&O::commandlog_max_requests, 0, 1000000), "commandlog.max_requests",
     "commandlog-large-request-max-len", "entries", kRuntime,
     "How many large requests COMMANDLOG keeps. The oldest are dropped first."},
    {integer(&O::commandlog_reply_bytes, -1, kMaxBytes), "commandlog.reply_bytes",
     "commandlog-reply-larger-than", "bytes", kRuntime,
     "Commands whose reply has at least this size are recorded for COMMANDLOG. 0: all commands. "
     "-1: none."},
    {integer(&O::commandlog_max_replies, 0, 1000000), "commandlog.max_replies",
     "commandlog-large-reply-max-len", "entries", kRuntime,
     "How many commands with large replies COMMANDLOG keeps. The oldest are dropped first."},

    {byte_size(&O::hll_sparse_max_bytes, 18, 16384), "hyperloglog.sparse_max_bytes",
     "hll-sparse-max-bytes", "bytes", kRuntime,
     "Up to this size, a HyperLogLog uses the compact sparse encoding. Above it, it uses the dense "
     "encoding (12 KiB), which is faster to add to."},

    {integer(&O::latency_threshold_ms, 0, kMaxBytes), "latency.threshold_ms",
     "latency-monitor-threshold", "ms", kRuntime,
     "Events that take at least this long are recorded for the LATENCY command. 0: off."},

    {event_classes(&O::notify_events), "notify.keyspace_events", "notify-keyspace-events", "",
     kRuntime,
     "Which changes to keys are published to subscribers. Include K, E or both: K publishes on "
     "__keyspace@<db>__:<key>, E on __keyevent@<db>__:<event>. Then add the events. g: DEL, EXPIRE "
     "and other generic commands; $: strings; l: lists; s: sets; h: hashes; z: sorted sets; t: "
     "streams; x: expired keys; e: evicted keys; n: new keys; m: misses; A: all but n and m. "
     "Empty: nothing is published."},

    {yes_no(&O::search_approximate_vectors), "search.approximate_vectors",
     "search-approximate-vectors", "", kAtStart,
     "yes: where a schema says HNSW, the index keeps its vectors in less than a third of the "
     "memory, and KNN is many times faster, but may miss one of the nearest now and then. no: KNN "
     "is always exact. Use the same value on all nodes."},
    {yes_no(&O::search_booleans_as_digits), "search.booleans_as_digits",
     "search-booleans-as-digits", "", kRuntime,
     "yes: RETURN of FT.SEARCH gives a document's booleans as 1 and 0, as Redis does. no: as true "
     "and false. Use the same value on all nodes."},

    {integer(limit(&C::hash_max_listpack_entries), 0, kMaxBytes),
     "collections.hash_max_listpack_entries", "hash-max-listpack-entries", "fields", kRuntime,
     "A hash with at most this many fields is stored in one compact block. Like all options of "
     "this section, a new value applies to a collection when that collection next changes.",
     "hash-max-ziplist-entries"},
    {byte_size(limit(&C::hash_max_listpack_value), 0), "collections.hash_max_listpack_value",
     "hash-max-listpack-value", "bytes", kRuntime,
     "Maximum size of a field or value in a compact hash.", "hash-max-ziplist-value"},
    {integer(limit(&C::list_max_listpack_size), -kMaxInt - 1, kMaxInt),
     "collections.list_max_listpack_size", "list-max-listpack-size", "", kRuntime,
     "Size of each of the compact blocks that make up a list. A positive value is a number of "
     "elements. -1 to -5 stand for 4, 8, 16, 32 and 64 KiB.",
     "list-max-ziplist-size"},
    {integer(limit(&C::set_max_intset_entries), 0, kMaxBytes), "collections.set_max_intset_entries",
     "set-max-intset-entries", "members", kRuntime,
     "A set of at most this many members, all of them integers, is stored as a sorted array."},
    {integer(limit(&C::set_max_listpack_entries), 0, kMaxBytes),
     "collections.set_max_listpack_entries", "set-max-listpack-entries", "members", kRuntime,
     "A set with at most this many members is stored in one compact block."},
    {byte_size(limit(&C::set_max_listpack_value), 0), "collections.set_max_listpack_value",
     "set-max-listpack-value", "bytes", kRuntime, "Maximum size of a member of a compact set."},
    {integer(limit(&C::zset_max_listpack_entries), 0, kMaxBytes),
     "collections.zset_max_listpack_entries", "zset-max-listpack-entries", "members", kRuntime,
     "A sorted set with at most this many members is stored in one compact block.",
     "zset-max-ziplist-entries"},
    {byte_size(limit(&C::zset_max_listpack_value), 0), "collections.zset_max_listpack_value",
     "zset-max-listpack-value", "bytes", kRuntime,
     "Maximum size of a member of a compact sorted set.", "zset-max-ziplist-value"},
    {byte_size(limit(&C::stream_node_max_bytes), 0), "collections.stream_node_max_bytes",
     "stream-node-max-bytes", "bytes", kRuntime,
     "Maximum size of one compact block of a stream. 0: no limit."},
    {integer(limit(&C::stream_node_max_entries), 0, kMaxBytes),
     "collections.stream_node_max_entries", "stream-node-max-entries", "entries", kRuntime,
     "Maximum number of entries in one compact block of a stream. 0: no limit."},

    {fraction(&O::bloom_error_rate), "bloom.error_rate", "bf-error-rate", "", kRuntime,
     "The rate of false positives of a new Bloom filter, unless its command gives one. As in "
     "Redis, more than 0.25 counts as 0.25."},
    {integer(&O::bloom_capacity, 1, 1 << 20), "bloom.capacity", "bf-initial-size", "items",
     kRuntime, "The capacity of a new Bloom filter, unless its command gives one."},
    {integer(&O::bloom_expansion, 0, 32768), "bloom.expansion", "bf-expansion-factor", "", kRuntime,
     "How many times larger each layer of a new Bloom filter is than the one before, unless its "
     "command says so. 0: the filter does not grow."},

    {integer(&O::tracking_table_max_keys, 0, kMaxBytes), "tracking.table_max_keys",
     "tracking-table-max-keys", "keys", kRuntime,
     "How many keys the server tracks for clients that cache what they read (CLIENT TRACKING). "
     "Above this number, it tells clients to drop the keys that have been tracked longest. 0: no "
     "limit."},

    {port(&O::nbd_port), "nbd.port", "", "", kAtStart,
     "TCP port on which a single server or a gateway offers volumes (block devices) to NBD "
     "clients; the usual one is 10809. 0: none. There is no password: anyone who can reach the "
     "port can read and write all volumes."},
    {hosts(&O::nbd_bind), "nbd.bind", "", "", kAtStart, "Addresses on which nbd.port listens."},
    {port(&O::http_port), "http.port", "", "", kAtStart,
     "TCP port for the dashboard, the health checks /live and /ready, and /metrics for Prometheus. "
     "0: none. For a server without a configuration file, the default is resp.port plus 3000, or "
     "the next free port."},
    {hosts(&O::http_bind), "http.bind", "", "", kAtStart, "Addresses on which http.port listens."},
    {secret(&O::http_password), "http.password", "", "", kRuntime,
     "Password for http.port, valid with any user name. /live and /ready never ask for it. Empty: "
     "the port admits only those who could connect to resp.port and log in as the user default. "
     "Make the configuration file readable only by its owner."},
    {choice(&O::http_console, kConsoleWords), "http.console", "", "", kRuntime,
     "Who may log in to the dashboard's keys and console. local: browsers on this machine. remote: "
     "also those elsewhere, as a user that has a password, and only where resp.bind, "
     "resp.protected_mode and resp.plain would admit a client."},
    {hosts(&O::http_hosts), "http.hosts", "", "", kRuntime,
     "Host names under which browsers may use the dashboard's keys and console, with http.console: "
     "remote. IP addresses and localhost need no entry. Other names are refused, because a foreign "
     "site could point its own name at this server."},

    {choice(within(&O::log, &LogOptions::level), kLogLevelWords), "log.level", "loglevel", "",
     kRuntime,
     "The least severe level that is logged. Redis's verbose means debug here, and notice means "
     "info.",
     "", redis_log_level},
    {choice(within(&O::log, &LogOptions::json), kLogFormatWords), "log.format", "", "", kAtStart,
     "Format of log lines: text, or one JSON object per line."},
    {yes_no(within(&O::log, &LogOptions::hides_keys)), "log.hide_keys", "hide-user-data-from-log",
     "", kRuntime, "Whether the log leaves out the names of keys, and all else that it quotes."},
    {file_path(within(&O::log, &LogOptions::file)), "log.file", "logfile", "", kAtStart,
     "Log file. SIGHUP reopens it after rotation. Empty: standard error."},
};

}  // namespace

Status OptionKind::set(Options& options, std::string_view text) const {
  const Status stored = store(options, text);
  return stored.ok() ? stored : Status::invalid(stored.message() + "; allowed: " + allowed);
}

std::span<const OptionSpec> option_table() { return kTable; }

const OptionSpec* find_option(std::string_view name) {
  for (const OptionSpec& option : kTable) {
    if (equals_ignoring_case(option.name, name)) return &option;
    if (!option.redis_name.empty() && equals_ignoring_case(option.redis_name, name)) return &option;
    if (!option.redis_old_name.empty() && equals_ignoring_case(option.redis_old_name, name))
      return &option;
  }
  return nullptr;
}

}  // namespace holdfast
