"""Current client libraries log in as a named user at a group's gateway.port and at a gateway before
three shards, and redis-commander shows a group's keys.

HOLDFAST_REDIS_PY: a Python with another redis-py to try than Debian's; by default that of RedisVL.
"""
import contextlib
import functools
import json
import os
import subprocess
import tempfile
import urllib.parse
import urllib.request

import pytest

from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group
from fixtures.harness import (ROOT, Client, Skipped, check, check_equal, free_ports, main, run,
                              wait_for)
from fixtures.node_packages import NODE_DIRECTORY, install, node_at
from fixtures.partners import REDISVL

USER = ("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "&app:*", "+@all", "-@admin")
COMMANDER = NODE_DIRECTORY / "commander"
running = contextlib.ExitStack()


def teardown_module():
    running.close()


@functools.cache
def group_port():
    group = running.enter_context(Group(gateway_ports=True))
    primary = group.primary()
    for node in group.ports:
        group.wait_applied(node)  # A member takes no users before its group has admitted it.
        group.ask(node, *USER)
    return group.gateways[primary % 3 + 1]


@functools.cache
def cluster_port():
    """The user default has a password, so a client that fails to log in can do nothing."""
    cluster = running.enter_context(
        Cluster(STEADY, coordinators=1, gateways=1, shards=3, replicas=1))
    cluster.whole()
    for node in cluster.storage():
        cluster.ask(node, *USER)
    cluster.ask("g1", "CONFIG", "SET", "requirepass", "another")
    return cluster.ports["g1"]


def node_library(name):
    for port in (group_port(), cluster_port()):
        node_at(port, "named_user.mjs", name)


def redis_py(interpreter):
    for port in (group_port(), cluster_port()):
        out = run(interpreter, ROOT / "tests/integration/apps/named_user.py", port).strip()
        check(out.endswith(": ok"), out)
    print(f"        {out}")


def test_node_redis_6():
    node_library("node-redis")


def test_ioredis_6():
    node_library("ioredis")


def test_valkey_glide():
    node_library("glide")


def test_redis_py_of_debian():
    redis_py("/usr/bin/python3")


def test_another_redis_py():
    redis_py(os.environ.get("HOLDFAST_REDIS_PY") or REDISVL.program("python"))


@contextlib.contextmanager
def commander(redis_port):
    """Starts redis-commander; gives a function that asks for a path, as its page does."""
    port, = free_ports(1)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def get(*path):
        quoted = "/".join(urllib.parse.quote(part, safe="") for part in path)
        with opener.open(f"http://127.0.0.1:{port}/{quoted}", timeout=30) as answer:
            return json.load(answer)

    with tempfile.TemporaryDirectory() as home:
        process = subprocess.Popen(
            ["node", "bin/redis-commander.js", "--noload", "--nosave", "--address", "127.0.0.1",
             "--port", str(port), "--redis-host", "127.0.0.1", "--redis-port", str(redis_port)],
            cwd=COMMANDER / "node_modules/redis-commander", env=os.environ | {"HOME": home},
            stdout=subprocess.DEVNULL)
        try:
            yield get
        finally:
            process.kill()
            process.wait()


@pytest.mark.release
def test_redis_commander_shows_the_keys_of_a_group():
    if missing := install(COMMANDER):
        raise Skipped(missing)
    with Client(group_port()) as c:
        c.pipeline([["FLUSHALL"], ("SET", "greeting", "hello"), ("RPUSH", "jobs", "a", "b"),
                    ("HSET", "user:1", "name", "Ada"), ("SADD", "user:2", "x")])
    with commander(group_port()) as get:
        connection = wait_for("its connection", lambda: get("connections")["connections"],
                              120)[0]["conId"]

        def tree(folder):
            nodes = get("apiv2", "keystree", connection, folder)["data"]
            return {node["text"]: node.get("rel") for node in nodes}

        check_equal(wait_for("keys", lambda: tree("")),
                    {"greeting": "string", "jobs (2)": "list", "user:* (2)": None})
        check_equal(tree("user:"), {"1": "hash", "2 (1)": "set"})
        check_equal(get("apiv2", "key", connection, "greeting")["value"], "hello")
        about, = get("apiv2", "server", connection, "info")["data"]
        check({"key": "Redis mode", "value": "standalone"} in about["info"], about)


if __name__ == "__main__":
    main(globals())
