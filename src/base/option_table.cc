// The option table: one row an option, in the order of conf/reference.yaml. Sections stay together.
//
// A row's name, bounds and text are what files, CONFIG and the reference show; nothing else in the
// project repeats them.
#include "base/option_table.h"

#include "base/option_forms.h"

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
const WordSet<Replication> kReplicationWords{
    "none, raft", {{"none", Replication::kNone}, {"raft", Replication::kRaft}}};
const WordSet<EvictionPolicy> kEvictionWords{
    "noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, "
    "volatile-random, volatile-ttl",
    {{"noeviction", EvictionPolicy::kNone},
     {"allkeys-lru", EvictionPolicy::kAllKeysLru},
     {"allkeys-lfu", EvictionPolicy::kAllKeysLfu},
     {"allkeys-random", EvictionPolicy::kAllKeysRandom},
     {"volatile-lru", EvictionPolicy::kVolatileLru},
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
                                        {"warn", LogLevel::kWarning}}};
const WordSet<Demand> kDemandWords{"no, yes, optional",
                                   {{"no", Demand::kNo},
                                    {"yes", Demand::kYes},
                                    {"optional", Demand::kOptional},
                                    {"required", Demand::kYes}}};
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
auto limit(auto field) { return within(&O::collections, field); }

// Made before main(): nothing that is itself made then may ask for an option.
const OptionSpec kTable[] = {
    {choice(&O::mode, kModeWords), "mode", "", "", kAtStart,
     "What this process is. standalone: a whole server. Of a cluster: storage keeps data, "
     "coordinator decides who serves which data, gateway lets plain clients use all of it."},

    {hosts(&O::resp_bind), "resp.bind", "bind", "", kRuntime,
     "Addresses to listen on for clients. An empty list: only the unix socket."},
    {port(&O::resp_port), "resp.port", "port", "", kRuntime,
     "TCP port for clients. 0: any free port; the ready line names it.", "", redis_port},
    {yes_no(&O::resp_plain), "resp.plain", "", "", kAtStart,
     "no: over TCP, clients are served with TLS only; tls.port is then the only port, if there is "
     "one."},
    {file_path(&O::resp_unix_socket, 0, kMaxSocketPath), "resp.unix_socket", "unixsocket", "",
     kAtStart, "Path of a unix socket to listen on as well. Empty: none."},
    {socket_mode(&O::resp_unix_socket_mode), "resp.unix_socket_mode", "unixsocketperm", "",
     kAtStart, "Permissions of the unix socket's file."},
    {integer(&O::resp_backlog, 1, 65535), "resp.backlog", "tcp-backlog", "connections", kAtStart,
     "Connections the kernel keeps waiting until they are accepted. The kernel's own limit "
     "(net.core.somaxconn) holds too."},
    {integer(&O::resp_max_clients, 1, 4294967295), "resp.max_clients", "maxclients", "clients",
     kRuntime,
     "Clients connected at once; one more is refused. At start the limit of open files must allow "
     "it."},
    {integer(&O::resp_idle_timeout_s, 0, kMaxInt), "resp.idle_timeout_s", "timeout", "s", kRuntime,
     "A client that sends nothing for so long is disconnected. 0: never. Clients that wait in a "
     "blocking command are spared."},
    {integer(&O::resp_keepalive_s, 0, kMaxInt), "resp.keepalive_s", "tcp-keepalive", "s", kRuntime,
     "Interval of TCP keepalive probes, by which dead clients are found. 0: off. Holds for new "
     "connections."},
    {yes_no(&O::resp_protected_mode), "resp.protected_mode", "protected-mode", "", kRuntime,
     "Without a password, only clients on the same host are accepted. Turn it off only where "
     "nobody but trusted clients can reach the port."},
    {secret(&O::resp_password), "resp.password", "requirepass", "", kRuntime,
     "Password of the user default, which clients must send with AUTH or HELLO before anything "
     "else. Empty: no password. Keep the file readable for its owner only."},
    {secret(&O::resp_previous_password), "resp.previous_password", "", "", kRuntime,
     "A second password of the user default, for changing it one node at a time. A gateway tries "
     "it at nodes that refuse gateway.password. Empty: none."},
    {file_path(&O::resp_acl_file), "resp.acl_file", "aclfile", "", kAtStart,
     "File of the users and what they may do, read at start and by ACL LOAD, written by ACL SAVE. "
     "It decides about the user default too, so resp.password has no effect beside it. Empty: "
     "none; users that ACL SETUSER makes are gone at the next start."},
    {integer(&O::resp_acl_log_max_len, 0, 1000000), "resp.acl_log_max_len", "acllog-max-len",
     "entries", kRuntime, "Denials that ACL LOG keeps; the oldest goes first."},
    {choice(&O::resp_acl_all_channels, kChannelWords), "resp.acl_pubsub_default",
     "acl-pubsub-default", "", kRuntime,
     "Channels that a new user may use before any rule: none or all."},
    {byte_size(&O::resp_max_bulk_bytes, 1 << 20, kMaxBulkBytes), "resp.max_bulk_bytes",
     "proto-max-bulk-len", "bytes", kRuntime,
     "Longest argument of a command, and so the longest string."},
    {byte_size(&O::resp_query_buffer_bytes, 1 << 20, kMaxQueryBytes), "resp.query_buffer_bytes",
     "client-query-buffer-limit", "bytes", kRuntime,
     "A client with more unfinished input than this is disconnected."},
    {output_limits(), "resp.output_limits", "client-output-buffer-limit", "bytes, bytes, s",
     kRuntime,
     "Unsent replies a client may pile up before it is disconnected: at once above HARD, or above "
     "SOFT for SECONDS. 0: no limit. A class that is left out keeps its default.",
     "", redis_output_limits},

    {port(tls(&TlsOptions::port)), "tls.port", "tls-port", "", kRuntime,
     "A second TCP port for clients, that takes TLS only. 0: none. Once there is a certificate, "
     "resp.port takes TLS, too, beside plain text."},
    {file_path(tls(&TlsOptions::cert_file)), "tls.cert_file", "tls-cert-file", "", kRuntime,
     "This server's certificate in PEM form, and behind it those that lead to its authority. "
     "Empty: there is no TLS."},
    {file_path(tls(&TlsOptions::key_file)), "tls.key_file", "tls-key-file", "", kRuntime,
     "Its private key in PEM form, without a password. Empty: it is in tls.cert_file. Keep the "
     "file readable for its owner only."},
    {file_path(tls(&TlsOptions::ca_file)), "tls.ca_file", "tls-ca-cert-file", "", kRuntime,
     "Certificates of the authorities (CA) whose word counts for those of clients and nodes."},
    {choice(tls(&TlsOptions::clients), kDemandWords), "tls.clients", "tls-auth-clients", "",
     kRuntime,
     "Whether clients with TLS have to show a certificate of such an authority. optional: one "
     "that is shown has to be good."},
    {choice(tls(&TlsOptions::links), kDemandWords), "tls.links", "tls-cluster", "", kAtStart,
     "Whether nodes, coordinators and gateways speak TLS with each other, each showing its "
     "certificate. optional: with those that can; to change a cluster over, give that to all "
     "nodes, one after the other, and then yes.",
     "tls-replication", redis_links},
    {protocols(tls(&TlsOptions::protocols)), "tls.protocols", "tls-protocols", "", kRuntime,
     "Versions of TLS that are taken."},
    {any_text(tls(&TlsOptions::ciphers)), "tls.ciphers", "tls-ciphers", "", kRuntime,
     "Ciphers of TLS 1.2, as OpenSSL names them. Empty: those that it finds good."},
    {any_text(tls(&TlsOptions::ciphersuites)), "tls.ciphersuites", "tls-ciphersuites", "", kRuntime,
     "Ciphers of TLS 1.3, as OpenSSL names them. Empty: those that it finds good."},
    {integer(tls(&TlsOptions::reload_s), 0, kMaxInt), "tls.reload_s", "tls-auto-reload-interval",
     "s", kRuntime,
     "How often the files of this section are looked at, and loaded if they were changed. 0: only "
     "at SIGHUP."},

    {file_path(&O::data_dir, 1), "data.dir", "dir", "", kAtStart,
     "Directory of the data, made if it is absent. A relative path starts at the working "
     "directory of the process. One process at a time may use it."},

    {choice(&O::engine_type, kEngineWords), "engine.type", "", "", kAtStart,
     "Where data lives. disk: on disk, in Holdfast's own engine. rocks: on disk, in RocksDB. mem: "
     "nowhere but in memory, and lost at the end of the process; it needs durability: none."},
    {byte_size(&O::engine_wal_bytes, 1 << 20), "engine.wal_bytes", "", "bytes", kAtStart,
     "Size of the log's ring, engine.type disk, chosen when a store is made; later changes have "
     "no effect. The log of a single server takes that room as it is used, others have it at "
     "once. It should hold several checkpoints' worth of log."},
    {yes_no(&O::engine_accept_uncertain_tail), "engine.accept_uncertain_tail", "", "", kAtStart,
     "Start although the end of the log is damaged where nothing tells whether it was "
     "acknowledged, and lose that end. Only for one start, after the server refused to."},
    {integer(&O::engine_scrub_mb_per_second, 1, 1000), "engine.scrub_mb_per_second", "", "MiB/s",
     kRuntime,
     "How fast ENGINE SCRUB START reads what is on the device, engine.type disk. A scrub keeps "
     "the pace that it began with."},

    {choice(&O::durability, kDurabilityWords), "durability", "appendfsync", "", kAtStart,
     "When a write is answered. always: after it is on stable media. interval: before, flushed "
     "about every second, so that a crash of the machine can lose the last second. none: flushed "
     "when the system likes.",
     "", redis_durability},

    {byte_size(&O::checkpoint_log_bytes, 1024), "checkpoint.log_bytes", "", "bytes", kAtStart,
     "A checkpoint starts when this much was logged since the last one. Less: faster recovery, "
     "more writing."},

    {memory_size(&O::memory_limit), "memory.limit", "maxmemory", "bytes", kRuntime,
     "Above this much memory for data, values that were not used for long stay on the device only "
     "and are read when they are wanted (engine.type disk); keys stay in memory. Commands that "
     "could need more wait while memory can be freed, and are refused with OOM when it cannot. "
     "What INFO shows as mem_not_counted_for_evict comes on top. 0: no limit."},
    {choice(&O::memory_policy, kEvictionWords), "memory.policy", "maxmemory-policy", "", kRuntime,
     "What goes at memory.limit. noeviction: nothing; values move to the device. The others erase "
     "keys of a data set that is a cache: allkeys any, volatile those that expire; lru those not "
     "used for long, lfu those used seldom, random any, ttl those that expire soonest."},
    {integer(&O::lfu_log_factor, 0, kMaxInt), "memory.lfu_log_factor", "lfu-log-factor", "",
     kRuntime,
     "By the lfu policies each key has a counter from 0 to 255, which a use raises the more "
     "seldom the higher it is. The larger this is, the more uses that takes: at 10, a million "
     "until 255."},
    {integer(&O::lfu_decay_minutes, 0, kMaxInt), "memory.lfu_decay_minutes", "lfu-decay-time",
     "min", kRuntime,
     "The counter of a key that is not used falls by one each time that so long has passed. 0: "
     "never."},

    {integer_or_auto(&O::network_threads, 0, 16), "threads.network", "", "threads", kRuntime,
     "Threads that read, write and encrypt for clients, so that the thread with the data only "
     "runs commands. auto: none below three processors, otherwise as many as are busy, and at "
     "most one for each further processor. A change applies to new connections."},

    {integer(&O::machine_processes, 1, 64), "machine.processes", "", "processes", kAtStart,
     "Above 1, a single server spreads its keys over this many processes behind resp.port, and "
     "they share memory.limit. Applications then see a cluster: only database 0, and "
     "transactions and scripts within one slot."},

    {integer(&O::poll_us, 0, 1000), "reactor.poll_us", "", "us", kAtStart,
     "How long the server looks for the next request before it sleeps, where the last ones came "
     "that soon. Costs processor time that nobody else wants (others go first), and saves the "
     "wake-up. 0, or less than two processors (a container's limit counts): off."},

    {integer(&O::expire_budget_us, 50, 100000), "expire.budget_us", "", "us", kRuntime,
     "Longest slice of time given to removing expired keys before clients are served again."},

    {choice(&O::replication, kReplicationWords), "cluster.replication", "", "", kRuntime,
     "raft: this node holds one of several copies of the data; the members elect a primary, and "
     "an OK means that a majority has the write on stable media. none: the only copy."},
    {integer(&O::cluster_id, 1, kMaxBytes), "cluster.id", "", "", kRuntime,
     "Number of the cluster. Nodes of other clusters are refused."},
    {integer(&O::cluster_node, 0, 4294967295), "cluster.node", "", "", kRuntime,
     "Number of this node among the members, from 1. 0: not given."},
    {members(&O::cluster_members), "cluster.members", "", "", kRuntime,
     "Every node of the group, this one too: its number, where the others reach it, and its port "
     "for clients."},
    {members(&O::cluster_coordinators), "cluster.coordinators", "", "", kAtStart,
     "Every coordinator of the cluster: its number, where the other nodes reach it, and its port "
     "for clients. The same on all nodes."},
    {endpoint(&O::cluster_listen), "cluster.listen", "", "", kAtStart,
     "Where a storage node listens for other nodes, and where they reach it: HOST:PORT."},
    {endpoint(&O::cluster_announce), "cluster.announce", "", "", kAtStart,
     "Where clients reach a storage node: HOST:PORT, told to them by MOVED and CLUSTER SLOTS. "
     "Empty: the first of resp.bind and resp.port."},
    {endpoint(&O::cluster_announce_links), "cluster.announce_links", "", "", kAtStart,
     "Where other nodes reach a storage node, if not at cluster.listen: HOST:PORT, as behind a "
     "relay or in a container."},
    {byte_size(&O::cluster_move_rate, 0), "cluster.move_rate", "", "bytes", kRuntime,
     "So much a second a shard's primary sends of slots that move to another shard while it "
     "serves clients, who come first. 0: as much as it can, as when there are none."},
    {any_text(&O::cluster_zone), "cluster.zone", "", "", kAtStart,
     "What a storage node shares with others that may fail with it: a rack, a building. The "
     "copies of a shard lie in as many zones as there can be. Empty: the node is its own."},
    {integer(&O::cluster_shards, 1, 1024), "cluster.shards", "", "", kAtStart,
     "Of a new cluster, for coordinators: into how many shards the slots are divided."},
    {integer(&O::cluster_replicas, 1, 9), "cluster.replicas", "", "", kAtStart,
     "Of a new cluster, for coordinators: copies of each shard, on different nodes. More than "
     "half of them have a write before it is answered."},
    {integer(&O::cluster_first_nodes, 0, 4096), "cluster.first_nodes", "", "", kAtStart,
     "Of a new cluster, for coordinators: storage nodes that are waited for before shards are "
     "placed on them. 0: as many as there are copies."},
    {integer(&O::cluster_failure_timeout_ms, 250, 60000), "cluster.failure_timeout_ms", "", "ms",
     kAtStart,
     "A primary that is silent for so long is replaced. The same on all nodes, gateways included. "
     "A process that ended is noticed at once by coordinators, but not by a group without them, "
     "which elects a primary after this time to twice of it."},
    {integer(&O::cluster_busy_timeout_ms, 0, 3600000), "cluster.busy_timeout_ms", "", "ms",
     kAtStart,
     "A node that is at one command or script for long answers nobody meanwhile, but tells the "
     "others that it computes, and is not taken for silent. After so long it tells it no more. 0: "
     "never."},
    {yes_no(&O::cluster_lease_reads), "cluster.lease_reads", "", "", kAtStart,
     "yes: a primary answers reads by itself while the others have promised it to lead, for 200 "
     "ms at a time. That rests on clocks that run: where whole machines are stopped for a moment "
     "and go on as if nothing had been, no has the others asked for each read."},
    {secret(&O::cluster_secret), "cluster.secret", "", "", kRuntime,
     "What members prove to each other that they know, best 32 random bytes or more as text. "
     "Empty: whoever reaches the port is believed. Keep the file readable for its owner only."},

    {any_text(&O::source_user), "source.user", "masteruser", "", kRuntime,
     "User as which this server authenticates at a Redis that it follows (REPLICAOF). Empty: "
     "default."},
    {secret(&O::source_password), "source.password", "masterauth", "", kRuntime,
     "Password of source.user there. Empty: it does not authenticate. Keep the file readable for "
     "its owner only."},

    {port(&O::gateway_port), "gateway.port", "", "", kAtStart,
     "Of a storage node or a member of a group: a second port for clients that know nothing of "
     "clusters. Whichever node they come to, their commands go to who has the keys, also after a "
     "failover. 0: none."},
    {endpoints(&O::gateway_seeds), "gateway.seeds", "", "", kAtStart,
     "Of a gateway without coordinators: nodes that are asked each second who serves which slot "
     "(CLUSTER SLOTS); whoever they name is asked too. A server that is not part of a cluster "
     "serves all slots."},
    {any_text(&O::gateway_user), "gateway.user", "", "", kAtStart,
     "User as which a gateway authenticates at the nodes. Empty: default."},
    {secret(&O::gateway_password), "gateway.password", "", "", kAtStart,
     "Password of gateway.user at the nodes. Empty: it does not authenticate. Keep the file "
     "readable for its owner only."},
    {integer(&O::gateway_connections, 1, 64), "gateway.connections", "", "connections", kAtStart,
     "Connections of a gateway to each node, for each protocol, that its clients share. Each "
     "client always uses the same one."},
    {integer(&O::gateway_retry_ms, 0, 3600000), "gateway.retry_ms", "", "ms", kRuntime,
     "How long a gateway tries again what no node has carried out: while a primary is being "
     "replaced clients wait, and then see an error."},
    {byte_size(&O::gateway_queue_bytes, 64 << 10), "gateway.queue_bytes", "", "bytes", kAtStart,
     "Commands waiting on one connection to a node, above which their clients are not read."},

    {yes_no(&O::transaction_rollback), "transaction.rollback", "transaction-rollback", "", kRuntime,
     "yes: a transaction or script that fails is undone. no: its earlier writes stay, as in "
     "Redis, unless the transaction contains ATOMIC. Give all nodes the same value."},
    {integer(&O::script_busy_ms, 0, kMaxBytes), "script.busy_ms", "busy-reply-threshold", "ms",
     kRuntime,
     "A script that runs for longer lets other clients be answered, with BUSY, and can be ended "
     "with SCRIPT KILL as long as it wrote nothing. 0: never.",
     "lua-time-limit"},

    {integer(&O::slowlog_slower_than_us, -1, kMaxBytes), "slowlog.slower_than_us",
     "slowlog-log-slower-than", "us", kRuntime,
     "A command that runs at least so long goes to the slow log. 0: every command. -1: none."},
    {integer(&O::slowlog_max_len, 0, 1000000), "slowlog.max_len", "slowlog-max-len", "entries",
     kRuntime, "Entries the slow log keeps; the oldest goes first."},

    {byte_size(&O::hll_sparse_max_bytes, 18, 16384), "hyperloglog.sparse_max_bytes",
     "hll-sparse-max-bytes", "bytes", kRuntime,
     "Up to this size a HyperLogLog is kept as runs of equal registers; above, as all of them (12 "
     "KiB), which is faster to add to."},

    {integer(&O::latency_threshold_ms, 0, kMaxBytes), "latency.threshold_ms",
     "latency-monitor-threshold", "ms", kRuntime,
     "Events that take at least so long are kept for LATENCY. 0: off."},

    {event_classes(&O::notify_events), "notify.keyspace_events", "notify-keyspace-events", "",
     kRuntime,
     "Which changes of keys are published to subscribers. K: on __keyspace@<db>__:<key>; E: on "
     "__keyevent@<db>__:<event>; one of the two is needed. g: DEL, EXPIRE and other general "
     "commands; $ strings, l lists, s sets, h hashes, z sorted sets, t streams; x: expired, e: "
     "evicted keys; n: new keys; m: misses. A: all but n and m. Empty: nothing is published."},

    {integer(limit(&C::hash_max_listpack_entries), 0, kMaxBytes),
     "collections.hash_max_listpack_entries", "hash-max-listpack-entries", "fields", kRuntime,
     "A hash with no more fields than this is kept in one compact block. As all of this section: "
     "it holds for collections that change from now on.",
     "hash-max-ziplist-entries"},
    {byte_size(limit(&C::hash_max_listpack_value), 0), "collections.hash_max_listpack_value",
     "hash-max-listpack-value", "bytes", kRuntime, "The longest field or value in a compact hash.",
     "hash-max-ziplist-value"},
    {integer(limit(&C::list_max_listpack_size), -kMaxInt - 1, kMaxInt),
     "collections.list_max_listpack_size", "list-max-listpack-size", "", kRuntime,
     "How much is in one compact block, of which a list may have many. Above 0: so many elements. "
     "-1 to -5: up to 4, 8, 16, 32, 64 KiB.",
     "list-max-ziplist-size"},
    {integer(limit(&C::set_max_intset_entries), 0, kMaxBytes), "collections.set_max_intset_entries",
     "set-max-intset-entries", "members", kRuntime,
     "A set of integers only with no more members than this is kept as a sorted array."},
    {integer(limit(&C::set_max_listpack_entries), 0, kMaxBytes),
     "collections.set_max_listpack_entries", "set-max-listpack-entries", "members", kRuntime,
     "A set with no more members than this is kept in one compact block."},
    {byte_size(limit(&C::set_max_listpack_value), 0), "collections.set_max_listpack_value",
     "set-max-listpack-value", "bytes", kRuntime, "The longest member of a compact set."},
    {integer(limit(&C::zset_max_listpack_entries), 0, kMaxBytes),
     "collections.zset_max_listpack_entries", "zset-max-listpack-entries", "members", kRuntime,
     "A sorted set with no more members than this is kept in one compact block.",
     "zset-max-ziplist-entries"},
    {byte_size(limit(&C::zset_max_listpack_value), 0), "collections.zset_max_listpack_value",
     "zset-max-listpack-value", "bytes", kRuntime, "The longest member of a compact sorted set.",
     "zset-max-ziplist-value"},
    {byte_size(limit(&C::stream_node_max_bytes), 0), "collections.stream_node_max_bytes",
     "stream-node-max-bytes", "bytes", kRuntime,
     "How large one compact block of a stream grows. 0: no limit."},
    {integer(limit(&C::stream_node_max_entries), 0, kMaxBytes),
     "collections.stream_node_max_entries", "stream-node-max-entries", "entries", kRuntime,
     "How many entries one compact block of a stream has at most. 0: no limit."},

    {integer(&O::tracking_table_max_keys, 0, kMaxBytes), "tracking.table_max_keys",
     "tracking-table-max-keys", "keys", kRuntime,
     "Keys remembered for clients that cache what they read (CLIENT TRACKING). Beyond, clients "
     "are told to forget the keys remembered longest. 0: no limit."},

    {port(&O::nbd_port), "nbd.port", "", "", kAtStart,
     "Where a single server gives its volumes to NBD clients; 10809 is usual. 0: nowhere. Whoever "
     "reaches it can read and write all of them."},
    {hosts(&O::nbd_bind), "nbd.bind", "", "", kAtStart, "Addresses to listen on for nbd.port."},
    {port(&O::http_port), "http.port", "", "", kAtStart,
     "TCP port of health and figures: /live, /ready, and /metrics for Prometheus. 0: none."},
    {hosts(&O::http_bind), "http.bind", "", "", kAtStart, "Addresses to listen on for http.port."},
    {secret(&O::http_password), "http.password", "", "", kRuntime,
     "What is asked for at http.port, but by /live and /ready, with any user name. Empty: "
     "nothing. Keep the file readable for its owner only."},

    {choice(within(&O::log, &LogOptions::level), kLogLevelWords), "log.level", "loglevel", "",
     kRuntime,
     "Least important line that is written. Redis's verbose is taken as debug, notice as info.", "",
     redis_log_level},
    {choice(within(&O::log, &LogOptions::json), kLogFormatWords), "log.format", "", "", kAtStart,
     "Form of a log line: text, or one JSON object."},
    {file_path(within(&O::log, &LogOptions::file)), "log.file", "logfile", "", kAtStart,
     "File of the log; SIGHUP opens it anew after rotation. Empty: standard error."},
};

}  // namespace

Status OptionKind::set(Options& options, std::string_view text) const {
  const Status stored = store(options, text);
  return stored.ok() ? stored : Status::invalid(stored.message() + "; allowed: " + allowed);
}

std::span<const OptionSpec> option_table() { return kTable; }

const OptionSpec* find_option(std::string_view name) {
  for (const OptionSpec& option : kTable) {
    if (same_word(option.name, name)) return &option;
    if (!option.redis_name.empty() && same_word(option.redis_name, name)) return &option;
    if (!option.redis_old_name.empty() && same_word(option.redis_old_name, name)) return &option;
  }
  return nullptr;
}

}  // namespace holdfast
