package applier

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// Controls extends an Admin with the operations that steer or suspend the server's applier. It remains
// valid when the server restarts.
type Controls struct {
	*sqladmin.Admin
	// evicted is set when EvictPrepared rolls back prepared XA transactions. It is cleared at the
	// server's next start.
	evicted   atomic.Bool
	confirmed atomic.Pointer[confirmedSet] // see AwaitSet

	Replica   *Replica         // replication, whose source is the node's own agent
	Blockers  Blockers         // the clients whose locks delay the node
	Batches   *Batches         // batches: groups of transactions that are applied as one
	Variables *Variables       // the session variables of the replication applier
	Spatial   *SpatialIndexes  // indexes that are hidden from the applier
	Repairs   *Repairs         // data changes that are local to this server
	Alters    *Alters          // ALTER TABLE statements that run on the master and its followers at once
	FullText  *FullTextIndexes // indexes that are rebuilt after a crash

	Histograms *Histograms // the statistics that a read-only server does not maintain
}

// New returns the controls of a server.
func New(admin *sqladmin.Admin) *Controls {
	c := admin.Client
	s := &Controls{Admin: admin}
	s.Spatial = &SpatialIndexes{server: s}
	s.Histograms = &Histograms{server: s}
	s.Blockers = Blockers{diagnostics.Queries{Sessions: s.Sessions}}
	s.Replica = &Replica{Client: c, blockers: s.Blockers, spatial: s.Spatial}
	s.Variables = &Variables{replica: s.Replica}
	s.Batches = &Batches{replica: s.Replica, life: s.Life, evicted: &s.evicted}
	s.Replica.variables = s.Variables
	s.Replica.batched = s.Batches
	s.Repairs = &Repairs{Client: c, life: s.Life, local: s.Local, replica: s.Replica}
	s.FullText = &FullTextIndexes{Client: c, local: s.Local}
	s.Alters = &Alters{Client: c, life: s.Life, replica: s.Replica}
	return s
}

// ResetProcessState clears the state that belongs to the previous server process. The supervisor
// calls it after launching a new process, while holding Supervisor.Work.
func (s *Controls) ResetProcessState() {
	s.Binlog.ResetState()
	s.evicted.Store(false)
	s.confirmed.Store(nil)
	s.FullText.record = nil
}

// Recover prepares a newly started server to become a master or a follower. It removes leftover
// replication channels, makes hidden indexes visible, rebuilds damaged FULLTEXT indexes,
// installs missing SQL functions such as MD5(), and checks the keyring. The caller holds Supervisor.Work.
func (s *Controls) Recover(ctx context.Context) error {
	if err := errors.Join(s.Replica.removeLeftovers(ctx), s.Spatial.showAtStart(ctx), s.FullText.RecoverAtStart(ctx)); err != nil {
		return err
	}
	s.InstallFunctions(ctx)
	return s.Keyring.CheckAtStart(ctx)
}
