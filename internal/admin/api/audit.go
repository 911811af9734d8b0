package api

import (
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// AuditRequest holds the options of a consistency check.
type AuditRequest struct {
	// AcceptMaster lists tables, as schema.table or "*" for all, in which followers are repaired even
	// if they agree with each other against the master.
	AcceptMaster []string `json:"accept_master,omitempty"`
}

func (r *AuditRequest) check() error { return nil }
func (r *AuditRequest) logAttrs() []any {
	return []any{"accept_master", strings.Join(r.AcceptMaster, ",")}
}

// AllTables stands for every table in AuditRequest.AcceptMaster.
const AllTables = "*"

// OutvotedHint says how to decide about a table in which followers agree against the master.
func OutvotedHint(table string) string {
	return "compare the rows on the read-only ports. To keep the followers' rows, run 'phxsql switchover --to FOLLOWER'; the old master is then repaired. " +
		"To keep the master's rows, run 'phxsql audit now --accept-master " + table + "'"
}

// AuditResult is the result of one pass over all tables.
type AuditResult struct {
	Tables int    `json:"tables"`
	Rows   uint64 `json:"rows"` // read on the master
	// Nodes are the members that were compared.
	Nodes []paxos.NodeID `json:"nodes"`
	// Skipped lists the tables, accounts and other objects that could not be compared, with
	// reasons.
	Skipped []string `json:"skipped,omitempty"`
	// Incomplete reports that something was not compared on all members with data; Skipped names it.
	Incomplete bool `json:"incomplete,omitempty"`
	// Advice names the routine grants, column grants and partial revokes that differ. No member is
	// taken out of service because of them.
	Advice   []string          `json:"advice,omitempty"`
	Diverged []AuditDivergence `json:"diverged,omitempty"`
	Took     Seconds           `json:"took_seconds"`
}

// AuditProgress describes a running pass over all tables.
type AuditProgress struct {
	Rows      uint64  `json:"rows"`                        // compared so far
	RowsTotal uint64  `json:"rows_total"`                  // an estimate
	Table     string  `json:"table,omitempty"`             // being compared
	Remaining Seconds `json:"remaining_seconds,omitempty"` // an estimate; 0 if unknown
	// Tables is the number of finished tables, out of TablesTotal.
	Tables      int `json:"tables,omitempty"`
	TablesTotal int `json:"tables_total,omitempty"`
}

// AuditResumesHint is for a pass that has failed after its first checkpoint.
const AuditResumesHint = "the master resumes the check automatically if audit.enabled is set; 'phxsql status' shows its progress, and 'phxsql why' its result"

// AdviceHint explains how to resolve the differences in AuditResult.Advice.
const AdviceHint = "GRANT the privilege on the master, and then REVOKE it if the account should not have it; this makes all members consistent"

// AuditDivergence describes a member whose rows or accounts differed from the master's.
type AuditDivergence struct {
	Node paxos.NodeID `json:"node"`
	// Repaired is the number of rows that were then repaired from the master.
	Repaired uint64 `json:"repaired,omitempty"`
	// Failed is the reason why the differences cannot all be repaired. The member must be rebuilt.
	Failed string `json:"failed,omitempty"`
	// Undecided is set if no action has been taken yet. The next consistency check takes it.
	Undecided bool     `json:"undecided,omitempty"`
	Tables    []string `json:"tables"`
	// Outvoted says that another follower agrees with this one, so nothing is repaired until an
	// operator has decided. Undecided is set too.
	Outvoted bool `json:"outvoted,omitempty"`
	// PreviousRowsFile is the file on the member that holds its previous rows.
	PreviousRowsFile string `json:"kept,omitempty"`
	// Where locates the first difference, in the first of Tables.
	Where string `json:"where"`
}

// Repaired describes the rows that a member has repaired from the master since its agent started.
type Repaired struct {
	Rows  uint64    `json:"rows"`
	Table string    `json:"table"` // the most recently repaired table
	At    time.Time `json:"at"`
}
