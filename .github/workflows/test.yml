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
          - {debian: 13, verb: test}
          - {debian: 12, verb: test-all}
    name: make ${{ matrix.verb }} on Debian ${{ matrix.debian }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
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
      # With micromamba, the tests install Redis 8.8 and Valkey 9.1.
      - if: matrix.verb == 'test-all'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: make ${{ matrix.verb }}
