#!/usr/bin/env bash
# Runs the integration tests with Debian's Python, which has Debian's pytest and client libraries.
# Usage: tests/integration/run.sh [--tier promise|rest] [PART OF A FILE'S NAME]
exec /usr/bin/python3 "$(dirname "$0")/lanes.py" "$@"
