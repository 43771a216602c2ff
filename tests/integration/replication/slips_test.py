"""An operator slips with disks, numbers or addresses. Once the slip is undone, every acknowledged
write is there or set aside, and none has gone elsewhere. See docs/internals/BELONGING.md."""
import hashlib
import os
import re
import shutil
import subprocess
import time

import pytest

from fixtures.cluster import STEADY
from fixtures.group import hand_over
from fixtures.harness import (BINARY, Client, Server, base_port, check, check_equal, free_ports,
                              info, main, run, wait_for)
from fixtures.http_port import samples
from fixtures.slips import (KEYS, OTHER_SECRET, SECRET, SMALL, WAIT_S, ask, clone, count,
                            deployment, disk, door, everyone, for_reply, health, identity,
                            keep_label_copies, kill, lone_gateway, mount, refusal, relabel, setting,
                            share_user, start, status, unmount, users, wait_for_status, write,
                            write_on)
from fixtures.stores import Stored

ALL_EMPTY = "all nodes that have started are empty"

both_shapes = pytest.mark.parametrize("shape", ["group", "cluster"])


# --- stale addresses ---

@pytest.mark.parametrize("sets, words", [([SECRET], "another cluster.secret"),
                                         ([], "another deployment")], ids=["secret", "no_secret"])
def test_a_gateway_does_not_go_over_to_a_stranger_at_a_seeds_address(sets, words):
    with deployment("group", SECRET) as group, lone_gateway(group, *sets) as gateway:
        members = everyone(group)
        write(gateway.port, "before")
        kill(*members)
        old, [new] = group.ports[3], free_ports(1)
        for member in members:
            member.sets = [each.replace(str(old), str(new)) for each in member.sets]
        with Server(SMALL, OTHER_SECRET, "cluster.id=2", f"resp.port={old}") as stranger:
            with gateway.client() as client:
                refusal(client, words)
            wait_for_status(gateway, f"127.0.0.1:{old} is not used")
            start(*members)
            write(gateway.port, "after")
            check_equal(ask(stranger.port, "DBSIZE"), 0, "the stranger's keys")
        check_equal([count(door(members[0]), age) for age in ("before", "after")], [KEYS] * 2)


def test_a_gateway_with_a_secret_prefers_the_seeds_that_have_it():
    with deployment("group", SECRET) as group, Server(SMALL) as stranger, Server(SMALL) as other:
        def gateway_for(*ports):
            seeds = " ".join(f"127.0.0.1:{port}" for port in ports)
            return lone_gateway(group, SECRET, f"gateway.seeds={seeds}")

        write_on(everyone(group), "key")
        with gateway_for(stranger.port, *group.ports.values()) as gateway:
            check_equal(count(gateway.port, "key"), KEYS)
        with gateway_for(stranger.port, *free_ports(1), other.port) as gateway:
            write(gateway.port, "open")


@pytest.mark.parametrize("rule, reply", [("", "OK"), ("-gateway|accept", "NOPERM")])
def test_gateway_accept_goes_by_the_rights_that_the_old_nodes_gave(tmp_path, rule, reply):
    (tmp_path / "acl").write_text(f"user default on nopass ~* &* +@all {rule}\n")
    [port] = free_ports(1)
    with Server(SMALL, f"resp.port={port}", f"resp.acl_file={tmp_path / 'acl'}") as own, \
            Server("mode=gateway", f"gateway.seeds=127.0.0.1:{port}",
                   "gateway.retry_ms=1000") as gateway, gateway.client() as client:
        write(gateway.port, "key")
        kill(own)
        with Server(SMALL, f"resp.port={port}") as stranger:
            refusal(client, "GATEWAY ACCEPT")
            [got] = client.pipeline([("GATEWAY", "ACCEPT", identity(stranger))])
            check(reply in str(got), got)


