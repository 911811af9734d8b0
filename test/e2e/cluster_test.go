package e2e

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/paxos"
)

// start starts a cluster, waits until it serves clients, and stops it when the test ends. It skips
// the test if the options need privileges that the user lacks.
func start(t testing.TB, opt drill.Options) *drill.Cluster {
	t.Helper()
	if opt.Namespaces && os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	if opt.Disks {
		if err := powerloss.Possible(); err != nil {
			t.Skip(err)
		}
	}
	opt.Dir, opt.Program, opt.Logf, opt.Nodes = tempDirKeptOnFailure(t), cmp.Or(opt.Program, program), t.Logf, cmp.Or(opt.Nodes, 3)
	opt.BufferPool = cmp.Or(opt.BufferPool, size(drill.SmallBufferPool, ""))
	c, err := drill.New(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if !testenv.Long() && !opt.Disks { // power cuts also test that initialization syncs its files
		for _, n := range c.Nodes {
			seedData(t, n)
		}
	}
	if err := c.Start(timeout(t, 2*time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

// seedData gives a node an initialized MySQL data directory, which saves seconds of CPU time.
func seedData(t testing.TB, n *drill.Node) {
	t.Helper()
	if err := datadir.Claim(n.Dir(), paxos.NodeID(n.ID)); err != nil {
		t.Fatal(err)
	}
	if err := (mysqltest.Template{Engine: engine}).SeedNode(t.Context(), filepath.Join(n.Dir(), drill.DataPart)); err != nil {
		t.Fatal(err)
	}
}

// tempDirKeptOnFailure returns a temporary directory whose path is short enough for Unix sockets. It is
// removed only if the test passes.
func tempDirKeptOnFailure(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "phx")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the nodes' files are in %s", dir)
			return
		}
		os.RemoveAll(dir)
	})
	return dir
}

// sharedCluster runs subtests in turn on one cluster. After a failure the next subtest gets a new
// cluster, so that one failure neither hides nor causes another.
type sharedCluster struct {
	parent *testing.T
	opt    drill.Options
	setUp  func(testing.TB, *drill.Cluster) // optional; runs on each new cluster

	cluster *drill.Cluster
	scope   *scope
}

func share(t *testing.T, opt drill.Options) *sharedCluster {
	s := &sharedCluster{parent: t, opt: opt, scope: &scope{TB: t}}
	t.Cleanup(s.scope.end)
	return s
}

func (s *sharedCluster) run(name string, test func(*testing.T, *drill.Cluster)) {
	passed := s.parent.Run(name, func(t *testing.T) {
		s.scope.TB = t
		if s.cluster == nil {
			s.cluster = start(s.scope, s.opt)
			if s.setUp != nil {
				s.setUp(s.scope, s.cluster)
			}
		}
		test(t, s.cluster)
	})
	s.scope.TB, s.scope.failed = s.parent, !passed
	if !passed {
		s.scope.end()
		s.cluster = nil
	}
}

// scope reports to the test that is running, but defers cleanups until end.
type scope struct {
	testing.TB
	cleanups []func()
	failed   bool // the last subtest has failed
}

func (s *scope) Failed() bool { return s.failed }

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *scope) end() {
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
	s.cleanups = nil
}
