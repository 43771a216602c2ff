# The same verbs that a contributor runs: see docs/internals/TESTING.md.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {debian: 13, verb: test, minutes: 60}
          - {debian: 12, verb: test-all, minutes: 300}
    name: make ${{ matrix.verb }} on Debian ${{ matrix.debian }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ matrix.minutes }}
    container:
      image: debian:${{ matrix.debian }}
      # Some tests mount file systems and make namespaces.
      options: --privileged --init --volume /dev:/dev --volume /var/tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # The rolling upgrade builds a release from history.
      - run: git config --global --add safe.directory "$PWD"
      # With micromamba, the build installs GCC 16, and the tests Redis 8.8, Valkey 9.1, Node.js 26 and Helm.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - if: matrix.verb == 'test-all'
        name: Fetch the JSONPath Compliance Test Suite
        run: |
          git clone https://github.com/jsonpath-standard/jsonpath-compliance-test-suite /opt/jsonpath
          git -C /opt/jsonpath checkout 7be7c1f
          echo JSONPATH_CTS=/opt/jsonpath/cts.json >>"$GITHUB_ENV"
      - run: make ${{ matrix.verb }}
