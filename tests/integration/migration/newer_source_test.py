"""A Redis that is newer than Holdfast knows can keep things in a key that a copy loses."""
import contextlib
import re
import socket
import socketserver
import threading

import pytest
from fixtures.backups import holdfast
from fixtures.harness import Client, Server, check, check_equal, main
from fixtures.importing import imported
from fixtures.reference import Redis, raw_reply


def bulk(data):
    return b"$%d\r\n%s\r\n" % (len(data), data)


def crc64(data):
    crc = 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x95ac9329ac4bc9b5 * (crc & 1)
    return crc.to_bytes(8, "little")


class Redis812(socketserver.StreamRequestHandler):
    """Passes for Redis 8.12, in front of an older one. The members of the key `expiring` expire, so
    its payload has a new type, and BLESS has protected the key `blessed`."""

    def handle(self):
        with Client(self.server.behind) as behind, contextlib.suppress(OSError):
            while line := self.rfile.readline():
                words = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2]
                         for _ in range(int(line[1:]))]
                self.wfile.write(self.answer(words, behind))

    @staticmethod
    def answer(words, behind):
        if words[0] == b"INFO":
            return bulk(re.sub(rb"redis_version:\S+", b"redis_version:8.12.0", behind(*words)))
        if words == [b"DUMP", b"expiring"]:
            payload = b"\x7f\x00\x10\x00"
            return bulk(payload + crc64(payload))
        if words[0] == b"BLESS":
            if not behind("EXISTS", words[2]):
                return b"-ERR no such key\r\n"
            return Client.encode(*["NO-EVICT"] * (words[2] == b"blessed"))
        behind.send(*words)
        return raw_reply(behind)


@pytest.fixture(name="source")
def redis_and_its_newer_front():
    with Redis() as redis, Client(redis.port) as c, \
            socketserver.ThreadingTCPServer(("127.0.0.1", 0), Redis812) as front:
        front.behind, front.daemon_threads = redis.port, True
        front.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=front.serve_forever, daemon=True).start()
        yield c, f"127.0.0.1:{front.server_address[1]}"
        front.shutdown()


MEMBERS = [f"{number:04}" * 1000 for number in range(300)]  # so large that they go in pieces


def test_what_holdfast_has_too_is_copied(source):
    c, address = source
    c.pipeline([("SADD", "large", *MEMBERS), ("HSET", "h", "f", 1), ("RPUSH", "l", 1),
                ("ZADD", "z", 1, "m"), ("XADD", "x", "*", "f", 1), ("SET", "s", 1)])
    with Server() as server:
        told = imported(f"redis://{address}", server.port, "--scan")
        check("6 keys are equal" in told, told)


@pytest.mark.parametrize("key, reason", [("expiring", "members that expire"), ("blessed", "BLESS")])
def test_what_holdfast_lacks_is_not_called_equal(source, key, reason):
    c, address = source
    c("SADD", key, *MEMBERS)
    with Server() as server:
        for told in (imported(f"redis://{address}", server.port, "--scan", code=1),
                     holdfast("compare", address, "--port", server.port, status=1)):
            check_equal(len(re.findall(f'db0 "{key}": .*{reason}', told)), 1, told)


if __name__ == "__main__":
    main(globals())
