# shellcheck shell=bash
# A team's first year with a group or a cluster, in the commands of the manual. run.sh plays it.
#
# Each chapter goes on from the state that the last one left, while the applications work. It ends
# with `count`, which waits until they are served, and then reads back every write that was ever
# acknowledged to them. A chapter waits for conditions, never for time, and changes no setting
# unless its page says so. If it needs a step that the page lacks, mend the page.
#
#   10.0.0.1 to 5    Holdfast         10.0.0.20   the continuous backup
#   10.0.0.11 to 14  Redis            10.0.0.21   the object store
#   10.0.0.31 to 33  staging          10.0.0.100  this shell, and the applications
# shellcheck source=tests/rehearsal/stage.sh
. "$(dirname "$0")/stage.sh"

chapter 'Life with Redis'

for n in 11 12 13; do machine add $n; done
if [ $shape = group ]; then
  start_redis_with_sentinels 10.0.0.{11,12,13}
  start_applications sentinels 10.0.0.{11,12,13}:26379
else
  start_redis_cluster 10.0.0.{11,12,13}
  start_applications cluster 10.0.0.{11,12,13}:6379
fi

chapter 'Set up (guides/set-up, ACL)'

for n in 1 2 3; do machine add $n; done
holdfast init $shape 10.0.0.1 10.0.0.2 10.0.0.3
for host in 10.0.0.1 10.0.0.2 10.0.0.3; do
  scp -rp holdfast-setup/$host $host:
  ssh -t $host "sudo sh $host/install && rm -r $host"
done
HOLDFAST_PASSWORD=$(cat holdfast-setup/password)
export HOLDFAST_PASSWORD HOLDFAST_CACERT=$PWD/holdfast-setup/ca.crt
eventually holdfast status --host 10.0.0.1

holdfast cli -h 10.0.0.1 -p 6379 <<'END'
CONFIG SET maxmemory 256mb
ACL SETUSER jobs on >password-of-jobs ~bull:* &* +@all -@dangerous -@admin +info
ACL SETUSER sessions on >password-of-sessions ~sess:* +@all -@dangerous -@admin +info
ACL SETUSER cache on >password-of-cache ~page:* &* +@all -@dangerous -@admin +info
ACL SETUSER orders on >password-of-orders ~order:* &* +@all -@dangerous -@admin +info
END
count

chapter 'Move in (MIGRATING)'

if [ $shape = group ]; then
  for host in 10.0.0.{1,2,3}; do holdfast cli -h $host config set masterauth "$REDISCLI_AUTH"; done
  holdfast cli -h 10.0.0.1 -p 6379 replicaof 10.0.0.11 6379
  eventually holdfast status --host 10.0.0.1
  holdfast compare --host 10.0.0.1
  for host in 10.0.0.{11,12,13}; do redis-cli -h $host -p 26379 sentinel remove mymaster; done
  eventually holdfast cut-over --host 10.0.0.1
  stop_applications
else
  command holdfast import redis://10.0.0.11:6379 --follow --host 10.0.0.1 --port 6379 >import.log 2>&1 &
  import=$!
  eventually says 'following the source' cat import.log
  applications_are_served
  stop_applications
  kill -INT $import    # Ctrl-C
  wait $import
  says 'the import is complete' cat import.log
fi
start_applications gateways 10.0.0.{1,2,3}:6379
count

chapter 'Back up (BACKUPS)'

start_object_store example-backups
holdfast cli -h 10.0.0.1 -p 6379 <<'END'
ACL SETUSER backup on >password-of-backup +info +time +psync +replconf +view|list +shard|info +feed|list +wal|list +volume|list +share|list +acl|list +client|pause +notice +wal|changes +volume|changes +volume|map +volume|read %R~*
END
machine add 20
cat >backup-live.env <<END
BACKUP_TO=s3://example-backups/live
BACKUP_OPTIONS=--host 10.0.0.1 --user backup --prune 7d
HOLDFAST_PASSWORD=password-of-backup
HOLDFAST_CACERT=/etc/holdfast/ca.crt
$(env | grep ^AWS_)
END
scp backup-live.env holdfast-setup/ca.crt 10.0.0.20:
ssh 10.0.0.20 sudo mv backup-live.env ca.crt /etc/holdfast/
ssh 10.0.0.20 sudo systemctl enable --now holdfast-backup@live
eventually holdfast verify s3://example-backups/live
count

chapter 'Outgrow memory (SIZING)'

# Five times more data than memory stays through the backup and the next two chapters.
holdfast cli -h 10.0.0.1 -p 6379 config set maxmemory 32mb
add_profiles 160
count

chapter 'Lose a machine (RECOVERY)'

# The first machine is the worst to lose: it has a primary, and the backup knows only its address.
if [ $shape = group ]; then hand_over_to 1; fi
machine destroy 10.0.0.1
applications_are_served
eventually holdfast export s3://example-backups/live trial.rdb --to "$(date '+%F %T')"

