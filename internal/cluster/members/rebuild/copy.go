package rebuild

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	logGapInterval = 500 * time.Millisecond // interval between checks for log progress
	logGapChecks   = 4                      // a gap is reported after this many consecutive checks find that no member has the needed entries
)

// callLocate is the peer call that asks a member for the log position from which a server with a given GTID set
// can resume replication.
var callLocate = peers.Declare[locateRequest, location]("locate")

// cloneProgress tracks the clone that this node is receiving. It is safe for concurrent use.
type cloneProgress struct {
	through atomic.Uint64
	bytes   atomic.Int64
	// harmless holds the donor's harmless errant transactions, once a clone is complete.
	harmless atomic.Pointer[gtid.Set]

	mu    sync.Mutex
	phase string // empty if no clone is in progress
	donor offer
	began time.Time
}

func (c *cloneProgress) throughInstance() paxos.Instance { return paxos.Instance(c.through.Load()) }

func (c *cloneProgress) set(phase string, o offer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if phase == copyFetching {
		c.began, c.donor = time.Now(), o
		c.bytes.Store(0)
	}
	c.phase = phase
}

// The phases of a clone.
const (
	copyNone      = ""
	copyExecuting = "executing" // the log is replayed instead of cloning
	copyFetching  = "copying"   // the data is being transferred
	copyApplying  = "applying"  // the rest of the log is being applied
	copyVerifying = "proving"   // the rows are compared with the master's
)

// from returns the donor of the current or last clone, or 0 if there is none.
func (c *cloneProgress) from() paxos.NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.donor.Node
}

// minBytesForEstimate is how many bytes must arrive before the transfer rate is used to estimate
// the remaining time. The early rate is misleading, because a clone starts by listing files.
const minBytesForEstimate = 256 << 20

// status returns the progress for display, or nil if no clone is in progress.
func (c *cloneProgress) status() *api.RebuildProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == copyNone {
		return nil
	}
	s := &api.RebuildProgress{Phase: c.phase, Donor: c.donor.Node, Bytes: c.bytes.Load(), Total: c.donor.Bytes}
	if took := time.Since(c.began); c.phase == copyFetching && took > 0 {
		s.Rate = int64(float64(s.Bytes) / took.Seconds())
		if left := s.Total - s.Bytes; s.Rate > 0 && left > 0 && s.Bytes >= min(s.Total/20, minBytesForEstimate) {
			s.Remaining = api.Seconds(time.Duration(float64(left) / float64(s.Rate) * float64(time.Second)))
		}
	}
	return s
}

// FetchCopy clones another member's data into a directory next to this node's own data.
func (s *Rebuilder) FetchCopy(ctx context.Context) (paxos.Instance, error) {
	if err := s.budget.admit(time.Now()); err != nil {
		return 0, err
	}
	o, err := s.awaitDonor(ctx)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	port, err := s.openTunnel(ctx, o)
	if err != nil {
		return 0, err
	}
	go s.watchDonor(ctx, o.Node, cancel)
	s.clone.set(copyFetching, o)
	s.o.Logger.Info("clone started", telemetry.KeyFrom, uint64(o.Node), telemetry.KeyBytes, o.Bytes)
	began := time.Now()
	err = s.o.Server.Clones.Fetch(ctx, mysqld.Donor{Host: "127.0.0.1", Port: port, Password: o.Password, Bytes: o.Bytes})
	if s.clone.bytes.Load() > 0 && !errors.Is(err, mysqld.ErrDonorBusy) {
		s.budget.attempt(time.Now())
	}
	s.o.Server.Keyring.NoteClone(err)
	var at location
	if err == nil {
		err = callLocate.Call(ctx, s.o.Peers, o.Node, locateRequest{Any: true, Cloned: true}, &at)
	}
	var harmless *gtid.Set
	if err == nil {
		harmless, err = gtid.ParseSet(at.Harmless)
	}
	if err != nil {
		s.clone.set(copyNone, o)
		if !errors.Is(err, mysqld.ErrDonorBusy) { // a donor that is busy with another member has not failed
			s.donors.failed(o.Node, time.Now())
		}
		return 0, fmt.Errorf("clone member %d: %w", o.Node, err)
	}
	s.donors.endSearch()
	s.budget.add(costOfCompletion, time.Now())
	s.clone.harmless.Store(harmless)
	s.clone.through.Store(max(s.clone.through.Load(), uint64(at.Chosen)))
	s.clone.set(copyApplying, o)
	s.o.Logger.Info("clone complete", telemetry.KeyFrom, uint64(o.Node), telemetry.KeyBytes, s.o.Server.Clones.Size(), telemetry.KeyDuration, time.Since(began))
	return at.Chosen, nil
}

