"""Finds the texts that C++ code puts together, for scripts/error_pages.py."""
import re
from collections.abc import Iterator
from typing import NamedTuple

HOLE = "\0"  # stands for a part that is computed

TOKEN = re.compile(r"""(?P<ignored>//[^\n]*|/\*.*?\*/|^\#[^\n]*|R"(\w*)\(.*?\)\2"|'(?:\\.|[^'])')
    |"(?:\\.|[^"\\])*"|\w+(?:(?:::|\.|->|'(?=\d))\w+)*|[=!+]=|\S""", re.X | re.S | re.M)
SEPARATORS = {",", ";", "?", ":", "=", "+=", "==", "!=", "&", "|"}
FORMATTERS = {"format", "snprintf", "fprintf", "luaL_error", "lua_pushfstring"}
FORMAT_FIELD = re.compile(r"\{[^{}]*\}|%[cdfs]")
ESCAPES = {"n": " ", "r": "", "t": " "}


class Text(NamedTuple):
    text: str
    offset: int  # in the file
    within: tuple[str, ...]  # the functions, variables and calls around it, outermost first


def unquoted(literal: str) -> str:
    return re.sub(r"\\(.)", lambda escape: ESCAPES.get(escape[1], escape[1]), literal[1:-1])


def bracket(tokens: Iterator[re.Match[str]], within: tuple[str, ...]) -> list[Text]:
    """Reads up to the closing bracket. Literals that are adjacent or added up make one text."""
    found: list[Text] = []
    text, offset, compared = "", 0, False
    name = ""  # the token before this one, if it is a name
    owner = ""  # the variable that the statement assigns to, or the function that it defines
    for match in tokens:
        token = match[0]
        if match["ignored"]:
            continue
        if token in SEPARATORS or token in "{)]}":
            if offset and not compared:
                found.append(Text(re.sub(HOLE + "+", HOLE, text), offset, within + (owner,)))
            text, offset, compared = "", 0, token in ("==", "!=")
            if token in ")]}":
                break
            if token == "{":
                found += bracket(tokens, within + (owner or name,))
            owner = "" if token in ";{" else owner or name if token in "+=" else owner
        elif token in "([":
            inner = bracket(tokens, within + (owner, name))
            if inner and name in FORMATTERS:
                inner[0] = inner[0]._replace(text=FORMAT_FIELD.sub(HOLE, inner[0].text))
            if inner and name == "format" or len(inner) == 1 and name == "string":
                part = inner.pop(0)
                text, offset = text.removesuffix(HOLE) + part.text, offset or part.offset
            else:
                text += HOLE
            found += inner
            owner = owner or name
        elif token[0] == '"':
            text, offset = text + unquoted(token), offset or match.start()
        elif token != "+":
            text += HOLE
        name = re.sub(r"\.|->", " ", token.rpartition("::")[2]) if token[0].isalpha() else ""
    return found


def texts_of(source: str) -> Iterator[Text]:
    # Reading only the definitions that have a literal with a space in it saves most of the time.
    start = 0
    for definition in re.split(r"(?<=\n\n)(?=\S)", source):
        if re.search(r'"[^"\n]* [^"\n]*"', definition):
            yield from bracket(TOKEN.finditer(source, start, start + len(definition)), ())
        start += len(definition)
