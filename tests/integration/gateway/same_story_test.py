"""The same story goes to a single server, and to each port of a group and of a cluster. Its
application and its operator must see the same everywhere, apart from what story_differences.txt
lists with a reason.

Each chapter is told once for each of the operator's tools, because a tool that is switched on may
send the commands another way. A chapter's name and the tool's are part of each fact's name, such as
"reads: node INFO cmdstat_get calls".
"""
import collections
import contextlib
import dataclasses
import fnmatch
import functools
import itertools
import pathlib
import re
import socket

import pytest
from fixtures.cluster import STEADY, Cluster
from fixtures.doors import connect
from fixtures.group import Group
from fixtures.harness import ReplyError, check, main, wait_for
from fixtures.http_port import samples, served

LIST = pathlib.Path(__file__).with_name("story_differences.txt")
SETTINGS = [STEADY, "engine.wal_bytes=16mb", "slowlog.slower_than_us=0", "slowlog.max_len=10000"]

# --- the story ---

# In the cluster, each of these tags is in another shard.
TAGS = ["{b}", "{c}", "{a}"]
DATA = [each for tag in TAGS
        for each in [("SET", tag + "page", "text"), ("DEL", tag + "new", tag + "n", tag + "jobs"),
                     ("RPUSH", tag + "jobs", "job")]]
