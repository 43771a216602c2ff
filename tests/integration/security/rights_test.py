"""Every command at every kind of port. Without a login nothing is logged or disclosed, and a user
with one key pattern learns and changes nothing outside it, even if it claims to be a gateway.

HOLDFAST_ALL_FORMS=1 sends every form of each command, and not only those that differ in their keys.
"""
import collections
import contextlib
import functools
import itertools
import os
import re
import select
import socket
import socketserver
import tempfile
import threading
from unittest import mock

from console_test import Page
from fixtures.certificates import Authority
from fixtures.cluster import STEADY, Cluster
from fixtures.command_forms import CONTENTS, KEY, OTHER_PORT, TYPE_OF, cases_of
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, free_ports, info, main, wait_for
from fixtures.http_port import served
from fixtures.machines import machine
from fixtures.own_users import empty_acl_file, load_user

PASSWORD = "classified-password"
SETTINGS = [f"resp.password={PASSWORD}", "engine.wal_bytes=8mb"]
OF_NODES = [*SETTINGS, f"gateway.password={PASSWORD}", "cluster.secret=classified-secret", STEADY]
RULES = ["on", ">pw", "~*mine*", "+@all", "-@admin"]
THEIRS = {kind: f"{KEY}theirs:{kind}" for kind in CONTENTS}
# No request of the restricted user names these keys. Their values are "classified".
HIDDEN = [KEY + "hidden:string", KEY + "hidden:hash"]
TAG = ["TAG", 7, 1, 1, 1]
AS_GATEWAY = ["HELLO", 2, "SETNAME", "holdfast-gateway"]

# Redis applies no key patterns to these either.
EMPTY_DATABASES = {"flushall", "flushdb", "swapdb"}
LIST_KEYS = {"keys", "scan", "randomkey", "cluster|getkeysinslot"}
# These reach keys that are not among their arguments.
INDIRECT = [
    ["SORT", KEY + "mine:list", "BY", "nosort", "GET", KEY + "hidden:*"],
    ["SORT_RO", KEY + "mine:list", "BY", "nosort", "GET", KEY + "hidden:*->f"],
    ["FT.SEARCH", "i", "*"], ["FT.AGGREGATE", "i", "*", "LOAD", "*"], ["FT.INFO", "i"],
    ["FT.TAGVALS", "i", "f"], ["FT.CURSOR", "READ", "i", 1], ["FT.ALIASADD", "a", "i"],
    ["FT.ALIASUPDATE", "a", "i"], ["FT.ALTER", "i", "SCHEMA", "ADD", "g", "TAG"],
    ["FT.DROPINDEX", "i", "DD"], ["FT._DROPINDEXIFX", "i"],
    ["FT._ALIASADDIFNX", "a", "i"], ["FT._ALTERIFNX", "i", "SCHEMA", "ADD", "g", "TAG"],
    ["FT.CREATE", "new", "SCHEMA", "f", "TEXT"], ["FT._CREATEIFNX", "new", "SCHEMA", "f", "TEXT"],
    ["EVAL", "#!lua flags=allow-cross-shard-keys\nreturn redis.call('GET', ARGV[1])", 1, "mine",
     HIDDEN[0]],
    ["XREAD", "BLOCK", 1, "STREAMS", "mine", THEIRS["string"], "$", "$"],
]
# These errors do not depend on what a key holds.
REFUSAL = re.compile(
    rb"-.*(NOPERM|ACL|MOVED|CROSSSLOT|CLUSTERDOWN|not possible|not allowed|TRACE takes|"
    rb"previous errors|unknown (sub)?command|wrong number of arguments|keeps no data|"
    rb"spans all shards|When using MIGRATE KEYS|READONLY|from read-only scripts|with write flag)")

Form = collections.namedtuple("Form", "name words kind flags categories")


def administrator(port, timeout=60):
    client = Client(port, timeout=timeout)
    client("AUTH", PASSWORD)
    return client


def forms_of(port, other_port):
    with administrator(port) as c:
        rows = {row[0].decode(): row for top in c("COMMAND") for row in top[9] or [top]}
        c("HELLO", 3)
        docs = c("COMMAND", "DOCS")
    for top in list(docs.values()):
        docs.update(top.get("subcommands", {}))
    for name, row in rows.items():
        kind = TYPE_OF.get(name, docs[name]["group"].decode())
        seen = set()
        for case in cases_of(name, row[1], docs[name]):
            keys = tuple(word for word in case.words if word.startswith(KEY) or not word)
            if case.kind == "form" and (keys not in seen or "HOLDFAST_ALL_FORMS" in os.environ):
                seen.add(keys)
                words = [str(other_port) if word == OTHER_PORT else word for word in case.words]
                yield Form(name, words, kind if kind in THEIRS else "string", row[2], row[6])
        check(seen, f"command_forms.py has no form of {name}")


