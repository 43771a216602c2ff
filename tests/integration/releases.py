"""A server, a group or a cluster whose nodes can run any release, for tests of upgrades."""
import json
import shutil
import subprocess

from cluster import STEADY
from harness import BINARY, Client, ReplyError, Server, free_ports, run, wait_for

SHAPES = ("server", "group", "cluster")


class ServerOf(Server):
    """A server whose store is made by that program. With None, it is not started yet."""

    def __init__(self, binary, *sets):
        self.may_start = False
        super().__init__(*sets)
        self.may_start = True
        if binary is not None:
            self.binary = binary
            self.start()

    def start(self, wait=True):
        if self.may_start:
            super().start(wait)

    def runs(self):
        return self.process is not None and self.process.poll() is None


class Nodes:
    """Node 0 has data in every shape, and a gateway while it runs this build."""

    def __init__(self, shape, engine="disk"):
        count = 1 if shape == "server" else 3
        self.gateway, *ports = free_ports(1 + 2 * count)
        self.ports, links = ports[:count], ports[count:]
        named = [f"{n + 1}=127.0.0.1:{links[n]}/{ports[n]}" for n in range(count)]
        self.servers = []
        for n in range(count):
            sets = [f"resp.port={ports[n]}", f"engine.type={engine}", "engine.wal_bytes=16mb"]
            if shape != "server":
                sets += [f"cluster.node={n + 1}"]
            if shape == "group":
                sets += ["cluster.replication=raft", "cluster.members=" + " ".join(named)]
            elif shape == "cluster":
                sets += [f"cluster.coordinators={named[2]}", STEADY]
                sets += ["mode=storage", f"cluster.listen=127.0.0.1:{links[n]}"] if n < 2 else [
                    "mode=coordinator", "cluster.shards=2", "cluster.replicas=2",
                    "cluster.first_nodes=2"]
            self.servers.append(ServerOf(None, *sets))

    def start(self, binary, *which, wait=True, env=None):
        """Kills those nodes, or all, and starts them with that program."""
        chosen = [self.servers[n] for n in which] or self.servers
        for server in chosen:
            if server.runs():
                server.kill()
        for server in chosen:
            server.binary, server.env = binary, dict(env or {})
            if binary == BINARY and server is self.servers[0]:
                server.env["HOLDFAST_GATEWAY_PORT"] = str(self.gateway)
            server.start(wait=False)
        for server in chosen if wait else ():
            server.wait_ready()

    def lose_disk(self, node):
        self.servers[node].kill()
        shutil.rmtree(self.servers[node].directory / "data")

    def at_owner(self, commands):
        """The replies of the node that takes all these commands, or None."""
        for port in self.ports:
            with Client(port) as c:
                replies = c.pipeline(commands)
            if not any(isinstance(reply, ReplyError) for reply in replies):
                return replies
        return None

    def ask(self, *commands):
        """Sends them through the gateway until none fails, and gives the last reply."""
        def attempt():
            with Client(self.gateway) as c:
                return [c(*command) for command in commands]
        return wait_for(str(commands)[:80], attempt, 60)[-1]

    def upgrade(self):
        """What `holdfast status` says about the upgrade."""
        told = run(BINARY, "status", "--json", "--port", self.ports[0], expect=None)
        return json.loads(told)["upgrade"]

    def wait_for_format(self, wanted):
        wait_for(f"format {wanted}", lambda: [wanted] * len(self.servers) == [
            node["store_format"] for node in self.upgrade()["nodes"]])

    def finish(self, port=None):
        return subprocess.run([BINARY, "upgrade", "finish", "--port", str(port or self.ports[0])],
                              capture_output=True, text=True, timeout=120)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for n, server in enumerate(self.servers):
            if kind is not None:
                print(f"-- node {n + 1}:\n" + "".join(server.log().splitlines(True)[-20:]))
            if server.process is not None:
                server.close()
