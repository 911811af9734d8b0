package failover

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestNothingAcknowledgedIsLost injects each kind of process fault under load. An external replica
// and mysqlbinlog read the binary log throughout.
func TestNothingAcknowledgedIsLost(t *testing.T) {
	fixture.Parallel(t)
	var replica *externalReplica
	var reader *logReader
	failedOver := false // whether the readers of the current cluster have experienced a failover
	s := fixture.Share(t, drill.Options{})
	s.SetUp = func(t testing.TB, c *drill.Cluster) {
		replica = newExternalReplica(t, c, c.Nodes[1].RW)
		reader = startLogReader(t, c)
		failedOver = false
	}
	for _, k := range []struct {
		fault drill.Fault
		times int
	}{
		{drill.KillMaster, fixture.Size(2, 5)},
		{drill.KillMasterServer, fixture.Size(1, 3)},
		{drill.KillMasterAgent, 1},
		{drill.PauseMaster, 1},
		{drill.PauseFollower, 1},
		{drill.KillAll, 1},
		{drill.Switchover, fixture.Size(3, 10)},
	} {
		s.Run(k.fault.Name, func(t *testing.T, c *drill.Cluster) {
			fixture.InjectUnderLoad(t, c, k.fault, k.times)
			failedOver = failedOver || k.fault.Name == drill.KillMaster.Name
		})
	}
	s.Run("readers of the binary log", func(t *testing.T, c *drill.Cluster) {
		if !failedOver {
			fixture.InjectUnderLoad(t, c, drill.KillMaster, 1)
		}
		binlogReaders(t, c, replica, reader)
	})
}

func TestPartitionedMasterStopsServing(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Namespaces: true})
	fixture.InjectUnderLoad(t, c, drill.IsolateMaster, fixture.Size(1, 2))
}
