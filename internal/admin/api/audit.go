package api

import (
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// AuditRequest holds the options of a consistency check.
type AuditRequest struct {
	// AcceptMaster lists the tables for which the master's rows are accepted as correct, even if
	// the followers agree with each other and differ from the master. The followers are then
	// repaired. Each element is schema.table, or "*" for all tables.
	AcceptMaster []string `json:"accept_master,omitempty"`
}

func (r *AuditRequest) check() error { return nil }
func (r *AuditRequest) logAttrs() []any {
	return []any{"accept_master", strings.Join(r.AcceptMaster, ",")}
}

// AllTables stands for every table in AuditRequest.AcceptMaster.
const AllTables = "*"

// OutvotedHint returns a hint that tells the operator how to resolve a disputed table: a table in
// which the followers agree with each other, but differ from the master.
func OutvotedHint(table string) string {
	return "compare the rows on the read-only ports. To keep the followers' rows, run 'phxsql switchover --to FOLLOWER'; the old master is then repaired. " +
		"To keep the master's rows, run 'phxsql check-consistency --trust-master " + table + "'"
}

// AuditResult is the result of one consistency check of all tables.
type AuditResult struct {
	Tables int    `json:"tables"`
	Rows   uint64 `json:"rows"` // number of rows read on the master
	// Nodes are the members that were compared.
	Nodes []paxos.NodeID `json:"nodes"`
	// Skipped lists the tables, accounts and other objects that could not be compared, with
	// reasons.
	Skipped []string `json:"skipped,omitempty"`
	// Incomplete is true if at least one object could not be compared on all members that hold
	// data. Those objects are listed in Skipped.
	Incomplete bool `json:"incomplete,omitempty"`
	// Advice lists the routine grants, column grants and partial revokes that differ between
	// members. These differences do not take a member out of service.
	Advice   []string          `json:"advice,omitempty"`
	Diverged []AuditDivergence `json:"diverged,omitempty"`
	Took     Seconds           `json:"took_seconds"`
}

// AuditProgress describes the progress of a running consistency check.
type AuditProgress struct {
	Rows      uint64  `json:"rows"`                        // rows compared so far
	RowsTotal uint64  `json:"rows_total"`                  // estimated number of rows in all tables
	Table     string  `json:"table,omitempty"`             // the table being compared
	Remaining Seconds `json:"remaining_seconds,omitempty"` // estimated time left; 0 if unknown
	// Tables is the number of finished tables, out of TablesTotal.
	Tables      int `json:"tables,omitempty"`
	TablesTotal int `json:"tables_total,omitempty"`
}

// AuditResumesHint tells the user that the master will resume a failed consistency check. It
// applies only if the check has already saved its progress in a checkpoint.
const AuditResumesHint = "the master resumes the check automatically if audit.enabled is set; 'phxsql status' shows its progress, and 'phxsql why' its result"

// AdviceHintFor explains how to resolve a difference in AuditResult.Advice, which begins with the name of a system table.
func AdviceHintFor(advice string) string {
	if strings.HasPrefix(advice, "information_schema.COLUMN_STATISTICS") {
		return "run ANALYZE TABLE ... UPDATE HISTOGRAM on the master for each of these columns, or DROP HISTOGRAM if it should have none"
	}
	return "GRANT the privilege on the master, and then REVOKE it if the account should not have it; this makes all members consistent"
}

// AuditDivergence describes a member whose rows or accounts differed from the master's.
type AuditDivergence struct {
	Node paxos.NodeID `json:"node"`
	// Repaired is the number of differing rows that were repaired with the master's data.
	Repaired uint64 `json:"repaired,omitempty"`
	// Failed is the reason why some differences cannot be repaired. If it is set, the member must
	// be rebuilt.
	Failed string `json:"failed,omitempty"`
	// Undecided is set if the member has been neither repaired nor marked for a rebuild yet. The
	// next consistency check handles the difference.
	Undecided bool     `json:"undecided,omitempty"`
	Tables    []string `json:"tables"`
	// Outvoted is true if this follower and another follower have the same rows, which differ from
	// the master's rows. Nothing is repaired until an operator decides which rows are correct. If
	// Outvoted is set, Undecided is also set.
	Outvoted bool `json:"outvoted,omitempty"`
	// PreviousRowsFile is the file on the member that holds the rows as they were before the
	// repair.
	PreviousRowsFile string `json:"kept,omitempty"`
	// Where is the location of the first difference, within the table Tables[0].
	Where string `json:"where"`
}

// Repaired summarizes the repairs on one member since its agent started. A repair replaces rows
// that differ with the master's rows.
type Repaired struct {
	Rows  uint64    `json:"rows"`
	Table string    `json:"table"` // the most recently repaired table
	At    time.Time `json:"at"`
}