def tcp(port, tls=None):
    plain = socket.create_connection(("127.0.0.1", port), timeout=90)
    return tls.wrap_socket(plain) if tls else plain


def unix(path):
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(90)
    connection.connect(path)
    return connection


def talk(connect, commands):
    """All that a new connection is sent. The PING takes the effect of a prefix such as TAG."""
    with connect() as connection, connection.makefile("rb") as replies:
        connection.sendall(
            b"".join(Client.encode(*words) for words in [*commands, ["PING"], ["QUIT"]]))
        return replies.read()


def check_without_login(connect, forms):
    # GATEWAY MEET tells anybody the identity, but its last word must not be a proof of the secret.
    harmless = re.compile(rb"-NOAUTH|-WRONGPASS|\+RESET|\+OK|\+[0-9a-f]{16}( \d+){5} -$|"
                          rb"\+ready$|\+not ready: |-ERR this node has no link|" + REFUSAL.pattern)
    # A longer request is a protocol error before a login.
    closed = [form.words[:10] for form in forms if "no_auth" not in form.flags]
    for prefix in [], [TAG], [AS_GATEWAY, ["WITHIN", "0-16383"]]:
        lines = talk(connect, [each for words in closed for each in [*prefix, words]]).splitlines()
        check(len(lines) > len(closed), f"the connection ended early: {lines[-1:]}")
        check_equal([line for line in lines[:-1]
                     if not re.match(rb"-NOAUTH|-ERR (unknown|wrong number|'(tag|within)')", line)],
                    [], f"behind {prefix}")
        for form in forms:
            if "no_auth" in form.flags:
                lines = talk(connect, [*prefix, form.words]).splitlines()
                check(all(map(harmless.match, lines)), f"{form.words} behind {prefix}: {lines}")


def is_forbidden(form):
    has_keys = any(word.startswith(KEY) for word in form.words)
    is_on_device = form.name.startswith(("wal|", "volume|")) and len(form.words) > 2
    return ("@admin" in form.categories or is_on_device or
            (has_keys and not form.name.startswith("command|")))


def forbidden_requests(forms):
    """Each key in turn is another user's. The others are in its slot, or in a different one."""
    requests = list(INDIRECT)
    for form in filter(is_forbidden, forms):
        places = [i for i, word in enumerate(form.words) if word.startswith(KEY)]
        if form.name.startswith(("eval", "fcall")):  # What follows the keys is only text.
            places = places[:int(form.words[2])]
        elif not places:
            requests.append(form.words)
        for place, mine in itertools.product(places, [KEY + "mine", "mine"][:len(places)]):
            requests.append([THEIRS[form.kind] if i == place else mine if i in places else word
                             for i, word in enumerate(form.words)])
    return requests


WAYS = {
    "alone": lambda words: [words],
    "in MULTI": lambda words: [["MULTI"], words, ["EXEC"]],
    "in a script": lambda words: [["EVAL", "return redis.call(unpack(ARGV))", 1, KEY + "mine",
                                   *words]],
    "traced": lambda words: [["TRACE", *words]],
}


def check_restricted(connect, forms, user):
    login, requests, faults = ["AUTH", user, "pw"], forbidden_requests(forms), []
    for way, wrap in WAYS.items():
        commands = [each for words in requests for each in [["PING"], *wrap(words)]]
        greeting, *answers, _ = talk(connect, [login, AS_GATEWAY, *commands]).split(b"+PONG\r\n")
        check(greeting.startswith(b"+OK"), greeting)
        check_equal(len(answers), len(requests), f"answers {way}")
        for words, answer in zip(requests, answers):
            if not REFUSAL.search(answer) or b"classified" in answer:
                faults.append((way, words, answer[:200]))
    others = [(form.name, form.words) for form in forms
              if not is_forbidden(form) and form.name not in EMPTY_DATABASES]
    others += [("info", ["INFO", "everything"]), ("expire", ["EXPIRE", KEY + "mine", "never"]),
               ("get", ["GET", KEY + "mine"])]
    for name, words in others:
        answer = talk(connect, [login, words, TAG, words])
        if b"classified" in answer or (b"hidden:" in answer and name not in LIST_KEYS):
            faults.append((words, answer[:200]))
    check(not faults, f"as {user}:\n" + "\n".join(map(str, faults)))