@pytest.mark.parametrize("has_label_copy", [False, True])
def test_an_empty_member_takes_no_users_from_a_stranger_with_the_same_secret(has_label_copy):
    with deployment("group", SECRET) as production, deployment("group", SECRET) as staging:
        members = first, second, empty = everyone(production)
        stranger = staging.servers[2]
        share_user(door(first), "shop")
        for name in "tester", "intern", "guest":  # With more changes, its users count as newer.
            share_user(door(stranger), name)
        write_on(members, "key")
        wait_for("all users", lambda: len(users(stranger)) == 3 and all(map(users, members)))
        if has_label_copy:
            keep_label_copies(members)
        kill(*members, *everyone(staging))

        unmount(empty)
        stranger.sets += [f"{key}={setting(second, key)}"
                          for key in ("cluster.members", "resp.port")]
        start(empty, stranger)
        wait_for("them to meet", lambda: "node 3 of this group has another" in health(stranger))
        if has_label_copy:
            wait_for_status(empty, "does not join node 2")
        start(first)
        wait_for("them to meet", lambda: "node 3 of this group has another" in health(first))
        check_equal(users(empty), set(), "the users of the empty member")

        kill(stranger)
        start(second)
        wait_for_status(empty, "all is well")
        check_equal([users(member) for member in members], [{"shop"}] * 3)
        check_equal(count(door(empty), "key"), KEYS)


# --- clones ---

def check_apart(production, staging):
    write(door(everyone(staging)[-1]), "staging")
    for nodes, wanted in (production, [KEYS, KEYS, 0]), (staging, [KEYS, 0, KEYS]):
        port = door(everyone(nodes)[-1])
        check_equal([count(port, each) for each in ("before", "production", "staging")], wanted)
        wait_for_status(everyone(nodes)[0], "all is well")


def test_one_machine_of_a_cloned_cluster_writes_nothing_to_the_original():
    with deployment("cluster", SECRET, shards=3) as production, \
            deployment("cluster", OTHER_SECRET, "gateway.retry_ms=4000", shards=3) as staging:
        clone(production, staging)
        *others, early = everyone(staging)
        start(early)
        clients = [Client(door(early)) for _ in range(KEYS)]
        for number, client in enumerate(clients):
            client.send("SET", f"staging{number}", 1)
        replies = [client.read() for client in clients]
        for client in clients:
            client.close()
        check_equal(count(door(production.servers["s1"]), "staging"), 0, "writes in production")
        check("OK" not in replies, "one copy of three has acknowledged a write")
        start(*others)
        check_apart(production, staging)


@both_shapes
def test_a_relabelled_clone_is_a_stranger_even_with_the_same_secret(shape):
    with deployment(shape, SECRET) as production, deployment(shape, SECRET) as staging:
        clone(production, staging)
        original, copy = everyone(production)[-1], everyone(staging)[-1]
        relabel(original, "staging", expect=69)  # It is running.
        told = [relabel(server, "staging") for server in everyone(staging)]
        check_equal(relabel(copy, "staging"), told[-1], "when it is repeated")

        kill(original)
        with Server(*original.sets, directory=copy.directory) as misplaced:
            wait_for_status(misplaced, "another deployment")
        start(original, *everyone(staging))
        check_apart(production, staging)
        [new] = {identity(server) for server in everyone(staging)}
        check(new != identity(original) and all(new in text for text in told), told)


def test_a_server_with_several_processes_is_relabelled_but_keeps_no_copy(tmp_path):
    with base_port() as port, Server(SMALL, "machine.processes=2", f"resp.port={port}") as server:
        write(server.port, "key")
        old = identity(server)
        server.stop()
        told = refused_start(server, disk(server), f"cluster.label_copy={tmp_path / 'label'}")
        check("cluster.label_copy: with machine.processes above 1" in told, told)
        told = relabel(server, "staging")
        start(server)
        check_equal(count(server.port, "key"), KEYS)
        check(identity(server) != old and identity(server) in told, told)


# --- volumes that are not mounted ---

