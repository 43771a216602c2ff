"""The jobs that used to back up Redis either get today's data, or fail."""
import shutil

import pytest
from fixtures.backups import holdfast
from fixtures.harness import Client, Server, check, check_equal, main, run, wait_for
from fixtures.reference import Redis


class EmptyServer(Server):
    def command(self):
        return [*super().command(), "--empty"]


@pytest.mark.parametrize("name", ["dump.rdb", "appendonly.aof", "appendonlydir"])
def test_no_empty_server_starts_beside_the_data_of_redis(tmp_path, name):
    (tmp_path / name).touch()
    said = holdfast("--dir", tmp_path, "--port", 0, status=78, timeout=20)
    check("--empty" in said and f"holdfast import {tmp_path / name}" in said, said)


@pytest.mark.parametrize("command, processes", [("SAVE", 1), ("BGSAVE", 2)])
def test_the_last_files_of_redis_are_renamed(tmp_path, command, processes):
    data = tmp_path / "data"
    data.mkdir()
    with Redis("--dir", data, "--appendonly", "yes") as redis, Client(redis.port) as c:
        c("SAVE")
    dump = (data / "dump.rdb").read_bytes()
    shutil.copy(__file__, data / "dump.rdb.old")
    with EmptyServer(f"machine.processes={processes}", directory=tmp_path) as server, \
            server.client() as c:
        wait_for(command, lambda: c(command))
        check(not (data / "dump.rdb").exists(), "the dump")
        check_equal((data / "dump.rdb.old.old").read_bytes(), dump)
        wait_for("BGREWRITEAOF", lambda: c("BGREWRITEAOF"))
        check_equal([each.name for each in data.glob("append*")], ["appendonlydir.old"])


def test_a_dump_of_holdfast_has_the_expiry_of_fields_and_stays():
    with Server() as server, server.client() as c, Server() as other, other.client() as theirs:
        dump = server.directory / "data/dump.rdb"
        for key, fields in ("small", 1), ("large", 3000):
            c("HSET", key, *[word for field in range(fields) for word in (field, "v" * 400)])
            c("HPEXPIREAT", key, 4 * 10**12, "FIELDS", 1, 0)
        run("redis-cli", "-p", server.port, "--rdb", dump)
        c("SAVE")
        holdfast("import", dump, "--port", other.port)
        for key in "small", "large":
            check_equal(theirs("HPEXPIRETIME", key, "FIELDS", 1, 0), [4 * 10**12])


if __name__ == "__main__":
    main(globals())
