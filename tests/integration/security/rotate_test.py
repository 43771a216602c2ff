"""`holdfast rotate`, and the ways by which a revoked password must not come back."""
import base64
import hashlib
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import tempfile

from fixtures.group import Group
from fixtures.harness import (BINARY, Client, ReplyError, Server, base_port, check, check_equal,
                              free_ports, main, wait_for)
from fixtures.namespaces import Site, in_namespaces

HOSTS = ["10.0.0.1", "db2.example", "fd00::3"]
SECRET = "cluster.secret=" + "s" * 32


def hash_of(password):
    return hashlib.sha256(password.encode()).hexdigest()


def accepts(client, *login):
    with client:
        try:
            return client("AUTH", *login) == "OK"
        except ReplyError as error:
            check(str(error).startswith("WRONGPASS"), error)
            return False


def logged_in(client, *login, name=None):
    client("AUTH", *login)
    if name:
        client("CLIENT", "SETNAME", name)
    return client


def tool(where, password, *words, status=0, **options):
    """Runs the program in that directory, and gives all of its output."""
    done = subprocess.run([BINARY, *map(str, words)], cwd=where, capture_output=True, timeout=90,
                          env=os.environ | {"HOLDFAST_PASSWORD": password}, **options)
    said = (done.stdout + done.stderr).decode()
    check_equal(done.returncode, status, said)
    return said


def rotate_to(new, where, password, port, user="default"):
    for step in [], ["--revoke"]:
        said = tool(where, password, "rotate", user, "--port", port, "--password-file", "-", *step,
                    input=new.encode())
    check("done: " in said, said)
    return said


def commands_in(text):
    return "\n".join(re.findall(r"^  ((?:scp|ssh|export|holdfast) .*)", text, re.M)) + "\n"


def rotate_and_rebuild(shape, ports, processes):
    with tempfile.TemporaryDirectory() as directory:
        site, setup = Site(directory, HOSTS), pathlib.Path(directory, "holdfast-setup")
        *installs, password, authority, status = commands_in(
            site.shell(f"holdfast init {shape} {' '.join(HOSTS)}")).splitlines()
        site.shell("\n".join(installs))
        login = f"{password}\n{authority}\n"
        wait_for("all is well", lambda: "all is well" in site.shell(login + status), 60)
        tls = ssl.create_default_context(cafile=setup / "ca.crt")
        tls.check_hostname = False

        def at(host, port=6379):
            return Client(port, host=host, tls=tls)

        def takers(word):
            return [(host, port) for host in HOSTS for port in ports
                    if accepts(at(host, port), word)]

        def saved():
            return (setup / "password").read_text().strip()

        first, everywhere = saved(), [(host, port) for host in HOSTS for port in ports]
        worker = logged_in(at(HOSTS[1]), first, name="worker")
        direct = logged_in(at(HOSTS[2], ports[-1]), first, name="direct")
        worker("SET", "k", "before")
        said = site.shell(login + "holdfast rotate --host db2.example")
        check(f"accepted by {processes} " in said and "holdfast-setup/password" in said, said)
        second = saved()
        check_equal((takers(first), takers(second)), (everywhere, everywhere))
        check_equal((setup / "password").stat().st_mode & 0o077, 0, "what others may do")
        for file in setup.glob("*/*.yaml"):
            check(saved() in file.read_text(), f"{file} has the old password")

        logged_in(at(HOSTS[0]), first, name="cron").close()
        moved = logged_in(at(HOSTS[0]), second, name="moved")
        moved("WATCH", "k")
        said = site.shell(login + "holdfast rotate --host fd00::3 --port 6379")
        check_equal(saved(), second, "the password after a second run")
        still, ended = said.split("ended recently")
        check("old password: 2\n" in still and "(worker) at gateway" in still, said)
        check("(direct) at " in still and "(cron) at gateway" in ended, said)

        said = site.shell(login + commands_in(said))
        check("done: " in said and "(worker)" in said and "Not reached" not in said, said)
        check(worker.at_end() and direct.at_end(), "connections with the old password")
        check_equal(moved.pipeline([("MULTI",), ("SET", "k", "after"), ("EXEC",)])[-1], ["OK"])
        check_equal((takers(first), takers(second)), ([], everywhere))
        check("still in the file" not in said, said)
        wait_for("status without a password, which asks the other machines too",
                 lambda: "all is well" in site.shell("ssh 10.0.0.1 sudo holdfast status"))
        files = list(site.directory.glob("*/etc/holdfast/*[0-9].yaml"))
        check(files and all(second in file.read_text() for file in files), "the machines' files")
        said = site.shell(f"{authority}\nHOLDFAST_PASSWORD={first} holdfast rotate --revoke "
                          "--host 10.0.0.1")
        check("done: " in said, f"a repetition with the revoked password: {said}")

        # The second rotation finds the first machine stopped, and its disk is then lost.
        site.shell("kill -KILL $(cat 10.0.0.1/run/holdfast@*.pid); rm 10.0.0.1/run/holdfast@*.pid")
        site.shell(login + "mkdir elsewhere; cd elsewhere; holdfast rotate --host db2.example")
        said = site.shell(login + "holdfast rotate --revoke --host db2.example "
                          "--password-file elsewhere/holdfast-password")
        check("done: " in said and "Not reached: node 10.0.0.1:6380" in said, said)
        for file in setup.glob("10.0.0.1/*.yaml"):  # as in an old copy of the folder
            file.write_text(file.read_text().replace(saved(), first))
        site.shell("ssh 10.0.0.1 'rm -r /var/lib/holdfast/* /etc/holdfast/*'\n"
                   + "\n".join(installs[:2]))
        with at(HOSTS[0]) as early:
            try:
                got = early.pipeline([("AUTH", first), ("GET", "k")])
            except OSError:
                got = []
            check(b"after" not in got, "the file's password has read data")
        wait_for("the rebuilt machine", lambda: takers(saved()) == everywhere, 60)
        check_equal((takers(first), takers(second)), ([], []))
        for host in HOSTS:
            with logged_in(at(host), saved()) as client:
                check_equal(wait_for("the key", lambda: client("GET", "k")), b"after")
        check("resp.password" not in site.shell(login + status, expect=None), "a problem")


