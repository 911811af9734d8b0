package e2e

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// injectUnderLoad injects a fault the given number of times under load, and then verifies the
// cluster's data.
func injectUnderLoad(t *testing.T, c *drill.Cluster, f drill.Fault, times int) {
	t.Helper()
	w := load(t, c)
	var rs []drill.Result
	for range times {
		r, err := w.Endure(context.Background(), f)
		if err != nil {
			t.Fatal(err)
		}
		rs = append(rs, r)
	}
	t.Logf("\n%s", drill.Summary(rs))
	for e, n := range w.Errors() {
		t.Logf("clients saw %d times: %s", n, e)
	}
	verifyWorkload(t, c, w)
}

// TestNothingAcknowledgedIsLost injects each kind of process fault under load. An external replica
// and mysqlbinlog read the binary log throughout.
func TestNothingAcknowledgedIsLost(t *testing.T) {
	t.Parallel()
	var replica *externalReplica
	var reader *logReader
	s := share(t, drill.Options{})
	s.setUp = func(t testing.TB, c *drill.Cluster) {
		replica, reader = newExternalReplica(t, c, c.Nodes[1].RW), startLogReader(t, c)
	}
	for _, k := range []struct {
		fault drill.Fault
		times int
	}{
		{drill.KillMaster, 5},
		{drill.KillMasterServer, 3},
		{drill.KillMasterAgent, 1},
		{drill.PauseMaster, 1},
		{drill.PauseFollower, 1},
		{drill.KillAll, 1},
		{drill.Switchover, 10},
	} {
		s.run(k.fault.Name, func(t *testing.T, c *drill.Cluster) { injectUnderLoad(t, c, k.fault, k.times) })
	}
	s.run("readers of the binary log", func(t *testing.T, c *drill.Cluster) {
		injectUnderLoad(t, c, drill.KillMaster, 1) // ensures that the readers cross a failover, even on a new cluster
		binlogReaders(t, c, replica, reader)
	})
}

func TestPartitionedMasterStopsServing(t *testing.T) {
	t.Parallel()
	c := start(t, drill.Options{Namespaces: true})
	injectUnderLoad(t, c, drill.IsolateMaster, 2)
}
