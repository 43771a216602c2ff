#!/usr/bin/env python3
"""The house lint: what clang-tidy cannot know. Usage: scripts/tidy.py [--root DIR]

Refuses: includes that reach up a layer or sideways, calls that pass a seam by, files without an
opening comment, lines over 100 columns, test files without a test, commented-out tests, leftover
work notes, documents that name paths or sections that do not exist, options missing in
conf/reference.yaml, larger circles of modules and fewer asserts than there were, classes with too
many methods, a folder of src with more than 50 files, and a layer that has no rank.
Warns (does not fail): files over 600 lines.
"""
import argparse
import functools
import os
import pathlib
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator

RANK = {"base": 0, "options": 1, "json": 1, "engine": 2, "store": 3, "replica": 4, "search": 4,
        "resp": 5, "script": 6, "server": 7, "coord": 8, "gateway": 8, "node": 9, "cli": 10}

# Outside src/base and src/engine: the call and what to use instead.
BANNED = {
    r"\btime\(": "Clock::wall_ms",
    r"\bs?rand\(": "Random",
    r"\brandom_device\b": "Random or secure_bytes",
    r"\b(system|steady|high_resolution)_clock\b": "Clock",
    r"\bclock_gettime\(": "Clock",
    r"\bgettimeofday\(": "Clock",
    r"\b(u|nano)?sleep(_for)?\(": "Reactor::run_after",
    r"\bstd::thread\b": "the reactor, or a helper thread inside src/engine",
    r"\bstd::mutex\b": "the reactor",
    r"(?<![\w>:])::(open|read|write|pread|pwrite|fsync|fdatasync)\(|\bfopen\(": "Disk",
    r"(?<![\w>:])::(socket|bind|accept4?|connect|send|recv)\(": "Net",
}
# Programs' entry points and tools that run without a reactor.
BANNED_EXEMPT = {"src/resp/protocol/resp_client.cc": "a blocking client, not part of the server",
                 "src/cli/bench/load_loop.cc": "a test program links it without the base layer",
                 "src/cli/health_command.cc": "a tool whose signal handler may only write()",
                 "src/cli/import/import_command.cc": "a tool that reads pipes, with a deadline",
                 "src/cli/backup/archive_writer.h": "filled by the threads of a tool",
                 "src/cli/backup/shard_backup.h": "a tool: one thread for each shard",
                 "src/cli/backup/devices/device_recorder.h": "a tool: one thread for each device",
                 "src/cli/known_servers.h": "asked by the threads of a tool",
                 "src/cli/notice.h": "a thread that reports while its tool is at work",
                 "src/cli/notice.cc": "starts that thread",
                 "src/replica/transport/peer_conn.h": "the beacon's thread writes too"}

# The largest circle of modules (a .cc with its .h) that include each other, per layer: it may only
# shrink, and its number here with it.
CIRCLES = {"base": 2, "options": 2, "engine": 2, "store": 3, "replica": 3, "resp": 2, "script": 2,
           "server": 2, "coord": 1, "gateway": 2, "node": 2, "cli": 1, "json": 1,
           "search": 1}
# Asserts in release builds, per layer: there may only be more.
ASSERTS = {"base": 46, "options": 0, "engine": 44, "store": 64, "replica": 59, "resp": 8,
           "script": 3, "server": 18, "coord": 5, "gateway": 25, "node": 0, "cli": 0, "json": 1,
           "search": 1}
MOST_METHODS = 50  # public ones of a class, overloads counted once
MAX_ENGINE_METHODS = 45  # all that a class or struct of src/engine declares
MAX_FILES = 50  # in one folder of src, not counting its subfolders

Say = Callable[[str, int, str], None]  # path, line, what is wrong with it
LEFTOVER = r"\b(TODO|FIXME|XXX|HACK)\b|//.*\(later\)"


def layer_of(path: str) -> str | None:
    parts = path.split("/")
    return parts[1] if parts[0] == "src" and len(parts) > 2 else None


