# Three nodes on one machine, for evaluation and for tests. See docs/deploy/compose.md.
name: phxsql

x-node: &node
  image: ${PHXSQL_IMAGE:-localhost/phxsql}
  command: [server]
  environment:
    PHXSQL_BOOTSTRAP_MEMBERS: db1,db2,db3
    PHXSQL_BOOTSTRAP_PASSWORD_FILE: /run/secrets/password
    PHXSQL_BOOTSTRAP_SQL_FILE: /run/secrets/sql
    PHXSQL_BOOTSTRAP_CREATE_SECRET: "true"
    # Without SYS_PTRACE, MySQL cannot see client addresses. Clients can use only accounts for the host '%'.
    PHXSQL_PROXY_ACCOUNT_HOSTS: enforce
    PHXSQL_LISTEN_SPLIT: ":3305"
  secrets: [password, sql]
  healthcheck:
    test: [CMD, phxsql, status, --exit-code]
    interval: 2s
    timeout: 10s
    retries: 5
    start_period: 5m
  restart: unless-stopped
  stop_grace_period: 1h
  cap_drop: [ALL]

services:
  db1:
    <<: *node
    hostname: db1
    ports: ["127.0.0.1:${DB1_PORT:-3316}:3306"]
    volumes: ["db1:/var/lib/phxsql", "secret:/etc/phxsql"]
  db2:
    <<: *node
    hostname: db2
    ports: ["127.0.0.1:${DB2_PORT:-3326}:3306"]
    volumes: ["db2:/var/lib/phxsql", "secret:/etc/phxsql"]
  db3:
    <<: *node
    hostname: db3
    ports: ["127.0.0.1:${DB3_PORT:-3336}:3306"]
    volumes: ["db3:/var/lib/phxsql", "secret:/etc/phxsql"]

volumes:
  db1:
  db2:
  db3:
  # The cluster secret, which the first node generates.
  secret:

secrets:
  # The password of the account "app". It is read only for a new cluster.
  password:
    file: ${PASSWORD_FILE:-./password}
  # The statements that this account runs once in a new cluster.
  sql:
    file: ${SQL_FILE:-./init.sql}