@both_shapes
def test_nodes_that_all_start_empty_wait_for_their_disks(shape):
    with deployment(shape) as nodes, lone_gateway(nodes) as gateway, gateway.client() as client:
        servers = everyone(nodes)
        write_on(servers[-3:], "key")
        keep_label_copies(servers)
        check_equal(count(gateway.port, "key"), KEYS)
        kill(*servers)
        unmount(*servers)
        start(*servers)
        wait_for_status(servers[0], ALL_EMPTY)
        refusal(client, "CLUSTERDOWN")

        # Not even an order founds anything once a true disk is back.
        *others, last = servers
        kill(last)
        mount(last)
        start(last)
        wait_for("its data to be seen", lambda: ALL_EMPTY not in health(servers[0]), WAIT_S)
        run(BINARY, "found", "--port", servers[0].port, "--seconds", 1, expect=1)

        kill(*others)
        mount(*others)
        start(*others)
        check_equal(wait_for("the same connection", lambda: client("DBSIZE"), WAIT_S), KEYS)


@both_shapes
def test_found_begins_a_deployment_once(shape):
    with deployment(shape, "cluster.founding=manual") as nodes:
        servers = everyone(nodes)
        found = (BINARY, "found", "--port", servers[-1].port)
        wait_for_status(servers[0], ALL_EMPTY)
        check("own port" in str(for_reply(door(servers[-1]), "SHARD", "FOUND")), "at a gateway")
        run(*found, "--seconds", WAIT_S)
        write_on(servers[-3:], "key")
        check("already" in run(*found), "the second order")
        check_equal(count(door(servers[-1]), "key"), KEYS)
        check_equal(len({identity(server) for server in servers}), 1, "identities")
        kill(*servers)
        unmount(*servers)
        start(*servers)
        wait_for_status(servers[0], ALL_EMPTY)


@both_shapes
def test_nodes_that_have_only_their_labels_are_empty(shape):
    with deployment(shape) as nodes:
        servers = everyone(nodes)
        write_on(servers[-3:], "old")
        keep_label_copies(servers)
        kill(*servers)
        unmount(*servers)
        for server in servers:
            disk(server).mkdir()
            shutil.copy(server.directory / "label", disk(server))
        start(*servers)
        wait_for_status(servers[0], ALL_EMPTY)
        for server in servers:
            check("this node is empty" in str(for_reply(server.port, "ACL", "SETUSER", "early")),
                  "a new user")
        check("now" in run(BINARY, "found", "--port", servers[0].port, "--seconds", WAIT_S), "new")
        write_on(servers[-3:], "new")


def test_an_order_that_fails_does_not_let_a_node_join_strangers():
    with deployment("group") as production, deployment("group") as staging:
        *others, empty = everyone(production)
        write_on(everyone(production), "key")
        write_on(everyone(staging), "staging")
        keep_label_copies([empty])
        kill(*everyone(production), *everyone(staging))
        unmount(empty, *others)
        start(empty)
        check("TRYAGAIN" in str(for_reply(empty.port, "SHARD", "FOUND")), "the order")
        for server, stranger in zip(others, everyone(staging)):
            shutil.copytree(disk(stranger), disk(server))
        start(*others)
        wait_for_status(empty, "does not join node 2")
        check_equal(int(identity(empty), 16), 0, "its identity")


def leave_old_store(server):
    """Gives the server the keys of a single server of 0.2.0, which has no label."""
    Stored("format-4", "disk").unpack(server.directory)
    shutil.copytree(server.directory / "n1/data", disk(server),
                    ignore=shutil.ignore_patterns("devices", "volumes", "shared.state"))


