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

// lostFileName holds the ids of members that a cluster has lost while it could not write them
// down: see package quorumloss.
const lostFileName = "lost-members.json"

// WriteLost has a node that is stopped retire the ids of lost members when it leads.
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

// retireLost does what WriteLost has asked for. It reports whether nothing is left to do.
func (s *Service) retireLost(ctx context.Context) bool {
	path := filepath.Join(s.o.Wish.dir, lostFileName)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	var lost []paxos.NodeID
	if err == nil && json.Unmarshal(b, &lost) != nil {
		return true // it helps nobody
	}
	if err != nil || !s.o.Group.Leader().Ready || !s.retire(ctx, lost...) {
		return false
	}
	return os.Remove(path) == nil
}
