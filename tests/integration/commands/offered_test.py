"""What nodes, gateways and coordinators offer over the protocol: nothing that a release had may be
missing, and plain clients get the same answers wherever they ask.

offered.txt holds the facts of the last release. After the next one, with its program:
    HOLDFAST=PROGRAM PYTHONPATH=tests/integration \\
        python3 tests/integration/commands/offered_test.py --record
"""
import collections
import contextlib
import pathlib
import difflib
import re
import shlex
import subprocess
import sys
import textwrap

from fixtures import harness
from fixtures.cluster import STEADY, Cluster
from fixtures.harness import ReplyError, check

RECORD = pathlib.Path(__file__).with_name("offered.txt")
HEADER = """\
# What the last release offered, written by offered_test.py. A word with /ngc at its end was not
# offered by all: n storage nodes, g gateways, c coordinators.
"""
ROLES = "ngc"
DUMMY = "1"  # argument and key of the commands that are tried
# These end the process, change its files or the cluster, wait long, or reach for another host.
UNTRIED = {"shutdown", "failover", "replicaof", "slaveof", "migrate", "monitor", "sync", "psync",
           "debug", "tag", "before", "within", "quit", "node", "shard", "view", "config|rewrite",
           "cluster|reset", "coordinator", "gateway|for", "gateway|link"}
FORBID = ("noscript", "no_multi", "denyoom")  # flags that nobody misses
REFUSED = re.compile("not possible .*through a gateway|keeps no data|unknown (sub)?command")


def text(word):
    return word.decode() if isinstance(word, bytes) else str(word)


def of_commands(cluster, door):
    """Each command and subcommand: how it is called, whether it is carried out, and whether it is
    in a transaction. What it answers to dummy arguments says so, be it an error of theirs."""
    with cluster.client(door, timeout=5) as c:
        rows = [row for command in c("COMMAND") for row in [command, *command[9]]]
        for name, arity, flags, first, last, step, *_ in rows:
            yield from ((text(name), text(word)) for word in [arity, *flags] if word not in FORBID)
            if first:
                yield text(name), f"{first},{last},{step}"
        tried = {}
        for name, arity, *more in rows:
            words = text(name).split("|")
            if not more[7] and not UNTRIED & {text(name), words[0]}:
                tried[text(name)] = words + [DUMMY] * (abs(arity) - len(words))
        answers = c.pipeline([call for words in tried.values()
                              for call in (["MULTI"], words, ["DISCARD"])])
        yield from ((name, "queued") for name, answer in zip(tried, answers[1::3])
                    if answer == "QUEUED")
    for name, words in tried.items():
        with cluster.client(door, timeout=5) as c:
            answer = c.pipeline([["SET", DUMMY, DUMMY], words])[1]
            if not (isinstance(answer, ReplyError) and REFUSED.search(str(answer))):
                yield name, "runs"


def of_info(cluster, door):
    section = ""
    for line in text(cluster.ask(door, "INFO", "everything")).splitlines():
        if line.startswith("#"):
            section = "INFO " + line[1:].strip()
        elif line:
            name = re.sub(r"\d+$", "N", line.split(":")[0])  # db0, slave0
            yield section, re.sub("^(cmdstat|errorstat|latency_percentiles_usec)_.*", r"\1_*", name)


def of_names(cluster, door):
    with cluster.client(door) as c:
        yield from (("CONFIG", text(name)) for name in c("CONFIG", "GET", "*")[::2])
        with contextlib.suppress(ReplyError):
            yield from (("ACL CAT", text(name)) for name in c("ACL", "CAT"))


def offered(cluster, door, *others):
    """Facts: (kind, word). Nodes of one role differ in what INFO has to say."""
    facts = {*of_commands(cluster, door), *of_names(cluster, door)}
    return facts.union(*(of_info(cluster, each) for each in [door, *others]))


def nodes_of(cluster, role):
    """Those to ask; of storage nodes the one first that has the key of dummy arguments."""
    if role == "g":
        return cluster.gateways()
    if role == "c":
        return cluster.coordinators()
    return sorted(cluster.storage(), key=cluster.primary(shard=2).__ne__)


