"""With default settings, nodes whose disks are all missing do not begin anew."""
import contextlib
import shutil

from fixtures.harness import BINARY, ROOT, Server, check, check_equal, free_ports, main, run
from fixtures.slips import (KEYS, SMALL, WAIT_S, count, door, kill, mount, start, unmount,
                            wait_for_status, write_on)

WAITS = "all nodes that have started are empty"


class StockNode(Server):
    def founding(self):
        return {}


def test_members_without_a_copy_of_their_label_wait_for_an_order():
    ports = free_ports(9)
    members = " ".join(f"{n + 1}=127.0.0.1:{ports[n]}/{ports[n + 3]}" for n in range(3))
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(StockNode(
            SMALL, "cluster.replication=raft", f"cluster.members={members}",
            f"cluster.node={n + 1}", f"resp.port={ports[n + 3]}", f"gateway.port={ports[n + 6]}"))
            for n in range(3)]
        wait_for_status(servers[0], WAITS)
        run(BINARY, "found", "--port", servers[0].port, "--seconds", WAIT_S)
        write_on(servers, "key")
        kill(*servers)
        unmount(*servers)
        start(*servers)
        wait_for_status(servers[0], WAITS)
        kill(*servers)
        mount(*servers)
        start(*servers)
        check_equal(count(door(servers[0]), "key"), KEYS)


def test_the_server_of_the_package_refuses_to_start_without_its_disk(tmp_path):
    config = shutil.copy(ROOT / "packaging/holdfast.yaml", tmp_path)
    with Server(SMALL, "http.port=0", config=config) as server:
        with server.client() as c:
            c("SET", "k", "v")
        server.stop()
        unmount(server)
        server.start(wait=False)
        told = server.process.communicate(timeout=WAIT_S)[1]
        check(server.process.returncode == 78 and "Mount the right disk" in told, told)


if __name__ == "__main__":
    main(globals())