// AdoptCopy replaces the node's data with the clone.
func (s *Rebuilder) AdoptCopy(ctx context.Context, keep bool) error {
	if harmless := s.clone.harmless.Load(); harmless != nil {
		s.o.Node.Inherit(harmless)
	}
	return s.replaceData(func() error { return s.o.Server.Clones.Adopt(ctx, keep) })
}

// SetAside replaces data on which the server cannot run with a new data directory.
func (s *Rebuilder) SetAside(ctx context.Context) error {
	if err := s.budget.admit(time.Now()); err != nil {
		return err
	}
	if err := s.replaceData(func() error { return s.o.Server.SetAside(ctx) }); err != nil {
		return err
	}
	s.budget.attempt(time.Now())
	return nil
}

func (s *Rebuilder) replaceData(replace func() error) error {
	if err := replace(); err != nil {
		return err
	}
	s.o.Node.Replaced()
	return nil
}

// Restored is called when the new data has been verified. It deletes the replaced data, unless that
// data is kept for inspection.
func (s *Rebuilder) Restored() {
	s.clone.set(copyNone, offer{})
	if err := s.o.Server.Data.MarkVerified(); err != nil {
		s.o.Logger.Warn("replaced data not removed", telemetry.KeyError, err)
	}
	if path, there := s.o.Server.Data.Rejected(); there {
		s.o.Logger.Warn("rejected data is kept", telemetry.KeyDir, path,
			telemetry.KeyHint, "this clone differed from the master; remove the directory when it is no longer needed")
	}
	if path, keep, there := s.o.Server.Data.Replaced(); there && keep {
		s.o.Logger.Warn("replaced data is kept", telemetry.KeyDir, path,
			telemetry.KeyHint, "it differed from the master's; remove the directory when it is no longer needed")
	}
}

// openTunnel forwards a loopback port to the donor's mysqld until ctx ends. It uses dedicated
// mutual TLS connections to the donor's agent.
func (s *Rebuilder) openTunnel(ctx context.Context, o offer) (port int, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, fmt.Errorf("listen for the clone: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				stop := context.AfterFunc(ctx, func() { _ = c.Close() })
				defer stop()
				if err := s.pipeDonor(ctx, c, o); err != nil && ctx.Err() == nil {
					s.o.Logger.Warn("clone interrupted", telemetry.KeyFrom, uint64(o.Node), telemetry.KeyError, err)
				}
			}()
		}
	}()
	return ln.Addr().(*net.TCPAddr).Port, nil
}

func (s *Rebuilder) pipeDonor(ctx context.Context, c net.Conn, o offer) error {
	d, err := api.DialClone(ctx, o.Admin, api.ClientTLS(s.o.Credentials), s.o.Peers.DialAdmin)
	if err != nil {
		return err
	}
	defer d.Close()
	stop := context.AfterFunc(ctx, func() { _ = d.Close() })
	defer stop()
	return api.Pipe(c, d, &s.clone.bytes)
}

// CopyStream opens a connection to the local mysqld for another member's clone.
func (s *Rebuilder) CopyStream(ctx context.Context) (net.Conn, error) {
	return s.account.use(ctx, func() (net.Conn, error) {
		if s.o.Node.Altering(ctx) { // checking once is enough, because no concurrent ALTER TABLE starts while the clone account is unlocked
			return nil, fmt.Errorf("clone data: %w", sqladmin.ErrBusy)
		}
		var d net.Dialer
		c, err := d.DialContext(ctx, "unix", s.o.Server.Socket())
		if err != nil {
			return nil, err
		}
		// This stops a local copy. After PrepareDonor, the server would wait minutes for that copy to resume.
		paced := s.pacer.pace(ctx, c)
		if err := s.o.Server.Clones.PrepareDonor(ctx); err != nil {
			return nil, errors.Join(err, paced.Close())
		}
		return paced, nil
	})
}

