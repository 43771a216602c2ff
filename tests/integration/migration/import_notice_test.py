"""The command that `holdfast status` gives for an import that has not finished."""
from fixtures.harness import Server, check, main, wait_for
from fixtures.importing import Import
from fixtures.reference import Redis


def test_it_has_the_patterns_as_they_were_typed_and_no_password():
    patterns = ["https://*", "mailto://ann@*", "resp.password=*x"]
    flags = [word for pattern in patterns for word in ("--exclude", pattern)]
    with Redis("--requirepass", "hunter2") as redis, Server() as server, server.client() as c:
        address = f"127.0.0.1:{redis.port}"
        with Import(f"redis://:hunter2@{address}", server.port, "--follow", "--scan", *flags):
            notice, = wait_for("the notice", lambda: c("NOTICE", "LIST"))
        command = notice[notice.index(b"command") + 1].decode()
        check(all(f"--exclude '{pattern}'" in command for pattern in patterns), command)
        check(f"import redis://{address} " in command and "hunter2" not in command, command)


if __name__ == "__main__":
    main(globals())
