"""An OK to CONFIG REWRITE or ACL SAVE lasts, and a password that is set is asked for."""
import subprocess

import pytest

from fixtures.harness import BINARY, ReplyError, Server, check, check_equal, free_ports, main


def accepts(server, *login):
    with server.client() as c:
        try:
            return c("AUTH", *login) == "OK"
        except ReplyError:
            return False


def is_closed(server):
    with server.client() as c:
        return c.error("GET", "k").startswith("NOAUTH")


def restart(server):
    server.kill()
    server.start()


def written(path, text):
    path.write_text(text)
    return path


def refusal(config, *words):
    done = subprocess.run([BINARY, "check", config, *words], capture_output=True, text=True)
    check_equal(done.returncode, 78, f"{config.read_text()} {words}")
    return done.stderr


@pytest.mark.parametrize("place", ["yaml", "acl file"])
def test_rewrite_keeps_users(tmp_path, place):
    text = "# mine\nresp.password: old\n"
    if place == "acl file":
        text += f"resp.acl_file: {written(tmp_path / 'users.acl', '')}\n"
    config = written(tmp_path / "holdfast.yaml", text)
    with Server(config=config) as server:
        with server.client() as c:
            c.pipeline([("AUTH", "old")])
            c("ACL", "SETUSER", "app", "on", ">word", '~a"*', "db=1,2", "(~b* +get)", "+@read")
            c("ACL", "SETUSER", "gone", "on", "nopass")
            c("ACL", "SETUSER", "default", "resetpass", ">new")
            c("CONFIG", "REWRITE")
            c("ACL", "DELUSER", "gone")
            c("CONFIG", "SET", "maxclients", 77)
            c("CONFIG", "REWRITE")
            listed = c("ACL", "LIST")
        restart(server)
        check(is_closed(server) and not accepts(server, "old"), config.read_text())
        check(accepts(server, "app", "word"), config.read_text())
        with server.client() as c:
            c("AUTH", "new")
            check_equal(c("ACL", "LIST"), listed)
            check_equal(c("CONFIG", "GET", "maxclients"), [b"maxclients", b"77"])
    check(config.read_text().startswith(text), config.read_text())


def test_a_cache_saves_the_users_of_its_gateway(tmp_path):
    config = written(tmp_path / "holdfast.yaml", "engine.type: mem\ndurability: none\n")
    port, = free_ports(1)
    with Server(f"gateway.port={port}", config=config) as server:
        own_port, server.port = server.port, port
        with server.client() as c:
            c("ACL", "SETUSER", "app", "on", ">word")
            c("CONFIG", "REWRITE")
        server.port = own_port
        restart(server)
        check(accepts(server, "app", "word"), config.read_text())


def test_rewrite_names_what_the_next_start_would_undo(tmp_path):
    config = written(tmp_path / "holdfast.yaml", "log.format: text\n")
    with Server("slowlog.max_len=5", config=config, env={"HOLDFAST_RESP_PASSWORD": "old"}) \
            as server, server.client() as c:
        c("AUTH", "old")
        c("CONFIG", "SET", "requirepass", "new")
        check("HOLDFAST_RESP_PASSWORD" in c.error("CONFIG", "REWRITE"), "the environment")
        c("CONFIG", "SET", "requirepass", "old", "slowlog-max-len", 6)
        check("--set slowlog.max_len" in c.error("CONFIG", "REWRITE"), "the command line")
        c("SHARE", "CONFIG", "SET", "slowlog-max-len", 6)
        check_equal(c("CONFIG", "REWRITE"), "OK")


def test_rewrite_refuses_a_file_that_each_start_replaces(tmp_path):
    config = written(tmp_path / "node.yaml",
                     "# Written by holdfast cluster, at each start of this node.\n")
    with Server(config=config) as server, server.client() as c:
        check_equal(c("CONFIG", "REWRITE"), "OK")
        c("CONFIG", "SET", "maxclients", 77)
        check("written anew" in c.error("CONFIG", "REWRITE"), "a change")