// locateRequest asks for the log position at which a server with the given executed GTID set can
// resume replication. If Any is set, the GTID set is ignored, and the member returns its newest
// position.
type locateRequest struct {
	Executed string `json:"executed,omitempty"`
	Any      bool   `json:"any,omitempty"`
	Cloned   bool   `json:"cloned,omitempty"` // the caller has just cloned the member, and needs location.Harmless
}

type location struct {
	Base    *baseFile      `json:"base,omitempty"` // nil if the log has no position from which the server can resume
	Chosen  paxos.Instance `json:"chosen"`
	Refusal string         `json:"refusal,omitempty"`
	// Harmless holds the GTIDs of the member's errant transactions that changed no data. These
	// GTIDs can be missing from the log for a long time, because only a writable master can add
	// them.
	Harmless string `json:"harmless,omitempty"`
}

// onLocate answers a locateRequest from the local journal.
func (s *Rebuilder) onLocate(ctx context.Context, _ paxos.NodeID, req locateRequest) (location, error) {
	var ans location
	if req.Cloned {
		ans.Harmless = s.o.Node.Harmless(ctx).String()
	}
	ans.Chosen = s.o.Group.Chosen() // read this last, so that it covers the GTIDs that have entered the log meanwhile
	base := s.o.Journal.Newest()
	if !req.Any {
		set, err := gtid.ParseSet(req.Executed)
		if err == nil {
			base, err = s.o.Journal.Locate(set)
		}
		if _, ok := errors.AsType[*journal.TrimmedError](err); ok {
			ans.Refusal = err.Error()
			return ans, nil
		}
		if err != nil {
			return ans, err
		}
	}
	f := toBaseFile(base, "")
	ans.Base = &f
	return ans, nil
}

// RepositionLog moves the start of this node's log forward, to the position after the transactions
// that the local server has already executed. It returns false if no other member's log can
// continue from there.
func (s *Rebuilder) RepositionLog(ctx context.Context) (bool, error) {
	req := locateRequest{Any: true}
	if n, _ := s.o.Node.State(); !n.Witness {
		text, err := s.o.Server.GTIDExecuted(ctx)
		if err != nil {
			return false, err
		}
		req = locateRequest{Executed: text}
	}
	locations, failed := callLocate.AskOthers(ctx, s.o.Peers, req)
	var best *baseFile
	for _, p := range locations {
		if p.Base != nil && p.Base.Next-1 > s.o.Group.Chosen() && (best == nil || p.Base.Next > best.Next) {
			best = p.Base
		}
	}
	if best == nil {
		if len(locations) == 0 {
			return false, hint.Add(fmt.Errorf("find the log position after the copy: %w", errors.Join(failed...)),
				"retried automatically; at least one other member must be up")
		}
		s.o.Logger.Info("no member's log continues from the server's data", telemetry.KeyCount, len(locations))
		return false, nil
	}
	return true, s.installBase(ctx, best)
}

// installBase makes the local log begin at the log position of the given journal.Base.
func (s *Rebuilder) installBase(ctx context.Context, f *baseFile) error {
	base, err := f.base()
	if err != nil {
		return err
	}
	ms, err := paxos.DecodeMembers(base.Members)
	if err != nil {
		return fmt.Errorf("place log: %w", err)
	}
	if err := s.o.Base.Write(base); err != nil {
		return err
	}
	if err := s.o.Journal.Rebase(base, func() error { return s.o.Group.Install(ctx, base.Next-1, ms) }); err != nil {
		return err
	}
	s.o.Logger.Info("log reinitialized", telemetry.KeyInstance, uint64(base.Next))
	return nil
}

// watchLogGap notifies the node when its log cannot advance, because all other members have trimmed
// the next entries. It runs until ctx ends.
func (s *Rebuilder) watchLogGap(ctx context.Context) {
	var at paxos.Instance
	times := 0
	for range retry.Every(ctx, logGapInterval) {
		st, err := s.o.Group.Status(ctx)
		if err != nil {
			continue
		}
		if st.OldestAvailable == 0 || st.Chosen != at {
			times, at = 0, st.Chosen
			continue
		}
		if times++; times >= logGapChecks {
			s.o.Node.Lacks(st.OldestAvailable)
		}
	}
}
