package libraries

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// change is a kind of change of master.
type change struct {
	kill      bool // the master's mysqld is killed; otherwise there is a switchover
	viaMaster bool // the clients use the old master's node; otherwise they use the other two
	duringDDL bool // the paused commands are DDL statements, and the master is killed while it runs them
}

// betweenCommands are the changes that happen while the runs are paused.
var betweenCommands = []change{{}, {viaMaster: true}, {kill: true}, {kill: true, viaMaster: true}}

// allChanges also has those that interrupt statements.
var allChanges = append(slices.Clone(betweenCommands), change{kill: true, duringDDL: true}, change{kill: true, viaMaster: true, duringDDL: true})

// selectedChanges returns the changes that the flags select.
func selectedChanges(t *testing.T, changes []change) (selected []change) {
	for _, c := range changes {
		if matches(t, changePattern, c.String()) {
			selected = append(selected, c)
		}
	}
	if len(selected) == 0 {
		t.Skipf("no round matches %q", *changePattern)
	}
	return selected
}

func (c change) cause() string {
	if c.duringDDL {
		return "kill-during-ddl"
	}
	if c.kill {
		return "kill"
	}
	return "switchover"
}

func (c change) String() string {
	if c.viaMaster {
		return c.cause() + "/via-master"
	}
	return c.cause() + "/via-followers"
}

// clientNodes returns the nodes to which the clients connect.
func (c change) clientNodes(cluster *drill.Cluster, master *drill.Node) []*drill.Node {
	return slices.DeleteFunc(slices.Clone(cluster.Nodes), func(n *drill.Node) bool { return (n == master) != c.viaMaster })
}

// replace changes the master, and waits for the new one.
func (c change) replace(t *testing.T, cluster *drill.Cluster, master *drill.Node) {
	if c.kill {
		fixture.NoError(t, master.KillServer())
	} else {
		fixture.MustRun(t, fixture.Timeout(t, 2*time.Minute), cluster, "switchover")
	}
	testenv.EventuallyNil(t, "another master", func() error { return cluster.MasterBesides(t.Context(), master) })
}
