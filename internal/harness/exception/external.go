package exception

// external declares a deviation that is intended, or due to MySQL or the test. It may occur in the given
// percentage of the units.
func external(name string, percent float64, unit Unit) *Kind {
	return declare(Kind{name: name, percent: percent, unit: unit})
}

// Exceptions of the session comparison.
var (
	// Disconnected is a connection that ends without a message. A fifth of the sessions use the port of the
	// node that is killed.
	Disconnected = external("disconnected", 30, SessionAtKill)
	// UnrequestedTransactionState is a transaction state that only a stock server reports, without a request.
	UnrequestedTransactionState = external("unrequested_transaction_state", 35, Session)
	// LateTransactionTracking is a different transaction state in a session that has enabled tracking within a
	// transaction.
	LateTransactionTracking = external("late_transaction_tracking", 5, Session)
	// LeftoverCharacteristics is a stock server's report of an earlier transaction's READ ONLY.
	LeftoverCharacteristics = external("leftover_characteristics", 1, Session)
	// EmptyTrackerReport is an empty tracker item, or the state-changed flag without any item.
	EmptyTrackerReport = external("empty_tracker_report", 10, Session)
	// ExtraSchemaReport is the report of the default schema when a migrated session loads a routine again.
	ExtraSchemaReport = external("extra_schema_report", 5, Session)
	// RewordedRefusal is a row that repeats the proxy's message instead of the stock server's.
	RewordedRefusal = external("reworded_refusal", 3, Session)
	// SlowFlag is a difference in the slow-query status flag, which depends on timing.
	SlowFlag = external("slow_flag", 10, Session)
	// OtherIdentifier is a different AUTO_INCREMENT value, client host, statement ID or current time.
	OtherIdentifier = external("other_identifier", 70, Session)
	// ReloadedPrograms is a session that matches only if the stock server discards its loaded programs when the
	// session migrates.
	ReloadedPrograms = external("reloaded_programs", 1, Session)
)

// Exceptions of the account comparison.
var (
	// ForbiddenGrant is a GRANT of a privilege that clients cannot hold. It must fail and change nothing.
	ForbiddenGrant = external("forbidden_grant", 25, Sequence)
	// ChangedAccount is a session that could not log in again, because its account or roles have changed. The
	// cluster may close such a session at a change of master.
	ChangedAccount = external("changed_account", 30, Sequence)
	// UndefinedOrder is a user who has grants on two schema patterns that MySQL ranks equally, such as ad_a and
	// ad__. MySQL uses the first pattern that matches, and the order of such patterns can change whenever MySQL
	// reloads the grant tables. The cluster may therefore deny access where the stock server allows it, or vice
	// versa. The test sequence then ends without reporting a difference.
	UndefinedOrder = external("undefined_order", 3, Sequence)
	// EquivalentGrants is a result of SHOW GRANTS that matches only as a set of privileges.
	EquivalentGrants = external("equivalent_grants", 20, Sequence)
	// OtherMessage is an error with the stock server's code, but another message.
	OtherMessage = external("other_message", unmeasured, Comparison)
)

// Exceptions of the generated migrations.
var (
	// KilledCopy is an import that is repeated because the test has killed a process.
	KilledCopy = external("killed_copy", 80, Migration)
	// KilledCutOver is a cut-over that is repeated because the test has killed a process.
	KilledCutOver = external("killed_cut_over", 80, Migration)
	// PreparedXA is an import that is refused because the load has prepared an XA transaction.
	PreparedXA = external("prepared_xa", 15, Migration)
	// NewBlocker is an import that is refused because of an object that the load has created after the check.
	NewBlocker = external("new_blocker", 30, Migration)
	// ComputedColumn is an import or a cut-over that is refused because the two releases of MySQL compute a
	// column differently.
	ComputedColumn = external("computed_column", 30, Migration)
	// OmittedStatement is a generated statement that is not run; docs/internals/migration-testing.md gives the
	// reasons.
	OmittedStatement = external("omitted_statement", unmeasured, SourceStatement)
	// ReplacedStatement is a generated statement that is changed to avoid a defect of the source's release.
	ReplacedStatement = external("replaced_statement", unmeasured, SourceStatement)
)

// Exceptions of the comparison of members after failovers.
var (
	// AutoIncrementCounter is a different counter. MySQL does not replicate values that were allocated but not
	// used.
	AutoIncrementCounter = external("auto_increment_counter", unmeasured, Definition)
	// PrintedCollation is a default collation that only one of two servers prints.
	PrintedCollation = external("printed_collation", unmeasured, Definition)
	// RowOrder is a different order of the rows of a query without ORDER BY.
	RowOrder = external("row_order", unmeasured, ResultSet)
)

// UnstableSchedule is a schedule of rival sessions that first differs from the stock server at a race within MySQL.
var UnstableSchedule = external("unstable_schedule", 1, Schedule)
