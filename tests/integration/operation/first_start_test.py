"""The first minute: a start without a file, errors with advice, secrets from outside, health."""
import base64
import contextlib
import http.client
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess
import tempfile
import urllib.parse
import urllib.request

from fixtures.certificates import Authority
from fixtures.harness import (BINARY, Client, Server, base_port, check, check_equal, free_ports,
                              main, promise, run)
from fixtures.machines import machine

SMALL = {"HOLDFAST_ENGINE_WAL_BYTES": "4mb"}


@contextlib.contextmanager
def scratch():
    with tempfile.TemporaryDirectory() as directory:
        yield pathlib.Path(directory)


@contextlib.contextmanager
def started(directory, *args, env=None, **options):
    """A server without a file. Its greeting is in the attribute of that name."""
    with subprocess.Popen([BINARY, *map(str, args)], cwd=directory, text=True,
                          env=os.environ | SMALL | (env or {}), stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, **options) as process:
        try:
            process.greeting = ""
            while "Ctrl-C" not in process.greeting:
                line = process.stdout.readline()
                check(line, f"ended after {process.greeting!r}")
                process.greeting += line
            yield process
        finally:
            process.kill()


def refusal(directory, *args):
    done = subprocess.run([BINARY, *map(str, args)], cwd=directory, text=True, capture_output=True,
                          timeout=30)
    check_equal(done.returncode, 69, done.stderr)
    return done.stderr.splitlines()[-1]


def health(*args, env=None, expect=0):
    return run(BINARY, "health", *args, env=os.environ | (env or {}), expect=expect)


def as_flags(sets):
    return [word for each in sets for word in ("--set", each)]


@promise
def test_without_a_file():
    with base_port() as port, scratch() as directory, socket.socket() as other:
        with contextlib.suppress(OSError):  # taken either way
            other.bind(("127.0.0.1", port + 3000))
            other.listen()
        with started(directory, "--port", port, preexec_fn=lambda: resource.setrlimit(
                resource.RLIMIT_NOFILE, (512, 512))) as server:
            check(server.greeting.startswith(f"ready: resp=127.0.0.1:{port}\n"), server.greeting)
            check(f"{BINARY} cli -p {port}\n" in server.greeting, server.greeting)
            check((directory / "data/wal").exists(), "no store in ./data")
            dashboard = re.search(r"http://\S+", server.greeting)[0]
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            check(b"<title>" in opener.open(dashboard, timeout=30).read(), "no page")
            check_equal(health("--port", port), "ready\n")

            error = refusal(directory, "--port", port)
            advice = re.search(r"address in use: try --port (\d+) and another --dir$", error)
            check(advice, error)
            with started(directory, "--port", advice[1], "--dir", "other"):
                check((directory / "other/wal").exists(), "no store in ./other")
                error = refusal(directory, "--port", port, "--dir", "third")
                check(int(error.split()[-1]) > int(advice[1]), error)
        error = refusal(directory, "--port", port, "--dir", "data/wal/x")
        check(error.endswith("try --dir with a writable directory"), error)
        check("Connection refused" in health("--port", port, expect=1), "no reason")


def test_a_first_start_of_several_processes_is_quiet():
    with machine(3) as server:
        lines = server.log().splitlines()
        check(len(lines) <= 3 and any("listening" in line for line in lines), lines)
        server.stop()
        check(" warning " not in server.log(), server.log())
    with machine(2, "log.level=debug") as server:
        check("debug making a new store" in server.log(), server.log())


def test_help_has_no_types_of_the_parser():
    general = run(BINARY, "help")
    listed = general.split("\nSubcommands:\n")[1].split("Examples:")[0]
    commands = re.findall(r"^  ([a-z][a-z-]*)  ", listed, re.M)
    check("backup" in commands and "\nBack up and restore:\n  backup " in general, general)
    check("Other commands:" not in general, f"help_tasks() lacks a command: {general}")
    for command in commands:
        text = run(BINARY, "help", command)
        check_equal(text, run(BINARY, command, "--help"))
        check(not re.search(r"TEXT|\bU?INT|FLOAT|REQUIRED|Excludes", text + general), text)
    run(BINARY, "help", "stauts", expect=64)


