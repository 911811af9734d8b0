# promtool test rules phxsql.rules.test.yml
rule_files: [phxsql.rules.yml]
evaluation_interval: 10s
tests:
  - name: a healthy cluster
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '1x30'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '0x30'}
      - {series: 'up{job="phxsql",instance="db1"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 4m, alertname: PhxSQLNodeDown, exp_alerts: []}
  - name: a standby cluster, which loses the connection to its primary
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '0x30'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '0x30'}
      - {series: 'phxsql_follow_leader{job="phxsql",instance="db1"}', values: '1x30'}
      - {series: 'phxsql_follow_connected{job="phxsql",instance="db1"}', values: '1x10 0x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 4m, alertname: PhxSQLNoMaster, exp_alerts: []}
  - name: no master, and a leader without a quorum
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",namespace="shop",instance="db1"}', values: '0x30'}
      - {series: 'phxsql_follow_leader{job="phxsql",namespace="shop",instance="db1"}', values: '1x30'}
      - {series: 'phxsql_lease_remaining_seconds{job="phxsql",namespace="shop",instance="db1"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 1m
        alertname: PhxSQLNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql, namespace: shop}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlnomaster
              summary: No member accepts writes, or no node is reachable
              description: Run 'phxsql status' on a member, then 'phxsql why'.
  - name: no node is reachable
    interval: 10s
    input_series:
      - {series: 'up{job="phxsql",instance="db1"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 1m
        alertname: PhxSQLNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlnomaster
              summary: No member accepts writes, or no node is reachable
              description: Run 'phxsql status' on a member, then 'phxsql why'.
  # In the next tests, db1 is scraped at each full minute, and db2 50 s later.
  - name: a switchover that the old master reports first
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '1 _x5 1 _x5 0 _x5 0 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 0 _x5 0 _x5 1 _x5 1'}
    alert_rule_test:
      - {eval_time: 140s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 160s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 200s, alertname: PhxSQLNoMaster, exp_alerts: []}
  - name: a switchover that the new master reports first
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '0 _x5 0 _x5 1 _x5 1 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 1 _x5 1 _x5 0 _x5 0'}
    alert_rule_test:
      - {eval_time: 140s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 160s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 200s, alertname: PhxSQLNoMaster, exp_alerts: []}
  - name: a failover after the loss of a machine
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '1 _x5 1 _x5 stale _x5'}
      - {series: 'up{job="phxsql",instance="db1"}', values: '1 _x5 1 _x5 0 _x5 0 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 0 _x5 0 _x5 1 _x5 1'}
    alert_rule_test:
      - {eval_time: 140s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 160s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 200s, alertname: PhxSQLNoMaster, exp_alerts: []}
  - name: a new leader of a standby cluster
    interval: 10s
    input_series:
      - {series: 'phxsql_follow_leader{job="phxsql",instance="db1"}', values: '1 _x5 1 _x5 0 _x5 0 _x5'}
      - {series: 'phxsql_follow_leader{job="phxsql",instance="db2"}', values: '_x5 0 _x5 0 _x5 1 _x5 1'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '0 _x5 0 _x5 0 _x5 0 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 0 _x5 0 _x5 0 _x5 0'}
    alert_rule_test:
      - {eval_time: 140s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 160s, alertname: PhxSQLNoMaster, exp_alerts: []}
      - {eval_time: 200s, alertname: PhxSQLNoMaster, exp_alerts: []}
  - name: a master that steps down without a successor
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '1 _x5 1 _x5 0 _x5 0 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 0 _x5 0 _x5 0 _x5 0'}
    alert_rule_test:
      - eval_time: 190s
        alertname: PhxSQLNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlnomaster
              summary: No member accepts writes, or no node is reachable
              description: Run 'phxsql status' on a member, then 'phxsql why'.
  - name: a node that dies just after it has become the master
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '0 _x5 1 _x5 stale _x5'}
      - {series: 'up{job="phxsql",instance="db1"}', values: '1 _x5 1 _x5 0 _x5 0 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 0 _x5 0 _x5 0 _x5 0'}
    alert_rule_test:
      - eval_time: 190s
        alertname: PhxSQLNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlnomaster
              summary: No member accepts writes, or no node is reachable
              description: Run 'phxsql status' on a member, then 'phxsql why'.
  - name: two masters
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '0 _x5 0 _x5 1 _x5 1 _x5'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '_x5 1 _x5 1 _x5 1 _x5 1'}
    alert_rule_test:
      - eval_time: 190s
        alertname: PhxSQLNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlnomaster
              summary: No member accepts writes, or no node is reachable
              description: Run 'phxsql status' on a member, then 'phxsql why'.
  - name: a flapping follower does not hide an outage
    interval: 10s
    input_series:
      - {series: 'phxsql_node_master{job="phxsql",instance="db1"}', values: '0x12'}
      - {series: 'phxsql_node_master{job="phxsql",instance="db2"}', values: '0 stale 0 stale 0 stale 0 stale'}
      - {series: 'up{job="phxsql",instance="db2"}', values: '1 0 1 0 1 0 1 0'}
    alert_rule_test:
      - eval_time: 50s
        alertname: PhxSQLNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlnomaster
              summary: No member accepts writes, or no node is reachable
              description: Run 'phxsql status' on a member, then 'phxsql why'.
  - name: restarts are not changes of master
    interval: 1m
    input_series:
      - {series: 'phxsql_node_epoch{job="phxsql",instance="db1"}', values: '6x5 1 6x5 4 6x5 1 4 6x5'}
      - {series: 'phxsql_node_epoch{job="phxsql",instance="db2"}', values: '6x5 1 6x20'}
    alert_rule_test:
      - {eval_time: 25m, alertname: PhxSQLMasterMoves, exp_alerts: []}
  - name: four changes of master in an hour
    interval: 1m
    input_series:
      - {series: 'phxsql_node_epoch{job="phxsql",instance="db1"}', values: '1x5 2x5 3x5 4x5 6x70'}
      - {series: 'phxsql_node_epoch{job="phxsql",instance="db2"}', values: '1x6 2x5 3x5 4x5 6x70'}
    alert_rule_test:
      - {eval_time: 22m, alertname: PhxSQLMasterMoves, exp_alerts: []}
      - eval_time: 25m
        alertname: PhxSQLMasterMoves
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlmastermoves
              summary: The master has changed 4 times in an hour
              description: "'phxsql why' shows the reasons."
      - {eval_time: 70m, alertname: PhxSQLMasterMoves, exp_alerts: []}
  - name: a follower that waits for a lock
    interval: 10s
    input_series:
      - {series: 'phxsql_engine_lag_seconds{job="phxsql",instance="db2"}', values: '40x30'}
      - {series: 'phxsql_engine_lag_cause_info{job="phxsql",instance="db2",cause="lock"}', values: '1x30'}
      - {series: 'phxsql_engine_lag_cause_info{job="phxsql",instance="db1",cause="statement"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 2m
        alertname: PhxSQLLag
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db2}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqllag
              summary: db2 is 40s behind
              description: >-
                Its reads wait for this replication lag. Cause: lock.
                'phxsql status' shows its backlog and the time left.
  - name: a full disk
    interval: 1m
    input_series:
      - {series: 'phxsql_disk_free_bytes{job="phxsql",instance="db1",disk="log"}', values: '5x30'}
      - {series: 'phxsql_disk_size_bytes{job="phxsql",instance="db1",disk="log"}', values: '100x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: PhxSQLDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1, disk: log}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqldiskalmostfull
              summary: 5% of the log disk of db1 is free
              description: A master steps down when its disk is full.
  - name: a failover would wait for an ALTER TABLE
    interval: 10s
    input_series:
      - {series: 'phxsql_failover_estimate_seconds{job="phxsql",instance="db1"}', values: '1 1 90x10'}
      - {series: 'phxsql_failover_estimate_complete{job="phxsql",instance="db1"}', values: '1x12 0x10'}
      - {series: 'phxsql_failover_cause_progress_ratio{job="phxsql",instance="db1"}', values: '0.25x12'}
      - series: 'phxsql_failover_cause_info{job="phxsql",instance="db1",cause="statement",statement="ALTER TABLE",table="shop.orders"}'
        values: '1x12'
    alert_rule_test:
      - {eval_time: 30s, alertname: PhxSQLSlowFailover, exp_alerts: []}
      - {eval_time: 1m, alertname: PhxSQLFailoverTimeUnknown, exp_alerts: []}
      - eval_time: 1m
        alertname: PhxSQLSlowFailover
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlslowfailover
              summary: A failover would take 1m 30s
              description: "Cause: statement ALTER TABLE shop.orders, 25% done. See 'phxsql status'."
      - eval_time: 3m
        alertname: PhxSQLFailoverTimeUnknown
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlfailovertimeunknown
              summary: All failover candidates have a backlog of unknown duration
              description: "'phxsql status' shows what they are applying."
  - name: backups have stopped
    interval: 1m
    input_series:
      - {series: 'phxsql_backup_restorable{job="phxsql",instance="db1"}', values: '1x9 0x70'}
      - {series: 'phxsql_backup_age_seconds{job="phxsql",instance="db1"}', values: '1x9 600x70'}
      - {series: 'phxsql_backup_tried_age_seconds{job="phxsql",instance="db1"}', values: '345600x80'}
    alert_rule_test:
      - {eval_time: 9m, alertname: PhxSQLBackupBehind, exp_alerts: []}
      - {eval_time: 30m, alertname: PhxSQLBackupNotRestorable, exp_alerts: []}
      - eval_time: 45m
        alertname: PhxSQLBackupNotRestorable
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlbackupnotrestorable
              summary: The latest commits cannot be restored from the backups
              description: "'phxsql status' shows the reason, and 'phxsql backup list' what can be restored."
      - eval_time: 20m
        alertname: PhxSQLBackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlbackupbehind
              summary: The backups lack the last 10m 0s
              description: Check the backup target and its bandwidth. See 'phxsql status'.
      - eval_time: 70m
        alertname: PhxSQLBackupNotVerified
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlbackupnotverified
              summary: No test restore has succeeded for 4d 0h 0m 0s
              description: Run 'phxsql backup test-restore --wait'.
  - name: backups of an idle standby cluster
    interval: 1m
    input_series:
      - {series: 'phxsql_follow_leader{job="phxsql",instance="db1"}', values: '1x30'}
      - {series: 'phxsql_backup_age_seconds{job="phxsql",instance="db2"}', values: '600x30'}
    alert_rule_test:
      - {eval_time: 20m, alertname: PhxSQLBackupBehind, exp_alerts: []}
  - name: clients cannot connect
    interval: 1m
    input_series:
      - {series: 'phxsql_client_path_up{job="phxsql",instance="db1",port="rw"}', values: '1x4 0x20'}
      - {series: 'phxsql_client_path_failure_info{job="phxsql",instance="db1",port="rw",cause="port_blocked"}', values: '_x5 1x20'}
      - {series: 'phxsql_client_logins_total{job="phxsql",instance="db1",port="rw",result="ok"}', values: '0+70x20'}
      - {series: 'phxsql_client_login_failures_total{job="phxsql",instance="db1",port="rw",cause="no_route"}', values: '0+25x20'}
      - {series: 'phxsql_client_login_failures_total{job="phxsql",instance="db1",port="rw",cause="access_denied"}', values: '0+5x20'}
      - {series: 'phxsql_connections_used{job="phxsql",instance="db1",scope="server"}', values: '90x20'}
      - {series: 'phxsql_connections_limit{job="phxsql",instance="db1",scope="server"}', values: '100x20'}
      - {series: 'phxsql_tls_expiry_timestamp_seconds{job="phxsql",instance="db1",use="clients"}', values: '86400x20'}
      - {series: 'phxsql_tls_expiry_timestamp_seconds{job="phxsql",instance="db1",use="client_ca"}', values: '8640000x20'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PhxSQLClientsRefused, exp_alerts: []}
      - eval_time: 7m
        alertname: PhxSQLClientsRefused
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql, instance: db1, port: rw}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlclientsrefused
              summary: New clients cannot connect to the rw port of db1
              description: "Cause: port_blocked. 'phxsql status' shows the remedy."
      - eval_time: 15m
        alertname: PhxSQLLoginsFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1, port: rw, cause: no_route}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlloginsfailing
              summary: "25% of the logins at db1 fail: no_route"
              description: Run 'phxsql status'. With proxy.log_clients, clients.log names the clients.
      - eval_time: 15m
        alertname: PhxSQLConnectionsNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1, scope: server}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlconnectionsnearlimit
              summary: db1 uses 90% of its connections or file descriptors
              description: "'phxsql status' names the limit, and 'phxsql session list' lists the clients."
      - eval_time: 15m
        alertname: PhxSQLCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1, use: clients}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlcertificateexpiring
              summary: The certificate for clients of db1 expires within 20 days
              description: Replace the file that 'phxsql status' names.
  # Sessions pile up on db1. One session waits on db2 while others commit, and the only writer waits on db3.
  - interval: 1m
    input_series:
      - {series: 'phxsql_lock_blockers{job="phxsql",instance="db1"}', values: 1x10}
      - {series: 'phxsql_lock_blockers{job="phxsql",instance="db2"}', values: 1x10}
      - {series: 'phxsql_lock_blockers{job="phxsql",instance="db3"}', values: 1x10}
      - {series: 'phxsql_mysql_lock_waiting_sessions{job="phxsql",instance="db1"}', values: 3x10}
      - {series: 'phxsql_mysql_lock_waiting_sessions{job="phxsql",instance="db2"}', values: 1x10}
      - {series: 'phxsql_mysql_lock_waiting_sessions{job="phxsql",instance="db3"}', values: 1x10}
      - {series: 'phxsql_log_chosen_instance{job="phxsql",instance="db1"}', values: 0+9x10}
      - {series: 'phxsql_log_chosen_instance{job="phxsql",instance="db2"}', values: 0+9x10}
      - {series: 'phxsql_log_chosen_instance{job="phxsql",instance="db3"}', values: 9x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: PhxSQLWritesBlocked
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlwritesblocked
              summary: Sessions on db1 wait behind a lock
              description: "'phxsql status' names the blocker and the command that ends it."
          - exp_labels: {severity: critical, job: phxsql, instance: db3}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlwritesblocked
              summary: Sessions on db3 wait behind a lock
              description: "'phxsql status' names the blocker and the command that ends it."
  # Statements do not finish on db1, while db2 has an ordinary workload.
  - interval: 1m
    input_series:
      - {series: 'phxsql_lock_blockers{job="phxsql",instance="db1"}', values: 1x30}
      - {series: 'phxsql_lock_blockers{job="phxsql",instance="db2"}', values: 0x30}
      - {series: 'phxsql_statement_errors_total{job="phxsql",instance="db1",code="1062"}', values: 0+20x30}
      - {series: 'phxsql_statement_errors_total{job="phxsql",instance="db2",code="1062"}', values: 0+5x30}
      - {series: 'phxsql_statement_seconds_count{job="phxsql",instance="db1"}', values: 0+100x30}
      - {series: 'phxsql_statement_seconds_count{job="phxsql",instance="db2"}', values: 0+100x30}
      - {series: 'phxsql_mysql_deadlocks_total{job="phxsql",instance="db1"}', values: 0+10x30}
      - {series: 'phxsql_mysql_deadlocks_total{job="phxsql",instance="db2"}', values: 0+1x30}
      - {series: 'phxsql_mysql_oldest_transaction_seconds{job="phxsql",instance="db1"}', values: 3000+60x30}
      - {series: 'phxsql_mysql_oldest_transaction_seconds{job="phxsql",instance="db2"}', values: 0+60x30}
      - {series: 'phxsql_mysql_history_list_length{job="phxsql",instance="db1"}', values: 2000000x30}
      - {series: 'phxsql_mysql_history_list_length{job="phxsql",instance="db2"}', values: 900x30}
      - {series: 'phxsql_auto_increment_used_ratio{job="phxsql",instance="db1"}', values: 0.8x30}
      - {series: 'phxsql_auto_increment_used_ratio{job="phxsql",instance="db2"}', values: 0.7x30}
      - {series: 'phxsql_machine_load_per_cpu{job="phxsql",instance="db1"}', values: 30x30}
      - {series: 'phxsql_machine_load_per_cpu{job="phxsql",instance="db2"}', values: 1x30}
    alert_rule_test:
      - eval_time: 25m
        alertname: PhxSQLWritesBlocked
        exp_alerts:
          - exp_labels: {severity: critical, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlwritesblocked
              summary: Sessions on db1 wait behind a lock
              description: "'phxsql status' names the blocker and the command that ends it."
      - eval_time: 25m
        alertname: PhxSQLStatementsFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlstatementsfailing
              summary: More than a tenth of the statements at db1 fail
              description: "'phxsql top' shows the error codes and the statements."
      - eval_time: 25m
        alertname: PhxSQLDeadlocks
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqldeadlocks
              summary: Deadlocks are frequent on db1
              description: "'phxsql top' shows the last one."
      - eval_time: 25m
        alertname: PhxSQLOldTransaction
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqloldtransaction
              summary: A transaction on db1 has been open for more than an hour
              description: "'phxsql session list' shows the open transactions."
      - eval_time: 25m
        alertname: PhxSQLPurgeBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlpurgebehind
              summary: The InnoDB history list of db1 is long
              description: "Look for an old transaction with 'phxsql session list'."
      - eval_time: 25m
        alertname: PhxSQLAutoIncrementNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlautoincrementnearlimit
              summary: An AUTO_INCREMENT column on db1 is running out of values
              description: "'phxsql tables' names it. Change it to a larger type."
      - eval_time: 25m
        alertname: PhxSQLMachineOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlmachineoverloaded
              summary: The machine of db1 is overloaded
              description: "'phxsql top' shows whether the node or another program uses the CPUs."
  - name: lasting problems are named, and a brief one beside them raises no alert
    interval: 10s
    input_series:
      - {series: 'phxsql_node_problems{job="phxsql",instance="db1"}', values: '0x5 1x9 2x3 1x9 0x9'}
      - {series: 'phxsql_cluster_problems{job="phxsql",instance="db1"}', values: '0x5 1x23 0x9'}
      - {series: 'phxsql_problem_info{job="phxsql",instance="db1",problem="disk_low"}', values: '_x6 1x23 stale'}
      - {series: 'phxsql_problem_info{job="phxsql",instance="db1",problem="zone_majority"}', values: '_x6 1x23 stale'}
      - {series: 'phxsql_problem_info{job="phxsql",instance="db1",problem="no_lease"}', values: '_x16 1x3 stale'}
    alert_rule_test:
      - {eval_time: 110s, alertname: PhxSQLProblem, exp_alerts: []}
      - eval_time: 120s
        alertname: PhxSQLProblem
        exp_alerts: &named
          - exp_labels: {severity: warning, job: phxsql, instance: db1, problem: disk_low}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#disk_low
              summary: db1 reports disk_low
              description: "'phxsql status' shows the problem and its remedy."
          - exp_labels: {severity: warning, job: phxsql, instance: db1, problem: zone_majority}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#zone_majority
              summary: db1 reports zone_majority
              description: "'phxsql status' shows the problem and its remedy."
      - {eval_time: 230s, alertname: PhxSQLProblem, exp_alerts: *named}
      - {eval_time: 300s, alertname: PhxSQLProblem, exp_alerts: []}
  - name: problems that keep changing, and a number without names
    interval: 10s
    input_series:
      - {series: 'phxsql_node_problems{job="phxsql",instance="db1"}', values: '0x5 1x11'}
      - {series: 'phxsql_problem_info{job="phxsql",instance="db1",problem="engine_crashed"}', values: '_x6 1x2 stale _x2 1x2 stale'}
      - {series: 'phxsql_problem_info{job="phxsql",instance="db1",problem="step_failing"}', values: '_x9 1x2 stale _x2 1x2'}
      - {series: 'phxsql_node_problems{job="phxsql",instance="db2"}', values: '0x17'}
      - {series: 'phxsql_cluster_problems{job="phxsql",instance="db2"}', values: '1x17'}
    alert_rule_test:
      - eval_time: 170s
        alertname: PhxSQLProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: phxsql, instance: db1}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlproblem
              summary: db1 reports a problem
              description: "'phxsql status' shows the problem and its remedy."
          - exp_labels: {severity: warning, job: phxsql, instance: db2}
            exp_annotations:
              runbook_url: https://github.com/phxsql/phxsql/blob/main/docs/operate/troubleshooting.md#phxsqlproblem
              summary: db2 reports a problem
              description: "'phxsql status' shows the problem and its remedy."