def record():
    roles = collections.defaultdict(dict)
    with Cluster(STEADY, gateways=1, shards=2) as cluster:
        cluster.whole()
        cluster.healthy()
        for role in ROLES:
            for kind, word in offered(cluster, *nodes_of(cluster, role)):
                roles[kind][word] = roles[kind].get(word, "") + role
    lines = []
    for kind, words in sorted(roles.items()):
        shown = (word if by == ROLES else f"{word}/{by}" for word, by in sorted(words.items()))
        parts = textwrap.wrap(" ".join(shown), 100, break_on_hyphens=False)
        lines += [f"{kind}: {part}" for part in parts]
    RECORD.write_text(HEADER + "\n".join(lines) + "\n")


def recorded(role):
    for line in RECORD.read_text().splitlines():
        kind, _, words = line.partition(": ")
        for word in words.split() if line[0] != "#" else ():
            word, _, by = word.partition("/")
            if role in (by or ROLES) and word not in FORBID:
                yield kind, word


# A connection of its own for each paragraph, in both protocols.
QUESTIONS = """
CLIENT ID
CLIENT SETNAME me
CLIENT SETNAME 'a b'
CLIENT GETNAME
CLIENT SETINFO LIB-NAME lib
CLIENT SETINFO LIB-VER '1 2'
CLIENT SETINFO LIB-WHAT 1
CLIENT INFO
CLIENT LIST TYPE pubsub
CLIENT LIST TYPE nobody
CLIENT LIST ID 0
CLIENT KILL 127.0.0.1:1
CLIENT KILL ID 0
CLIENT KILL USER nobody
CLIENT KILL WHAT 1
CLIENT NO-EVICT ON
CLIENT NO-TOUCH OFF
CLIENT NO-TOUCH MAYBE
CLIENT GETREDIR
CLIENT TRACKINGINFO
CLIENT CACHING YES
CLIENT TRACKING OFF
CLIENT TRACKING MAYBE
CLIENT TRACKING ON OPTIN
CLIENT TRACKING OFF
CLIENT PAUSE 0
CLIENT UNPAUSE
CLIENT UNBLOCK 0
CLIENT REPLY ON
CLIENT REPLY MAYBE
CLIENT HELP
CLIENT
CLIENT NOSUCH
CLIENT SETNAME

CLUSTER INFO
CLUSTER SLOTS
CLUSTER SHARDS
CLUSTER NODES
CLUSTER KEYSLOT a
CLUSTER MYID
CLUSTER MYSHARDID
CLUSTER COUNTKEYSINSLOT 15495
CLUSTER COUNTKEYSINSLOT 16384
CLUSTER GETKEYSINSLOT 15495 10
CLUSTER GETKEYSINSLOT 15495 -1
CLUSTER LINKS
CLUSTER REPLICAS nobody
CLUSTER COUNT-FAILURE-REPORTS nobody
CLUSTER ADDSLOTS 1
CLUSTER HELP
CLUSTER NOSUCH
READONLY
READWRITE
ASKING

CONFIG GET max*
CONFIG GET save nosuch
CONFIG SET maxmemory-samples 5
CONFIG SET nosuch 5
CONFIG RESETSTAT
CONFIG HELP
CONFIG GET

COMMAND
COMMAND COUNT
COMMAND LIST
COMMAND LIST FILTERBY ACLCAT read
COMMAND INFO get nosuch client|list
COMMAND DOCS get
COMMAND GETKEYS MSET a 1 b 2
COMMAND GETKEYSANDFLAGS SET a 1
COMMAND GETKEYS PING
COMMAND HELP

ACL WHOAMI
ACL CAT
ACL CAT read
ACL GENPASS 1
ACL HELP
ACL USERS
ACL LIST
ACL GETUSER default
ACL DRYRUN default GET a
ACL LOG
ACL NOSUCH
AUTH nothing
AUTH nobody nothing
HELLO
HELLO 4
HELLO 2 WHAT

INFO server
INFO clients
INFO memory
INFO persistence
INFO stats
INFO replication
INFO cpu
INFO modules
INFO commandstats
INFO errorstats
INFO latencystats
INFO cluster
INFO keyspace
INFO nosuch

MULTI
SET {a}1 1
INCR {a}1
LPUSH {a}1 x
PING
ECHO x
COMMAND COUNT
EXEC
MULTI
NOSUCH
EXEC
EXEC
DISCARD
MULTI
MULTI
WATCH a
DISCARD
WATCH {a}1
SET {a}1 9
MULTI
GET {a}1
EXEC
WATCH {a}1
UNWATCH
MULTI
EXEC
MULTI
SET a
EXEC
MULTI
CONFIG GET maxclients
CLIENT GETNAME
DBSIZE
SELECT 0
SUBSCRIBE a
DISCARD

PUBSUB CHANNELS
PUBSUB NUMPAT
PUBSUB NUMSUB a b
PUBSUB SHARDCHANNELS
PUBSUB SHARDNUMSUB a
PUBSUB HELP
PUBLISH a x
SPUBLISH a x

SUBSCRIBE a
PSUBSCRIBE a*
SSUBSCRIBE a
PING
PING x
GET a
UNSUBSCRIBE
PUNSUBSCRIBE
SUNSUBSCRIBE
UNSUBSCRIBE a
PING

FLUSHALL
SET a v
GET a
GET
NOSUCH a b
SET a v WHAT
LPUSH a x
TYPE a
OBJECT ENCODING a
OBJECT HELP
DBSIZE
KEYS a*
SCAN x
RANDOMKEY
MGET a b
DEL a
RANDOMKEY
FLUSHDB ASYNC
SELECT 0
SELECT 1
SELECT x
SWAPDB 0 1
MOVE a 1
ROLE
WAIT 2 0
WAITAOF 1 2 0
PING x y
LOLWUT
BGSAVE
MEMORY USAGE a
MEMORY HELP
LATENCY LATEST
LATENCY RESET
LATENCY HELP
SLOWLOG GET
SLOWLOG LEN
SLOWLOG RESET
SLOWLOG HELP
DEBUG SLEEP 0
SCRIPT LOAD 'return 1'
SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db x
SCRIPT FLUSH
SCRIPT KILL
SCRIPT HELP
EVAL 'return 1' 0
EVAL 'return redis.error_reply("X y")' 0
EVAL 'return redis.call("NOSUCH")' 0
EVALSHA x 0
FUNCTION LIST
FUNCTION STATS
FUNCTION KILL
FUNCTION HELP
REPLICAOF NO ONE
RESET
QUIT

CLIENT TRACKING ON
client info
client getredir
"""