@pytest.mark.parametrize("ends_with", ["mount", "order"])
@both_shapes
def test_machines_that_remember_do_not_begin_with_an_unlabelled_store(shape, ends_with):
    with deployment(shape) as nodes:
        servers = everyone(nodes)
        write_on(servers[-3:], "own")
        keep_label_copies(servers)
        kill(*servers)
        unmount(*servers)
        leave_old_store(servers[-3])
        start(*servers)
        wait_for_status(servers[0], "is not that of the deployment in cluster.label_copy")
        if ends_with == "order":
            run(BINARY, "found", "--port", servers[-1].port, "--seconds", WAIT_S)
        else:
            kill(*servers)
            mount(*servers)
            start(*servers)
        own = count(door(servers[-1]), "own")
        has_old_keys = wait_for("its size", lambda: ask(door(servers[-1]), "DBSIZE"), WAIT_S) > own
        check_equal((own, has_old_keys), (0, True) if ends_with == "order" else (KEYS, False))
        wait_for("no complaint", lambda: all("label_copy" not in health(s) for s in servers),
                 WAIT_S)


def test_a_copy_of_the_label_that_cannot_be_written_is_a_problem_until_it_can(tmp_path):
    copy = tmp_path / "missing" / "label"
    with Server(SMALL, f"cluster.label_copy={copy}") as server:
        wait_for_status(server, "cluster.label_copy cannot be written")
        copy.parent.mkdir()
        wait_for_status(server, "all is well")
        check_equal(copy.read_bytes(), (disk(server) / "label").read_bytes())


@both_shapes
def test_found_begins_anew_on_machines_that_remember_their_deployment(shape):
    with deployment(shape) as nodes:
        servers = everyone(nodes)
        write_on(servers[-3:], "old")
        keep_label_copies(servers)
        old = identity(servers[0])
        kill(*servers)
        unmount(*servers)
        start(*servers)
        wait_for_status(servers[0], ALL_EMPTY)
        run(BINARY, "found", "--port", servers[-1].port, "--seconds", WAIT_S)
        write_on(servers[-3:], "new")
        wait_for_status(servers[0], "all is well")
        kill(servers[-1])
        mount(servers[-1])
        told = refused_start(servers[-1], disk(servers[-1]))
        check(old in told and identity(servers[0]) in told, told)


@both_shapes
def test_a_gateway_serves_nodes_that_began_anew_only_after_gateway_accept(shape):
    """With cluster.founding: auto, which the fixtures set, empty nodes begin by themselves."""
    with deployment(shape) as nodes, lone_gateway(nodes) as gateway, gateway.client() as client:
        servers = everyone(nodes)
        write_on(servers[-3:], "old")
        check_equal(count(gateway.port, "old"), KEYS)
        share_user(gateway.port, "shop")
        kill(*servers)
        unmount(*servers)
        start(*servers)
        write_on(servers[-3:], "new")
        refusal(client, "CLUSTERDOWN")

        new = identity(servers[0])
        wait_for_status(gateway, f"GATEWAY ACCEPT {new}")
        check("has refused no deployment" in client.error("GATEWAY", "ACCEPT", "1234"), "a typo")
        check_equal(client("GATEWAY", "ACCEPT", new), "OK")
        check(client.at_end(), "a client of the old deployment stays connected")
        check_equal((count(gateway.port, "new"), count(gateway.port, "old")), (KEYS, 0))
        check_equal([users(gateway), users(servers[-1])], [set()] * 2)

        kill(servers[-1])
        mount(servers[-1])
        start(servers[-1])
        told = wait_for_status(servers[-1], "another deployment") + status(servers[0])
        check(not re.search("with an empty one|Empty its", told), told)


@both_shapes
def test_an_empty_node_gives_no_access_that_outlasts_its_admission(shape):
    with deployment(shape) as nodes:
        *others, empty = everyone(nodes)
        write_on(everyone(nodes)[-3:], "key")
        wait_for_status(others[0], "all is well")
        ask(door(empty), "SHARE", "ACL", "SETUSER", "default", "resetpass", ">word")
        kill(*others, empty)
        unmount(empty)
        start(empty)
        with empty.client() as early:
            for change in (("ACL", "SETUSER", "early", "on", "nopass", "~*", "+@all"),
                           ("CONFIG", "SET", "resp.password", "early")):
                check("this node is empty" in early.error(*change), change)
            told = for_reply(door(empty), "CONFIG", "SET", "gateway.retry_ms", 1400)
            check("this node is empty" in str(told), told)
            start(*others)
            wait_for("its admission", lambda: "NOAUTH" in empty.client().error("PING"), WAIT_S)
            try:
                check("NOAUTH" in early.error("ACL", "USERS"), "the early connection")
            except ConnectionError:
                pass  # A closed connection has no access either.
        with empty.client() as client:
            client("AUTH", "word")
            check_equal(client("ACL", "USERS"), [b"default"])


