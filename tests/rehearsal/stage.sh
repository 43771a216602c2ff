# shellcheck shell=bash
# What story.sh and guide.sh need besides the manual's commands: chapters, waits, the applications,
# and the other programs. Those get only addresses, directories, passwords and their mode.
set -eETuo pipefail
[ "${SITE:-}" -ef . ] || { echo "start the story with tests/rehearsal/run.sh" >&2; exit 2; }
shape=$1
applications=$(dirname "$0")/applications.cjs

# --- chapters and waits ---

readonly wait_limit_s=150  # Only a failure reaches it.
title=''

fail() {
  echo "FAILED  $title: $*" >&2
  exit 1
}

chapter() {  # chapter TITLE
  title=$1
  printf '\n== %s\n' "$title"
}

# Repeats a command until it succeeds, as the manual's `until` loops do, and shows its last output.
eventually() {  # eventually COMMAND...
  local deadline=$((SECONDS + wait_limit_s))
  until "$@" >attempt.log 2>&1; do
    [ $SECONDS -lt $deadline ] || { cat attempt.log >&2; fail "after $wait_limit_s s: $*"; }
    sleep 0.5
  done
  cat attempt.log
}

says() {  # says PATTERN COMMAND...: succeeds if the output has the pattern
  local output
  output=$("${@:2}" 2>&1) || true
  grep -E -- "$1" <<<"$output" || { echo "$output"; return 1; }
}

# Starts a tool, and kills it as soon as the condition holds. It must not have ended by then, so it
# stands still while the condition is tried.
kill_when() {  # kill_when CONDITION TOOL [ARGUMENT...]
  "$SITE/bin/holdfast" "${@:2}" >killed.log 2>&1 &
  local tool=$! deadline=$((SECONDS + wait_limit_s))
  until kill -STOP $tool && eval "$1" >attempt.log 2>&1; do
    kill -CONT $tool && [ $SECONDS -lt $deadline ] || { cat killed.log >&2; fail "not half way: $*"; }
    sleep 0.05
  done
  kill -KILL $tool
  wait $tool 2>/dev/null || [ $? -eq 137 ]
}

# --- the operator's tools: an error reply is a failure ---

redis-cli() { command redis-cli -e "$@"; }
holdfast() {
  if [ "$1" = cli ]; then command holdfast cli -e "${@:2}"; else command holdfast "$@"; fi
}

hand_over_to() {  # hand_over_to MEMBER
  eventually says 'is the primary already' holdfast cli -h "10.0.0.$1" -p 6379 shard handover "$1" \
    >/dev/null
}

units_of() {  # units_of MACHINE
  if [ "$shape" = group ]; then echo "holdfast@member$1"; else echo "holdfast@s$1 holdfast@c$1"; fi
}

install_machine() {  # install_machine FOLDER HOST
  scp -rp "$1/$2" "$2:" && ssh -t "$2" "sudo sh $2/install && rm -r $2"
}

refuses() {  # refuses PASSWORD HOST...: at each port that takes a login
  local host port ports=(6379 6380 6381 26379)
  [ "$shape" = group ] || ports+=(7401)
  for host in "${@:2}"; do
    for port in "${ports[@]}"; do
      HOLDFAST_PASSWORD=$1 says WRONGPASS holdfast cli -h "$host" -p "$port" ping >/dev/null || return
    done
  done
}

accepts() { HOLDFAST_PASSWORD=$1 holdfast cli -h "$2" ping; }  # accepts PASSWORD HOST

# Kills `rotate` after the deployment has taken its change, and before it has read the reply. It
# would end a moment later, so a pause holds the change back until the tool stands still.
kill_rotate_when() {  # kill_rotate_when CHECK ARGUMENT...: CHECK gets a host as its last word
  local host hosts=(10.0.0.{1,2})
  for host in "${hosts[@]}"; do holdfast cli -h "$host" client pause 150000 write; done
  kill_when "let_change_pass ${1@Q} ${hosts[*]}" rotate "${@:2}"
  for host in "${hosts[@]}"; do holdfast cli -h "$host" client unpause; done
}

# Ends the pause of the host at which `rotate` waits. Fails unless that makes the change, as it
# does if the host is the primary.
let_change_pass() {  # let_change_pass CHECK HOST...
  local host try
  for host in "${@:2}"; do
    says 'name=holdfast-rotate .*flags=b' holdfast cli -h "$host" client list || continue
    holdfast cli -h "$host" client unpause
    for ((try = 0; try < 20; try++)); do eval "$1 $host" && return; sleep 0.2; done
  done
  return 1
}

identity_at() { holdfast cli -h "$1" info persistence | grep ^identity:; }

in_staging() (  # in_staging COMMAND...: runs it with the clone's login, gateways and ledger
  cd staging
  HOLDFAST_PASSWORD=$(<password) HOLDFAST_CACERT=$PWD/ca.crt \
    APPLICATIONS_USE=$(echo gateways 10.0.0.{31,32,33}:6379) "$@"
)

# --- the applications ---

start_applications() {  # start_applications gateways|sentinels|cluster|server HOST:PORT...
  export APPLICATIONS_USE=$*
  node "$applications" work >>applications.log 2>&1 &
  applications_pid=$!
}

stop_applications() {
  kill "$applications_pid"
  wait "$applications_pid" || [ $? -eq 143 ]
}