# What differs within answers: (questions, what is left out there, why).
MASKS = [
    ("CLIENT ID|HELLO", r"(?<=id\n  ):\d+|^:\d+", "ids of connections"),
    ("(?i)CLIENT INFO", r"\b(id|fd|laddr|addr)=\S+", "ids and addresses of connections"),
    ("(?i)CLIENT INFO", r"\b(age|idle|qbuf|qbuf-free|tot-mem)=\d+", "times, and sizes of buffers"),
    ("HELLO", "(cluster|standalone)$", "to plain clients a gateway is one server, not a cluster"),
    ("ROLE", r"\n  :\d+\n(.|\n)*", "how far it is, and its copies: a gateway has none"),
    ("CLUSTER NODES", "myself,", "who asks a gateway is at none of the nodes"),
    ("CLUSTER MYID", "[0-9a-f]{40}", "the id of whom was asked"),
    ("CLUSTER SHARDS", r"(?<=replication-offset\n) *:\d+", "counters that nodes have"),
    ("CLUSTER SHARDS", r"(?<=replication-offset:\n) *:\d+", "the same in RESP3"),
    ("CLUSTER INFO", r"cluster_stats\w*:\d+\n?", "counters that nodes have"),
    ("CLUSTER INFO", r"cluster_enabled:1\n", "a gateway says it here, too"),
    ("BGSAVE", ".*Background sav.*", "whether the last one has ended"),
    ("ACL GENPASS.*", "[0-9a-f]+", "random"),
    ("INFO .*", r"^(cmdstat|errorstat|latency_percentiles_usec)_.*\n?", "what others asked for"),
    ("INFO .*", r"^(gateway_\w+|sentinel_port|read_port):.*\n?", "what only gateways have"),
    ("INFO .*", r"^(replies_held|writes_paused|(undone|cross_shard)_\w+):.*\n?",
     "what only nodes have"),
    ("INFO .*", r"(?<=^holdfast_role:).*", "its own role"),
    ("INFO .*", r"(?<=^config_file:).*", "its own configuration"),
    ("INFO .*", r"[0-9a-f]{40}|-?\d[\d.]*[KMGB%]?", "ids, ports, times, counters"),
]

# What a gateway answers otherwise, by the reason that its users are given (docs/GATEWAY.md).
KNOWN = {
    "Each node keeps its own log of refusals, and may have users of its own": """
        ACL LOG
        CLIENT KILL USER nobody""",
    "These are about one node": """
        INFO persistence
        INFO replication
        CLUSTER LINKS
        CLUSTER MYSHARDID
        REPLICAOF NO ONE
        DEBUG SLEEP 0""",
    "It finds the node for a key or a database, so that its clients need not": """
        ASKING
        MGET a b
        MOVE a 1
        SELECT 1""",
    "A node refuses it, too": """
        CLUSTER REPLICAS nobody
        CLUSTER COUNT-FAILURE-REPORTS nobody
        CLUSTER ADDSLOTS 1""",
}