def test_coordinators_that_are_all_empty_ask_for_todays_password():
    with deployment("cluster") as cluster:
        coordinator, *nodes = everyone(cluster)
        write_on(nodes, "key")
        ask(door(nodes[0]), "SHARE", "ACL", "SETUSER", "default", "resetpass", ">word")
        kill(coordinator)
        unmount(coordinator)
        start(coordinator)
        wait_for("the users", lambda: "NOAUTH" in coordinator.client().error("PING"), WAIT_S)
        with coordinator.client() as client:
            client("AUTH", "word")
            check("this node is empty" in client.error("ACL", "SETUSER", "early"), "a new user")
            wait_for("the recovery", lambda: client("VIEW", "RECOVER"), WAIT_S)


# --- snapshots ---

def forget_writes(nodes):
    """Stops all nodes. Two have acknowledged the late writes, but one of them is put back to a
    snapshot. Returns the coordinators, and the nodes that know, forgot and missed those writes."""
    *coordinators, knowing, forgetful, absent = everyone(nodes)
    write_on([knowing, forgetful, absent], "early")
    kill(absent, forgetful)
    shutil.copytree(disk(forgetful), forgetful.directory / "volume")
    start(forgetful)
    write_on([knowing, forgetful], "late")
    kill(*coordinators, forgetful)
    knowing.stop()
    mount(forgetful)
    return coordinators, knowing, forgetful, absent


@pytest.mark.parametrize("commits", ["whole", "missing", "torn"])
@both_shapes
def test_writes_that_the_others_have_forgotten_are_set_aside(shape, commits):
    with deployment(shape) as nodes:
        coordinators, knowing, forgetful, absent = forget_writes(nodes)
        if commits == "missing":
            (disk(knowing) / "commits").unlink()
        if commits == "torn":
            (disk(knowing) / "commits").write_bytes(bytes(4096))
            start(knowing)  # The doubt has to outlast a start without peers.
            knowing.stop()
        start(*coordinators, forgetful, absent)
        write(door(absent), "since")
        start(knowing)
        write_on([absent, forgetful, knowing], "last")
        marks = list(disk(knowing).glob("set-aside/lost-writes-*/complete"))
        check_equal(len(marks), 1, "copies that are set aside")
        kept = marks[0].parent
        check("lost acknowledged writes" in wait_for_status(absent, str(kept)), "the problem")
        run(BINARY, "status", "--port", absent.port, expect=1)

        ages = "early", "late", "since"
        check_equal([count(door(knowing), age) for age in ages], [KEYS, 0, KEYS])
        run(BINARY, "rescue", kept, nodes.directory / "rescued")
        with Server(f"data.dir={nodes.directory / 'rescued'}") as rescued:
            check_equal([count(rescued.port, age) for age in ages], [KEYS, KEYS, 0])
        kept.rename(nodes.directory / "moved")
        wait_for_status(absent, "all is well")

        # The new copy has come from the log, and must not be taken for the one that was given up.
        def has_checkpoint():
            with knowing.client() as client:
                fields = info(client)
            return int(fields["rdb_saves"]) > 0 and int(fields["rdb_bgsave_in_progress"]) == 0
        wait_for("a checkpoint", has_checkpoint, WAIT_S)
        knowing.stop()
        run(BINARY, "rescue", disk(knowing), nodes.directory / "refilled")


