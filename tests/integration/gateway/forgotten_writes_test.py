"""A node whose table of replies has overflowed does not take a forgotten write for a new one."""
from fixtures.harness import Server, check, check_equal, main

COUNTERS = range(1, 11)


def numbered(c, gateway, writes):
    """Sends each command with its client and number, as a gateway does, and returns the replies."""
    c.send_raw(b"".join(c.encode("TAG", gateway, client, number, number) + c.encode(*command)
                        for client, number, command in writes))
    return [c.read() for _ in writes]


def count(c, number):
    return numbered(c, 7, [(n, number, ("INCR", f"counter{n}")) for n in COUNTERS])


def check_not_repeated(server):
    with server.client() as c:
        replies = count(c, 1)
        check(all(str(reply).startswith("UNKNOWN ") for reply in replies), replies)
        check_equal([c("GET", f"counter{n}") for n in COUNTERS], [b"1"] * len(COUNTERS))


def test_a_forgotten_write_does_not_run_again():
    show = ("EVAL", "return string.rep('x', 4000)", 1, "key")
    with Server() as server:
        with server.client() as c:
            check_equal(count(c, 1), [1] * len(COUNTERS))
            for first in range(1, 4000, 100):
                numbered(c, 8, [(client, 1, show) for client in range(first, first + 100)])
        check_not_repeated(server)
        server.kill()
        server.start()
        check_not_repeated(server)
        with server.client() as c:
            c("SAVE")
        server.stop()
        server.start()
        check_not_repeated(server)
        with server.client() as c:
            check_equal(count(c, 2), [2] * len(COUNTERS))


if __name__ == "__main__":
    main(globals())
