package consistency

import "fmt"

import "github.com/phxsql/phxsql/paxos"

import "slices"

import "strings"

// Checkpoints and the answers of masters list what was not compared only as text. The beginning of an
// entry about a table is therefore a format that all releases share, and only this file knows it.
const (
	beforeReason = ": "
	beforeNode   = " on node "
)

// omission returns the entry for a table that was not compared completely.
func omission(t Table, why string) string { return t.String() + beforeReason + why }

// omissionOn is like omission, for a table on one node.
func omissionOn(t Table, node paxos.NodeID, why string) string {
	return fmt.Sprintf("%v%s%d%s%s", t, beforeNode, node, beforeReason, why)
}

// omits reports whether a list has an entry for a table.
func omits(skipped []string, t Table) bool {
	return slices.ContainsFunc(skipped, func(entry string) bool {
		return strings.HasPrefix(entry, t.String()+beforeReason) || strings.HasPrefix(entry, t.String()+beforeNode)
	})
}