def test_a_fork_is_found_after_its_epoch_was_used_again_and_the_log_has_moved_on():
    with deployment("group", "checkpoint.log_bytes=1mb") as group:
        knowing, forgetful, absent = everyone(group)
        write_on([knowing, forgetful, absent], "early")
        hand_over(group, 3)
        group.wait_applied(2)
        kill(forgetful)
        shutil.copytree(disk(forgetful), forgetful.directory / "volume")
        kill(absent)
        start(forgetful)
        write_on([knowing, forgetful], "late")
        kill(forgetful)
        knowing.stop()
        mount(forgetful)
        start(forgetful, absent)

        def has_moved_on():
            for_reply(door(absent), "SET", "ballast", os.urandom(500_000))
            for member in forgetful, absent:
                for_reply(member.port, "SAVE")
            return all(group.shard(node)["first"] > 40 for node in (2, 3))
        wait_for("the log to move on", has_moved_on, WAIT_S)
        kill(forgetful, absent)  # They still have the old entries in memory.
        start(forgetful, absent)
        write(door(absent), "since")
        start(knowing)
        wait_for_status(knowing, "the other copies have lost acknowledged writes")
        kept, = knowing.directory.glob("data/set-aside/lost-writes-*")
        run(BINARY, "rescue", kept, group.directory / "rescued")
        with Server(f"data.dir={group.directory / 'rescued'}") as rescued:
            check_equal(count(rescued.port, "late"), KEYS)


def check_nothing_lost(nodes, knowing):
    check_equal([count(door(knowing), age) for age in ("early", "late")], [KEYS] * 2)
    wait_for_status(knowing, "all is well")
    check_equal(list(nodes.directory.glob("*/data/set-aside/*")), [])


@both_shapes
def test_a_lost_file_of_commits_alone_sets_nothing_aside(shape):
    with deployment(shape) as nodes:
        *_, last = everyone(nodes)
        write_on(everyone(nodes)[-3:], "early")
        kill(last)
        (disk(last) / "commits").unlink()
        start(last)
        write_on(everyone(nodes)[-3:], "late")
        check_nothing_lost(nodes, last)
        wait_for("a new file", (disk(last) / "commits").read_bytes, WAIT_S)


def test_a_group_elects_nobody_who_lacks_what_a_member_has_told():
    with deployment("group") as group:
        _, knowing, forgetful, absent = forget_writes(group)
        knowing.sets.append("cluster.failure_timeout_ms=60000")  # The others stand first.
        start(knowing)
        for member in forgetful, absent:
            start(member)
            wait_for("its link", lambda m=member: "node 1 of this group" not in health(m))
        time.sleep(4)  # This is time for two elections, of which none may succeed.
        check(group.find_primary() in (0, 1), "a member without the late writes is the primary")
        wait_for_status(forgetful, "node 1 has acknowledged writes that this node lacks")
        kill(knowing)
        knowing.sets.pop()
        start(knowing)
        check_nothing_lost(group, knowing)


def test_coordinators_choose_nobody_who_lacks_what_a_node_has_told():
    with deployment("cluster") as cluster:
        [coordinator], knowing, forgetful, absent = forget_writes(cluster)
        start(knowing, coordinator)
        wait_for("its report", lambda: cluster.admin("NODE", "INFO", 11)["replicas"], WAIT_S)
        kill(knowing)
        epoch = cluster.epoch()
        start(forgetful, absent)
        wait_for("a decision", lambda: cluster.epoch() > epoch or
                 "node 11 has acknowledged writes" in health(coordinator), WAIT_S)
        start(knowing)
        check_nothing_lost(cluster, knowing)


# --- single servers and rescued copies ---

def check_gives_way(server, group):
    check_equal(wait_for("it to stop", server.process.poll), 78)
    check("has data too" in server.log(), server.log())
    check("members empty" not in server.log(), server.log())
    check_equal([count(door(group.servers[2]), each) for each in ("group", "own")], [KEYS, 0])
    with Server(SMALL, directory=server.directory) as single:
        check_equal([count(single.port, each) for each in ("group", "own")], [0, KEYS])


