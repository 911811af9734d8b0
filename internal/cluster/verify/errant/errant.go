// Package errant adds harmless errant transactions to the replicated log. These are statements such
// as FLUSH STATUS, which change no data but still get a GTID on a read-only server. The log gets an
// empty transaction for each such GTID, so that all servers have the same GTID set again. An errant
// transaction that changes data is not harmless: its server has diverged.
package errant

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// fileName is the file that stores the GTIDs of harmless errant transactions until the
	// replicated log has those GTIDs. Only the server's binary log shows whether a transaction is
	// harmless. The result must be saved, because the binary log may be deleted while the GTID
	// remains in gtid_executed.
	fileName = "errant.gtid"
	// askEvery is the retry interval for requests to the master.
	askEvery = time.Second
	// maxAsked limits the GTIDs in one request. The remaining GTIDs are sent in later requests.
	maxAsked = 1000
)

// call is the RPC that asks the master to write empty transactions.
var call = peers.Declare[request, peers.Nothing]("errant")

type request struct {
	Set string `json:"set"`
}

// Options configures a Keeper.
type Options struct {
	Self    paxos.NodeID
	Dir     string // the node's data directory
	Journal *journal.Journal
	Binlog  *sqladmin.Binlog
	Peers   *peers.Peers
	// Server returns the local server's UUID.
	Server func() gtid.UUID
	// Master reports whether the local server is the cluster's master.
	Master func() bool
	// Markers returns the local GTIDs of the ALTER TABLE statements that this follower has executed
	// concurrently with the master; see package alter. These GTIDs always count as harmless,
	// because the replicated log has the same change under the master's GTID.
	Markers func() *gtid.Set
	Logger  *slog.Logger
}

// Keeper tracks the local server's harmless errant transactions. It is safe for concurrent use.
type Keeper struct {
	o    Options
	wake notify.Wakeup

	mu  sync.Mutex // also held while the binary log is read
	set *gtid.Set  // GTIDs that are harmless and not in the log yet

	reuse reuseWatch
}

// New reads the stored GTID set, and registers the peer call.
func New(o Options) (*Keeper, error) {
	e := &Keeper{o: o, wake: notify.NewWakeup(), set: &gtid.Set{}, reuse: reuseWatch{assigned: &gtid.Set{}}}
	call.Handle(o.Peers, e.onRequest)
	text, err := os.ReadFile(e.path())
	if errors.Is(err, os.ErrNotExist) {
		return e, nil
	}
	if err == nil {
		e.set, err = gtid.ParseSet(string(text))
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", fileName, err)
	}
	return e, nil
}

func (e *Keeper) path() string { return filepath.Join(e.o.Dir, fileName) }

// Harmless returns the subset of the given errant transactions that change no data. It is a
// relay.ErrantFunc.
func (e *Keeper) Harmless(ctx context.Context, extra *gtid.Set) (*gtid.Set, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.set.ContainsSet(extra) {
		unknown := extra.Minus(e.set)
		statements := unknown.Minus(e.o.Markers())
		found, err := e.o.Binlog.FindHarmless(ctx, statements, queryevent.ChangesNothing)
		if err != nil {
			return nil, fmt.Errorf("examine errant transactions: %w", err)
		}
		if !found.Empty() {
			e.o.Logger.Info("the read-only server has logged statements that change nothing", telemetry.KeyGTIDs, found.String())
		}
		found.Union(unknown.Minus(statements))
		e.add(found)
	}
	return extra.Intersect(e.set), nil
}

// Inherit records the GTIDs of harmless errant transactions that cannot be looked up in the
// server's binary log after its next start. An example is the errant transactions that a clone
// inherits from its donor. Call Inherit while the server is stopped, and before a clone replaces
// the data; see Keeper.Started.
func (e *Keeper) Inherit(harmless *gtid.Set) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.add(harmless)
}

// add stores further harmless GTIDs. The caller holds mu.
func (e *Keeper) add(harmless *gtid.Set) {
	if !e.set.ContainsSet(harmless) {
		set := e.set.Clone()
		set.Union(harmless)
		e.store(set)
	}
}

// store replaces the set of harmless GTIDs, writing it to disk first. The caller holds mu.
func (e *Keeper) store(set *gtid.Set) {
	if err := datadir.WriteFile(e.path(), []byte(set.String())); err != nil {
		e.o.Logger.Warn("harmless errant transactions not recorded", telemetry.KeyError, err)
	}
	e.set = set
	e.wake.Send()
}

// Started is called after the server has started. It forgets each harmless GTID that is no longer
// in the server's executed set, because the server will reuse that GTID for another transaction.
func (e *Keeper) Started(executed *gtid.Set) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reuse.started(executed)
	if gone := e.set.Minus(executed); !gone.Empty() {
		e.store(e.set.Minus(gone))
	}
}

// Missing returns the GTIDs that are known to be harmless, and are still not in the log. The caller
// must not change the set.
func (e *Keeper) Missing() *gtid.Set {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.set.Empty() {
		return e.set
	}
	if left := e.set.Minus(e.o.Journal.Executed()); !left.Equal(e.set) {
		e.store(left)
	}
	return e.set
}

// Run asks the master to write empty transactions for the harmless GTIDs that are missing from the
// log. It runs until ctx is canceled. The master itself sends no request, because its errant
// transactions reach the log through semi-sync replication, like its other transactions.
func (e *Keeper) Run(ctx context.Context) {
	t := retry.NewTicker(askEvery)
	defer t.Stop()
	for {
		if set := e.Missing(); !set.Empty() {
			part := &gtid.Set{}
			for g := range set.All() {
				part.Add(g)
				if part.Count() == maxAsked {
					break
				}
			}
			ask, cancel := context.WithTimeout(ctx, 5*askEvery)
			err := call.CallMaster(ask, e.o.Peers, e.o.Self, request{part.String()}, nil)
			cancel()
			if err != nil {
				e.o.Logger.Debug("this server has harmless errant transactions that are not in the log", telemetry.KeyError, err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		case <-t.C:
			t.Again()
		}
	}
}

// onRequest runs on the master when another member reports harmless errant transactions. It commits
// an empty transaction for each of their GTIDs, so that all servers get those GTIDs.
func (e *Keeper) onRequest(ctx context.Context, _ paxos.NodeID, req request) (peers.Nothing, error) {
	if !e.o.Master() {
		return peers.Nothing{}, errors.New("this node is not the master")
	}
	set, err := gtid.ParseSet(req.Set)
	if err != nil {
		return peers.Nothing{}, err
	}
	if set.Count() > maxAsked {
		return peers.Nothing{}, fmt.Errorf("%d transactions, limit %d", set.Count(), maxAsked)
	}
	own := e.o.Server()
	for s := range set.Sources() {
		if s.UUID == own {
			return peers.Nothing{}, fmt.Errorf("%v originated on this server", s.UUID)
		}
	}
	return peers.Nothing{}, e.o.Binlog.ExecuteEmpty(ctx, set)
}

// Without removes the harmless errant transactions from held, a GTID set of the local server. These
// are the transactions that are missing from the replicated log but have changed no data.
func (e *Keeper) Without(ctx context.Context, held *gtid.Set) error {
	if e.o.Journal.Contains(held) {
		return nil
	}
	harmless, err := e.Harmless(ctx, held.Minus(e.o.Journal.Executed()))
	held.Subtract(harmless)
	return err
}