machine add 1
install_machine holdfast-setup 10.0.0.1
eventually holdfast status --host 10.0.0.1
count

chapter 'Restart all in turn (UPGRADING)'

if [ $shape = group ]; then
  for me in 1 2 3; do
    ssh 10.0.0.$me sudo holdfast check /etc/holdfast/member$me.yaml >check.log
    ssh 10.0.0.$me sudo systemctl restart holdfast@member$me
    eventually holdfast status --host 10.0.0.$me
  done
else
  for me in 1 2 3; do
    ssh 10.0.0.$me sudo systemctl restart holdfast@c$me
    eventually holdfast status --host 10.0.0.$me
  done
  for me in 1 2 3; do
    REDISCLI_AUTH=$HOLDFAST_PASSWORD eventually says '^yes$' \
      redis-cli --tls --cacert "$HOLDFAST_CACERT" -c -h 10.0.0.$me -p 7401 node can-stop 1$me
    ssh 10.0.0.$me sudo systemctl restart holdfast@s$me
    eventually holdfast status --host 10.0.0.$me
  done
fi
# These applications follow the Sentinels' events, which move them before their gateway stops.
have_seen_no_error jobs cache orders
check_profiles
for host in 10.0.0.{1,2,3}; do memory_has_kept_its_bound $host; done
cut -d ' ' -f 2 profiles | uniq | xargs "$SITE/bin/holdfast" cli -e -h 10.0.0.1 -p 6379 del
holdfast cli -h 10.0.0.1 -p 6379 config set maxmemory 256mb
count

chapter 'Start without the volumes, and clone them for staging (RECOVERY, PRODUCTION)'

for me in 1 2 3; do ssh 10.0.0.$me sudo systemctl stop "$(units_of $me)"; done
for me in 1 2 3; do
  ssh 10.0.0.$me sudo mv /var/lib/holdfast /var/lib/volume    # as if it were not mounted
  ssh 10.0.0.$me sudo systemctl start "$(units_of $me)"
done
eventually says 'disks may not be mounted' holdfast status --host 10.0.0.1
# Somebody hopes that installing again will help.
for me in 1 2 3; do ssh 10.0.0.$me sudo systemctl stop "$(units_of $me)"; done
for host in 10.0.0.{1,2,3}; do
  scp -rp holdfast-setup/$host $host:
  ssh -t $host "sudo sh $host/install && rm -r $host"
done
says CLUSTERDOWN holdfast cli -h 10.0.0.1 -p 6379 set astray 1
eventually says 'disks may not be mounted' holdfast status --host 10.0.0.1

holdfast init $shape 10.0.0.31 10.0.0.32 10.0.0.33 --dir staging
cp -r ledger staging/
for me in 1 2 3; do
  ssh 10.0.0.$me sudo systemctl stop "$(units_of $me)"
  ssh 10.0.0.$me 'sudo rm -r /var/lib/holdfast && sudo mv /var/lib/volume /var/lib/holdfast'
  machine add 3$me
  machine clone 10.0.0.$me 10.0.0.3$me
done
for me in 1 2 3; do ssh 10.0.0.$me sudo systemctl start "$(units_of $me)"; done
eventually holdfast status --host 10.0.0.1

for host in 10.0.0.{31,32,33}; do
  scp -rp staging/$host $host:
  ssh $host "sudo cp $host/*.* /etc/holdfast/"
  ssh $host 'ls /etc/holdfast/*.yaml | xargs -n 1 sudo holdfast relabel staging'
done
for host in 10.0.0.{31,32,33}; do ssh -t $host "sudo sh $host/install && rm -r $host"; done
eventually in_staging holdfast status --host 10.0.0.31
in_staging ledger count
production=$(identity_at 10.0.0.1)
staging=$(in_staging identity_at 10.0.0.31)
[ "$staging" != "$production" ] || fail 'the clone has the identity of production'
eventually in_staging holdfast cli -h 10.0.0.31 -p 6379 flushall
for host in 10.0.0.{31,32,33}; do machine destroy $host; done
# Empty nodes do not know the backup's user, so it may have exited. systemd would have restarted it.
ssh 10.0.0.20 sudo systemctl start holdfast-backup@live
count

chapter 'Change the password (SECURITY)'

add_profiles 40
moment=$(date '+%F %T.%3N')    # The restore will go back to it.
revoked=$HOLDFAST_PASSWORD
cp -rp holdfast-setup forgotten-copy
eventually listens_to_sentinel 10.0.0.1 cache 1
eventually listens_to_sentinel 10.0.0.1 jobs 2
ssh 10.0.0.3 ip link set eth0 down    # This machine misses both steps.
applications_are_served
kill_rotate_when 'accepts "$(cat holdfast-setup/password.new)"' --host 10.0.0.1
says 'rotation is under way' holdfast rotate --host 10.0.0.1
HOLDFAST_PASSWORD=$(cat holdfast-setup/password)
kill_rotate_when 'refuses "$revoked"' --revoke --host 10.0.0.1
eventually refuses "$revoked" 10.0.0.1
ssh 10.0.0.3 ip link set eth0 up
eventually holdfast status --host 10.0.0.1
holdfast rotate --revoke --host 10.0.0.1
refuses "$revoked" 10.0.0.{1,2,3}

