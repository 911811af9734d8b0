package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/paxos"
)

// lostFileName holds the IDs of members that were lost while the cluster had no quorum to record
// it; see package quorumloss.
const lostFileName = "lost-members.json"

// WriteLost stores the IDs of lost members in a stopped node's data directory. The node retires
// them once it is the leader.
func WriteLost(dir string, ids []paxos.NodeID) error {
	b, err := json.Marshal(ids)
	if err != nil {
		return fmt.Errorf("encode %s: %w", lostFileName, err)
	}
	if err := datadir.WriteFile(filepath.Join(dir, lostFileName), append(b, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", lostFileName, err)
	}
	return nil
}

// retireLost retires the IDs stored by WriteLost. It reports whether it is done.
func (s *Service) retireLost(ctx context.Context) bool {
	path := filepath.Join(s.o.PendingJoin.dir, lostFileName)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	var lost []paxos.NodeID
	if err == nil && json.Unmarshal(b, &lost) != nil {
		return true // a corrupt file is ignored
	}
	if err != nil || !s.o.Group.Leader().Ready || !s.retire(ctx, lost...) {
		return false
	}
	return os.Remove(path) == nil
}