def ask_each(ports, *commands):
    replies = []
    for port in ports:
        with administrator(port) as c:
            c("HELLO", 3)
            replies += [c(*words) for words in commands]
    return replies


def add_local_user(ports):
    for port in ports:
        with administrator(port) as c:
            if c("CONFIG", "GET", "aclfile")[1]:
                load_user(c, "local", *RULES)
            else:  # A single server shares nothing by itself.
                c("ACL", "SETUSER", "local", *RULES)


def fill(port, nodes):
    ask_each([port], *[command.format(THEIRS[kind]).split()
                       for kind, commands in CONTENTS.items() for command in commands],
             ["SET", HIDDEN[0], "classified"], ["HSET", HIDDEN[1], "f", "classified"],
             ["RPUSH", KEY + "mine:list", "string", "hash"],
             ["FT.CREATE", "i", "SCHEMA", "f", "TEXT"], ["ACL", "SETUSER", "shared", *RULES])
    add_local_user(nodes)
    stored = [talk(functools.partial(tcp, node),
                   [["AUTH", PASSWORD], TAG, ["GETSET", HIDDEN[0], "classified"]])
              for node in nodes]
    check(not nodes or b"classified" in b"".join(stored), f"no reply is stored: {stored}")


@contextlib.contextmanager
def guarded(port, nodes):
    """Fills the server and gives all forms. Afterwards, what is not the user's must be the same."""
    def contents():
        return ask_each([port], ["FT._LIST"], ["ACL", "GETUSER", "shared"],
                        *itertools.product(["DUMP", "PEXPIRETIME"], [*THEIRS.values(), *HIDDEN]))

    with Server(config="conf/memory.yaml") as other:  # where MIGRATE and REPLICAOF would lead
        fill(port, nodes)
        before = contents()
        yield list(forms_of(port, other.port))
        check_equal(contents(), before, "the other users' data")


def check_doors(doors, forms, nodes, users):
    def log_ends():
        copies = sorted((copy["shard"], copy["commit"])
                        for node in ask_each(nodes, ["EPOCH"]) for copy in node)
        return dict(copies)  # Each shard keeps its highest.

    doors = {name: door if callable(door) else functools.partial(tcp, door)
             for name, door in doors.items()}
    before = log_ends()
    for name, connect in doors.items():
        print("without a login at", name)
        check_without_login(connect, forms)
        check_equal(log_ends(), before, "the ends of the logs")
    for name, connect in doors.items():
        for user in users if "gateway" in name else users[:1]:
            print("as", user, "at", name)
            check_restricted(connect, forms, user)


def check_console(port, forms):
    stranger, page = Page(port), Page(port).log_in("local", "pw")
    for words in forbidden_requests(forms):
        line = " ".join('"' + "".join(f"\\x{byte:02x}" for byte in str(word).encode()) + '"'
                        for word in words)
        check(stranger.try_run(line)[0] in (400, 410), f"{words} without a login")
        status, answer = page.try_run(line)
        check(status == 400 or REFUSAL.match(answer.encode()), f"{words}: {answer}")


def test_a_single_server():
    with tempfile.TemporaryDirectory() as directory:
        authority, path = Authority(directory), f"{directory}/socket"
        authority.sign("server")
        authority.sign("client")
        sets = [*SETTINGS, *authority.options(), f"resp.unix_socket={path}"]
        with served(*sets) as (server, http), guarded(server.port, [server.port]) as forms:
            doors = {"TCP": server.port, "the unix socket": functools.partial(unix, path),
                     "TLS": functools.partial(tcp, server.port, authority.context())}
            check_doors(doors, forms, [server.port], ["local"])
            check_console(http, forms)