def test_a_running_server_does_not_serve_its_own_keys_beside_a_group_that_has_begun():
    with deployment("group") as group:
        write_on(everyone(group), "group")
        group.kill(1)
        with Server(SMALL, f"resp.port={group.ports[1]}") as server:
            write(server.port, "own")
            ask(server.port, "CONFIG", "SET", "cluster.replication", "raft", "cluster.node", 1,
                "cluster.members", setting(group.servers[1], "cluster.members"))
            check_gives_way(server, group)


def test_a_former_group_does_not_serve_its_own_keys_beside_a_group_that_has_begun():
    with deployment("group") as group, deployment("group", STEADY) as former:
        server = former.servers[1]
        hand_over(former, 1)
        for node in 2, 3:
            wait_for("a removal", lambda n=node: former.ask(1, "SHARD", "REMOVEMEMBER", n))
        write(server.port, "own")
        write_on(everyone(group), "group")
        kill(group.servers[1], *everyone(former))
        server.sets = group.servers[1].sets
        start(server)
        check_gives_way(server, group)


def rescue(group, survivor):
    """Stops all members, and leaves the survivor with its rescued copy and the others empty."""
    kill(*everyone(group))
    unmount(*everyone(group))
    run(BINARY, "rescue", survivor.directory / "volume", disk(survivor))


@pytest.mark.parametrize("survivor_starts", ["first", "last"])
def test_first_nodes_begin_no_empty_group_without_a_rescued_survivor(survivor_starts):
    with deployment("group", "cluster.first_nodes=2") as group:
        *founders, survivor = everyone(group)
        write_on(everyone(group), "key")
        if survivor_starts == "last":  # Then only their machines can know that there was a group.
            keep_label_copies(everyone(group))
        rescue(group, survivor)
        if survivor_starts == "first":
            start(survivor)
        start(*founders)
        if survivor_starts == "last":
            wait_for_status(founders[0], ALL_EMPTY)
            start(survivor)
        check_equal(count(door(founders[0]), "key"), KEYS)
        wait_for_status(founders[0], "all is well")


@pytest.mark.parametrize("labelled", [True, False])
def test_a_group_that_began_without_a_survivor_does_not_say_that_all_is_well(labelled):
    with deployment("group", "cluster.first_nodes=2") as group:
        *founders, survivor = everyone(group)
        write_on(everyone(group), "key")
        rescue(group, survivor)
        if not labelled:
            (disk(survivor) / "label").unlink()
        start(*founders)
        write(door(founders[0]), "new")
        survivor.start(wait=False)
        wait_for("it to stop", lambda: survivor.process.poll() == 78, WAIT_S)
        wait_for_status(founders[0], "node 3 was last seen with data that this group lacks")
        with Server(SMALL, directory=survivor.directory) as single:
            check_equal(count(single.port, "key"), KEYS)
        shutil.rmtree(disk(survivor))
        start(survivor)
        wait_for_status(founders[0], "all is well")


def test_a_store_that_has_lost_its_label_is_rescued_without_an_order():
    with deployment("group") as group:
        survivor, *_ = everyone(group)
        write_on(everyone(group), "key")
        keep_label_copies(everyone(group))
        old = int(identity(survivor), 16)
        rescue(group, survivor)
        (disk(survivor) / "label").unlink()
        start(*everyone(group))
        check_equal(count(door(survivor), "key"), KEYS)
        wait_for_status(survivor, "all is well")
        check_equal(int(identity(survivor), 16), old + 1)


def test_a_gateway_does_not_follow_a_rescued_copy_while_the_group_lives():
    with deployment("group") as group, \
            lone_gateway(group, "cluster.failure_timeout_ms=60000") as gateway:
        first, second, third = everyone(group)
        write_on(everyone(group), "before")
        check_equal(count(gateway.port, "before"), KEYS)
        kill(second)
        run(BINARY, "rescue", disk(second), group.directory / "look")
        write(gateway.port, "between")
        with Server(SMALL, f"data.dir={group.directory / 'look'}",
                    f"resp.port={group.ports[2]}") as copy:
            kill(first, third)  # The gateway tries all its seeds.
            wait_for("a refusal", lambda: "is not used" in gateway.log(), WAIT_S)
            start(first, third)
            write(gateway.port, "after")
            check_equal([count(port, "after") for port in (copy.port, door(third))], [0, KEYS])


