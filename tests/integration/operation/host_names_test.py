"""Servers whose addresses are host names. Each test runs in network and mount namespaces of its
own, with its own /etc/hosts and name server, and without /etc/host.conf, as in a container."""
import contextlib
import os
import socket
import tempfile
import threading
import time

from fixtures.harness import Server, check, check_equal, main, run, wait_for
from fixtures.namespaces import in_namespaces


@contextlib.contextmanager
def names(hosts):
    """Only a test that runs in_namespaces may call this."""
    files = {"/etc/hosts": hosts, "/etc/host.conf": "", "/etc/nsswitch.conf": "hosts: files dns\n",
             "/etc/resolv.conf": "nameserver 127.0.0.1\n"}
    with contextlib.ExitStack() as stack:
        for path, text in files.items():
            if os.path.exists(path):
                file = stack.enter_context(tempfile.NamedTemporaryFile("w"))
                file.write(text)
                file.flush()
                run("mount", "--bind", file.name, path)
                stack.callback(run, "umount", path)
        yield


def ping(host, port):
    with socket.create_connection((host, port), timeout=30) as connection:
        connection.sendall(b"PING\r\n")
        return connection.recv(100)


@in_namespaces
def test_a_name_is_listened_on_at_every_address():
    # The first address is not one of this machine's.
    with names("192.0.2.1 both\n::1 both\n127.0.0.1 both\n127.0.0.2 both\n"):
        for bind in "both", "both 127.0.0.1 127.0.0.2", "127.0.0.2 both":
            with Server(f"resp.bind={bind}", "cluster.replication=raft", "cluster.node=1",
                        "cluster.members=1=both:7401/6380") as server:
                for host in "::1", "127.0.0.1", "127.0.0.2":
                    check_equal(ping(host, server.port), b"+PONG\r\n", f"{bind}: {host}")
                    socket.create_connection((host, 7401)).close()


@contextlib.contextmanager
def name_server():
    """Knows no names. Gives the list of the queries for IPv4 addresses."""
    queries = []

    def serve():
        while (received := server.recvfrom(512))[0]:
            query, client = received
            if query.endswith(b"\0\0\1\0\1"):
                queries.append(query)
            server.sendto(query[:2] + b"\x85\x83" + query[4:], client)

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield queries
        finally:
            server.sendto(b"", server.getsockname())
            thread.join()


@in_namespaces
def test_a_start_waits_for_its_names():
    def wait_for_name(server, name):
        wait_for(name, lambda: f"name={name} " in server.log() or server.process.poll())
        check_equal(server.process.poll(), None, server.log())

    with names(""), Server("resp.bind=clients", "cluster.replication=raft", "cluster.node=1",
                           "cluster.members=1=peers:7401/6380", wait=False) as server:
        wait_for_name(server, "clients")
        with name_server(), Server("http.port=9000", "http.bind=typo", wait=False) as other:
            wait_for_name(other, "typo")
            other.stop()
        for name in "clients", "peers":
            wait_for_name(server, name)
            with open("/etc/hosts", "a", encoding="utf-8") as hosts:
                hosts.write(f"127.0.0.1 {name}\n")
        server.wait_ready()
        check_equal(ping("127.0.0.1", server.port), b"+PONG\r\n")


@in_namespaces
def test_a_member_that_has_not_joined_is_looked_up_seldom_and_quietly():
    def member(node):
        return Server("cluster.replication=raft", f"cluster.node={node}", "cluster.first_nodes=1",
                      "cluster.members=1=first:7401/6381 2=later:7402/6382",
                      f"resp.port={6380 + node}")

    with names("127.0.0.1 first\n"), name_server() as queries, member(1) as first:
        def stays_quiet():
            count = len(queries)
            time.sleep(3)  # An ordinary member is dialled at least once a second.
            return 0 < count == len(queries)

        wait_for("a pause between lookups", stays_quiet)
        check("later" not in first.log(), first.log())
        with open("/etc/hosts", "a", encoding="utf-8") as hosts:
            hosts.write("127.0.0.1 later\n")
        with member(2):
            wait_for("it joins", lambda: "a learner becomes a voter" in first.log(), 60)


if __name__ == "__main__":
    main(globals())
