// Package placement holds what a node has learned about the reads of its splitting port: which statements
// should stay on the master, and why reads have stayed there.
//
// Nothing here decides whether a follower's result is correct. A wrong guess costs only time.
package placement

// Reason says why the master runs a read. It is a metric label, and part of the admin API. The empty Reason
// means that a follower may run the read.
type Reason string

// These reasons follow from the statement.
const (
	NoTable     Reason = "no_table"
	Locking     Reason = "locking"
	Variable    Reason = "variable"
	Function    Reason = "function"
	SystemTable Reason = "system_table"
	Protocol    Reason = "protocol"
)

// These reasons follow from the session.
const (
	Transaction  Reason = "transaction"
	Snapshot     Reason = "snapshot"
	Held         Reason = "held"
	Setting      Reason = "setting"
	UnknownState Reason = "unknown_state"
	Login        Reason = "login"
)

// These reasons are learned from executions.
const (
	Short       Reason = "short"
	Warning     Reason = "warning"
	Error       Reason = "error"
	LargeResult Reason = "large_result"
)

// These reasons follow from the cluster.
const (
	Definition     Reason = "ddl"
	Loading        Reason = "loading"
	LockedTables   Reason = "locked_tables"
	Busy           Reason = "busy"
	NoFollower     Reason = "no_follower"
	FollowerFailed Reason = "follower_failed"
)

// Explanation describes a Reason to an operator.
type Explanation struct {
	Reason        Reason
	Cause, Remedy string
}

// Explanations has an entry for each Reason. Scripts find the members in the output of 'phxsql status' by the
// words "master" and "follower" between spaces, so the texts avoid those.
var Explanations = []Explanation{
	{NoTable, "the query reads no table", "none is needed: such queries are usually cheap"},
	{Locking, "the query has a locking clause or INTO", "remove FOR UPDATE or FOR SHARE where no write follows"},
	{Variable, "the query uses a variable, or a hint that sets one", "pass the value as a literal or a parameter"},
	{Function, "the query or its view calls a stored function, or one that depends on the server, such as NOW() or MATCH",
		"pass the value as a literal or a parameter"},
	{SystemTable, "the query reads a system schema", "cache the result in the application"},
	{Protocol, "the query uses a cursor or long data, or was prepared with other settings", "fetch without a cursor, and prepare after SET and USE"},
	{Transaction, "the query is in a transaction that may write", "read with autocommit, or after START TRANSACTION READ ONLY"},
	{Snapshot, "followers cannot reproduce the transaction's snapshot", "read with autocommit, or at READ COMMITTED"},
	{Held, "the session holds a lock, a temporary table, a handler or a cursor", "release it, or use a separate connection for it"},
	{Setting, "a setting of the session applies only to the master", "remove the setting; the manual's page on splitting lists them"},
	{UnknownState, "a stored program or dynamic SQL may have changed the session", "none is needed: the state is checked"},
	{Login, "the session cannot log in to followers with the same account and roles", "connect again, and check the account's limits"},
	{Short, "the query is so short that followers would not relieve the master", "use a connection pool with autocommit, and reuse prepared statements"},
	{Warning, "the query raises warnings that followers cannot pass on", "run SHOW WARNINGS after the query, and correct it"},
	{Error, "the query has failed on a follower, or follows an error", "correct the query, or end the lock on the follower"},
	{LargeResult, "the result exceeds 10,000 rows or 4 MiB", "read it in pages, or from the read-only port"},
	{Definition, "DDL or an account statement has just run", "none is needed"},
	{Loading, "the node is reading the definitions of views, stored programs and foreign keys, as after its start", "none is needed"},
	{LockedTables, "a session holds LOCK TABLES ... WRITE", "use transactions instead of table locks"},
	{Busy, "the followers are busier than the master", "add a learner"},
	{NoFollower, "all followers are unhealthy or behind", "see the members in 'phxsql status'"},
	{FollowerFailed, "the query's server has failed or lagged", "see the members in 'phxsql status'"},
}

// Explain returns the explanation of a reason. A reason of a later release has neither cause nor remedy.
func Explain(r Reason) Explanation {
	for _, e := range Explanations {
		if e.Reason == r {
			return e
		}
	}
	return Explanation{Reason: r}
}