@pytest.mark.parametrize("engine", ["disk", "rocks"])
def test_a_gateway_follows_a_rescue_and_does_not_go_back(engine):
    http, = free_ports(1)
    with deployment("group", f"engine.type={engine}") as group, \
            lone_gateway(group, f"http.port={http}") as gateway, gateway.client() as client:
        survivor, *lost = everyone(group)
        write_on(everyone(group), "before")
        check_equal(count(gateway.port, "before"), KEYS)
        rescue(group, survivor)
        start(survivor, *lost)
        write(gateway.port, "after")
        check_equal(wait_for("the same connection", lambda: client("DBSIZE")), 2 * KEYS)

        kill(survivor, *lost)
        mount(*lost)
        start(*lost)
        check_equal(count(door(lost[0]), "after"), 0, "in the old group")
        refusal(client, "another deployment")
        check_equal(samples(http).get('holdfast_problem{name="deployment"}'), "1")


# --- the wrong disk ---

def refused_start(server, directory, *sets):
    """Returns why the server refuses that directory, in which it may change nothing."""
    def files():
        return {path: (path.stat().st_mtime_ns,
                       path.is_file() and hashlib.sha256(path.read_bytes()).hexdigest())
                for path in (directory, *directory.rglob("*"))}

    before = files()
    more = [word for each in (f"data.dir={directory}", *sets) for word in ("--set", each)]
    done = subprocess.run(server.command() + more, capture_output=True, text=True, timeout=30)
    check_equal(done.returncode, 78, done.stderr)
    check_equal(files(), before, "the files after a refused start")
    return done.stderr


@pytest.mark.parametrize("shape, engine", [("group", "disk"), ("group", "rocks"),
                                           ("cluster", "disk")])
def test_a_refused_start_changes_no_byte(shape, engine):
    with deployment(shape, f"engine.type={engine}") as nodes:
        servers = everyone(nodes)
        last = servers[-1]
        write_on(servers[-3:], "key")
        kill(*servers)
        for server, owner in zip(servers, servers[1:] + servers[:1]):
            told = refused_start(server, disk(owner))
            numbers = [setting(each, "cluster.node") for each in (owner, server)]
            check_equal(re.findall(r"(?:node|coordinator) (\d+) of", told), numbers, told)
        with Server(SMALL, f"engine.type={engine}") as single:
            single.stop()
            check("holdfast rescue" in refused_start(single, disk(last)), "the advice")
        start(*servers)
        check_equal(count(door(last), "key"), KEYS)


def test_a_single_server_that_remembers_its_data_does_not_start_without_it():
    with Server(SMALL) as server:
        keep_label_copies([server])
        kill(server)
        (server.directory / "empty").mkdir()
        check("Mount the right disk" in refused_start(server, server.directory / "empty"), "advice")
        (disk(server) / "label").unlink()
        check("has a store without a label" in refused_start(server, disk(server)), "advice")
        shutil.copy(server.directory / "label", disk(server))
        start(server)


def test_the_directory_that_a_group_grew_from_does_not_begin_it_again():
    with deployment("group") as group:
        first = group.servers[1]
        write_on(everyone(group), "old")
        rescue(group, first)
        shutil.copytree(disk(first), first.directory / "left-over")
        start(*everyone(group))
        write_on(everyone(group), "new")
        wait_for_status(first, "all is well")
        keep_label_copies([first])
        kill(first)
        told = refused_start(first, first.directory / "left-over")
        check("from before the server became node 1" in told, told)


if __name__ == "__main__":
    main(globals())
