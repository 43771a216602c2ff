"""An old group or cluster is migrated in one step, once a majority runs this build."""
import random
import time

import pytest

from fixtures.harness import Server, check, check_equal, main, wait_for
from fixtures.stores import MIGRATED_FORMAT, QUICK, Deployment, Stored, stored
from upgrade_test import old_binary

UNFINISHED = "format-4-unfinished-0.3.0"
OLD = [each for each in stored("group", "cluster") if each.format < MIGRATED_FORMAT]
OLDEST_AND_NEWEST = [each for each in OLD if each.folder in ("format-2", UNFINISHED)]


def on_machine(nodes, number):
    """A cluster has a coordinator and a storage node on each machine."""
    return [name for name in nodes.nodes if name.endswith(str(number))]


def check_untouched(nodes, *names):
    for node in nodes.named(names):
        check_equal((node.info()["store_format"], node.label()), (str(nodes.source.format), None))


def check_migrated(nodes):
    nodes.check_contents()
    nodes.wait_for_format(MIGRATED_FORMAT)
    identities = set()
    for name, node in nodes.nodes.items():
        label = node.label()
        check_equal((label["role"][0], label["node"][-1]), tuple(name), "the label")
        identities |= {label["identity"], node.info()["identity"]}
        check(not list(node.data.glob("*lost*")), f"{name} has set data aside")
    check_equal(len(identities), 1, f"the identities {identities}")
    check(int(identities.pop(), 16) != 0, "there is no identity")


@pytest.mark.parametrize("source", OLDEST_AND_NEWEST, ids=str)
def test_one_waits_two_migrate_and_the_third_follows(source):
    """In a group, the member that waits is the one that lacks the last writes."""
    with Deployment(source, QUICK, "gateway.retry_ms=2500") as nodes:
        nodes.start(*on_machine(nodes, 3))
        with nodes.client() as c:
            c.error("SET", "key0", "alone")
        check_untouched(nodes, *on_machine(nodes, 3))

        nodes.start(*on_machine(nodes, 2))
        nodes.check_contents()
        nodes.ask("SET", "written", "by two")
        nodes.wait_for_format(MIGRATED_FORMAT, *on_machine(nodes, 2), *on_machine(nodes, 3))

        nodes.start(*on_machine(nodes, 1))
        check_migrated(nodes)
        wait_for("all to be well", lambda: nodes.tool("status"), 60)
        nodes.kill(*on_machine(nodes, 2))
        check_equal(nodes.ask("GET", "written"), b"by two")


@pytest.mark.parametrize("source", OLDEST_AND_NEWEST, ids=str)
def test_kills_in_the_middle_lose_nothing(source):
    """Each time, all nodes die as soon as one more of them has a label."""
    def labels():
        return sum(node.label() is not None for node in nodes.nodes.values())

    with Deployment(source, QUICK) as nodes:
        while (before := labels()) < len(nodes.nodes):
            nodes.start(wait=False)
            deadline = time.monotonic() + 60
            while labels() == before:
                check(time.monotonic() < deadline, "no further node gets a label")
                time.sleep(random.uniform(0, 0.001))
            nodes.kill()
        nodes.start()
        check_migrated(nodes)


def test_a_wrong_number_does_not_become_the_label_of_an_old_member():
    with Deployment(Stored("format-4", "group"), QUICK) as nodes:
        slipped = nodes.nodes["m2"]
        slipped.sets.append("cluster.node=3")
        nodes.start("m2", wait=False)
        told = slipped.process.communicate(timeout=60)[1]
        check("node 2 of its group; cluster.node says 3" in told, told)
        check_equal(slipped.label(), None)
        slipped.sets.pop()
        nodes.start()
        check_migrated(nodes)


def test_large_values_of_the_oldest_format_get_parts():
    with Deployment(Stored("format-2", "disk")) as nodes:
        nodes.start()
        nodes.ask("RPUSH", "large-list", "x")
        nodes.ask("RPOP", "large-list")
        nodes.save()
        check(int(nodes.nodes["n1"].info()["value_parts"]) > 0, "there are no parts")
        nodes.start()
        nodes.check_contents()


@pytest.mark.upgrade
@pytest.mark.parametrize("kind", ["group", "cluster"])
def test_a_mix_with_an_unfinished_release_is_refused_without_harm(kind):
    old = old_binary()
    with Deployment(Stored(UNFINISHED, kind)) as nodes:
        nodes.start(binary=old)
        nodes.check_contents()
        if kind == "cluster":
            seed = nodes.nodes["s1"]
            with Server("mode=gateway", f"gateway.seeds={seed.host}:{seed.port}") as gateway:
                wait_for("the step to take", lambda: "Stop all nodes" in gateway.log())
        early = on_machine(nodes, 3)
        nodes.start(*early)
        for node in nodes.named(early):
            wait_for("the step to take", lambda: "Stop all nodes" in node.log())
        nodes.ask("SET", "written", "in the mix")
        check_untouched(nodes)

        nodes.start(*early, binary=old)
        check_untouched(nodes)
        nodes.start()
        check_migrated(nodes)
        check_equal(nodes.ask("GET", "written"), b"in the mix")


if __name__ == "__main__":
    main(globals())
