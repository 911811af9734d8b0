package membership

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/paxos"
)

// lostFileName is the file that lists permanently lost members. The file is needed because the
// cluster had no quorum with which to record their removal in the log; see package quorumloss.
const lostFileName = "lost-members.json"

// WriteLost stores the IDs of lost members in a stopped node's data directory. When the node later
// becomes the leader, it records those members in the log as former members.
func WriteLost(dir string, ids []paxos.NodeID) error {
	return datadir.Save(filepath.Join(dir, lostFileName), ids)
}

// retireLost records in the log that the members listed by WriteLost are former members. It returns
// false if it must be called again.
func (s *Service) retireLost(ctx context.Context) bool {
	path := filepath.Join(s.o.PendingJoin.dir, lostFileName)
	lost, found, err := datadir.Load[[]paxos.NodeID](path)
	if err == nil && !found || errors.Is(err, datadir.ErrCorrupt) {
		return true // a corrupt file is ignored
	}
	if err != nil || !s.o.Group.Leader().Ready || !s.retire(ctx, lost...) {
		return false
	}
	return datadir.Remove(path) == nil
}