@pytest.mark.parametrize("line", ["user app on >x", "user default on nopass ~* &* +@all"])
def test_the_password_holds_beside_an_acl_file(tmp_path, line):
    users = written(tmp_path / "users.acl", line + "\n")
    config = written(tmp_path / "holdfast.yaml", f"resp: \n  password: pw\n  acl_file: {users}\n")
    with Server(config=config) as server:
        with server.client() as c:
            for load in ["ACL", "LOAD"], ["SHARE", "ACL", "LOAD"]:
                check(is_closed(server), f"before {load}")
                c("AUTH", "pw")
                c(*load)
            check(is_closed(server), "at the end")


def test_the_password_is_removed_only_for_good(tmp_path):
    users = written(tmp_path / "users.acl", "")
    config = written(tmp_path / "holdfast.yaml", f"resp.password: pw\nresp.acl_file: {users}\n")
    with Server(config=config) as server:
        with server.client() as c:
            c("AUTH", "pw")
            c("ACL", "SETUSER", "default", "nopass")
            for save in ["ACL", "SAVE"], ["CONFIG", "REWRITE"]:
                check("resp.password would" in c.error(*save), save)
            c("CONFIG", "SET", "requirepass", "")
            check_equal([c("CONFIG", "REWRITE"), c("ACL", "SAVE")], ["OK", "OK"])
        restart(server)
        check_equal(server.client()("PING"), "PONG")


def test_a_variable_is_no_password(tmp_path):
    config, users = tmp_path / "config", written(tmp_path / "users.acl", "user app on >${PW}\n")
    for text, advice in (("resp:\n  password: ${PW}\n", "HOLDFAST_RESP_PASSWORD"),
                         ("resp.password: ${PW:-x}\n", "in quotes"),
                         ("cluster.secret: a$(PW)b\n", "HOLDFAST_CLUSTER_SECRET"),
                         ("masterauth $PW\n", "HOLDFAST_SOURCE_PASSWORD"),
                         ("user app on >${PW}\n", "SHA-256"),
                         ("users:\n  - app on >${PW}\n", "SHA-256"),
                         (f"resp.acl_file: {users}\n", "SHA-256")):
        said = refusal(written(config, text))
        check(advice in said and "PW" not in said, f"{text}: {said}")
    check("not expanded" in refusal(written(config, ""), "--password", "${PW}"), "an argument")
    with Server(config=written(config, "resp.password: '${PW}'\n")) as server:
        check(accepts(server, "${PW}"), "a password in quotes")


def test_a_hash_in_yaml_is_not_taken_for_a_comment(tmp_path):
    config = written(tmp_path / "config", f"users:\n  - app on +@all #{'a' * 64} -flushall\n")
    check("in quotes" in refusal(config), "a user without quotes")


@pytest.mark.parametrize("place", ["yaml", "acl file"])
def test_saved_users_do_not_outlive_a_password_from_the_environment(tmp_path, place):
    users = written(tmp_path / "users.acl", "")
    config = written(tmp_path / "holdfast.yaml",
                     f"resp.acl_file: {users}\n" if place == "acl file" else "log.level: info\n")
    with Server(config=config, env={"HOLDFAST_RESP_PASSWORD": "old"}) as server:
        with server.client() as c:
            c("AUTH", "old")
            c("ACL", "SETUSER", "default", "-flushall")
            c("CONFIG", "REWRITE")
        server.env = {"HOLDFAST_RESP_PASSWORD": "new"}
        restart(server)
        check(is_closed(server) and not accepts(server, "old"), "the old password")
        with server.client() as c:
            c("AUTH", "new")
            check(c.error("FLUSHALL").startswith("NOPERM"), "the saved rule")


def test_a_saved_password_is_not_for_everybody_to_read(tmp_path):
    config = written(tmp_path / "holdfast.yaml", "log.level: info\n")
    config.chmod(0o644)
    with Server(config=config) as server, server.client() as c:
        c("CONFIG", "SET", "requirepass", "word")
        c("CONFIG", "REWRITE")
    check_equal(config.stat().st_mode & 0o777, 0o640)


@pytest.mark.parametrize("name", ["REQUIREPASS", "RESP_PASWORD", "RESP_PASWORD_FILE"])
def test_a_password_under_a_mistyped_name_is_refused(tmp_path, monkeypatch, name):
    monkeypatch.setenv(f"HOLDFAST_{name}", "word")
    told = refusal(written(tmp_path / "holdfast.yaml", "log.level: info\n"))
    check("did you mean HOLDFAST_RESP_PASSWORD" in told, told)


if __name__ == "__main__":
    main(globals())
