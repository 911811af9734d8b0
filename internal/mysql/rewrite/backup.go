package rewrite

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// InstanceLocks names the procedures in the mysql schema that take and release the backup lock.
// Clients cannot run LOCK INSTANCE directly: it requires BACKUP_ADMIN, which would also let clients
// clone data onto the machine.
var InstanceLocks = map[string]string{"lock": "phxsql_lock_instance", "unlock": "phxsql_unlock_instance"}

func (r *rewriter) instanceLock(s stmt) {
	if max(s.Skip(0, "lock", "instance", "for", "backup"), s.Skip(0, "unlock", "instance")) == len(s.Tokens) {
		r.call(s, ruleInstanceLock, InstanceLocks[s.At(0).Lower()])
	}
}

// flushLogs replaces a FLUSH of logs with one that changes nothing, but also requires RELOAD and commits.
func (r *rewriter) flushLogs(s sqltext.Tokens) {
	for i := max(s.Skip(1, "local"), s.Skip(1, "no_write_to_binlog")); ; i += 2 {
		if s.Is(i, "binary", "engine", "error", "general", "relay", "slow") {
			i++
		}
		if s.Is(i, "logs") && i+1 == len(s) {
			r.replace(s[1:], "LOCAL OPTIMIZER_COSTS", ruleFlushLogs)
		}
		if !s.Is(i, "logs") || !s.Is(i+1, ",") {
			return
		}
	}
}

// LogTables are the tables in the mysql schema that clients may empty.
var LogTables = []string{"general_log", "slow_log"}

// TruncateProcedure names the stored procedure that empties one of LogTables. The master would
// refuse the TRUNCATE itself only at the commit, with a failover.
func TruncateProcedure(table string) string { return "phxsql_truncate_" + table }

func (r *rewriter) truncateLog(s stmt) {
	schema, name, next := s.QualifiedName(s.Skip(1, "table"))
	if cmp.Or(schema, r.Schema) == systemSchema && slices.Contains(LogTables, name) && next == len(s.Tokens) {
		r.call(s, ruleLogTable, TruncateProcedure(name))
	}
}