def test_a_group():
    with mock.patch("fixtures.group.Client", administrator), \
            Group(*OF_NODES, empty_acl_file(), sentinels=True) as group:
        primary, nodes = group.primary(90), list(group.ports.values())
        for node in group.ports.keys() - {primary}:
            wait_for("all members", lambda n=node: group.caught_up(primary, n))
        with Server("mode=gateway", *SETTINGS, f"gateway.password={PASSWORD}",
                    f"gateway.seeds=127.0.0.1:{nodes[0]}") as lone, \
                guarded(lone.port, nodes) as forms:
            doors = {"the primary": group.ports[primary], "a replica": group.ports[primary % 3 + 1],
                     "a member's gateway": group.gateways[primary],
                     "a gateway without the secret": lone.port,
                     "a gateway's read port": group.read_ports[primary % 3 + 1],
                     "a gateway's Sentinel port": group.sentinels[primary]}
            check_doors(doors, forms, nodes, ["local", "shared"])


def test_a_cluster():
    with mock.patch("fixtures.cluster.Client", administrator), \
            Cluster(*OF_NODES, empty_acl_file(), coordinators=1, storage=2, gateways=1, shards=2,
                    replicas=1, gateway_ports=True) as cluster:
        cluster.whole()
        ports = cluster.ports
        nodes = [ports["s1"], ports["s2"]]
        add_local_user([ports["c1"]])
        with guarded(ports["g1"], nodes) as forms:
            doors = {"the coordinator": ports["c1"], "one node": nodes[0], "the other": nodes[1],
                     "a node's gateway": ports["g@s1"], "a lone gateway": ports["g1"]}
            check_doors(doors, forms, nodes, ["local", "shared"])


def check_confined(port, forms, user):
    """The user has database 1. It tries each command in database 0, where its connection begins,
    and from its own database those that name another."""
    def on_theirs(form):
        return [THEIRS[form.kind] if word.startswith(KEY) else word for word in form.words]

    connect, login = functools.partial(tcp, port), ["AUTH", user, "pw"]
    of_data = [form for form in forms
               if ({"@read", "@write", "@keyspace"} & set(form.categories) or
                   form.name.startswith(("feed|", "oplog", "sync", "psync", "monitor"))) and
               not form.name.startswith(("wal|", "volume|", "swapdb")) and "|help" not in form.name]
    faults = []
    for (way, wrap), greeting in itertools.product(WAYS.items(), [[], [AS_GATEWAY]]):
        commands = [each for form in of_data for each in [["PING"], *wrap(on_theirs(form))]]
        _, *answers, _ = talk(connect, [login, *greeting, *commands]).split(b"+PONG\r\n")
        check_equal(len(answers), len(of_data), f"answers {way}")
        faults += [(way, form.words, answer[:200]) for form, answer in zip(of_data, answers)
                   if not REFUSAL.search(answer)]
    for words in (["SELECT", 0], ["SWAPDB", 1, 0], ["MOVE", "k", 0], ["COPY", "k", "c", "DB", 0],
                  ["FLUSHALL"], ["FT.SEARCH", "i", "*"], ["CLIENT", "TRACKING", "ON", "BCAST"]):
        for way, wrap in WAYS.items():
            answer = talk(connect, [login, ["SELECT", 1], ["SET", "k", 1], *wrap(words)])
            if b"classified" in answer or not re.search(rb"-(NOPERM|ERR|EXECABORT)", answer):
                faults.append((way, words, answer[:200]))
    check(not faults, f"as {user}:\n" + "\n".join(map(str, faults)))
    with Client(port) as c:
        c(*login)
        check_equal(c.pipeline([["MULTI"], ["SELECT", 1], ["INCR", user], ["EXEC"]])[-1][0], "OK")
        check(int(c("GET", user)) > 0, "its own database")


def test_a_user_is_confined_to_its_databases():
    rules = ["on", ">pw", "~*", "+@all", "db=1"]
    gateway, = free_ports(1)
    with served(*SETTINGS, f"gateway.port={gateway}") as (server, http), \
            guarded(server.port, [server.port]) as forms:
        ask_each([server.port], ["ACL", "SETUSER", "local-db", *rules])
        ask_each([gateway], ["ACL", "SETUSER", "shared-db", *rules])
        for port, user in (server.port, "local-db"), (gateway, "shared-db"):
            check_confined(port, forms, user)
        with Client(gateway) as c:
            c("AUTH", "local-db", "pw")
            check(all("database" in c.error(*words) for words in [("SELECT", 2), ("GET", "k")]), "")
            check_equal([c("SELECT", 1), c("GET", "k")], ["OK", b"1"])
            check_equal([c("MULTI"), c("GET", "k"), c("EXEC")], ["OK", "QUEUED", [b"1"]])
        with Client(gateway) as c:
            c("AUTH", "local-db", "pw")
            check_equal([c("MULTI"), c("SELECT", 1), c("GET", "k"), c("EXEC")][-1], ["OK", b"1"])
        with Client(gateway) as c:
            c("AUTH", "local-db", "pw")
            check_equal([c("MULTI"), c("SELECT", 1)], ["OK", "QUEUED"])
            check("database" in c.error("SELECT", 2), "a second SELECT is checked too")
        check("NOPERM" in Page(http).log_in("local-db", "pw").try_run(f"GET {HIDDEN[0]}")[1], "")


