// Error replies that more than one place gives: Redis's exact texts, once.
#pragma once

#include <string>
#include <string_view>

#include "base/net/net.h"
#include "options/options.h"

namespace holdfast::errors {

inline constexpr std::string_view kWrongType =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr std::string_view kSyntax = "ERR syntax error";
inline constexpr std::string_view kNotInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kNotPositive = "ERR value is out of range, must be positive";
inline constexpr std::string_view kNotFloat = "ERR value is not a valid float";
inline constexpr std::string_view kNoSuchKey = "ERR no such key";
inline constexpr std::string_view kSameObject = "ERR source and destination objects are the same";
inline constexpr std::string_view kOutOfRange = "ERR index out of range";
inline constexpr std::string_view kDbIndex = "ERR DB index is out of range";
inline constexpr std::string_view kInvalidCursor = "ERR invalid cursor";
inline constexpr std::string_view kStringTooLong =
    "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kDemoted =
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)";
inline constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
inline constexpr std::string_view kOverflow = "ERR increment or decrement would overflow";
inline constexpr std::string_view kOutOfMemory =
    "OOM command not allowed when used memory > 'maxmemory'.";
inline constexpr std::string_view kTooMuchMemory =
    "OOM this command needs more memory than it can get; ask for less at a time";
inline constexpr std::string_view kValueTooLarge =
    "OOM this command needs more of one value at once than memory.limit allows; shorten it "
    "first, or raise the limit";
inline constexpr std::string_view kNoAuth = "NOAUTH Authentication required.";
inline constexpr std::string_view kWrongPass =
    "WRONGPASS invalid username-password pair or user is disabled.";
inline constexpr std::string_view kNoPassword =
    "ERR AUTH <password> called without any password configured for the default user. Are you "
    "sure your configuration is correct?";
inline constexpr std::string_view kHelloNeedsAuth =
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
    "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP "
    "protocol version at the same time";
inline constexpr std::string_view kNoProto = "NOPROTO unsupported protocol version";
inline constexpr std::string_view kLoading = "LOADING Redis is loading the dataset in memory";
inline constexpr std::string_view kNotServed = "CLUSTERDOWN Hash slot not served";
inline constexpr std::string_view kServedSince =
    "TRYAGAIN Hash slot is served only since a request before this one was refused";
inline constexpr std::string_view kMoving =
    "TRYAGAIN Hash slot is being handed over to another node";
inline constexpr std::string_view kLeadsNext =
    "TRYAGAIN Another node is about to serve this hash slot";
// A script's run ends with this, and no client sees it.
inline constexpr std::string_view kScriptRunsAgain = "again";
inline constexpr std::string_view kCrossSlot =
    "CROSSSLOT Keys in request don't hash to the same slot";
inline constexpr std::string_view kFollows =
    "READONLY You can't write against a read only replica.";
inline constexpr std::string_view kNoReplicas = "NOREPLICAS Not enough good replicas to write.";
inline constexpr std::string_view kLogFailed =
    "MISCONF The log could not be written, so nothing can be promised any more: this server is "
    "stopping. See its log.";

inline constexpr std::string_view kDeviceFull =
    "MISCONF The device of data.dir is full: commands that add data are refused until there is "
    "room. Free some space, or delete keys.";
inline constexpr std::string_view kCopiesFull =
    "MISCONF The disks of the replicas are full: writes are refused until there is room. Free some "
    "space on the nodes that 'holdfast status' names.";

inline constexpr std::string_view kStoreRemoved =
    "MISCONF The files of data.dir were removed or moved while the server uses them: commands that "
    "write are refused. See its log.";

// The beginning of what EXEC answers after a rollback. Unlike other aborts, it has run.
inline constexpr std::string_view kUndone = "EXECABORT Transaction undone";
inline constexpr std::string_view kEntryFull =
    "ERR this transaction or script has written 1 GiB already, which is the most that is logged as "
    "one; write in smaller parts";

inline constexpr std::string_view kUnreadable =
    "IOERR A value could not be read back from the device; it is damaged or the device fails. See "
    "the server's log.";

inline constexpr std::string_view kExecAbort =
    "EXECABORT Transaction discarded because of previous errors.";
inline constexpr std::string_view kExecWithoutMulti = "ERR EXEC without MULTI";
inline constexpr std::string_view kWatchInMulti = "ERR WATCH inside MULTI is not allowed";
inline constexpr std::string_view kTraceInMulti =
    "ERR TRACE is not possible inside a transaction: TRACE EXEC traces all of it";

inline std::string wrong_arity(std::string_view command) {
  return "ERR wrong number of arguments for '" + std::string(command) + "' command";
}

// `address`: "HOST:PORT" of who serves the slot.
inline std::string moved(int slot, std::string_view address) {
  const Result<Address> to = Address::parse(address);
  return "MOVED " + std::to_string(slot) + " " +
         (to.ok() ? to.value().to_redis() : std::string(address));
}
// Likewise, of who serves this command, though others of the slot go elsewhere.
inline std::string ask(int slot, std::string_view address) {
  return "ASK" + moved(slot, address).substr(sizeof "MOVED" - 1);
}

// Only coordinators do what was asked for.
inline std::string ask_coordinator(const Options& options) {
  std::string error = "ERR the coordinators do this";
  if (options.cluster_coordinators.empty()) return error;
  const GroupMember& one = options.cluster_coordinators.front();
  return error + ": redis-cli -c -h " + one.host + " -p " + std::to_string(one.resp_port);
}

}  // namespace holdfast::errors
