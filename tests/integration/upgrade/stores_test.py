"""All that earlier releases have stored opens whole, and the tools read it as it is.

tests/stores has the data, so these tests need no old program.
"""
import re
import shutil
import zlib

import pytest

from fixtures import filler
from fixtures.backups import holdfast
from fixtures.harness import BINARY, ReplyError, Server, check, check_equal, main, run
from fixtures.stores import MIGRATED_FORMAT, NEWEST_FORMAT, QUICK, Deployment, Stored, stored

# The backups of earlier formats lack the users, the settings and the devices.
IN_BACKUPS_SINCE = {"ACL": 4, "CONFIG": 4, "WAL": 5, "VOLUME": 5}
NOT_IN_ONE_SHARD = ("ACL", "CONFIG", "WAL", "VOLUME", "FT.SEARCH")


def each_stored(*kinds):
    return pytest.mark.parametrize("source", stored(*kinds), ids=str)


def checksums(directory):
    return {file: zlib.crc32(file.read_bytes()) for file in directory.rglob("*") if file.is_file()}


def place_of(source, directory):
    return f"file://{directory}" if source.kind == "archive" else directory


@each_stored("disk", "rocks", "processes", "group", "rocks-group", "cluster")
def test_it_opens_whole(source):
    with Deployment(source, QUICK) as nodes:
        nodes.start()
        nodes.check_contents()
        nodes.wait_for_format(max(source.format, MIGRATED_FORMAT))
        nodes.ask("SET", "a", 1)
        nodes.ask("RENAME", "a", "b")  # In a cluster, these keys are in different shards.


@each_stored("disk", "processes", "group", "cluster", "backup", "archive", "cluster-backup")
def test_verify_finds_nothing_and_changes_nothing(source, tmp_path):
    source.unpack(tmp_path)
    for directory in list(tmp_path.glob("?1/data")) or [tmp_path / source.kind]:
        before = checksums(directory)
        run(BINARY, "verify", place_of(source, directory))
        check_equal(checksums(directory), before)


@each_stored("backup", "archive", "cluster-backup")
def test_restore_reads_it(source, tmp_path):
    source.unpack(tmp_path)
    before = checksums(tmp_path)
    with Server() as server, server.client() as c:
        has_devices = source.format >= IN_BACKUPS_SINCE["WAL"]
        told = holdfast("restore", place_of(source, tmp_path / source.kind), "--port", server.port,
                        *["--shared"] * (source.format >= IN_BACKUPS_SINCE["ACL"]),
                        *["--devices"] * has_devices, status=0 if has_devices else 1)
        for line in re.findall("left out: .*", told):
            check(re.search("volume|wal", line, re.IGNORECASE), line)
        filler.check_all(c, [fact for fact in source.facts()
                             if source.format >= IN_BACKUPS_SINCE.get(fact.question[0], 0)])
    check_equal(checksums(tmp_path), before)


def format_of(directory):
    return re.search(r"format (\d+)", run(BINARY, "inspect", directory))[1]


@each_stored("group", "cluster")
def test_rescue_reads_it(source, tmp_path):
    source.unpack(tmp_path / "old")
    old = tmp_path / "old" / ("m1" if source.kind == "group" else "s1") / "data"
    before = format_of(old)
    run(BINARY, "rescue", old, tmp_path / "new")
    check_equal(format_of(old), before)

    missing = [fact for fact in source.facts() if fact.question[0] not in NOT_IN_ONE_SHARD]
    for rescued in sorted(tmp_path.glob("new/shard-*")) or [tmp_path / "new"]:
        with Server(f"data.dir={rescued}") as server, server.client() as c:
            missing = [fact for fact in missing if not has(c, fact)]
    check_equal([fact.question[:2] for fact in missing], [])


def has(client, fact):
    try:
        return filler.holds(client, fact)
    except ReplyError:
        return False


@pytest.mark.parametrize("kind", ["disk", "group", "cluster"])
def test_a_new_deployment_starts_finished(kind):
    with Deployment(Stored("format-5", kind), QUICK, empty=True) as nodes:
        nodes.start()
        nodes.ask("MSET", "a", 1, "b", 2)
        nodes.wait_for_format(NEWEST_FORMAT)
        name, node = list(nodes.nodes.items())[-1]
        nodes.kill(name)
        shutil.rmtree(node.data)
        nodes.start(name)
        nodes.wait_for_format(NEWEST_FORMAT)


def test_every_format_has_its_stores():
    for kind in "disk", "rocks", "group", "cluster", "backup":
        check({source.format for source in stored(kind)} >= set(range(2, NEWEST_FORMAT)), kind)


if __name__ == "__main__":
    main(globals())
