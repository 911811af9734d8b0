package rewrite

// InstanceLocks names the procedures in the mysql schema that take and release the backup lock.
// Clients cannot run LOCK INSTANCE directly: it requires BACKUP_ADMIN, which would also let clients
// clone data onto the machine.
var InstanceLocks = map[string]string{"lock": "phxsql_lock_instance", "unlock": "phxsql_unlock_instance"}

func (r *rewriter) instanceLock(s stmt) {
	if max(s.Skip(0, "lock", "instance", "for", "backup"), s.Skip(0, "unlock", "instance")) == len(s.Tokens) {
		r.call(s, ruleInstanceLock, InstanceLocks[s.At(0).Lower()])
	}
}

func (r *rewriter) flushLogs(s stmt) {
	for i := max(s.Skip(1, "local"), s.Skip(1, "no_write_to_binlog")); ; i += 2 {
		if s.Is(i, "binary", "engine", "error", "general", "relay", "slow") {
			i++
		}
		if s.Is(i, "logs") && i+1 == len(s.Tokens) {
			r.skip(s, ruleFlushLogs)
		}
		if !s.Is(i, "logs") || !s.Is(i+1, ",") {
			return
		}
	}
}