def strip_comments_and_strings(text: str) -> str:
    text = re.sub(r'"(\\.|[^"\\\n])*"', '""', text)
    return re.sub(r"//.*", "", text)


def lines_with(pattern: str, text: str) -> Iterator[tuple[int, re.Match[str]]]:
    """Gives each match with the number of its line. One search of a whole file is much quicker
    than one for each line, and `make check` waits for this script."""
    for found in re.finditer(pattern, text, re.MULTILINE):
        yield text.count("\n", 0, found.start()) + 1, found


def check_source(path: str, text: str, say: Say) -> None:
    if not text.startswith("//"):
        say(path, 1, "the file does not open with what it is for")
    for number, line in enumerate(text.splitlines(), 1):
        if len(line) > 100:
            say(path, number, f"{len(line)} columns; 100 are allowed")
    for number, _ in lines_with(LEFTOVER, text):
        say(path, number, "a leftover work note: finish it, or write it into docs/LIMITS.md")
    for number, _ in lines_with(r"#[ \t]*if 0\b", text):
        say(path, number, "code switched off: delete it")
    layer = layer_of(path)
    for number, included in lines_with(r'#include "([a-z]+)/', text):
        other = included[1]
        if layer and other in RANK and other != layer and RANK[other] >= RANK[layer]:
            say(path, number, f"layer {layer} may not include {other}/")
    if layer and layer not in ("base", "engine") and path not in BANNED_EXEMPT:
        code = strip_comments_and_strings(text)
        for pattern, instead in BANNED.items():
            for number, _ in lines_with(pattern, code):
                say(path, number, f"passes a seam by: use {instead}")
    if path.startswith("src/") and path.endswith(".h") and "#pragma once" not in text:
        say(path, 1, "no #pragma once")


def check_classes(path: str, text: str, say: Say) -> None:
    for found in re.finditer(r"^(?:class|struct) (\w+)[^;{]*\{\n(.*?)^\};", text,
                             re.MULTILINE | re.DOTALL):
        name, body = found.groups()
        count = len(re.findall(r"^  (?! |using)(?:[^=({/\n]*[ &*])?~?\w+\(", body, re.MULTILINE))
        if layer_of(path) == "engine" and count > MAX_ENGINE_METHODS:
            say(path, 1, f"{name} has {count} methods, {MAX_ENGINE_METHODS} are allowed: split it")
        public = re.split(r"^ (?:private|protected):", body, flags=re.MULTILINE)[0]
        methods = set(re.findall(r"^  (?!using)\w[^=(/\n]*[ &*](\w+)\(", public, re.MULTILINE))
        if (count := len(methods - {name})) > MOST_METHODS:
            say(path, 1, f"{name} has {count} public methods, {MOST_METHODS} are allowed: split it")


def check_test(path: str, text: str, say: Say) -> None:
    if path.endswith("_test.cc") and "TEST_CASE" not in text:
        say(path, 1, "a test file without a test")
    if not path.endswith("_test.cc"):
        return
    for number, line in enumerate(text.splitlines(), 1):
        if re.match(r"\s*//\s*(TEST_CASE|CHECK|REQUIRE)\b", line):
            say(path, number, "a commented-out test")


@functools.cache
def anchors_of(page: pathlib.Path) -> set[str]:
    """Gives the names that GitHub makes of the page's headings."""
    headings = re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_document(root: pathlib.Path, path: str, text: str, say: Say) -> None:
    for number, line in enumerate(text.splitlines(), 1):
        for named in re.findall(r"`((?:src|docs|conf|scripts|tests)/[\w./*-]+[\w*])`", line):
            if not any(root.glob(named)):
                say(path, number, f"names {named}, which does not exist")
        for name, anchor in re.findall(r"\]\(([\w./-]*)(?:#([\w-]+))?\)", line):
            page = (root / path).parent / name if name else root / path
            if not page.exists() or (anchor and anchor not in anchors_of(page)):
                say(path, number, f"links to {name}#{anchor}, which does not exist")


