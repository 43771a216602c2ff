#!/usr/bin/env python3
"""Checks docs/ERRORS.md against the sources. Usage: scripts/error_pages.py

Every text of two or more words in src counts as a message, unless NOT_MESSAGES says otherwise.
Each message must be in a line of one of the page's boxes, and each line must consist of messages
and <placeholders>. A problem of `status` must have the advice of remedy_for() below its box.
"""
import pathlib
import re
import sys
from collections.abc import Iterator
from typing import NamedTuple

from source_texts import HOLE, texts_of

ROOT = pathlib.Path(__file__).resolve().parent.parent
PAGE = "docs/ERRORS.md"
AFTER_PROBLEMS = "\n## Reasons that come with a problem\n"
REMEDIES = "src/server/metrics/remedies.cc"

# These patterns match "FILE NAME NAME...": a text's file, and the functions, variables and calls
# around it. A text that begins with "ERR " is a message wherever it is, except in the tools.
TOOLS = r"src/cli/(?!machine_data\.cc|main\.cc allow_files|status_command\.cc.* problems )"
NOT_MESSAGES = re.compile("|".join([
    # What goes only to the log, or to VIEW HISTORY.
    r" (log_(debug|info|warning|error|line)|warn\w*|note|advice_on_variables|assert_failed)\b",
    r" (close(_now|_unknown|_waiting_for)?|evict|kClosedByClient|kLostChannels|kUnknown)\b",
    r" (start_anew_?|on_outdated|abort)\b",
    r"^src/coord/.* (say|wish|begin|change_view|record_text)\b",
    r"^src/replica/(repairs|shard_copy|snapshots/snapshot_(receiver|rows))\.",
    r"^src/replica/transport/(frame|wire|peer_conn|peer_link)\.",
    r"^src/server/sync/(committed_commands|effect_commands|follower)\.",
    # Replies that are not errors, help, and the descriptions of commands, options and metrics.
    r" (simple|bulk|verbatim|reply_help\w*|\w*row|\w*container|gauge|counter|greeting)\b",
    r" (lolwut_command|latency_\w+_command|kDeprecated|subcommand_help|describe|kEpoch)\b",
    r"^src/server/commands/documents/.* (bf_info|kCreateSyntax)\b",
    r"/(reference|config_reference|command_log|inspect|entry_text)\.cc|^src/node/memory\.",
    r"^src/server/metrics/(?!health\.cc)",
    r"^src/options/option_(table\.cc k[A-Z]|forms\.h (?!.* refused\b))",
    r"^src/options/redis_settings\.cc (?!kNot)k[A-Z]",
    # HTTP and NBD have status codes of their own.
    r"^src/base/net/http|^src/node/nbd/(?!nbd_server)",
    r"^src/node/dashboard/(?!console)"
    r"(?!.* (problems emplace_back|add_problem|ask_health|unavailable)\b)",
    # Texts that nobody reads, and results that the caller handles.
    r" (starts_with|find|fscanf|set_text|set|places|k\w+Label|kAbsent|about)$",
    r"^src/store/parts/parts\.cc store_with\b",
    r" (guard_stores kText|tell_invalid|static_assert|socket_method|ports_of)\b",
    r" is_refusal_of_redis\b",
    r"^src/engine/.* fetch_(records|segment)\b",
    r"^src/(engine|replica)/.* (clean|start_scrub|check_anchors|fetch|position) .*(not_found|done)",
]))
# Complexities, syntax and values.
NOT_PROSE = re.compile(r"O\(|Depends on |<\w|(no one|yes, no|logged out)\s*$")


class Message(NamedTuple):
    pieces: list[str]  # the parts between those that are computed
    place: str


class Line(NamedTuple):
    text: str
    place: str
    explanation: str


def count_words(text: str) -> int:
    return sum(bool(re.search(r"[A-Za-z]{2}", word)) for word in text.split())


def messages() -> Iterator[Message]:
    for file in sorted((ROOT / "src").rglob("*")):
        if file.suffix not in (".cc", ".h"):
            continue
        path, source = str(file.relative_to(ROOT)), file.read_text()
        for found in texts_of(source):
            where = " ".join((path, *filter(None, found.within)))
            text = re.sub(r"^-(?=[A-Z])", "", found.text.strip(HOLE + " "))
            if count_words(text) < 2 or re.match(TOOLS, where) or NOT_PROSE.match(text):
                continue
            if text.startswith("ERR ") or not NOT_MESSAGES.search(where):
                line = source.count("\n", 0, found.offset) + 1
                yield Message(text.split(HOLE), f"{path}:{line}")


def lines_of(page: str) -> Iterator[Line]:
    for entry in re.finditer(r"^```text\n(.*?)\n```\n(.*?)(?=^```text|^#|\Z)", page, re.M | re.S):
        first = page.count("\n", 0, entry.start(1)) + 1
        explanation = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", " ".join(entry[2].split()))
        for number, text in enumerate(entry[1].splitlines(), first):
            yield Line(text, f"{PAGE}:{number}", explanation.replace("`", ""))


def positions(pieces: list[str], text: str) -> list[int]:
    """Where `text` has the characters of the pieces; nothing unless it has them all, in order."""
    found: list[int] = []
    for piece in pieces:
        start = text.find(piece, found[-1] + 1 if found else 0)
        if start < 0:
            return []
        found += range(start, start + len(piece))
    return found


def check_messages(lines: list[Line]) -> Iterator[str]:
    known: dict[Line, set[int]] = {line: set() for line in lines}
    for pieces, place in messages():
        found = {line: positions(pieces, line.text) for line in lines if pieces[0] in line.text}
        if not any(found.values()):
            yield f"{place}: this message has no entry in {PAGE}:\n{'<value>'.join(pieces)}"
        for line, characters in found.items():
            known[line].update(characters)
    for line in lines:
        # A word or two, such as "ERR shard", may come from texts that are too short to count.
        rest = "".join(HOLE if i in known[line] else c for i, c in enumerate(line.text))
        unknown = max(re.split(rf"{HOLE}+|<[a-z ]+>", rest), key=count_words)
        if count_words(unknown) > (2 if known[line] else 1):
            yield f'{line.place}: no message in src says "{unknown.strip()}"'
        if not line.explanation:
            yield f"{line.place}: no explanation follows this box"


def check_remedies(problems: list[Line]) -> Iterator[str]:
    table = [text for text, _, within in texts_of((ROOT / REMEDIES).read_text())
             if "kRemedies" in within]
    for words, advice in zip(table[1::3], table[2::3]):
        fitting = [line for line in problems if words in line.text]
        if not fitting:
            yield f'{REMEDIES}: no problem in {PAGE} has the words "{words}"'
        for line in fitting:
            problems.remove(line)  # The first row that fits counts.
            if advice not in line.explanation:
                yield f"{line.place}: the advice of remedy_for() is missing below:\n{advice}"
    for line in problems:
        yield f"{line.place}: this problem has no row in {REMEDIES}"


def main() -> int:
    page = (ROOT / PAGE).read_text()
    problems = list(lines_of(page[:page.index(AFTER_PROBLEMS)]))
    findings = [*check_messages(list(lines_of(page))), *check_remedies(problems)]
    if findings:
        findings.append("A text that users never get as an error belongs in NOT_MESSAGES, in "
                        "scripts/error_pages.py.")
    print(*findings, f"error pages: {'FAILED' if findings else 'ok'}", sep="\n")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
