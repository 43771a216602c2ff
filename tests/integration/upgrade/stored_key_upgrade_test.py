"""The key with which 0.3.0 logs in is on every disk, so it must end with the upgrade.

HOLDFAST_OLD: the program of a released version. `make upgrade` builds each of them.
"""
import hashlib
import re

import pytest

from fixtures.harness import BINARY, Client, check, check_equal, main
from fixtures.releases import Nodes
from fixtures.slips import for_reply
from upgrade_test import old_binary, old_has_labels

pytestmark = pytest.mark.upgrade


@pytest.mark.parametrize("end", ["finish", "revocation"])
def test_whoever_has_used_the_stored_key_is_disconnected(end):
    if not old_has_labels():
        return
    with Nodes("group") as nodes:
        nodes.start(old_binary())
        nodes.start(BINARY, 0)
        nodes.ask(("ACL", "SETUSER", "app", "on", ">old", "~*", "+@all"))
        with Client(nodes.gateway) as app:
            app("AUTH", "app", "old")
            nodes.ask(("ACL", "SETUSER", "app", "resetpass", ">new"))
            for node in 1, 2:
                check_equal(app("SET", "k", node), "OK")
                nodes.start(BINARY, node)
            state = (nodes.servers[0].directory / "data/shared.state").read_bytes()
            key = re.search(rb"[0-9a-f]{32,}", state)[0]
            with Client(nodes.ports[1]) as holder:
                holder("AUTH", "app", key)
                if end == "finish":
                    nodes.ask(("SET", "k", 3))
                    check_equal(nodes.finish().returncode, 0)
                else:
                    nodes.ask(("SHARE", "ACL", "REVOKE", "default", hashlib.sha256().hexdigest()))
                check(holder.at_end(), "the connection that has used the key")
            check("WRONGPASS" in str(for_reply(nodes.ports[1], "AUTH", "app", key)), "the key")
            check_equal(app("SET", "k", 4), "OK")


if __name__ == "__main__":
    main(globals())