def lines_of(answer, indent=""):
    if isinstance(answer, list):
        inner = [lines_of(item, indent + "  ") for item in answer]
    elif isinstance(answer, dict):
        inner = [lines_of(item, indent + "  ") for pair in answer.items() for item in pair]
    else:
        kind = {bytes: "", str: "+", ReplyError: "-", int: ":"}.get(type(answer), "")
        return [indent + kind + line for line in text(answer).splitlines() or [""]]
    return [f"{indent}{len(answer)}", *(line for lines in inner for line in lines)]


def answers(cluster, door, protocol):
    """(question, lines of the answer)"""
    for paragraph in QUESTIONS.strip().split("\n\n"):
        with cluster.client(door, timeout=30) as c:
            c("HELLO", protocol)
            for question in paragraph.splitlines():
                c.send(*shlex.split(question))
                shown = "\n".join(lines_of(c.read()))
                for questions, pattern, _ in MASKS:
                    if re.fullmatch(questions, question):
                        shown = re.sub(pattern, "", shown, flags=re.MULTILINE)
                yield question, shown.splitlines()


def differences(cluster):
    """Of gateways from a storage node: what was asked, and the lines that differ."""
    found = {}
    node = nodes_of(cluster, "n")[0]
    for protocol in (2, 3):
        wanted = list(answers(cluster, node, protocol))
        for door in ("g@" + node, "g1"):
            for (question, at_node), (_, here) in zip(wanted, answers(cluster, door, protocol)):
                if here != at_node:
                    diff = list(difflib.unified_diff(at_node, here, n=0, lineterm=""))[3:]
                    found[question] = "\n".join([f"{question} (RESP{protocol}, {door}):", *diff])
    return found


def test_a_gateway_answers_as_a_node_does():
    # On a busy machine, any command can get into the slow log between two questions.
    with Cluster(STEADY, "slowlog.slower_than_us=-1", gateways=1, shards=2,
                 gateway_ports=True) as cluster:
        found = cluster.undisturbed(lambda: differences(cluster))
    listed = {line.strip() for questions in KNOWN.values()
              for line in questions.split("\n")} - {""}
    new = [diff for question, diff in found.items() if question not in listed]
    check(not new, "answers that differ from a node's:\n" + "\n".join(new))
    alike = sorted(listed - found.keys())
    check(not alike, f"answered as by a node now: take them from the lists: {alike}")


def figures(cluster, door):
    """Names of numbers in INFO."""
    for line in text(cluster.ask(door, "INFO", "everything")).splitlines():
        if re.fullmatch(r"(?!\w+_(version|sha1):|identity:)\w+:-?\d+(\.\d+)?", line):
            yield line.split(":")[0]


def test_what_every_number_of_info_means():
    out = subprocess.run([harness.BINARY, "reference", "--metrics"], capture_output=True,
                         text=True, check=True).stdout
    told = {line.split(":")[0] for line in out.splitlines()}
    with Cluster(STEADY, gateways=1, shards=2) as cluster:
        for door in [*nodes_of(cluster, "n"), *nodes_of(cluster, "g"), *nodes_of(cluster, "c")]:
            unknown = {*figures(cluster, door)} - told
            check(not unknown, f"{door} has figures that nothing explains: {sorted(unknown)}")


def look_for_all(cluster):
    cluster.healthy()
    storage, coordinators = nodes_of(cluster, "n"), nodes_of(cluster, "c")
    gateways = [("g", [door]) for door in nodes_of(cluster, "g")]
    for role, doors in [("n", storage), ("c", coordinators), *gateways]:
        missing = sorted(set(recorded(role)) - offered(cluster, *doors))
        check(not missing, f"{doors[0]} no longer has {missing[:20]} ({len(missing)} in all)")


def test_nothing_that_was_released_is_missing():
    with Cluster(STEADY, gateways=1, shards=2, gateway_ports=True) as cluster:
        cluster.undisturbed(lambda: look_for_all(cluster))


if __name__ == "__main__":
    if sys.argv[1:] == ["--record"]:
        record()
    else:
        harness.main(globals())
