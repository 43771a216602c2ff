"""Random commands, one module for each family (see differential_types_test.py)."""
import importlib

from fixtures.reference import redis_since


def like_redis(family, since=redis_since):
    """The family's `commands(rng)` without what a Redis no longer runs as 7.2 does.
    `since(major, minor)` tells whether that Redis has at least this version."""
    module = importlib.import_module(f"generators.{family}")
    changed = getattr(module, "CHANGED", lambda *_: False)

    def commands(rng):
        while changed(command := module.commands(rng), since):
            pass
        return command
    return commands
