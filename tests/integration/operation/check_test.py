"""What `holdfast check` and the log say about settings that are wrong or probably not meant."""
import os
import pathlib
import runpy
import subprocess
import tempfile

from fixtures.harness import BINARY, ROOT, Server, check, check_equal, main


def checked(text, *sets, env=None):
    """Runs `holdfast check` on a file with this text, or without a file if it is None."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(text or "")
        file.flush()
        return subprocess.run([BINARY, "check", *([] if text is None else [file.name]),
                               *(f"--set={each}" for each in sets)], capture_output=True, text=True,
                              env=os.environ | (env or {}))


def warnings(text, *sets):
    done = checked(text, *sets)
    check_equal(done.returncode, 0, done.stderr)
    return "\n".join(line for line in done.stdout.splitlines() if line.startswith("# Warning"))


def refusal(text, *sets):
    done = checked(text, *sets)
    check_equal(done.returncode, 78, f"exit code for {text!r} {sets}")
    return done.stderr


def test_a_variable_is_not_expanded_in_silence():
    said = warnings('resp:\n  password: "${PW}"\n')
    check("taken literally" in said and "HOLDFAST_RESP_PASSWORD" in said and "PW" not in said, said)
    check_equal(warnings("resp.password: $ecret$\n"), "")
    check_equal(warnings("resp.password: '${PW}'\n", "resp.password=real"), "")
    check("HOLDFAST_RESP_PORT" in refusal("resp.port: ${PORT}\n"), "a port")


def test_a_password_that_users_hide_is_not_ignored_in_silence():
    for rules, wanted in (("app on >x", ""), ("default on nopass", ""),
                          ("default on >other", "no effect"), ("default on >word", ""),
                          ("default off", "")):
        with tempfile.NamedTemporaryFile("w") as users:
            users.write(f"user {rules}\n")
            users.flush()
            said = warnings(f"resp.acl_file: {users.name}\n", "resp.password=word")
            check(wanted in said if wanted else not said, f"{rules}: {said}")
    check("no effect" in warnings("requirepass word\nuser default on >other\n"), "a redis.conf")
    check_equal(warnings("requirepass word\nuser app on >other\n"), "")


def test_shared_settings_are_shown_and_win():
    with Server() as server, server.client() as client:
        client("SHARE", "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        client("SHARE", "ACL", "SETUSER", "app", "on", ">word")
        said = checked("memory.policy: noeviction\n", f"data.dir={server.directory}/data").stdout
        line, = [each for each in said.splitlines() if each.startswith("memory.policy:")]
        check("allkeys-lru" in line and "# shared, wins over /" in line, line)
        check("#   user app\n" in said and "birth" not in said, said)


def test_one_port_for_two_services_is_refused():
    for *sets, name in (["http.port=7000", "resp.port"],
                        ["http.port=7000", "http.bind=*", "machine.processes=2", "resp.port"],
                        ["http.port=7001", "gateway.port=7001", "gateway.port"],
                        ["nbd.port=7000", "resp.port"],
                        ["http.port=7001", "cluster.replication=raft", "cluster.node=1",
                         "cluster.members=1=127.0.0.1:7001/7000", "cluster.members"]):
        check(f"already used for {name}" in refusal("resp.port: 7000\n", *sets), sets)
    check("needs a port above it" in refusal("http.port: 65535\nmachine.processes: 2\n"), "65535")
    check_equal(warnings("resp.port: 7000\nhttp: {port: 7000, bind: 127.0.0.2}\n"), "")


def test_a_size_may_have_a_fraction():
    check("memory.limit: 1610612736 " in checked("memory.limit: 1.5 GB\n").stdout, "1.5 GB")
    check("is not a size" in refusal("memory.limit: 1.5\n"), "a fraction of a byte")


def test_the_image_overrides_nothing_that_a_file_says():
    image = dict(each.split("=", 1) for each in
                 runpy.run_path(ROOT / "scripts/image.py")["SETTINGS"]["Env"])

    def settings(text, **env):
        lines = checked(text, env=image | env).stdout.splitlines()
        said = dict(line.split("#")[0].strip().split(": ") for line in lines
                    if line.startswith(("resp.bind:", "http.bind:", "memory.limit:")))
        return [said["resp.bind"], said["http.bind"], said["memory.limit"]]

    everywhere, local = '["*", "-::*"]', "[127.0.0.1]"
    check_equal(settings("bind 127.0.0.1\nprotected-mode no\nmaxmemory 9000000\n"),
                [local, local, "9000000"])
    check_equal(settings("maxmemory-policy allkeys-lru\n"), [everywhere, everywhere, "0"])
    check_equal(settings("http.bind: 127.0.0.1\n"), [everywhere, local, "0"])
    check_equal(settings(None), [everywhere, everywhere, "0"])
    check_equal(settings("resp.port: 7000\n", HOLDFAST_RESP_BIND=""), [local, local, "0"])


def test_rewrite_blames_a_value_that_yaml_cannot_hold():
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory, "holdfast.yaml")
        file.write_text("log.format: text\n")
        with Server(config=file) as server, server.client() as client:
            for value, why in (b"caf\xe9", "is not UTF-8"), ("a\u00a0b", "U+00A0"):
                client("CONFIG", "SET", "source.password", value)
                error = client.error("CONFIG", "REWRITE")
                check("source.password" in error and why in error, error)
        check_equal(file.read_text(), "log.format: text\n")


if __name__ == "__main__":
    main(globals())
