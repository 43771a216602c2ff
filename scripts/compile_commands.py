#!/usr/bin/env python3
"""Writes compile_commands.json for editors, with an entry for each source file.

Usage: scripts/compile_commands.py COMPILER OPTION...
"""
import json
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent


def main() -> None:
    files = sorted(file for top in ("src", "tests", "packaging")
                   for file in (ROOT / top).rglob("*.cc") if "node_modules" not in file.parts)
    entries = [{"directory": str(ROOT), "file": str(file),
                "arguments": [*sys.argv[1:], "-c", str(file)]} for file in files]
    (ROOT / "compile_commands.json").write_text(json.dumps(entries, indent=1) + "\n")
    print(f"compile_commands.json: {len(entries)} files")


if __name__ == "__main__":
    main()
