#!/usr/bin/env bash
# Checks the manual: the user pages do not send their readers into the contributors' pages,
# the charts show the figures of their tables, and the commands of README.md and docs/*.md work
# as written. The guides run on machines of their own: see tests/rehearsal/guide.sh.
# Usage: scripts/docs_check.sh [--long] [PAGE...]
#
# The ```sh blocks of a page run in order, in one shell, as an ordinary user who has Holdfast
# installed and may use sudo. Each page gets namespaces of its own, so its files, ports and processes
# are gone when it ends. A word after ```sh changes how the block runs:
#   long      only with --long
#   machines  three times, for me=1, 2 and 3; the addresses 10.0.0.1 to 10.0.0.4 are local
#   by-hand   never: it needs a real machine, an image or a cluster, or installs something
#   group     with the page's other such blocks, in a run of their own, on the group that
#             "Three machines" in GROUPS.md sets up; `machines` may follow
#   cluster   likewise, on the cluster of CLUSTER.md
# shellcheck disable=SC2317  # the pages call the stand-ins
set -euo pipefail

# --- the text ---

check_text() {
  if grep -n --exclude=README.md 'internals/' docs/*.md docs/guides/*.md; then
    echo "FAILED  these lines send users to a contributors' page; give the fact in place"
    return 1
  fi
}

blocks_of() {  # blocks_of SHAPE <TEXT: its blocks for a server, group or cluster, as a script
  awk -v long="$long" -v wanted="$1" '
    function run(text) { printf "block=%d\n%s", line, text }
    /^```sh/ {
      in_block = 1; line = NR; kind = $NF; text = ""
      shape = $2 == "group" || $2 == "cluster" ? $2 : "server"
      next
    }
    /^```/ && in_block {
      in_block = 0
      if (shape != wanted || kind == "by-hand" || (kind == "long" && !long)) next
      if (kind != "machines") { run(text); next }
      for (me = 1; me <= 3; ++me) { copy = text; sub(/me=1/, "me=" me, copy); run(copy) }
    }
    in_block { text = text $0 "\n" }'
}

commands_of() {  # commands_of PAGE SHAPE: those blocks after the ones that set the shape up
  local blocks
  local -A setup=([group]=docs/GROUPS.md [cluster]=docs/CLUSTER.md)
  blocks=$(blocks_of "$2" <"$1")
  [ -n "$blocks" ] || return 0
  if [ "$2" != server ]; then
    echo "page=${setup[$2]}"
    sed '/^## Three machines/,/^## /!s/.*//' "${setup[$2]}" | blocks_of server
  fi
  printf 'page=%s\n%s\n' "$1" "$blocks"
}

# --- the reader's shell ---

# A reader gives each server a terminal of its own. Here it runs in the background instead.
serve() {  # serve COMMAND...
  local log
  log=$(mktemp)
  ( exec "$@" ) >"$log" 2>&1 &
  until grep -q '^ready: ' "$log"; do
    kill -0 $! 2>/dev/null || { cat "$log" >&2; return 1; }
    sleep 0.05
  done
}

# Stand-ins for the commands that would block, race, or need a whole machine.
define_commands() {
  holdfast() {
    case ${1:-} in
      '' | --* | *.yaml | *.conf) serve holdfast "$@" ;;
      cli) command holdfast cli -e "${@:2}" ;;  # an error reply fails the page
      *) command holdfast "$@" ;;
    esac
  }
  ./holdfast() { holdfast "$@"; }
  build/holdfast() { holdfast "$@"; }
  make() {
    case $1 in
      run) serve make --old-file=build-all run ;;
      test) ;;  # this script is a part of it
      *) command make "$@" ;;
    esac
  }
  redis-cli() { command redis-cli -e "$@"; }  # an error reply fails the page
  redis-server() {
    command redis-server "$@"
    until redis-cli ping >/dev/null 2>&1; do sleep 0.05; done
  }
  # All machines are this one.
  scp() { cp -rp "$2" "$HOME/"; }
  ssh() { (cd && eval "$3"); }
  sudo() { $as_root env PATH="$PATH" bash -c "$(declare -f); set -eEuo pipefail; \"\$@\"" sudo "$@"; }
}

run_page() {  # run_page PAGE
  if [ "$(id -u)" -eq 0 ] || [ -r /etc/holdfast ]; then
    echo "the reader is not an ordinary user" >&2
    return 1
  fi
  define_commands
  page=$1 block=0
  set -E
  trap 'echo "FAILED  $page, block at line $block: $BASH_COMMAND" >&2' ERR
  # shellcheck disable=SC1091
  . ./commands
}

# --- the reader's machine ---