@in_namespaces
def test_a_group_from_init():
    rotate_and_rebuild("group", [6379, 6381, 26379, 6380], 6)


@in_namespaces
def test_a_cluster_from_init():
    rotate_and_rebuild("cluster", [6379, 6381, 26379, 6380, 7401], 9)


def test_a_member_with_an_old_file_leads_with_the_current_password():
    with Group("resp.password=old", SECRET, "cluster.failure_timeout_ms=1000",
               gateway_ports=True) as group:
        def lead_with(node):
            with logged_in(group.client(node), "new") as client:
                if client("ROLE")[0] != b"master":
                    logged_in(Client(group.gateways[2]), "new")("SHARD", "HANDOVER", node)
                return client("ROLE")[0] == b"master"

        rotate_to("new", group.directory, "old", group.gateways[2])
        group.kill(1)
        shutil.rmtree(group.servers[1].directory / "data")
        group.start(1)
        wait_for("the rebuilt member leads", lambda: lead_with(1), 60)
        for node, port in group.gateways.items():
            with logged_in(Client(port), "new") as client:
                check_equal(client("SET", "k", node), "OK")
            check(not accepts(Client(port), "old") and not accepts(group.client(node), "old"), node)


def test_files_that_disagree_are_named_and_then_overruled():
    with Group("resp.password=old", SECRET, gateway_ports=True) as group:
        for node in 2, 3:
            group.kill(node)
            group.servers[node].sets.append("resp.password=edited")
            group.start(node)
        said = tool(group.directory, "edited", "rotate", "--port", group.ports[2], status=64)
        check(f"node 127.0.0.1:{group.ports[1]}: WRONGPASS" in said and "stop it" in said, said)
        group.kill(1)
        rotate_to("new", group.directory, "edited", group.ports[2])
        group.start(1)
        wait_for("the new password", lambda: accepts(group.client(1), "new"))
        check(not accepts(group.client(1), "old"), "the password of its file")