# Somebody rebuilds a machine from files that have the old password.
machine destroy 10.0.0.3
machine add 3
install_machine forgotten-copy 10.0.0.3
eventually holdfast status --host 10.0.0.3
if [ $shape = group ]; then hand_over_to 3; fi
refuses "$revoked" 10.0.0.{1,2,3}
count

chapter 'Replace the first machine (RECOVERY)'

machine destroy 10.0.0.1
eventually says 'holdfast replace 10.0.0.1 ' holdfast status --host 10.0.0.2
kill_when 'grep scp killed.log' replace 10.0.0.1 10.0.0.4
machine add 4
install_machine holdfast-setup 10.0.0.4
kill_when 'grep "a vote" killed.log' replace 10.0.0.1 10.0.0.4
holdfast replace 10.0.0.1 10.0.0.4
holdfast status --host 10.0.0.4
stop_applications
start_applications gateways 10.0.0.{2,3,4}:6379
count

chapter 'Lose another machine (RECOVERY)'

machine destroy 10.0.0.2
count
machine add 5
command holdfast replace 10.0.0.2 10.0.0.5 >replace.log 2>&1 &
replace=$!
eventually says scp cat replace.log
install_machine holdfast-setup 10.0.0.5
wait $replace
holdfast status --host 10.0.0.5
stop_applications
start_applications gateways 10.0.0.{3,4,5}:6379
count

chapter 'Restore to a moment (RECOVERY, BACKUPS)'

# Somebody deletes the oldest session. This also shows that the count finds a single lost write.
session=$(holdfast cli -h 10.0.0.3 -p 6379 keys 'sess:*' | sort | sed -n 1p)
holdfast cli -h 10.0.0.3 -p 6379 del "$session"
if ledger count >count.log; then fail 'the count has missed the loss'; fi
says '^sessions: .*, 1 lost' cat count.log
holdfast restore s3://example-backups/live --host 10.0.0.3 --to "$moment" --match "$session"
ledger count

stop_applications
restore=(restore s3://example-backups/live --host 10.0.0.3 --to "$moment" --exact --shared)
holdfast "${restore[@]}" --dry-run
kill_when 'says ^notice0:the.restore holdfast cli -h 10.0.0.3 info health' "${restore[@]}"
says 'has not finished' holdfast status --host 10.0.0.3
holdfast "${restore[@]}"
eventually holdfast status --strict --host 10.0.0.3
refuses "$revoked" 10.0.0.{3,4,5}
check_profiles
ledger rewind "$moment"
start_applications gateways 10.0.0.{3,4,5}:6379
count

chapter 'Move out (MIGRATING, BACKUPS)'

ssh 10.0.0.20 sudo systemctl disable --now holdfast-backup@live
if [ $shape = group ]; then
  scp holdfast-setup/ca.crt 10.0.0.11:
  ssh 10.0.0.11 openssl req -x509 -newkey ed25519 -nodes -subj /CN=redis -keyout redis.key -out redis.crt
  redis-cli -h 10.0.0.11 config set masterauth "$HOLDFAST_PASSWORD" tls-replication yes \
    tls-ca-cert-file ca.crt tls-cert-file redis.crt tls-key-file redis.key
  for host in 10.0.0.{3,4,5}; do holdfast cli -h $host config set masterauth "$REDISCLI_AUTH"; done
  hand_over_to 3
  redis-cli -h 10.0.0.11 replicaof 10.0.0.3 6380
  redis-cli -h 10.0.0.11 config set min-replicas-to-write 0
  fail_over() {  # On a busy machine, another member may have become the primary meanwhile.
    hand_over_to 3 && says link_status:up redis-cli -h 10.0.0.11 info replication &&
      holdfast cli -h 10.0.0.3 -p 6379 failover to 10.0.0.11 6379
  }
  eventually fail_over
  eventually says role:master redis-cli -h 10.0.0.11 info replication
  eventually holdfast status --host 10.0.0.3
  redis-cli -h 10.0.0.11 config set masterauth "$REDISCLI_AUTH" tls-replication no
  for host in 10.0.0.{11,12,13}; do
    redis-cli -h $host -p 26379 sentinel monitor mymaster 10.0.0.11 6379 2
    redis-cli -h $host -p 26379 sentinel set mymaster auth-pass "$REDISCLI_AUTH"
  done
  stop_applications
  start_applications sentinels 10.0.0.{11,12,13}:26379
else
  stop_applications
  holdfast backup last --host 10.0.0.3
  holdfast export last dump.rdb
  machine add 14
  scp dump.rdb 10.0.0.14:
  start_redis 10.0.0.14
  start_applications server 10.0.0.14:6379
fi
count
eventually ledger unfinished