def test_a_server_of_several_processes():
    with machine(2, *SETTINGS) as server, guarded(server.port, []) as forms:
        check_doors({"the common port": server.port}, forms, [], ["shared"])


@contextlib.contextmanager
def losing_relay(port, losses):
    """Gives a port that leads to `port`. When the first of `losses` comes by, in either direction,
    it is taken from the list and its connection breaks."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), tcp(port) as far:
                while True:
                    source = select.select([self.request, far], [], [])[0][0]
                    if not (data := source.recv(65536)):
                        return
                    if losses and losses[0] in data:
                        del losses[0]
                        return
                    (self.request if source is far else far).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as relay:
        threading.Thread(target=relay.serve_forever).start()
        try:
            yield relay.server_address[1]
        finally:
            relay.shutdown()


def test_a_gateway_learns_what_became_of_a_users_writes():
    """With the secret, it does so even if the user "default" is no administrator."""
    for secret in "", "classified-secret":
        losses = []
        sets = [*SETTINGS, f"gateway.password={PASSWORD}"]
        sets += [f"cluster.secret={secret}"] if secret else []
        with Server(*sets) as server, losing_relay(server.port, losses) as relay, \
                Server("mode=gateway", f"gateway.seeds=127.0.0.1:{relay}", *sets) as gateway, \
                gateway.client() as c:
            ask_each([gateway.port], ["ACL", "SETUSER", "shared", *RULES, "-expire"],
                     ["ACL", "SETUSER", "default", "-@admin" if secret else "+@all"])
            c("AUTH", "shared", "pw")
            c("SELECT", 1)
            losses += [b":1001\r\n", b":1002\r\n", b"EXEC"]
            check_equal(c("INCRBY", "mine", 1001), 1001)
            for outcome in [1002], None:
                c("WATCH", "mine")
                check_equal(c.pipeline([["MULTI"], ["INCR", "mine"], ["EXEC"]])[-1], outcome)
            check_equal((c("GET", "mine"), losses), (b"1002", []))


def test_no_client_reaches_what_a_standby_follows():
    follower = int.from_bytes(b"followed", "big")
    with Server(config="conf/memory.yaml") as source, Server(*SETTINGS) as standby:
        with administrator(standby.port) as c:
            c("REPLICAOF", "127.0.0.1", source.port)
            wait_for("the link", lambda: info(c)["master_link_status"] == "up")
        for login in [], [["AUTH", PASSWORD]]:
            with contextlib.suppress(ConnectionError):
                talk(functools.partial(tcp, standby.port),
                     [*login, ["TAG", follower, 0, 1000, 1000], ["RESET"]])
        standby.stop()
        standby.start()
        with administrator(standby.port) as c:
            wait_for("the link", lambda: info(c).get("master_link_status") == "up")
            check(c.error("SET", "a", 1).startswith("READONLY"), "it is still a standby")


def test_reset_ends_what_a_gateway_is_told():
    with Server(*SETTINGS) as server, administrator(server.port) as c:
        c("HELLO", 3)
        c.send("GATEWAY", "JOIN", 5, "none")
        c.send("RESET")
        while c.read() != "RESET":
            pass
        ask_each([server.port], ["SHARE", "ACL", "SETUSER", "shared", *RULES])
        check(c.at_end(), "a client without a login is sent the users")


def test_an_internal_command_has_the_categories_of_its_public_twin():
    with Server(config="conf/memory.yaml") as server, server.client() as c:
        for twins in [("ft._dropindexifx", "ft.dropindex"), ("ft._createifnx", "ft.create"),
                      ("ft._alterifnx", "ft.alter"), ("ft._aliasaddifnx", "ft.aliasadd"),
                      ("ft._aliasdelifx", "ft.aliasdel"), ("restore-asking", "restore")]:
            internal, public = c("COMMAND", "INFO", *twins)
            check_equal(internal[6], public[6], twins[0])


if __name__ == "__main__":
    main(globals())