def test_a_lone_gateway_needs_only_the_secret():
    port, = free_ports(1)
    with Group("resp.password=old", SECRET, "cluster.failure_timeout_ms=2000") as group, \
            Server("mode=gateway", SECRET, "resp.password=old", "gateway.password=old",
                   f"resp.port={port}", "gateway.seeds=" + " ".join(
                       f"127.0.0.1:{each}" for each in group.ports.values())) as lone:
        def works():
            with logged_in(lone.client(), "new") as client:
                return client("SET", "k", "v") == "OK"

        app = logged_in(lone.client(), "old", name="app")
        app("SET", "k", "v")
        said = tool(group.directory, "old", "rotate", "--port", group.ports[1], "--password-file",
                    "-", input=b"new")
        check(f"(app) at gateway 127.0.0.1:{port}" in said and "password: 1\n" in said, said)
        tool(group.directory, "new", "rotate", "--revoke", "--port", port)
        check(app.at_end() and works(), "the running gateway")
        for gateway_password in "old", "":
            lone.stop()
            lone.sets.append(f"gateway.password={gateway_password}")
            lone.start()
            wait_for("the restarted gateway", works)
            check(not accepts(lone.client(), "old"), "the password of its file")
            check_equal(tool(group.directory, "", "health", *lone.command()[1:]), "ready\n")
        check(not accepts(group.client(1), "holdfast-gateway", "s" * 32), "a wrong proof")


def test_no_file_or_command_revives_a_password():
    port, = free_ports(1)
    with Server("resp.password=old", "resp.previous_password=older", f"resp.port={port}") as server:
        where = server.directory
        early = logged_in(server.client(), "older")
        check("change resp.password yourself" in rotate_to("new", where, "old", port), "its own")
        check(early.at_end(), "a connection with resp.previous_password")
        with logged_in(server.client(), "new") as c:
            for command in (("SHARE", "DROP", "requirepass"),
                            ("SHARE", "CONFIG", "SET", "requirepass", "old"),
                            ("SHARE", "ACL", "SETUSER", "default", ">old"),
                            ("ACL", "SETUSER", "default", ">old")):
                check("revoked" in c.error(*command), command)
            check("without a password" in c.error("SHARE", "ACL", "REVOKE", "default",
                                                  hash_of("new")), "the last one")
            check("64 characters" in c.error("SHARE", "ACL", "REVOKE", "default", "new"), "no hash")
        check(hash_of("old") not in server.log(), "a hash in the log")
        check("has been revoked" in tool(where, "new", "rotate", "--port", port, "--password-file",
                                         "-", input=b"old", status=64), "a rotation back")

        (where / "users.acl").write_text("user default on >old ~* &* +@all\n")
        as_configured = server.sets
        for sets, works in (([], "new"),
                            (["resp.password=new", "resp.previous_password=old"], "new"),
                            (["resp.password=spare", "resp.shared_users=no"], "spare"),
                            (["resp.shared_users=no"], None),
                            ([f"resp.acl_file={where}/users.acl"], "new")):
            server.stop()
            server.sets = as_configured + sets
            server.start()
            check_equal([word for word in ("older", "old", "new", "spare")
                         if accepts(server.client(), word)], [works] if works else [], sets)
            check_equal(tool(where, "", "health", *server.command()[1:]), "ready\n")
        with logged_in(server.client(), "new") as c:
            check("revoked" in c.error("SHARE", "ACL", "LOAD"), "the ACL file")
        tool(where, "new", "status", "--port", port)


def test_a_server_of_several_processes():
    with base_port() as port, \
            Server("resp.password=old", "machine.processes=2", f"resp.port={port}") as server:
        rotate_to("new", server.directory, "old", port)
        server.stop()
        server.start()
        check_equal([accepts(server.client(), word) for word in ("old", "new")], [False, True])
        check_equal(tool(server.directory, "", "health", *server.command()[1:]), "ready\n")


def test_a_server_behind_a_gateway_without_a_secret():
    with Server("resp.password=old") as server, \
            Server("mode=gateway", "resp.password=old", "gateway.password=old",
                   f"gateway.seeds=127.0.0.1:{server.port}") as lone:
        logged_in(lone.client(), "old")("SET", "k", "v")
        rotate_to("new", server.directory, "old", lone.port)
        check_equal(logged_in(lone.client(), "new")("GET", "k"), b"v")
        check(not accepts(lone.client(), "old"), "the old password")