# A chapter is a list of pipelines. "{b}new" and "{b}n" do not exist at its start.
CHAPTERS = {
    "reads": [[("GET", "{b}page")], [("GET", "{c}new")],
              [("GET", "{b}page"), ("GET", "{b}new")] * 16],
    "writes": [[("SET", "{b}new", 1)], [("SET", "{c}new", 1, "NX")],
               [("SET", "{b}new", n) for n in range(32)],
               [each for n in range(16) for each in [("SET", "{b}new", n), ("GET", "{b}new")]]],
    "spread": [[("GET", tag + "page") for tag in TAGS * 5],
               [each for tag in TAGS * 3
                for each in [("SET", tag + "new", 1), ("GET", tag + "new")]]],
    "several keys": [[("MGET", "{b}page", "{c}page", "{a}new")],
                     [("MSET", "{b}new", 1, "{c}new", 2)]],
    # The gateway answers some of these itself, and the replies must keep their order.
    "mixed": [[("GET", "{b}page"), ("PING",), ("INCR", "{b}n"), ("ECHO", "between"),
               ("GET", "{b}n"), ("BLPOP", "{b}jobs", 0), ("SET", "{b}n", 5), ("HELLO", 3),
               ("GET", "{b}new")], [("HELLO", 2), ("GET", "{b}n")]],
    "databases": [[("SELECT", 2), ("GET", "{b}page")], [("SELECT", 0), ("GET", "{b}page")]],
    "failures": [[("GET", "{b}jobs")], [("SET", "{b}new", 1, "EX", "soon")],
                 [("GET", "{b}page"), ("INCR", "{b}page"), ("GET", "{b}page")]],
    "refusals": [[("GET",)], [("NOSUCH", "{b}page")], [("AUTH", "nobody", "wrong")],
                 [("AUTH", "reader", "pw"), ("GET", "{b}page"), ("GET", "{b}n"),
                  ("SET", "{b}page", 1)], [("AUTH", "default", "any")]],
    "transaction": [[("MULTI",), ("INCR", "{b}n"), ("GET", "{b}page"), ("EXEC",)]],
    "wide transaction": [[("MULTI",), ("INCR", "{b}n"), ("GET", "{c}page"), ("EXEC",)]],
    "discarded": [[("MULTI",), ("GET", "{b}page"), ("DISCARD",)]],
    "script": [[("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "{b}page")]],
    "wide script": [[("EVAL_RO", "return {redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2])}",
                      2, "{b}page", "{c}page")]],
}
READER = ("ACL", "SETUSER", "reader", "on", ">pw", "~{b}page", "+get", "+echo")
# What the clients in CLIENT LIST have sent, by their names. The last one waits for its reply.
POSES = {"idle": [("CLIENT", "SETINFO", "LIB-NAME", "story"), ("HELLO", 3)],
         "reader": [("AUTH", "reader", "pw"), ("GET", "{b}page")],
         "queuer": [("MULTI",), ("GET", "{b}page")],
         "subscriber": [("SUBSCRIBE", "news")],
         "worker": [("XREAD", "BLOCK", 0, "STREAMS", "{b}new", 0)]}


# --- where it is told ---

@dataclasses.dataclass
class Place:
    """Lists of ports. The application of a cluster without a gateway has one for each of TAGS."""

    ports: list
    nodes: list  # the own port of each node
    http: list
    writes: list  # where the data is put back
    neighbor: int  # the own port of the application's process, or else of the node of its keys
    orders: list = None  # where the operator resets logs and tracks hot keys, if not at `ports`
    like: str = "server"  # the place that it is compared with
    has_order: bool = True  # All its commands go the same way to one node.


class Application:
    """Like a cluster's library, it sends each command to the node of its first key. A command
    without keys follows the next one that has some."""

    def __init__(self, stack, ports, name):
        self.clients = [stack.enter_context(connect(port)) for port in ports]
        self.addresses = {address_of(client): name for client in self.clients}
        for client in self.clients:
            client.pipeline([("DBSIZE",)])  # A node must learn of a name that comes later.
            client("CLIENT", "SETNAME", name)

    def send(self, pipeline):
        places, place, in_transaction = [], 0, False
        for command in reversed(pipeline):
            place = next((TAGS.index(word[:3]) for word in map(str, command) if word[:3] in TAGS),
                         place)
            places.insert(0, place % len(self.clients))
            in_transaction |= command[0] == "MULTI"
        if in_transaction:
            places = places[:1] * len(places)
        replies = {place: iter(self.clients[place].pipeline(
            [command for command, its in zip(pipeline, places) if its == place]))
            for place in set(places)}
        return [shown(next(replies[place]), command) for command, place in zip(pipeline, places)]


def shown(reply, command):
    if isinstance(reply, ReplyError):
        return f"-{reply}"
    return type(reply) if command[0] == "HELLO" else reply  # HELLO describes the process.


def address_of(client):
    return "%s:%d" % client.socket.getsockname()


def ask(port, *command):
    with connect(port) as client:
        return client(*command)


def start_servers(stack):
    """A read port is compared with a replica, whose source never answers."""
    places = {}
    for name in "server", "replica":
        server, http = stack.enter_context(served(*SETTINGS))
        places[name] = Place([server.port], [server.port], [http], [server.port], server.port)
        with server.client() as c:
            c.pipeline([READER, *DATA])
    absent = stack.enter_context(socket.socket())
    absent.bind(("127.0.0.1", 0))
    ask(places["replica"].neighbor, "REPLICAOF", *absent.getsockname())
    places["replica"].writes = []
    return places


def start_group(stack):
    group = stack.enter_context(Group(*SETTINGS, sentinels=True, http=True))
    primary = group.primary()
    replica = primary % 3 + 1
    ask(group.gateways[primary], *READER)
    doors = {"group node": (group.ports, primary),
             "group primary gateway": (group.gateways, primary),
             "group replica gateway": (group.gateways, replica),
             "group primary read port": (group.read_ports, primary),
             "group replica read port": (group.read_ports, replica)}
    return {name: Place([ports[member]], [*group.ports.values()], [*group.http.values()],
                        [group.ports[primary]], group.ports[member],
                        orders=[group.gateways[member]] if "read" in name else None,
                        like="replica" if "read" in name else "server",
                        has_order="read" not in name)
            for name, (ports, member) in doors.items()}


def start_cluster(stack):
    """With one copy of each shard, no primary moves during the story."""
    cluster = stack.enter_context(Cluster(*SETTINGS, coordinators=1, gateways=1, shards=3,
                                          replicas=1, gateway_ports=True, http=True))
    cluster.whole()
    ask(cluster.ports["g1"], *READER)
    names = [cluster.primary(shard) for shard in (1, 2, 3)]
    check(len(set(names)) == 3, f"the primaries are {names}")
    nodes = [cluster.ports[name] for name in names]
    of_nodes = [cluster.http[name] for name in names]
    doors = {"cluster nodes": (nodes, of_nodes),
             "cluster gateway": ([cluster.ports[f"g@{names[0]}"]], of_nodes),
             "cluster lone gateway": ([cluster.ports["g1"]], [cluster.http["g1"]])}
    return {name: Place(ports, nodes, http, nodes, nodes[0], has_order=False)
            for name, (ports, http) in doors.items()}


# --- what is seen of it ---

COUNTS = re.compile(r"cmdstat_|errorstat_|keyspace_|acl_access_denied_|total_commands_processed"
                    r"|total_error_replies")
METRICS = re.compile(r"redis_(commands_(\w+_calls_|processed_|)total|errors_total|keyspace_"
                     r"|acl_access_denied_)")
CLIENT_COUNTS = re.compile(r"(redis_)?(connected|blocked|pubsub)_clients")
CONNECTIONS = re.compile(r"\w*connections_received")
CLIENT_FIELDS = ["flags", "db", "sub", "multi", "cmd", "user", "resp", "lib-name"]
KNOWN_NAMES = {"operator", "web", *POSES}
SERIALS = itertools.count()


class Visit:
    """An application at a place, and an operator who looks at its port and at all nodes. Their
    connections stay open, so that none ends while those of a later visit are counted."""

    def __init__(self, stack, place):
        self.stack, self.place = stack, place
        self.ports = {"port": place.ports, "node": place.nodes, "neighbor": [place.neighbor],
                      "orders": place.orders or place.ports}
        self.app = Application(stack, place.ports, "web")
        self.writer = Application(stack, place.writes, "operator")
        self.operator = {side: self.connect(side, "operator") for side in self.ports}
        self.facts = {}

    def connect(self, side, name):
        return Application(self.stack, self.ports[side], name).clients

    def ask(self, side, *command):
        return [client(*command) for client in self.operator[side]]

    def write(self, commands):
        if self.place.writes:
            self.writer.send(commands)

    def chapters(self):
        for chapter in CHAPTERS:
            self.write(DATA)
            yield chapter

    def tell(self, chapter, tool, after_each=lambda: None):
        for number, pipeline in enumerate(CHAPTERS[chapter]):
            self.note(chapter, {f"replies {number} with {tool}": self.app.send(pipeline)})
            after_each()

    def note(self, chapter, facts):
        self.facts |= {f"{chapter}: {name}": value for name, value in facts.items()}

    def info(self, pattern):
        sums = collections.Counter()
        for side in "port", "node":
            for client in self.operator[side]:
                text = client("INFO", "clients", "stats", "commandstats", "errorstats").decode()
                for name, value in re.findall(r"^([^:\n]+):(.*)", text, re.MULTILINE):
                    if not pattern.match(name):
                        continue
                    for field, count in re.findall(r"(?:^|(\w*calls|count)=)(\d+)", value):
                        sums[f"{side} INFO {name} {field}".strip()] += int(count)
        return sums

    def metrics(self, pattern):
        sums, query = collections.Counter(), f"?{next(SERIALS)}"
        for port in self.place.http:
            sums.update({"metric " + name.replace('"', ""): int(value)
                         for name, value in samples(port, query=query).items()
                         if pattern.match(name)})
        return sums


def growth(before, after):
    return {name: after[name] - before[name] for name in after | before
            if after[name] != before[name]}


def by_command(title, lines):
    """Each line is a pair of a command's words and its sender."""
    found = {f"{title} order": [words.split()[0] for words, _ in lines]}
    for words, sender in sorted(lines):
        name = f"{title} {words.split()[0]}" + " of shard:0" * sender.startswith("shard:0")
        found.setdefault(name, []).append((words, sender))
    return found


def see_figures(visit):
    """What the operator's own INFO adds is measured first, and left out."""
    of_operator = growth(visit.info(COUNTS), visit.info(COUNTS))
    for chapter in visit.chapters():
        counts, metrics = visit.info(COUNTS), visit.metrics(METRICS)
        visit.tell(chapter, "INFO")
        visit.note(chapter, growth(metrics, visit.metrics(METRICS)))
        counts.update(of_operator)
        visit.note(chapter, growth(counts, visit.info(COUNTS)))


def see_slow_log(visit):
    for chapter in visit.chapters():
        visit.ask("orders", "SLOWLOG", "RESET")
        visit.tell(chapter, "SLOWLOG")
        lines = []
        for entry in reversed([*itertools.chain(*visit.ask("port", "SLOWLOG", "GET", -1))]):
            words, address, name = (each.decode() for each in [b" ".join(entry[3]), *entry[4:6]])
            if name != "operator":
                lines.append((words, f"{visit.app.addresses.get(address, address)} {name}"))
        visit.note(chapter, by_command("SLOWLOG", lines))


def see_hot_keys(visit):
    for chapter in visit.chapters():
        visit.ask("orders", "HOTKEYS", "START", "METRICS", 1, "NET")
        visit.tell(chapter, "HOTKEYS")
        visit.ask("orders", "HOTKEYS", "STOP")
        sizes = collections.Counter()
        for node in itertools.chain(*visit.ask("orders", "HOTKEYS", "GET")):
            keys = node[node.index(b"by-net-bytes") + 1]
            sizes.update(dict(zip(keys[::2], keys[1::2])))
        visit.note(chapter, {"HOTKEYS": dict(sorted(sizes.items()))})
        visit.ask("orders", "HOTKEYS", "RESET")


class Monitors:
    """A gateway shows its own commands a moment later, and merges those of several nodes. So a
    pipeline ends when a mark has come by each of these ways."""

    def __init__(self, visit, side):
        self.visit, self.lines = visit, []
        self.clients = visit.connect(side, "operator")
        self.operators = {address_of(client) for client in self.clients + visit.writer.clients}
        for client in self.clients:
            client("MONITOR")
        wait_for("the gateway to hear of the monitors", lambda: visit.app.send([("ECHO", "mark")])
                 and any('"ECHO" "mark"' in line for line in self.read()))

    def read(self):
        for client in self.clients:
            client.send("PING")
        return [line for client in self.clients for line in iter(client.read, "PONG")]

    def catch_up(self):
        mark, lines = f"mark{next(SERIALS)}.", []
        self.visit.app.send([("ECHO", mark)])
        self.visit.write([("DEL", tag + mark) for tag in TAGS])
        wanted = 1 + len(TAGS) * bool(self.visit.place.writes)
        wait_for("the marks", lambda: lines.extend(self.read()) or
                 sum(mark in line for line in lines) == wanted)
        for line in lines:
            db, address, words = re.fullmatch(r"\S+ \[(\d+) (\S+)\] (.*)", line).groups()
            if "mark" not in words and address not in self.operators:
                sender = self.visit.app.addresses.get(address, address)
                self.lines.append((words.replace('"', ""), f"{sender} in {db}"))


def see_monitor(visit):
    for side in "node", "port":
        monitors = Monitors(visit, side)
        for chapter in visit.chapters():
            visit.tell(chapter, f"{side} MONITOR", monitors.catch_up)
            visit.note(chapter, by_command(f"{side} MONITOR", monitors.lines))
            monitors.lines.clear()
        for client in monitors.clients:
            client.send("RESET")
            list(iter(client.read, "RESET"))
            client("CLIENT", "SETNAME", "operator")


def pose(visit, name):
    client = visit.stack.enter_context(connect(visit.place.ports[0]))
    client("CLIENT", "SETNAME", name)
    client.id = client("CLIENT", "ID")
    if name == "worker":
        client.send(*POSES[name][0])
        wait_for_workers(visit, 1)
    else:
        client.pipeline(POSES[name])
    return client


def wait_for_workers(visit, count):
    wait_for("the worker", lambda: visit.info(CLIENT_COUNTS)["node INFO blocked_clients"] == count)


def client_list(visit, side):
    return [dict(field.split("=", 1) for field in line.split())
            for line in b"".join(visit.ask(side, "CLIENT", "LIST")).decode().splitlines()]


def see_connections(visit):
    """A gateway may open a link to a node at any time, so the least of several tries counts."""
    tries = []
    for _ in range(3):
        before = visit.info(CONNECTIONS) + visit.metrics(CONNECTIONS)
        Application(visit.stack, visit.place.ports[:1], "web").send([("GET", "{b}page")])
        tries.append(growth(before, visit.info(CONNECTIONS) + visit.metrics(CONNECTIONS)))
    visit.note("clients", {name: min(each.get(name, 0) for each in tries) for name in tries[0]})


def see_clients(visit):
    visit.write(DATA)
    counts, metrics = visit.info(CLIENT_COUNTS), visit.metrics(CLIENT_COUNTS)
    clients = {name: pose(visit, name) for name in POSES}
    visit.note("clients", growth(counts, visit.info(CLIENT_COUNTS)))
    visit.note("clients", growth(metrics, visit.metrics(CLIENT_COUNTS)))
    for side in "port", "node":
        names = {each["name"] for each in client_list(visit, side)}
        visit.note("clients", {f"{side} CLIENT LIST strangers": names - KNOWN_NAMES})
    for side in "port", "neighbor":
        listed = client_list(visit, side)
        for name, client in clients.items():
            visit.note("clients", {f"{side} CLIENT LIST {name}": [
                (each["name"], each["id"] == str(client.id), *(each[f] for f in CLIENT_FIELDS))
                for each in listed if each["addr"] == address_of(client)]})
    visit.operator["orders"][0]("CLIENT", "UNBLOCK", clients["worker"].id)
    wait_for_workers(visit, 0)


def see_clients_ended(visit):
    for side in "orders", "neighbor":
        operator, worker = visit.operator[side][0], pose(visit, "worker")
        unblocked = operator("CLIENT", "UNBLOCK", worker.id)
        if not unblocked:
            visit.operator["orders"][0]("CLIENT", "UNBLOCK", worker.id)
        visit.note("clients", {f"{side} CLIENT UNBLOCK": (unblocked, worker.read())})
        wait_for_workers(visit, 0)
        victim = pose(visit, "reader")
        killed = operator("CLIENT", "KILL", "ADDR", address_of(victim))
        visit.note("clients", {f"{side} CLIENT KILL": (killed, is_served(victim))})


def is_served(client):
    with contextlib.suppress(ConnectionError):
        return client("GET", "{b}page") == b"text"
    return False


# --- the comparison ---

def listed_differences(place):
    """The patterns of the facts that may differ at the place."""
    lines = [line.split(" | ") for line in LIST.read_text().splitlines() if line[:1] not in "#"]
    return [f"{chapter}: {name}" for places, chapters, names in lines
            if any(fnmatch.fnmatchcase(place, each) for each in places.split(", "))
            for chapter in chapters.split(", ") for name in names.split(", ")]


@pytest.fixture(scope="module")
def places_and_facts():
    with contextlib.ExitStack() as stack:
        places = start_servers(stack) | start_group(stack) | start_cluster(stack)

        @functools.cache
        def facts_at(name):
            visit = Visit(stack, places[name])
            for see in (see_figures, see_slow_log, see_hot_keys, see_monitor, see_connections,
                        see_clients, see_clients_ended):
                see(visit)
            return visit.facts

        yield places, facts_at


@pytest.mark.parametrize("name", [
    "group node", "group primary gateway", "group replica gateway", "group primary read port",
    "group replica read port", "cluster nodes", "cluster gateway", "cluster lone gateway"])
def test_the_story_is_the_same(places_and_facts, name):
    places, facts_at = places_and_facts
    wanted, got = facts_at(places[name].like), facts_at(name)
    differing = [fact for fact in wanted | got if wanted.get(fact) != got.get(fact)
                 and (places[name].has_order or not fact.endswith(" order"))]
    patterns = listed_differences(name)
    faults = [f"{fact} is {got.get(fact)}, not {wanted.get(fact)}" for fact in differing
              if not any(fnmatch.fnmatchcase(fact, pattern) for pattern in patterns)]
    faults += [f"{pattern} is listed, but does not differ" for pattern in patterns
               if not any(fnmatch.fnmatchcase(fact, pattern) for fact in differing)]
    check(not faults, "\n".join(["", *faults]))


if __name__ == "__main__":
    main(globals())
