"""Random commands, one module for each family (see differential_types_test.py)."""
import importlib


def like_redis(family):
    """The family's `commands(rng)` without what the installed Redis no longer runs as 7.2 does."""
    module = importlib.import_module(f"generators.{family}")
    changed = getattr(module, "CHANGED", lambda command: False)

    def commands(rng):
        while changed(command := module.commands(rng)):
            pass
        return command
    return commands
