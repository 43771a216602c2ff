"""Redis's own list of settings, set one by one at Holdfast with the values that Redis has: each is
answered with the same bytes, and what has no effect here is said once in the log. And all settings
of each kind of process, with good values and bad ones: each is answered, and the process goes on.
"""
import contextlib
import pathlib
import re
import tempfile

from fixtures.harness import (BINARY, Client, Failed, ReplyError, Server, check, check_equal,
                              free_ports, main, run, wait_for)
from fixtures.reference import Redis, encoded, raw_reply


def answer(client, *words):
    client.send_raw(encoded(words))
    return raw_reply(client).decode()


def test_every_setting_of_redis_is_answered_as_redis_answers_it():
    with Redis("--bind", "127.0.0.1") as redis, Server() as server:
        there, here = Client(redis.port), server.client()
        listed = there("CONFIG", "GET", "*")
        settings = {name.decode(): value.decode() for name, value in zip(listed[::2], listed[1::2])}
        check(len(settings) > 180, f"only {len(settings)} settings")
        different = []
        for name, value in sorted(settings.items()):
            ours = str(server.port) if name == "port" else value
            wanted = answer(there, "CONFIG", "SET", name, value)
            got = answer(here, "CONFIG", "SET", name, ours)
            if wanted != got:
                different.append(f"{name} {value!r}: Redis {wanted!r}, Holdfast {got!r}")
            check(here("CONFIG", "GET", name), f"CONFIG GET {name} knows nothing")
        check(not different, "\n".join(different))
        for _ in range(2):
            here("CONFIG", "SET", "stop-writes-on-bgsave-error", "no")
        told = [line for line in server.log().splitlines() if "setting=stop-writes-on" in line]
        check_equal(len(told), 1, f"lines in the log about it: {told}")


def kinds_of_process():
    """What each is configured with. The last three are a cluster."""
    member, coordinator, storage, gateway, *links = free_ports(7)
    cluster = ["cluster.failure_timeout_ms=60000",
               f"cluster.coordinators=1=127.0.0.1:{links[1]}/{coordinator}"]
    return {
        "single server": [],
        "member of a group": [f"resp.port={member}", "cluster.replication=raft", "cluster.node=1",
                              f"cluster.members=1=127.0.0.1:{links[0]}/{member}"],
        "coordinator": [f"resp.port={coordinator}", "mode=coordinator", "cluster.node=1",
                        "cluster.replicas=1", "cluster.first_nodes=1", *cluster],
        "storage node": [f"resp.port={storage}", "mode=storage", "cluster.node=11",
                         f"cluster.listen=127.0.0.1:{links[2]}", *cluster],
        "gateway": [f"resp.port={gateway}", "mode=gateway", "cluster.node=21", *cluster],
    }


def set_each(client, what):
    """Sets each setting to what it is, to nothing, to what it cannot be, and back again. Those that
    may be set."""
    def all_of_them():
        listed = client("CONFIG", "GET", "*")
        return dict(zip(listed[::2], listed[1::2])) | {b"shared-settings": b""}

    before = all_of_them()
    may_be_set = {}
    for name, own in before.items():
        other = "neither: 'this' # nor" if own.isdigit() else "7"
        try:
            answers = client.pipeline([("CONFIG", "SET", name, value)
                                       for value in (own, "", other, own)])
        except OSError as e:
            raise Failed(f"{what}: no answer to CONFIG SET {name}: {e}") from e
        for answer in answers:
            check(answer == "OK" or isinstance(answer, ReplyError), f"{what}: {name}: {answer}")
        if answers[-1] == "OK":
            may_be_set[name.decode()] = own
    check_equal(all_of_them(), before, what)
    return may_be_set


def test_no_setting_ends_a_process():
    with contextlib.ExitStack() as stack:
        home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        processes = {}
        for kind, sets in kinds_of_process().items():
            file = home / f"{kind}.yaml"
            file.write_text("log.format: text  # as it was\n")
            processes[kind] = stack.enter_context(
                Server(*sets, config=file, directory=home / kind, wait=False))
        for kind, process in processes.items():
            process.wait_ready()
            process.wait_admitted()
            client = stack.enter_context(process.client())
            if kind == "storage node":
                wait_for("its shard", lambda c=client: c("SET", "k", "v") == "OK")
            # A gateway takes its own settings and the shared ones in separate commands.
            own = r"gateway\.|log\.|resp\.(?!bind|port|password)" if kind == "gateway" else r".*\."
            ours = [word for name, value in set_each(client, kind).items() if re.match(own, name)
                    for word in (name, value)]
            check(len(ours) > 20, f"{kind}: {ours}")
            check_equal(client("CONFIG", "SET", *ours), "OK", f"{kind}: several at once")
            if kind == "gateway":
                continue  # its file is for people to edit
            client("CONFIG", "SET", "slowlog.max_len", 77, "source.user", "it's #1: \"me\"")
            check_equal(client("CONFIG", "REWRITE"), "OK", kind)
            said = run(BINARY, "check", home / f"{kind}.yaml")
            check("max_len: 77" in said and "#1" in said, f"{kind}: {said}")
        for kind, process in processes.items():
            check_equal(process.process.poll(), None, f"{kind}: {process.log()[-1000:]}")
            check("starting anew" not in process.log(), f"{kind}: {process.log()[-1000:]}")


def test_a_coordinator_is_ready_before_it_takes_settings():
    """A script may wait for the coordinators before it starts the storage nodes."""
    kinds = kinds_of_process()
    with Server(*kinds["coordinator"]) as coordinator, coordinator.client() as c:
        wait_for("readiness", lambda: b"readiness:ready" in c("INFO", "health"))
        check(b"admitted:no" in c("INFO", "persistence"), "it is admitted")
        check("is empty" in c.error("CONFIG", "SET", "slowlog.max_len", 7), "another refusal")
        with Server(*kinds["storage node"]):
            coordinator.wait_admitted()
            check_equal(c("CONFIG", "SET", "slowlog.max_len", 7), "OK")


def test_a_group_is_left_forgotten_and_founded_again():
    port, link, other_link = free_ports(3)

    def found(client, at):
        client.send("CONFIG", "SET", "cluster.replication", "raft", "cluster.node", 1,
                    "cluster.members", f"1=127.0.0.1:{at}/{port}")
        return client.read()

    with Server(f"resp.port={port}") as server, server.client() as client:
        check_equal(found(client, link), "OK")
        check_equal(client("CONFIG", "SET", "cluster.replication", "none"), "OK")
        check_equal(client("CONFIG", "SET", "cluster.node", 0, "cluster.members", ""), "OK")
        refusal = str(found(client, other_link))
        check("cannot be changed while it runs" in refusal, refusal)
        check_equal(found(client, link), "OK")
        check_equal(client("SET", "k", "v"), "OK")


if __name__ == "__main__":
    main(globals())
