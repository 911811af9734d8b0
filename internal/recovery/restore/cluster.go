package restore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// createCluster turns the server that has replayed the log into the only node of a new cluster.
func (r *restorer) createCluster(ctx context.Context, p *replay, res *Result) error {
	if err := checkReadable(ctx, p.server); errors.Is(err, errUnreadable) && r.o.AllowInexact {
		r.o.Logger.Warn("restored tables are unreadable", "error", err)
	} else if err != nil {
		return err
	}
	xa, err := findPrepared(p.log, p.journal, p.from.base)
	if err != nil {
		return err
	}
	decided := res.Executed.Minus(xa.gtids())
	if err := persistGTIDs(ctx, p.server, decided, xa.gtids()); err != nil {
		return err
	}
	res.Prepared = len(xa.sizes)
	if res.Events, err = p.server.Events.Count(ctx); err != nil {
		return err
	}
	old, _ := p.journal.Settings()
	inherited := inheritedSettings(old)
	if err := r.chooseForeignKeys(ctx, p.server, inherited); err != nil {
		return err
	}
	if err := p.server.Shutdown(ctx); err != nil {
		return err
	}
	c := &r.o.Config
	addr, err := c.Advertised()
	if err != nil {
		return err
	}
	base := journal.Base{Next: p.journal.Through() + 1, Executed: decided, Settings: inherited, Disabled: p.journal.Disabled()}
	if res.Events > 0 {
		if err := pauseEvents(base.Settings, p.eventHorizon(res.Newest)); err != nil {
			return err
		}
	}
	res.Cluster, err = bootstrap(bootstrapOptions{
		Dir: c.Node.DataDir, KeyDir: c.Encryption.KeyDir, Group: r.o.Group, Self: c.Node.ID, Name: c.DisplayName(), Peer: addr.Peer,
		Base: base, Prepared: xa, Logger: r.o.Logger,
	})
	if err != nil {
		return err
	}
	return datadir.EndRestore(c.Node.DataDir)
}

// eventHorizon returns how far the old cluster had run its scheduled events at the restored moment,
// given Result.Newest. An event that was due later has left nothing in the restored data.
func (p *replay) eventHorizon(newest time.Time) sqladmin.Horizon {
	if newest.After(p.from.Newest) {
		return sqladmin.Horizon{Through: newest}
	}
	return sqladmin.Horizon{Through: p.from.Newest}
}

// persistGTIDs ensures that the server's gtid_executed still includes all completed transactions
// after a restart. A replica holds some GTIDs only in memory, such as the GTID of an XA PREPARE. A
// restart loses them, and the new cluster's log does not contain those transactions. To find the
// affected GTIDs, persistGTIDs kills and restarts the server. It then adds the missing GTIDs to
// gtid_purged.
//
// The first set holds the completed transactions, and the second holds the XA transactions that are
// still prepared.
func persistGTIDs(ctx context.Context, s *mysqld.Server, decided, undecided *gtid.Set) error {
	if _, err := s.Flush(ctx); err != nil {
		return err
	}
	if err := s.Kill(); err != nil {
		return err
	}
	if err := s.Start(ctx); err != nil {
		return err
	}
	kept, err := s.ExecutedSet(ctx)
	if err != nil {
		return err
	}
	stillPrepared, err := s.Prepared(ctx)
	if err != nil {
		return err
	}
	resent := undecided.Minus(kept)
	if resent.Count()+uint64(len(stillPrepared)) < undecided.Count() {
		return errors.New("restore prepared XA transactions: the server kept the GTID of one that it rolled back")
	}
	lost := decided.Minus(kept)
	if err := addGTIDs(ctx, s, lost); err != nil {
		return fmt.Errorf("record executed GTIDs: %w", err)
	}
	_, err = s.Flush(ctx)
	return err
}

// gtidsPerStatement limits the GTIDs in one statement, so that the statement stays below any usual
// max_allowed_packet.
const gtidsPerStatement = 50_000

func addGTIDs(ctx context.Context, s *mysqld.Server, set *gtid.Set) error {
	conn, end, err := s.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	batch, left := &gtid.Set{}, set.Count()
	for g := range set.All() {
		batch.Add(g)
		if left--; left%gtidsPerStatement != 0 {
			continue
		}
		if _, err := conn.ExecContext(ctx, "SET GLOBAL gtid_purged = ?", "+"+batch.String()); err != nil {
			return err
		}
		batch = &gtid.Set{}
	}
	return nil
}