def test_password_is_hidden():
    with base_port() as port, scratch() as directory, \
            started(directory, "--port", port, "--password", "hunter2",
                    "--set=cluster.secret=hunter3") as server:
        shown = pathlib.Path(f"/proc/{server.pid}/cmdline").read_text() + server.greeting
        check("hunter" not in shown, shown)
        with Client(port) as c:
            check("NOAUTH" in c.error("GET", "k"), "no password")
            check_equal(c("AUTH", "hunter2"), "OK")
        check_equal(health("--port", port, "--password", "hunter2"), "ready\n")


def test_rewrite_keeps_secrets_out():
    with scratch() as directory:
        config = directory / "holdfast.yaml"
        config.write_text("memory.limit: 70%\n")
        (directory / "secret").write_bytes(b"hunter2\r\n")
        env = {"HOLDFAST_RESP_PASSWORD_FILE": str(directory / "secret"),
               "HOLDFAST_SOURCE_PASSWORD": "hunter3"}
        with Server(f"cluster.secret@={directory}/secret", config=config, env=env) as server, \
                server.client() as c:
            c("AUTH", "hunter2")
            c("CONFIG", "SET", "slowlog-max-len", 5, "requirepass", "hunter4")
            check("HOLDFAST_RESP_PASSWORD_FILE" in c.error("CONFIG", "REWRITE"), "a new password")
        text = config.read_text()
        check("max_len: 5" in text and "70%" in text and "hunter" not in text, text)
        told = run(BINARY, "check", config, env=os.environ | env)
        check(f"# HOLDFAST_RESP_PASSWORD_FILE ({directory}/secret)" in told, told)
        check("hunter" not in told, told)


def test_rewrite_of_users_keeps_the_hash_of_a_secret_out():
    with scratch() as directory:
        config = directory / "redis.conf"
        config.write_text("maxmemory 1gb\n")
        with Server(config=config, env={"HOLDFAST_RESP_PASSWORD": "hunter2"}) as server, \
                server.client() as c:
            c("AUTH", "hunter2")
            c("ACL", "SETUSER", "bob", "on", "nopass")
            c("CONFIG", "REWRITE")
        text = config.read_text()
        check("user bob" in text and "#" not in text, text)


def test_the_dashboard_follows_the_password():
    with base_port() as port, scratch() as directory, \
            started(directory, "--port", port) as server, Client(port) as c:
        dashboard = urllib.parse.urlsplit(re.search(r"http://\S+", server.greeting)[0]).netloc

        def status(password):
            with contextlib.closing(http.client.HTTPConnection(dashboard, timeout=30)) as page:
                login = base64.b64encode(b"any:" + password).decode()
                page.request("GET", "/", headers={"Authorization": f"Basic {login}"})
                return page.getresponse().status
        check_equal(status(b""), 200)
        c("CONFIG", "SET", "requirepass", "one")
        check_equal((status(b""), status(b"one")), (401, 200))
        c("CONFIG", "SET", "http.password", "two")
        check_equal((status(b"one"), status(b"two")), (401, 200))


def test_health_with_tls():
    port, = free_ports(1)
    with scratch() as directory:
        sets = Authority(directory).sign("server").options()
        sets += [f"resp.port={port}", "resp.plain=no", "resp.password=a"]
        with Server(*sets, config="conf/memory.yaml"):
            check_equal(health("conf/memory.yaml", *as_flags(sets)), "ready\n")
            check_equal(health("conf/memory.yaml", *as_flags(sets), "--password", "b"), "ready\n")


def test_health_of_a_server_that_is_not_ready():
    port, http, *links = free_ports(4)
    members = f"1=127.0.0.1:{links[0]}/{port} 2=127.0.0.1:{links[1]}/1"
    with Server(f"resp.port={port}", f"http.port={http}", "cluster.replication=raft",
                "cluster.node=1", f"cluster.members={members}", "engine.wal_bytes=4mb") as server:
        check(f"http://127.0.0.1:{http}/" in server.log(), server.log())
        for env in ({"HOLDFAST_RESP_PORT": str(port)}, {"HOLDFAST_HTTP_PORT": str(http)}):
            check_equal(health(env=env, expect=1), "not ready: there is no primary\n")
        server.process.send_signal(signal.SIGSTOP)
        check_equal(health("--port", port, expect=1), "not ready: no answer within 3 s\n")


if __name__ == "__main__":
    main(globals())
