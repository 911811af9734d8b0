package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Cause names the main factor that would delay or prevent a failover.
type Cause string

// The values of Cause. Programs depend on these strings, and new values may be added.
const (
	CauseNone             Cause = "none"              // there is no backlog worth mentioning
	CauseTransactions     Cause = "transactions"      // many small transactions
	CauseLargeTransaction Cause = "large_transaction" // one transaction that is slow to apply
	CauseStatement        Cause = "statement"         // a long DDL statement
	CauseLock             Cause = "lock"              // the applier waits for a lock
	CauseUnknown          Cause = "unknown"           // the member lags and does not report why
	CauseNoQuorum         Cause = "no_quorum"         // no majority would remain without the master
	CauseNoCandidate      Cause = "no_candidate"      // no other member is able to become the master
	CausePaused           Cause = "paused"            // an operator has paused failover
)

// Estimate is a predicted duration.
type Estimate struct {
	Seconds Seconds `json:"seconds"`
	// Complete is false if part of the duration could not be estimated. Seconds is then a lower
	// bound.
	Complete bool `json:"complete"`
}

// String formats the estimate, such as "about 1.5s" or "unknown, at least 30s".
func (e Estimate) String() string {
	switch d := time.Duration(e.Seconds); {
	case e.Complete:
		return "about " + RoundedTime(d)
	case d >= time.Second:
		return "unknown, at least " + RoundedTime(d)
	}
	return "unknown"
}

// RoundedTime formats a duration, rounded to a precision that suits an estimate.
func RoundedTime(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// Operation describes one long statement or transaction. Its text fields have a limited length, and
// contain only printable UTF-8.
type Operation struct {
	// Kind is the type of statement, such as ALTER TABLE or UPDATE.
	Kind string `json:"kind"`
	// Statement is the SQL text, without string literals and comments. It is set only for DDL
	// statements on tables, except CREATE TABLE.
	Statement string `json:"statement,omitempty"`
	// Table is the affected table, as schema.name. For a transaction, it is the table with the most
	// changed rows.
	Table string `json:"table,omitempty"`
	// Rows is the number of changed rows. It is extrapolated for very large transactions.
	Rows uint64 `json:"rows,omitempty"`
	// OnMaster is how long the operation took on the master, to within a second.
	OnMaster Seconds `json:"master_seconds,omitempty"`
	// Elapsed is how long the operation has been observed running on this member.
	Elapsed Seconds `json:"elapsed_seconds,omitempty"`
	// Progress is the completed fraction, from 0 to 1. It is absent if the server reports no
	// progress.
	Progress *float64 `json:"progress,omitempty"`
	// Waiting is true while the operation is waiting for a lock.
	Waiting bool `json:"waiting,omitempty"`
}

// String describes the operation on one line.
func (o *Operation) String() string {
	what := o.Kind
	switch {
	case o.Statement != "":
		what = o.Statement
	case o.Rows == 1:
		what += " of 1 row"
	case o.Rows > 1:
		what += fmt.Sprintf(" of %d rows", o.Rows)
	}
	var facts []string
	if o.Table != "" {
		facts = append(facts, "table "+o.Table)
	}
	if o.Progress != nil {
		facts = append(facts, fmt.Sprintf("%d%% done", int(*o.Progress*100)))
	}
	if o.Waiting {
		facts = append(facts, "waiting for a lock")
	}
	if o.Elapsed > 0 {
		facts = append(facts, "running for "+RoundedTime(time.Duration(o.Elapsed)))
	}
	if o.OnMaster > 0 {
		facts = append(facts, "originally took "+time.Duration(o.OnMaster).String())
	}
	if len(facts) == 0 {
		return what
	}
	return what + " (" + strings.Join(facts, ", ") + ")"
}

// Backlog describes the transactions that are committed in the replicated log, but that a member
// has not applied yet. The member must apply them before it can accept writes as the master.
type Backlog struct {
	Cause        Cause    `json:"cause"`
	Transactions uint64   `json:"transactions"`
	Remaining    Estimate `json:"remaining"`
	// Rate is the measured number of small transactions applied per second.
	Rate float64 `json:"transactions_per_second,omitempty"`
	// Operation is the statement or transaction that Cause refers to.
	Operation *Operation `json:"operation,omitempty"`
	// Lock describes the lock that the applier waits for, and its holder if that is known.
	Lock string `json:"lock,omitempty"`
}

// String describes the backlog in a phrase to print after the member's name, such as "has 14
// transactions to apply; time left: about 21s".
func (b *Backlog) String() string {
	count := fmt.Sprintf("%d transactions", b.Transactions)
	if b.Transactions == 1 {
		count = "1 transaction"
	}
	text := "has " + count + " to apply"
	switch {
	case b.Cause == CauseLock:
		text += " and waits for " + b.Lock
	case b.Cause == CauseTransactions && b.Rate >= 10:
		text += fmt.Sprintf(" at %.0f per second", b.Rate)
	case b.Cause == CauseTransactions && b.Rate > 0:
		text += fmt.Sprintf(" at %.1f per second", b.Rate)
	case b.Cause == CauseUnknown:
		text += " and reports no details"
	}
	if b.Operation != nil {
		text += ": " + b.Operation.String()
	}
	return text + "; time left: " + b.Remaining.String()
}

// Failover estimates how long writes would be unavailable if the master were lost now.
type Failover struct {
	// Estimate is the duration of the master's lease, plus the time that the member that would be
	// ready first needs to apply its backlog. It is absent if no failover is possible.
	Estimate *Estimate `json:"estimate,omitempty"`
	Cause    Cause     `json:"cause"`
	// Member is the candidate that would be ready first. See that member's MemberStatus.Backlog for
	// details.
	Member paxos.NodeID `json:"member,omitempty"`
}

// Outage describes the time during which no member accepts writes.
type Outage struct {
	// Seconds is how long the outage has lasted. It is absent if the outage began before the
	// members started.
	Seconds *Seconds `json:"seconds,omitempty"`
	// Leader is the member that was elected to be the next master; 0 if there is none yet.
	Leader paxos.NodeID `json:"leader,omitempty"`
	// LeaseHolder is a member that still holds the leader's lease, but has failed or is stepping
	// down. No other member can be elected until the holder transfers leadership or the lease
	// expires.
	LeaseHolder paxos.NodeID `json:"lease_holder,omitempty"`
}

// KeylessTables are large tables with neither a primary key nor a unique key on NOT NULL columns.
type KeylessTables struct {
	Count int `json:"count"`
	// Largest lists up to ten of these tables, the largest first.
	Largest []TableRows `json:"largest"`
}

// TableRows is a table with the number of rows in its InnoDB statistics.
type TableRows struct {
	Table string `json:"table"`
	Rows  uint64 `json:"rows"`
}
