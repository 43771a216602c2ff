"""A deployment knows of an unfinished import or restore, and of a backup that has fallen silent."""
import shlex
import subprocess

from fixtures.backups import Following, holdfast, now_ms
from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group
from fixtures.harness import (BINARY, Server, check, check_equal, free_ports, info, main, run,
                              wait_for)


def notices(client):
    fields = info(client)
    return [fields[f"notice{i}"] for i in range(int(fields["notices"]))]


def run_printed_command(client):
    command = info(client)["command_of_notice0"]
    run("sh", "-ec", command.replace("&& holdfast", f"&& {shlex.quote(str(BINARY))}"))


def test_an_import_that_broke_off_is_known_until_its_command_has_run(tmp_path):
    log = tmp_path / "it's an.aof"
    with Server(f"resp.port={free_ports(1)[0]}") as server, server.client() as client:
        writes = b"".join(client.encode("SET", f"k{i}", i) for i in range(1000))
        log.write_bytes(writes + b"damage\r\n" + writes)
        holdfast("import", "missing.aof", "--port", server.port, status=69)
        check_equal(notices(client), [], "nothing was changed")
        holdfast("import", log.name, "--port", server.port, status=65, cwd=tmp_path)
        server.kill()
        server.start()
        with server.client() as again:
            (notice,) = notices(again)
            check("stopped unfinished" in notice, notice)
            log.write_bytes(writes)
            run_printed_command(again)
            check_equal((notices(again), again("DBSIZE")), ([], 1000))


def test_a_killed_import_is_known_to_every_member():
    with Group() as group:
        command = [BINARY, "import", "-", "--port", str(group.ports[group.primary()])]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as importing:
            with group.servers[1].client() as client:
                importing.stdin.write(client.encode("SET", "k", "x" * 1000) * 10_000)
                importing.stdin.flush()
                wait_for("the notice", lambda: notices(client))
            importing.kill()
        for server in group.servers.values():
            with server.client() as client:
                (notice,) = wait_for("the notice", lambda: notices(client))
                check("has not finished" in notice, notice)


def test_a_backup_tells_its_moment_and_that_it_has_stopped(tmp_path):
    with Cluster(STEADY, coordinators=1, gateways=1, shards=2) as cluster:
        cluster.whole()
        with cluster.client("g1", timeout=30) as client:
            check("restorable_to_ms" not in info(client), "there is no backup yet")
            client("SET", "k", 1)
            written = now_ms(client)
            hosts = f"127.0.0.1:{free_ports(1)[0]},127.0.0.1"  # The first one is down.
            with Following(tmp_path, cluster.ports["s1"], "--host", hosts) as backup:
                moment = int(wait_for("a moment", lambda: info(client).get("restorable_to_ms")))
                check_equal(notices(client), [])
                check(moment >= written, "the first full copy has the key")
                holdfast("export", tmp_path, tmp_path / "trial.rdb", "--to", moment)
                backup.end()
            (notice,) = wait_for("the notice", lambda: notices(client))
            check(" stopped " in notice, notice)
            check(int(info(client)["restorable_to_ms"]) >= moment, "the backup is still of use")
            check_equal(len(list(tmp_path.glob("shared/*"))), 1, "notices are not backed up")
            check_equal(client("NOTICE", "DEL", info(client)["name_of_notice0"]), 1)
            check_equal(notices(client), [])


def test_a_backup_that_is_not_heard_of_counts_as_silent():
    with Server() as server, server.client() as client:
        client("NOTICE", "SET", "backup", "/b", "host", now_ms(client) - 600_000, 60_000)
        check("is 10 minutes behind" in notices(client)[0], notices(client))
        client("NOTICE", "SET", "backup", "/b", "host", now_ms(client), 200)
        check("has been silent" in wait_for("the notice", lambda: notices(client))[0], "silent")


def test_notices_stay_text_and_stay_few():
    with Server() as server, server.client() as client:
        client("NOTICE", "SET", "backup", "/b", "host", 0, 60_000)
        for i in range(40):
            client("NOTICE", "SET", "import", f"/{i}\r\nrole:x", "host", 0, 0, "$(date)", "a;b")
        check_equal(len(client("NOTICE", "LIST")), 32)
        check_equal((len(notices(client)), info(client)["role"]), (31, "master"))
        check_equal(info(client)["command_of_notice0"], "holdfast import '$(date)' 'a;b'")
        check("syntax" in client.error("NOTICE", "SET", "cli", "/b", "host", 0, 0), "no such tool")
        check_equal(client("SHARE", "LIST")[-1], [])


def test_a_notice_has_no_password_of_a_source():
    with Server("resp.password=hidden") as source, Server() as server, server.client() as client:
        url = f"valkey://default:hidden@127.0.0.1:{source.port}"
        command = [BINARY, "import", url, "--follow", "--port", str(server.port)]
        with subprocess.Popen(command) as tool:
            try:
                wait_for("the notice", lambda: notices(client))
            finally:
                tool.kill()
        check("hidden" not in str(client("NOTICE", "LIST")), "the password is left out")
        check("valkey://default:@127" in info(client)["command_of_notice0"], "the user stays")


def test_a_user_who_may_write_keys_may_not_change_notices():
    with Server() as server, server.client() as client:
        name = client("NOTICE", "SET", "backup", "/b", "host", 0, 0, "holdfast-backup@live")
        check_equal(info(client)["command_of_notice0"],
                    "sudo systemctl restart holdfast-backup@live")
        client("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@read", "+@write")
        client("AUTH", "app", "pw")
        check("NOPERM" in client.error("NOTICE", "DEL", name), "it would silence an alert")
        check("NOPERM" in client.error("NOTICE", "SET", "restore", "/x", "h", 0, 0), "or mislead")


def test_the_user_of_a_backup_may_not_retire_a_node():
    with Server() as server, server.client() as client:
        name = client("NOTICE", "SET", "retired", "9", "host", 0, 0)
        client("ACL", "SETUSER", "backup", "on", ">pw", "+notice")
        client("AUTH", "backup", "pw")
        client("NOTICE", "SET", "backup", "/b", "host", 0, 0)
        check("NOPERM" in client.error("NOTICE", "DEL", name.upper()), "the node could return")
        check("NOPERM" in client.error("NOTICE", "SET", "RETIRED", "8", "host", 0, 0), "or leave")


if __name__ == "__main__":
    main(globals())