ledger() { node "$applications" "$@"; }

has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }

applications_are_served() {  # waits until each has had ten more writes acknowledged
  local file
  local -A before
  for file in ledger/*; do before[$file]=$(wc -l <"$file"); done
  for file in ledger/*; do eventually has_lines "$file" $((${before[$file]} + 10)); done
}

# ioredis returns to a Sentinel that was down only after a minute, and misses failovers until then.
listens_to_sentinel() {  # listens_to_sentinel HOST USER CONNECTIONS
  [ "$(holdfast cli -h "$1" -p 6379 client list | grep -c "laddr=$1:26379 .* sub=1 .* user=$2 ")" -ge "$3" ]
}

have_seen_no_error() {  # have_seen_no_error APPLICATION...: looks at the errors of this chapter
  local application
  for application; do
    if grep "^$application: " errors.log; then fail "the application '$application' saw errors"; fi
  done
}

count() {  # ends a chapter
  applications_are_served
  ledger count
  sed -E 's/ after [0-9]+ms//' errors.log | sort | uniq -c | sed 's/^/seen by the applications:/'
  : >errors.log
}

# --- much data: hashes of 2 MB ---

to_gateway() {  # to_gateway [OPTION...]: sends the commands on standard input
  REDISCLI_AUTH=$HOLDFAST_PASSWORD redis-cli --tls --cacert "$HOLDFAST_CACERT" -h 10.0.0.3 -p 6379 "$@"
}

add_profiles() {  # add_profiles MEGABYTES
  head -c $(($1 * 750000)) /dev/urandom | base64 -w 1000 |
    awk '{ print "HSET profile:" int((NR - 1) / 2000), NR, $0 }' >profiles
  to_gateway --pipe <profiles
}

check_profiles() {  # reads every hundredth field back
  awk 'NR % 100 == 0 { print "HGET", $2, $3 }' profiles | to_gateway >fields
  awk 'NR % 100 == 0 { print $4 }' profiles | cmp - fields
}

memory_has_kept_its_bound() {  # memory_has_kept_its_bound HOST
  local facts pid bound peak
  facts=$(holdfast cli -h "$1" -p 6380 info | tr -d '\r')
  pid=$(sed -n 's/^process_id://p' <<<"$facts")
  bound=$(sed -n 's/^maxmemory_rss://p' <<<"$facts")
  peak=$(awk '/^VmHWM:/ { print $2 * 1024 }' "/proc/$pid/status")
  [ "$peak" -le "$bound" ] || fail "$1 had $peak bytes resident, and may have $bound"
}

# --- the other programs ---

export REDISCLI_AUTH=password-of-redis
export AWS_ACCESS_KEY_ID=rehearsal AWS_SECRET_ACCESS_KEY=password-of-minio AWS_REGION=eu-west-1
export AWS_ENDPOINT_URL=http://10.0.0.21:9000

start_redis() {  # start_redis HOST [SETTING...]
  printf '%s\n' {requirepass,masterauth}" $REDISCLI_AUTH" "${@:2}" |
    ssh "$1" 'cat >redis.conf; redis-server redis.conf >/run/redis.log 2>&1 &'
  eventually redis-cli -h "$1" ping
}

start_redis_with_sentinels() {  # start_redis_with_sentinels MASTER REPLICA...
  local host
  start_redis "$1"
  for host in "${@:2}"; do start_redis "$host" "replicaof $1 6379"; done
  for host; do
    printf '%s\n' "requirepass $REDISCLI_AUTH" "sentinel monitor mymaster $1 6379 2" \
      "sentinel auth-pass mymaster $REDISCLI_AUTH" |
      ssh "$host" 'cat >sentinel.conf; redis-server sentinel.conf --sentinel >/run/sentinel.log 2>&1 &'
  done
  eventually says "OK $# usable" redis-cli -h "$1" -p 26379 sentinel ckquorum mymaster
}

start_redis_cluster() {  # start_redis_cluster HOST...
  local host
  for host; do start_redis "$host" 'cluster-enabled yes'; done
  redis-cli --cluster create "${@/%/:6379}" --cluster-yes >redis-cluster.log
  for host; do eventually says cluster_state:ok redis-cli -h "$host" cluster info; done
}

start_object_store() {  # start_object_store BUCKET
  machine add 21
  ssh 10.0.0.21 "mkdir -p data/$1; MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID \
    MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY minio server data >/run/minio.log 2>&1 &"
  eventually curl -fsS "$AWS_ENDPOINT_URL/minio/health/cluster"
}

# These keep rclone and MinIO from looking for hosts beyond the rehearsal's network.
export AWS_EC2_METADATA_DISABLED=true
printf '%s\n' AWS_EC2_METADATA_DISABLED=true MINIO_UPDATE=off >environment
machine network
mkdir ledger
touch errors.log ledger/{jobs,results,sessions,cache,orders}.log

trap 'fail "exit code $? at ${BASH_SOURCE##*/}:$LINENO"' ERR
# The transcript shows each command of the story, with the seconds since it began.
trap '[[ -v FUNCNAME[1] || $BASH_SUBSHELL != 0 || $BASH_COMMAND =~ ^(chapter|for|\[)\  ]] ||
  echo "[$SECONDS s] $BASH_COMMAND"' DEBUG
