# Rules for Prometheus, each with what to do. In prometheus.yml:
#   rule_files: [/usr/share/doc/holdfast/conf/alerts.yaml]
# Scrape http.port of every Holdfast process, in a job whose name contains "holdfast".
# docs/guides/monitor.md has a whole configuration, and says how to try an alert.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastDown
        expr: up{job=~".*holdfast.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            Run holdfast status on another machine. It says whether the others serve, and prints
            the commands that start this process or replace its machine.

      - alert: HoldfastNotReady
        expr: holdfast_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "Ask it why: curl http://{{ $labels.instance }}/ready"

      - alert: HoldfastSlotsNotServed
        expr: redis_cluster_slots_fail > 0 or redis_cluster_slots_assigned < 16384
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some slots are not served, says {{ $labels.instance }}"
          description: >-
            Most copies of a shard are lost or cannot reach each other. Bring their nodes back;
            holdfast status names them.

      - alert: HoldfastDeviceFull
        expr: holdfast_problem{name="device-full"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the device is full, and writes are refused"
          description: "Free some space, or delete keys. The server then resumes by itself."

      - alert: HoldfastDeviceFillsUp
        expr: holdfast_device_free_bytes < 0.1 * holdfast_device_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: less than a tenth of the device is free"
          description: >-
            Free some space, or move data to other nodes. Overwritten data can take up to
            twice its space for a while.

      - alert: HoldfastMemoryFull
        expr: holdfast_problem{name="memory"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: memory.limit is reached, and writes are refused"
          description: "Raise memory.limit, delete keys, or let memory.policy evict some."

      - alert: HoldfastStoreDamaged
        expr: holdfast_problem{name=~"store-.*|.*records|(shard .*)?log"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the store is damaged, or its files are gone"
          description: >-
            holdfast status says what is wrong. Look at the device (dmesg), and do not stop the
            server before you have read "Damaged records" or "Files that were removed" in
            docs/RECOVERY.md.

      - alert: HoldfastDeviceStalls
        expr: holdfast_problem{name=~"(shard .*)?stalled"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: writes to the device do not complete"
          description: "Replace the device. In a cluster, other nodes take over."

      - alert: HoldfastCoordinatorDown
        expr: >-
          holdfast_problem{name=~"member .*|coordinator .*"} == 1
          and on (instance) holdfast_info{role="coordinator"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A coordinator is down: {{ $labels.name }}, says {{ $labels.instance }}"
          description: >-
            Restart it. Data is still served, but without a majority of the coordinators there is
            no failover if a storage node fails.

      - alert: HoldfastNoCoordinator
        expr: holdfast_problem{name="coordinators"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no coordinator, so there is no failover"
          description: "Start the coordinators, or look at the network between them and this node."

      - alert: HoldfastCopyLost
        expr: >-
          holdfast_problem{name=~"node .*|shard .*: (the copy on .*|copies)"} == 1
          or (holdfast_problem{name=~"member .*"} == 1
              unless on (instance) holdfast_info{role="coordinator"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A copy of the data is missing: {{ $labels.name }}, says {{ $labels.instance }}"
          description: >-
            Start the node again, or use holdfast replace if its machine is gone for good.
            holdfast status prints both commands.

      # A primary reports one lag for each of the others. The leading coordinator does so too.
      - alert: HoldfastOnlyTwo
        expr: count by (job, instance, shard) (holdfast_copy_lag_entries) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} leads only two members, copies or coordinators"
          description: >-
            It takes three to outlive the loss of a machine. holdfast status says what to add.

      - alert: HoldfastWorkUnfinished
        expr: max by (job, name) (holdfast_notice{name!~"backup-.*", state="stopped"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} has stopped unfinished"
          description: >-
            holdfast status prints the command that finishes it. If nothing is left to do, run
            holdfast dismiss {{ $labels.name }}

      - alert: HoldfastSlowCommits
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(holdfast_commit_seconds_bucket[5m])))
          > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one write in 100 takes {{ $value | humanizeDuration }}"
          description: >-
            holdfast_commit_step_seconds says where the time goes: "flushed" is the device,
            "committed" the other members and the network, and "logged" an overloaded server.
            SLOWLOG TRACES shows individual writes.

      - alert: HoldfastWritesPaused
        expr: rate(holdfast_writes_paused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: clients wait for the log, for memory or for an index"
          description: >-
            The device or the indexes are too slow for the load, or engine.wal_bytes or
            memory.limit is too small.

      - alert: HoldfastMemoryAboveLimit
        expr: >-
          redis_memory_used_rss_bytes{job=~".*holdfast.*"}
          > (holdfast_memory_max_rss_bytes > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the process holds much more memory than memory.limit"
          description: "A container with that limit may be killed. MEMORY DOCTOR says what takes it."

      - alert: HoldfastClientsRefused
        expr: rate(redis_rejected_connections_total{job=~".*holdfast.*"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses clients: resp.max_clients is reached"
          description: "Raise resp.max_clients, or find the client that leaves connections open."

      - alert: HoldfastCertificateEnds
        expr: >-
          holdfast_problem{name="certificate"} == 1 or holdfast_certificate_left_seconds < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate expires soon, or has expired"
          description: "Replace the file; the server reloads it without a restart."

      - alert: HoldfastCertificateRefused
        expr: holdfast_problem{name="tls-files"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the TLS files are not usable"
          description: "holdfast status says why. Correct them before the process restarts."

      # A process forgets its backups when it restarts, and any node may have sent the last one. So
      # these two rules ask whether a shard that was backed up this week has had a fresh backup.
      # Where continuous backups leave notices, those decide instead, since they can be dismissed.
      - alert: HoldfastBackupStopped
        expr: >-
          max by (job, name) (holdfast_notice{name=~"backup-.*"}) == 1
          or count by (job, shard)
          (last_over_time(holdfast_backup_age_seconds{kind="continuous"}[7d]) < 7 * 86400)
          unless on (job, shard) holdfast_backup_age_seconds{kind="continuous"} < 60
          unless on (job) last_over_time(holdfast_restorable_to_timestamp_seconds[7d])
          and on (job, shard) holdfast_shard_serves
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A continuous backup of {{ $labels.job }} has stopped, or is behind"
          description: >-
            Read the messages of holdfast backup --follow, and start it again. holdfast status says
            to what moment the data can be restored.

      - alert: HoldfastBackupOld
        expr: >-
          count by (job, shard) (last_over_time(holdfast_backup_age_seconds[7d]))
          unless on (job, shard) min_over_time(holdfast_backup_age_seconds[26h]) < 600
          unless on (job, shard) holdfast_backup_age_seconds < 26 * 3600
          and on (job, shard) holdfast_shard_serves
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} has had no backup for more than 26 hours"
          description: "Run holdfast backup, and find out why its schedule has failed."

      # This rule takes every problem that no other alert tells of, so it must stay the last. A
      # process with a critical alert is being looked at already, and so are unserved slots.
      - alert: HoldfastProblem
        expr: >-
          holdfast_problem == 1
          unless on (job, instance, name)
          ALERTS{alertname=~"Holdfast.+", alertname!="HoldfastProblem", alertstate="firing"}
          unless on (job, instance)
          ALERTS{alertname=~"Holdfast.+", alertname!="HoldfastProblem", alertstate="firing",
                 severity="critical"}
          unless (holdfast_problem{name=~"waits|no slots|shard [0-9]+(: lost)?"}
                  and on (job) ALERTS{alertname="HoldfastSlotsNotServed", alertstate="firing"})
        for: 5m
        labels:
          severity: >-
            {{ if match "lost-writes|forked|log-full" $labels.name }}critical
            {{- else }}warning{{ end }}
        annotations:
          summary: "{{ $labels.instance }} reports a problem: {{ $labels.name }}"
          description: "holdfast status describes it, and says what to do."