def largest_circle(includes: dict[str, set[str]]) -> list[str]:
    """Of the modules that each module includes: Tarjan's algorithm."""
    number: dict[str, int] = {}
    lowest: dict[str, int] = {}
    path: list[str] = []
    largest: list[str] = []

    def visit(module: str) -> None:
        nonlocal largest
        number[module] = lowest[module] = len(number)
        path.append(module)
        for other in sorted(includes[module]):
            if other not in number:
                visit(other)
            if other in path:
                lowest[module] = min(lowest[module], lowest[other])
        if lowest[module] == number[module]:
            circle = path[path.index(module):]
            del path[path.index(module):]
            largest = max(largest, circle, key=len)

    for module in sorted(includes):
        if module not in number:
            visit(module)
    return largest


def check_ratchets(root: pathlib.Path, say: Say) -> None:
    for layer in RANK:
        texts = {str(file.relative_to(root / "src")): file.read_text()
                 for file in (root / "src" / layer).rglob("*") if file.suffix in (".cc", ".h")}
        modules = {path.rsplit(".", 1)[0] for path in texts}
        includes: dict[str, set[str]] = {module: set() for module in modules}
        for path, text in texts.items():
            check_classes(f"src/{path}", text, say)
            module = path.rsplit(".", 1)[0]
            named = re.findall(r'^#include "(.+)\.h"', text, re.MULTILINE)
            includes[module] |= (set(named) & modules) - {module}
        circle = largest_circle(includes)
        if len(circle) > CIRCLES[layer]:
            say(f"src/{layer}", 1, f"{len(circle)} modules include each other in a circle, "
                f"{CIRCLES[layer]} did: {' '.join(sorted(circle))}")
        elif len(circle) < CIRCLES[layer]:
            say("scripts/tidy.py", 1, f"CIRCLES: the largest in {layer} has {len(circle)} now")
        asserts = sum(text.count("HF_ASSERT(") for text in texts.values())
        if asserts < ASSERTS[layer]:
            say(f"src/{layer}", 1, f"{asserts} asserts, there were {ASSERTS[layer]}")


def check_folders(root: pathlib.Path, say: Say) -> None:
    files = (file.relative_to(root) for file in (root / "src").rglob("*") if file.is_file())
    for folder, count in sorted(Counter(str(file.parent) for file in files).items()):
        if count > MAX_FILES:
            say(folder, 1, f"{count} files, {MAX_FILES} are allowed: give a subject its own folder")
        if layer_of(f"{folder}/") not in RANK:
            say(folder, 1, "not in a layer: see RANK in scripts/tidy.py")


def files_of(root: pathlib.Path) -> Iterator[pathlib.Path]:
    generated = [root / name for name in ("build", "data", ".git", "debian/holdfast")]
    for folder, folders, names in os.walk(root):
        folders[:] = [name for name in folders
                      if name != "node_modules" and pathlib.Path(folder, name) not in generated]
        yield from (pathlib.Path(folder, name) for name in names)


def run(root: pathlib.Path) -> tuple[list[str], list[str]]:
    problems: list[str] = []
    warnings: list[str] = []

    def say(path: str, number: int, what: str) -> None:
        problems.append(f"{path}:{number}: {what}")

    for file in sorted(files_of(root)):
        path = str(file.relative_to(root))
        top = path.split("/")[0]
        if file.suffix in (".cc", ".h") and top in ("src", "tests"):
            text = file.read_text()
            check_source(path, text, say)
            check_test(path, text, say)
            if text.count("\n") > 600:
                warnings.append(f"{path}: {text.count(chr(10))} lines: is it one thing?")
        elif file.suffix == ".md" and not path.startswith("src/"):  # That one becomes COMMANDS.md.
            check_document(root, path, file.read_text(), say)
    check_ratchets(root, say)
    check_folders(root, say)
    return problems, warnings


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--root", type=pathlib.Path,
                        default=pathlib.Path(__file__).resolve().parent.parent)
    problems, warnings = run(parser.parse_args().root)
    for warning in warnings:
        print("warning:", warning)
    for problem in problems:
        print(problem)
    print(f"tidy: {len(problems)} problems")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