make_machine() {  # make_machine SCRATCH
  local me home=$1/tmp/reader
  ip link set lo up
  for me in 1 2 3 4; do ip address add "10.0.0.$me/32" dev lo; done
  # Everything is copied before /tmp is covered, because the checkout may be there.
  mkdir -p "$1"/{etc/holdfast,etc.work,run,lib/holdfast,doc/holdfast} "$home"/{bin,build}
  chmod 1777 "$1/tmp"
  cp packaging/holdfast.yaml "$1/etc/holdfast/"
  cp -r conf "$1/doc/holdfast/"
  cp -r "$0" Makefile make conf "$1/commands" "$home/"
  cp scripts/cluster.sh "$home/bin/holdfast-cluster"
  cp -L "${HOLDFAST:-build/holdfast}" "$home/bin/holdfast"
  cp tests/machines/systemctl "$home/bin/"
  ln -s ../bin/holdfast "$home/build/"
  mount -t overlay overlay -o "lowerdir=/etc,upperdir=$1/etc,workdir=$1/etc.work" /etc
  mount --bind "$1/run" /run
  mount --bind "$1/lib" /var/lib
  mount --bind "$1/doc" /usr/share/doc
  mount --rbind "$1/tmp" /tmp
  cd /tmp/reader
}

# Started by root, the reader is a real account with the real sudo. Anyone else has only one user ID
# to work with: the reader is that ID without capabilities, and sudo is a user namespace that has them.
become_reader() {  # become_reader STARTER-UID COMMAND...
  local reader=(unshare --map-user=1234 --map-group=1234) as_root='unshare --map-root-user'
  chmod 000 /etc/holdfast /var/lib/holdfast
  if [ "$1" -eq 0 ]; then
    sed -i '1i reader:x:1234:1234::/tmp/reader:/bin/bash' /etc/passwd
    echo 'reader:*:20000:0:99999:7:::' >>/etc/shadow
    printf '%s\n' 'Defaults !fqdn, !use_pty' 'reader ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers
    chown -R 1234:1234 .
    reader=(setpriv --reuid=1234 --regid=1234 --clear-groups) as_root='command sudo'
  fi
  exec "${reader[@]}" env -i HOME="$PWD" PATH="$PWD/bin:/usr/bin:/bin" as_root="$as_root" "${@:2}"
}

case ${1:-} in
  --inside) make_machine "$2"; become_reader "$3" ./docs_check.sh --reader "$4" ;;
  --reader) run_page "$2"; exit ;;
esac

cd "$(dirname "$0")/.."
umask 022
long=0
if [ "${1:-}" = --long ]; then long=1; shift; fi
[ $# -gt 0 ] || set -- README.md docs/*.md docs/{guides,internals}/*.md
passed=0 failed=0 skipped=0
if check_text && scripts/charts.py --check; then passed=1; else failed=1; fi

machine=(unshare --mount --net --pid --fork --kill-child --mount-proc)
[ "$(id -u)" -eq 0 ] || machine+=(--map-root-user)
scratch=$(mktemp -d /var/tmp/docs-check.XXXXXX)
empty_scratch() { chmod -R u+rwX "$scratch"; rm -rf "${scratch:?}"/*; }
trap 'empty_scratch; rmdir "$scratch"' EXIT
mkdir "$scratch"/{etc,etc.work}
if ! why=$("${machine[@]}" mount -t overlay overlay \
  -o "lowerdir=/etc,upperdir=$scratch/etc,workdir=$scratch/etc.work" /etc 2>&1); then
  echo "docs-check: the commands cannot run without namespaces and overlays: $why" >&2
  exit $((failed > 0 ? 1 : 77))  # With 77, a test says that it was skipped.
fi
check() {  # check NAME COMMAND...
  local status=0
  timeout $((long ? 3600 : 300)) "${@:2}" </dev/null >"$scratch/out" 2>&1 || status=$?
  if [ $status -eq 0 ]; then
    echo "ok      $1"
    passed=$((passed + 1))
  elif [[ $status = 77 && $1 = docs/guides/* && -z ${HOLDFAST_STRICT_SKIPS:-} ]]; then
    echo "skipped $1: $(tail -n 1 "$scratch/out")"
    skipped=$((skipped + 1))
  else
    failed=$((failed + 1))
    tail -n 30 "$scratch/out"
    echo "FAILED  $1"
  fi
}
check_page() {  # check_page PAGE SHAPE
  local name=$1
  [ "$2" = server ] || name+=" ($2)"
  empty_scratch
  commands_of "$1" "$2" >"$scratch/commands"
  [ -s "$scratch/commands" ] || return 0
  check "$name" "${machine[@]}" scripts/docs_check.sh --inside "$scratch" "$(id -u)" "$1"
}
for page in "$@"; do
  if [[ $page = docs/guides/* ]]; then
    check "$page" tests/rehearsal/run.sh "$page"
  else
    for shape in server group cluster; do check_page "$page" "$shape"; done
  fi
done
echo "$passed passed, $failed failed, $skipped skipped"
exit $((failed > 0))
