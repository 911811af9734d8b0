package datadir

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// CheckClaim returns an error if the node could not start with the given data directory. It changes
// nothing. If the node uses automatic membership, CheckClaim makes the same checks as Settle.
// Otherwise it makes the same checks as Claim.
func CheckClaim(dir string, node paxos.NodeID, automatic bool) error {
	if !automatic {
		if err := checkRestored(dir); err != nil {
			return err
		}
	}
	owner, err := Owner(dir)
	switch {
	case err != nil || automatic && has(dir, discardName):
		return err
	case owner == 0:
		return checkUnused(dir)
	case owner == node:
		return nil
	}
	if blank, err := Blank(dir); err == nil && blank {
		return nil
	}
	return hint.Add(fmt.Errorf("open data directory %s: it belongs to node %d, not to node %d: %w", dir, owner, node, ErrOtherNode),
		"correct node.id or node.data_dir; two nodes must not share a directory")
}