def test_a_gateway_hears_of_the_revocation_of_its_own_login():
    with Server("resp.password=old") as server, \
            Server("mode=gateway", "resp.password=old", "gateway.password=old",
                   f"gateway.seeds=127.0.0.1:{server.port}") as lone:
        logged_in(lone.client(), "old")("SET", "k", "v")
        with logged_in(server.client(), "old") as admin:
            wait_for("the gateway to join", lambda: len(admin("SHARE", "LOGINS", "default")) == 2)
        rotate_to("new", server.directory, "old", server.port)
        check(not accepts(lone.client(), "old"), "no client has shown it the new password")
        check_equal(logged_in(lone.client(), "new")("GET", "k"), b"v")


def test_a_rotation_without_a_remark_is_finished():
    with Server("resp.password=old") as server:
        # This is all that the first step of 0.3.0 leaves.
        logged_in(server.client(), "old")("SHARE", "ACL", "SETUSER", "default", ">new")
        (server.directory / "holdfast-password").write_text("new\n")
        said = tool(server.directory, "old", "rotate", "--port", server.port)
        check("A rotation is under way" in said, said)
        tool(server.directory, "old", "rotate", "--revoke", "--port", server.port)
        check_equal([accepts(server.client(), word) for word in ("old", "new")], [False, True])


def test_the_list_of_revoked_passwords_is_bounded():
    with Server() as server, server.client() as c:
        hashes = [hash_of(str(number)) for number in range(100)]
        c("SHARE", "ACL", "REVOKE", "app", *hashes)
        c("SHARE", "WAIT")
        c("HELLO", 3)
        listed = c("SHARE", "LIST")
        check_equal(listed["revoked"]["app"].decode().split(), hashes[:8] + hashes[-56:])
        check_equal((listed["users"], listed["settings"]), ({}, {}))


def test_the_new_password_is_never_lost():
    with Server("resp.password=admin") as server, logged_in(server.client(), "admin") as c:
        where, name = server.directory, "a/b's"
        file, staged = (where / f"holdfast-password-a%2fb%27s{end}" for end in ("", ".new"))

        def rotate(*words, **options):
            return tool(where, "admin", "rotate", name, "--port", server.port, *words, **options)

        check("no user" in rotate(status=64), "an unknown user")
        c("ACL", "SETUSER", name, "on", "nopass")
        check("no password" in rotate(status=64), "an open user")
        c("ACL", "SETUSER", name, ">first", "+@all")
        check("not got a new password" in rotate("--revoke", status=64), "the wrong order")
        check("--save" in rotate("--save", "nowhere/file", status=64), "a file that cannot be made")
        file.write_text("another deployment's\n")
        check("not overwritten" in rotate(status=64), "a foreign file")
        file.unlink()
        check("only line" in rotate("--password-file", "-", input=b"a\nb\n", status=64), "lines")
        check_equal(c("ACL", "GETUSER", name)[3], [hash_of("first").encode()])

        # These are the states in which a killed run leaves its file.
        staged.write_text("second\n")
        rotate()
        check_equal((file.read_text(), staged.exists()), ("second\n", False))
        file.rename(staged)
        check("under way" in rotate(), "a third password")
        file.rename(where / "elsewhere")
        check("could lock you out" in rotate("--revoke", status=64), "a password that is lost")
        rotate("--revoke", "--save", "elsewhere")

        (where / "typed").write_bytes("\ufeffthird wörd\r\n".encode("utf-16-le"))
        check("save it in UTF-8" in rotate("--password-file", "typed", status=64), "UTF-16")
        (where / "typed").write_bytes("\ufeffthird wörd\r\n".encode())
        said = rotate("--password-file", "typed")
        subprocess.run(["sh", "-ec", commands_in(said).replace("holdfast", str(BINARY), 1)],
                       cwd=where, env=os.environ | {"HOLDFAST_PASSWORD": "admin"}, check=True)
        check_equal([accepts(server.client(), name, word)
                     for word in ("first", "second", "third wörd")], [False, False, True])
        check(not file.exists() and c("PING") == "PONG", "what was not asked for")

        tool(where, "", "init", "group", "127.0.0.1", "b", "c")
        foreign = (where / "holdfast-setup/password").read_text()
        said = tool(where, "admin", "rotate", "--port", server.port)
        check("is in holdfast-password." in said, said)
        check_equal((where / "holdfast-setup/password").read_text(), foreign)


