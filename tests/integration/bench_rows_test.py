"""Section commands of the benchmark has a row for every command on data."""
import sys

from fixtures.harness import ROOT, Server, check_equal, main

sys.path.append(str(ROOT / "scripts"))
from benchmark import command_rows  # noqa: E402

# The rivals have these only with modules, and section documents measures them.
OTHER_CATEGORIES = {b"@json", b"@search", b"@bloom"}
WITHOUT_ROW = {
    "flushall", "flushdb", "swapdb",  # They would take the data of the other rows away.
    "migrate",  # It needs a second server.
    "object|freq",  # It needs another policy of eviction.
    "pfdebug", "restore-asking", "xidmprecord",  # Applications do not send these.
}


def commands_on_data(client):
    """The names of those that Redis or Valkey has too."""
    docs = client("COMMAND", "DOCS")
    since = {name: dict(zip(fields[::2], fields[1::2]))[b"since"]
             for name, fields in zip(docs[::2], docs[1::2])}
    for command in client("COMMAND"):
        if since[command[0]].startswith(b"0."):  # a version of Holdfast
            continue
        for name, *_, categories, _, keys, _ in [command, *command[9]]:
            categories = {c if isinstance(c, bytes) else c.encode() for c in categories}
            on_data = keys or b"@keyspace" in categories and categories & {b"@read", b"@write"}
            if on_data and not categories & {b"@pubsub", *OTHER_CATEGORIES}:
                yield name.decode()


def test_every_command_on_data_has_a_row():
    measured = {"|".join(words[:length]).lower() for row in command_rows.all_rows()
                for words in command_rows.commands_of(row) for length in (1, 2)}
    with Server(config="conf/memory.yaml") as server, server.client() as client:
        missing = set(commands_on_data(client)) - measured - {"object|help"}
    check_equal(sorted(missing), sorted(WITHOUT_ROW), "commands without a row")


if __name__ == "__main__":
    main(globals())
