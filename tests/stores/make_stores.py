#!/usr/bin/python3
"""Has a release fill the deployments of one folder, kills it, and packs what it has left.

Usage: PYTHONPATH=tests/integration tests/stores/make_stores.py FOLDER [OLDER,]PROGRAM [KIND...]

With OLDER, that program begins, and PROGRAM takes over without finishing the upgrade.
"""
import contextlib
import subprocess
import sys
import time

from fixtures import filler
from fixtures.harness import ReplyError, check, run
from fixtures.stores import Deployment, Stored

DEPLOYMENTS = ["disk", "rocks", "processes", "group", "rocks-group", "cluster"]
BACKUPS = {"disk": ["backup", "archive"], "cluster": ["cluster-backup"]}
SETTLE_SECONDS = 5  # Old releases have no common way to ask whether copies have caught up.


def pack(target, directory, *paths):
    target.file.parent.mkdir(exist_ok=True)
    for path in paths:  # Most of a log is zeros, which need not be packed or unpacked.
        for file in filter(lambda each: each.is_file() and each.stat().st_size,
                           (directory / path).rglob("*")):
            subprocess.run(["fallocate", "--dig-holes", file], check=True)
    subprocess.run(["tar", "--create", "--sparse", "--sort=name", "--owner=0", "--group=0",
                    "--use-compress-program=xz --lzma2=preset=6,dict=32MiB", "--file", target.file,
                    "--directory", directory, *paths], check=True)
    print(f"{target}: {target.file.stat().st_size} bytes", flush=True)


def write(deployment, stage):
    """Old gateways leave some commands to the coordinators, of which only the leader obeys."""
    def send(*command):
        try:
            return c(*command)
        except ReplyError as error:
            check("the coordinators do this" in str(error), error)
        return run("redis-cli", "-c", "-h", deployment.host, "-p", deployment.ports["c1"], *command)

    with deployment.client() as c:
        filler.write(send, deployment.source.facts(), stage)


def cut_into_pages(deployment):
    """A hash or set gets pages only when memory is short."""
    deployment.ask("CONFIG", "SET", "maxmemory", "1mb")
    for _ in range(5):
        time.sleep(1)
        deployment.save()
    deployment.ask("CONFIG", "SET", "maxmemory", "1gb")


@contextlib.contextmanager
def backed_up(deployment, program, target):
    """The backup has a copy of what was written before, and a log of what is written meanwhile."""
    directory = deployment.directory / target.kind
    place = f"file://{directory}" if target.kind == "archive" else directory
    with subprocess.Popen([program, "backup", place, "--follow", "--host", deployment.host,
                           "--port", str(deployment.door())]) as backup:
        try:
            time.sleep(3 * SETTLE_SECONDS)
            yield
            check(backup.poll() is None, "the backup has ended")
        finally:
            backup.kill()
    pack(target, deployment.directory, target.kind)


def make(target, program, origin=None):
    with Deployment(target, empty=True) as deployment, contextlib.ExitStack() as backups:
        deployment.start(binary=origin or program)
        deployment.ask("MGET", "key0")
        time.sleep(SETTLE_SECONDS)
        write(deployment, "saved")
        if origin or target.kind == "rocks":  # RocksDB turns its log into a table when it starts.
            deployment.start(binary=program)
            deployment.ask("DBSIZE")
        if target.kind == "disk" and target.format >= 5:
            cut_into_pages(deployment)
        time.sleep(SETTLE_SECONDS)
        deployment.save()
        for kind in () if origin else BACKUPS.get(target.kind, ()):
            if kind != "archive" or target.format >= 4:
                backups.enter_context(backed_up(deployment, program, Stored(target.folder, kind)))
        if "m3" in deployment.nodes:
            deployment.kill("m3")
            deployment.ask("DEL", "absent")
        write(deployment, "logged")
        deployment.check_contents()
        time.sleep(3 * SETTLE_SECONDS if target.kind in BACKUPS else 1)
        backups.close()
        deployment.kill()
        time.sleep(1)  # The processes of a server end after their parent.
        pack(target, deployment.directory, *(f"{name}/data" for name in deployment.nodes))


def main():
    folder, programs, *kinds = sys.argv[1:]
    program, *origin = reversed(programs.split(","))
    for kind in kinds or DEPLOYMENTS:
        make(Stored(folder, kind), program, *origin)


if __name__ == "__main__":
    main()