def test_restore_names_passwords_and_revives_none():
    with Server("resp.password=own") as source, Server("resp.password=target") as target:
        where = source.directory

        def restore(server, password, *words):
            return tool(where, password, "restore", "backup", "--shared", "--exact", "--port",
                        server.port, *words)

        def valid(server, user, *words):
            return [word for word in words if accepts(server.client(), user, word)]

        with logged_in(source.client(), "own") as c:
            c("SHARE", "ACL", "SETUSER", "default")
            c("SHARE", "ACL", "SETUSER", "app", "on", ">leaked", "+@all")
            c("SHARE", "ACL", "SETUSER", "report", "on", ">then", "+@all")
        said = tool(where, "own", "backup", "backup", "--port", source.port)
        before = re.search("as of (.*)", said)[1]
        rotate_to("fresh", where, "own", source.port, "app")
        rotate_to("rotated", where, "own", source.port)
        with logged_in(source.client(), "rotated") as c:
            c("SHARE", "ACL", "SETUSER", "report", "resetpass", ">now")

        # Only the server knows of the revocations so far.
        said = restore(source, "rotated")
        check_equal(re.findall("^user (.*?):", said, re.M), ["report"], said)
        check_equal(valid(source, "app", "leaked", "fresh"), ["fresh"])
        check_equal(valid(source, "default", "own", "rotated"), ["rotated"])

        tool(where, "rotated", "backup", "backup", "--port", source.port)
        check("user default: " in restore(target, "target", "--to", before, "--dry-run"), "dry")
        check_equal(valid(target, "default", "target", "rotated"), ["target"])
        said = restore(target, "target", "--to", before)
        check("user default: " in said and "shared settings: 0" in said, said)
        check_equal(valid(target, "default", "own", "rotated", "target"), ["rotated", "target"])
        check_equal(valid(target, "app", "leaked", "fresh"), ["fresh"])
        with logged_in(target.client(), "target") as c:
            check("revoked" in c.error("SHARE", "ACL", "SETUSER", "app", ">leaked"), "the target")

        # A deployment that is set up from the old folder begins with the revoked password.
        with Server("resp.password=own") as rebuilt:
            check("has as revoked. It stays valid" in restore(rebuilt, "own"), "the warning")
            check_equal(valid(rebuilt, "default", "own", "rotated"), ["own", "rotated"])
            tool(where, "rotated", "rotate", "--revoke", "--port", rebuilt.port)
            check_equal(valid(rebuilt, "default", "own", "rotated"), ["rotated"])


def test_a_dashboard_that_shares_the_password_follows_it():
    with tempfile.TemporaryDirectory() as where:
        port, = free_ports(1)
        with subprocess.Popen([BINARY, "--dir", "data", "--port", str(port), "--password", "old",
                               "--set", "engine.wal_bytes=8mb"], cwd=where, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as server:
            def opens(password):
                with Client(http_port) as page:
                    login = base64.b64encode(f"x:{password}".encode())
                    page.send_raw(b"GET /metrics HTTP/1.0\r\nAuthorization: Basic " + login
                                  + b"\r\n\r\n")
                    return b" 200 " in page.file.readline()

            try:
                found = (re.search(r"http://[^ ]*:(\d+)/", line) for line in server.stdout)
                http_port = int(next(filter(None, found))[1])
                wait_for("the server", lambda: logged_in(Client(port), "old")("SET", "k", "v"))
                check_equal([opens("old"), opens("new")], [True, False])
                rotate_to("new", where, "old", port)
                check_equal([opens("old"), opens("new")], [False, True])
            finally:
                server.kill()


if __name__ == "__main__":
    main(globals())
