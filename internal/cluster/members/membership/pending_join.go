package membership

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// Join is a node's request to join a cluster. It is stored in the data directory until the join is
// complete, so that an interrupted join resumes after a restart.
type Join struct {
	Format int `json:"format"` // file format version, currently 1
	// Seeds holds the admin addresses of existing members. It is empty if an existing member
	// initiated the join.
	Seeds []string `json:"seeds,omitempty"`
	// Role is voter, witness or learner.
	Role string `json:"role"`
	// Replace is the member that the node replaces, or 0.
	Replace paxos.NodeID `json:"replace,omitempty"`
	// Cluster and Members are set once the node has been invited.
	Cluster string           `json:"cluster,omitempty"`
	Members []api.InitMember `json:"members,omitempty"`
}

// PrepareJoin stores a join request in the data directory. The node must be new.
func PrepareJoin(cfg config.Config, j Join) error {
	if err := CheckNew(cfg); err != nil {
		return err
	}
	if err := datadir.Claim(cfg.Node.DataDir, cfg.Node.ID); err != nil {
		return err
	}
	return writeJoin(cfg.Node.DataDir, j)
}

// CheckNew returns an error if the data directory shows that the node already belongs to a cluster.
// It changes nothing. A pending join is not an error, so that the join command can be repeated.
func CheckNew(cfg config.Config) error {
	dir := cfg.Node.DataDir
	if _, err := os.Stat(filepath.Join(dir, datadir.JoinFileName)); err == nil || !datadir.HasLog(dir) {
		return nil
	}
	if blank, err := datadir.Blank(dir); err != nil || blank {
		return err
	}
	return hint.Add(fmt.Errorf("join: %s contains the log of an existing node", dir),
		"set node.data_dir to a new directory, and node.id to an ID that was never used")
}

func writeJoin(dir string, j Join) error {
	j.Format = 1
	return datadir.Save(filepath.Join(dir, datadir.JoinFileName), j)
}

// PendingJoin holds the node's request to join a cluster, if there is one, until the node has
// joined. It is safe for concurrent use.
type PendingJoin struct {
	dir string

	mu      sync.Mutex
	join    *Join // nil if no join is pending
	problem api.Problem
}

// ReadPendingJoin reads the pending join from a data directory.
func ReadPendingJoin(dir string) (*PendingJoin, error) {
	join, found, err := datadir.Load[Join](filepath.Join(dir, datadir.JoinFileName))
	switch {
	case errors.Is(err, datadir.ErrCorrupt), found && join.Format != 1:
		return nil, hint.Add(fmt.Errorf("read %s: it is damaged", datadir.JoinFileName), "run 'phxsql join' again")
	case err != nil:
		return nil, err
	case !found:
		return &PendingJoin{dir: dir}, nil
	}
	return &PendingJoin{dir: dir, join: &join}, nil
}

// Get returns the pending join, or false if there is none.
func (w *PendingJoin) Get() (Join, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.join == nil {
		return Join{}, false
	}
	return *w.join, true
}

// Role returns the requested role, or 0 if no join is pending.
func (w *PendingJoin) Role() paxos.Role {
	j, ok := w.Get()
	if !ok {
		return 0
	}
	return api.RoleOf(j.Role)
}

// Problem reports why the join is blocked. It returns false if no problem is known.
func (w *PendingJoin) Problem() (api.Problem, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.problem, w.join != nil && w.problem.Name != ""
}

// put durably replaces the pending join.
func (w *PendingJoin) put(j Join) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := writeJoin(w.dir, j); err != nil {
		return err
	}
	w.join = &j
	return nil
}

func (w *PendingJoin) complete() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.join = nil
	_ = datadir.Remove(filepath.Join(w.dir, datadir.JoinFileName)) // a leftover file is harmless: the next start finds that the join is complete
}

func (w *PendingJoin) setProblem(p api.Problem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.problem = p
}
