package datadir

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// CheckClaim returns an error if the node could not start with the given data directory, for
// example because the directory belongs to another node. It changes nothing. The parameter
// "automatic" is true if the node is configured with bootstrap.members. Such a node calls Settle at
// its start, so CheckClaim then also accepts an incomplete restore, and a directory that Discard
// has marked.
func CheckClaim(dir string, node paxos.NodeID, automatic bool) error {
	if err := CheckLog(dir); err != nil {
		return err
	}
	if !automatic {
		if err := checkRestored(dir); err != nil {
			return err
		}
	}
	owner, err := Owner(dir)
	switch {
	case err != nil || (automatic && has(dir, discardName)):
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
