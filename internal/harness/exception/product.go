package exception

// product declares a shortcoming of the product, which may occur in the given percentage of the units.
// A change that improves the product lowers the percentage.
func product(name string, percent float64, unit Unit) *Kind {
	return declare(Kind{name: name, percent: percent, unit: unit, product: true})
}

// Exceptions of the session comparison.
var (
	// ClosedAtKill is a session that the proxy closes with a truthful error after a failover.
	ClosedAtKill = product("closed_at_kill", 38, ConnectedAtKill)
	// RolledBackAtKill is a truthful error 1213 after a failover.
	RolledBackAtKill = product("rolled_back_at_kill", 25, ConnectedAtKill)
	// ResponseLostAtKill is a truthful error 1105 after a failover: the command has run, but its response is
	// lost.
	ResponseLostAtKill = product("response_lost_at_kill", 5, ConnectedAtKill)
	// ClosedAtSwitchover is a session that is closed because its state, such as a lock, cannot migrate.
	ClosedAtSwitchover = product("closed_at_switchover", 22, SessionAtSwitchover)
	// ErrorAtSwitchover is a truthful error 1213 or 1105 after a switchover.
	ErrorAtSwitchover = product("error_at_switchover", 20, SessionAtSwitchover)
	// LostValueAtKill is a statement that fails because it reads a value, such as a computed user variable, that was
	// lost. Each session reads all of its variables in the end.
	LostValueAtKill = product("lost_value_at_kill", 42, ConnectedAtKill)
	// LostValueAtSwitchover is the same after a switchover.
	LostValueAtSwitchover = product("lost_value_at_switchover", 15, SessionAtSwitchover)
	// ChangedTrackers is a session that is closed because it has set a session_track_* variable in a multi-
	// statement query.
	ChangedTrackers = product("changed_trackers", 2, Session)
	// RebuiltOK is an OK packet that was rebuilt from the log, without warnings, info, tracker data or index
	// flags.
	RebuiltOK = product("rebuilt_ok", 8, Session)
	// LostTrackerData is pending session tracker data that a migration or an error of the proxy has discarded.
	LostTrackerData = product("lost_tracker_data", 3, Session)
	// DoubtfulTransaction is a response that shows an open transaction after a migration, because the statement before
	// the migration has failed and may have begun one.
	DoubtfulTransaction = product("doubtful_transaction", 2, Session)
	// LostAffectedRows is a CALL that reports 0 after a migration, instead of the previous statement's count.
	LostAffectedRows = product("lost_affected_rows", 1, Session)
	// LowerWarningCount is a response that repeats too few of the previous statement's warnings after a
	// migration.
	LowerWarningCount = product("lower_warning_count", 1, Session)
	// NullVariableType is a user variable whose value is NULL, and whose type has not migrated.
	NullVariableType = product("null_variable_type", 3, Session)
	// RepeatedSplitQuery is a query that runs again on the master after an error or a warning on a follower.
	RepeatedSplitQuery = product("repeated_split_query", 15, SplitQuery)
)

// Exceptions of the account comparison.
var (
	// UntranslatedGrant is a GRANT or REVOKE of ALL, RELOAD or REPLICATION SLAVE in a routine's dynamic SQL.
	// The proxy normally rewrites such a statement to use other privileges, but it cannot rewrite SQL inside a
	// routine. The same applies to a REVOKE of a privilege that clients cannot hold. The statement may fail. If
	// it fails, it must change nothing, and error 1045 must have a remedy.
	UntranslatedGrant = product("untranslated_grant", 10, Sequence)
	// OutdatedID is a KILL inside a stored routine that names a connection ID from before a change of master,
	// or from the handshake of an account at localhost. The KILL may fail with error 1094, or with 1095 if one
	// of the node's own threads now has that ID. If the session still exists, the error must have a remedy. A
	// KILL that fails must not end any session.
	OutdatedID = product("outdated_id", 10, Sequence)
	// AmbiguousID is a KILL whose connection ID has been assigned to two different sessions. The cluster may
	// refuse the KILL as ambiguous. While any such ID exists, the cluster may also refuse every KILL inside a
	// stored routine. A refused KILL must not end any session.
	AmbiguousID = product("ambiguous_id", 10, Sequence)
	// LostState is a session that is connected through the failed node, or that has called a stored routine.
	// The cluster may close such a session at a failover.
	LostState = product("lost_state", 50, Sequence)
	// LostValueInRoutine is a call of a routine with dynamic SQL, in a session that has survived a failover.
	// The session's LAST_INSERT_ID() was lost in the failover, and the dynamic SQL might read that value. The
	// proxy may therefore refuse the call, and close the session.
	LostValueInRoutine = product("lost_value_in_routine", 10, Sequence)
	// PossibleTransaction is a session in which a CALL or EXECUTE has failed, and no statement has succeeded
	// since. An ERR packet has no status flags, so the proxy cannot tell whether the failed statement began a
	// transaction. After a failover, the session may therefore receive error 1213 (transaction rolled back),
	// unless it was idle long enough for the proxy to ask.
	PossibleTransaction = product("possible_transaction", 10, Sequence)
)

// Exceptions of the generated migrations.
var (
	// FailedCutOver is a cut-over that has to be repeated although no process was killed in it. The load may
	// hold a lock, or keep changing tables, for longer than the cut-over waits.
	FailedCutOver = product("failed_cut_over", 40, Migration)
	// UnsignedJSON is a migration from MySQL 5.7, in which the JSON type UNSIGNED INTEGER is compared as
	// INTEGER.
	UnsignedJSON = product("unsigned_json", 25, Migration)
)
