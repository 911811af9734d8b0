package api

import (
	"fmt"
	"strings"
)

// RepairHint warns that a repair of rows does not reach replicas outside the cluster.
const RepairHint = "a repair is not in the binary log, so compare these tables on external replicas too"

// Outcome describes how a difference was resolved, or why it was not.
func (d AuditDivergence) Outcome() string {
	switch {
	case d.Failed != "":
		return "it must be rebuilt: " + d.Failed
	case d.Outvoted:
		return "not repaired, because followers agree against the master\n  hint: " + OutvotedHint(strings.Join(d.Tables, ","))
	case d.Undecided:
		return "not repaired yet: the repair is retried automatically"
	case d.PreviousRowsFile != "":
		return fmt.Sprintf("repaired with %d rows from the master; its previous rows are in %s", d.Repaired, d.PreviousRowsFile)
	}
	return fmt.Sprintf("repaired with %d rows from the master", d.Repaired)
}
