apiVersion: v2
name: phxsql
description: A highly available MySQL cluster that replicates its binary log with Paxos
type: application
version: 1.4.0
appVersion: "1.4.0"
kubeVersion: ">=1.30.0-0"
home: https://github.com/phxsql/phxsql
