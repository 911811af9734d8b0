# Alerts for Prometheus. They expect the nodes of one cluster under job="phxsql".
groups:
  - name: phxsql
    rules:
      - alert: PhxSQLNoMaster
        # A standby cluster, or one that imports, has a leader instead of a master. Older releases
        # report only its connection. Without any series, sum() is empty and would not fire.
        # Nodes are scraped at different moments, so a change of master can look like none or two.
        # The sum therefore does not count while a node's latest scrape is the first to show a change.
        expr: >-
          sum by (job, namespace) (
          ((phxsql_follow_leader{job="phxsql"} == 1 or phxsql_follow_connected{job="phxsql"} == 1)
          unless phxsql_lease_remaining_seconds{job="phxsql"} == 0)
          or phxsql_node_master{job="phxsql"}
          ) != 1
          unless on (job, namespace) (
          (idelta(phxsql_node_master{job="phxsql"}[5m]) != 0 and phxsql_node_master{job="phxsql"})
          or (idelta(phxsql_follow_leader{job="phxsql"}[5m]) != 0 and phxsql_follow_leader{job="phxsql"})
          or (idelta(up{job="phxsql"}[5m]) < 0 and
          (last_over_time(phxsql_node_master{job="phxsql"}[5m]) == 1 or last_over_time(phxsql_follow_leader{job="phxsql"}[5m]) == 1))
          )
          or absent(phxsql_node_master{job="phxsql"})
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: No member accepts writes, or no node is reachable
          description: Run 'phxsql status' on a member, then 'phxsql why'.
      - alert: PhxSQLNodeDown
        expr: up{job="phxsql"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: Losing another node may mean loss of quorum. Start or replace this one.
      - alert: PhxSQLProblem
        expr: phxsql_node_problems{job="phxsql"} > 0 or phxsql_cluster_problems{job="phxsql"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a problem"
          description: "'phxsql status' shows the problem and its remedy."
      - alert: PhxSQLLag
        expr: phxsql_engine_lag_seconds{job="phxsql"} > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: >-
            Its reads are stale by this replication lag.
            {{ with printf `phxsql_engine_lag_cause_info{job="phxsql",instance=%q}` $labels.instance | query }}
            {{- with first . }}Cause: {{ .Labels.cause }}. {{ end }}{{ end -}}
            'phxsql status' shows its backlog and the time left.
      - alert: PhxSQLSlowFailover
        # All nodes report the same estimate. The cause is not a label, because a change would reset "for".
        expr: max by (job, namespace) (phxsql_failover_estimate_seconds{job="phxsql"}) > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: A failover would take {{ $value | humanizeDuration }}
          description: >-
            {{ with query `phxsql_failover_cause_info{job="phxsql"}` }}{{ with first . }}Cause:
            {{ .Labels.cause }} {{ .Labels.statement }} {{ .Labels.table }}{{ end }}{{ end }}
            {{- with query `phxsql_failover_cause_progress_ratio{job="phxsql"}` }},
            {{ first . | value | humanizePercentage }} done{{ end }}. See 'phxsql status'.
      - alert: PhxSQLFailoverTimeUnknown
        expr: max by (job, namespace) (phxsql_failover_estimate_complete{job="phxsql"}) == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: All failover candidates have a backlog of unknown duration
          description: "'phxsql status' shows what they are applying."
      - alert: PhxSQLDiskAlmostFull
        expr: phxsql_disk_free_bytes{job="phxsql"} / phxsql_disk_size_bytes{job="phxsql"} < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.disk }} disk of {{ $labels.instance }} is free"
          description: A master steps down when its disk is full.
      - alert: PhxSQLMasterMoves
        # A starting node reports earlier epochs while it reads its log, so only the highest one counts.
        expr: >-
          changes(max by (job, namespace) (max_over_time(phxsql_node_epoch{job="phxsql"}[10m]))[1h:10s]) > 3
        labels: {severity: warning}
        annotations:
          summary: The master has changed {{ $value }} times in an hour
          description: "'phxsql why' shows the reasons."
      - alert: PhxSQLBackupNotRestorable
        # The delay lets an automatic full backup of a small database finish.
        expr: min by (job, namespace) (phxsql_backup_restorable{job="phxsql"}) == 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: The latest commits cannot be restored from the backups
          description: "'phxsql status' shows the reason, and 'phxsql backup list' what can be restored."
      - alert: PhxSQLBackupBehind
        # On a standby cluster, the age is that of the last commit, which says nothing about the backups.
        expr: >-
          min by (job, namespace) (phxsql_backup_age_seconds{job="phxsql"}) > 300 < Inf
          unless on (job, namespace) phxsql_follow_leader{job="phxsql"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backups lack the last {{ $value | humanizeDuration }}
          description: Check the backup target and its bandwidth. See 'phxsql status'.
      - alert: PhxSQLBackupNotVerified
        # Three times the default of backup.verify.
        expr: min by (job, namespace) (phxsql_backup_tried_age_seconds{job="phxsql"}) > 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: No test restore has succeeded for {{ $value | humanizeDuration }}
          description: Run 'phxsql backup test-restore --wait'.
      - alert: PhxSQLCertificateNotRenewed
        expr: phxsql_certificate_expiry_timestamp_seconds{job="phxsql"} - time() < 20 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not renewed its certificate"
          description: Check the clocks of all machines.
      - alert: PhxSQLClientsRefused
        # The cause is not a label, because a change would reset "for".
        expr: phxsql_client_path_up{job="phxsql"} == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: New clients cannot connect to the {{ $labels.port }} port of {{ $labels.instance }}
          description: >-
            {{ with printf `phxsql_client_path_failure_info{job="phxsql",instance=%q,port=%q}` $labels.instance $labels.port | query }}
            {{- with first . }}Cause: {{ .Labels.cause }}. {{ end }}{{ end -}}
            'phxsql status' shows the remedy.
      - alert: PhxSQLLoginsFailing
        expr: >-
          rate(phxsql_client_login_failures_total{job="phxsql"}[2m]) / ignoring (cause) group_left () (
          sum without (cause) (rate(phxsql_client_login_failures_total{job="phxsql"}[2m]))
          + ignoring (result) rate(phxsql_client_logins_total{job="phxsql",result="ok"}[2m])
          ) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the logins at {{ $labels.instance }} fail: {{ $labels.cause }}"
          description: Run 'phxsql status'. With proxy.log_clients, clients.log names the clients.
      - alert: PhxSQLConnectionsNearLimit
        expr: >-
          phxsql_connections_used{job="phxsql"} / phxsql_connections_limit{job="phxsql"} >= 0.8
          or phxsql_files_used{job="phxsql"} / phxsql_files_limit{job="phxsql"} >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its connections or file descriptors"
          description: "'phxsql status' names the limit, and 'phxsql session list' lists the clients."
      - alert: PhxSQLCertificateExpiring
        expr: phxsql_tls_expiry_timestamp_seconds{job="phxsql",use!="node"} - time() < 20 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The certificate for {{ $labels.use }} of {{ $labels.instance }} expires within 20 days
          description: Replace the file that 'phxsql status' names.
      - alert: PhxSQLWritesBlocked
        expr: >-
          phxsql_lock_blockers{job="phxsql"} > 0 unless (
          phxsql_mysql_lock_waiting_sessions{job="phxsql"} < 3
          unless changes(phxsql_log_chosen_instance{job="phxsql"}[2m]) == 0
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Sessions on {{ $labels.instance }} wait behind a lock
          description: "'phxsql status' names the blocker and the command that ends it."
      - alert: PhxSQLStatementsFailing
        expr: >-
          sum without (code) (rate(phxsql_statement_errors_total{job="phxsql"}[2m]))
          / rate(phxsql_statement_seconds_count{job="phxsql"}[2m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than a tenth of the statements at {{ $labels.instance }} fail
          description: "'phxsql top' shows the error codes and the statements."
      - alert: PhxSQLDeadlocks
        expr: rate(phxsql_mysql_deadlocks_total{job="phxsql"}[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Deadlocks are frequent on {{ $labels.instance }}
          description: "'phxsql top' shows the last one."
      - alert: PhxSQLOldTransaction
        expr: phxsql_mysql_oldest_transaction_seconds{job="phxsql"} > 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A transaction on {{ $labels.instance }} has been open for more than an hour
          description: "'phxsql session list' shows the open transactions."
      - alert: PhxSQLPurgeBehind
        expr: phxsql_mysql_history_list_length{job="phxsql"} > 1e6
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The InnoDB history list of {{ $labels.instance }} is long
          description: "Look for an old transaction with 'phxsql session list'."
      - alert: PhxSQLAutoIncrementNearLimit
        expr: phxsql_auto_increment_used_ratio{job="phxsql"} >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An AUTO_INCREMENT column on {{ $labels.instance }} is running out of values
          description: "'phxsql tables' names it. Change it to a larger type."
      - alert: PhxSQLMachineOverloaded
        expr: phxsql_machine_load_per_cpu{job="phxsql"} >= 4
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The machine of {{ $labels.instance }} is overloaded
          description: "'phxsql top' shows whether the node or another program uses the CPUs."
