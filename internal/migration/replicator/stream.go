package replicator

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// clusterServerID is the server ID in the binary log of a PhxSQL cluster.
const clusterServerID = 1<<32 - 2

// stream is one binary log connection to the source. It starts after the last transaction in the
// cluster's log.
type stream struct {
	conn   *conn
	events eventReader
	feed   *feed

	server       string // the source's server_uuid
	file         string
	created      uint32         // timestamp of the file's format description event; 0 until that is read
	pos          uint64         // end position of the newest event
	number       int64          // number of the newest transaction, if the cluster assigns GTIDs
	assignedUUID gtid.UUID      // UUID of the GTIDs that the cluster assigns; zero if the source has GTIDs
	history      history        // state of the cluster's log when the stream began
	voidedAt     paxos.Instance // log position of the last change to the set history.voided
	decision     decision
	altered      func(ddl.Statement, []schema.Pattern) error // called for table DDL
	wrote        func([]schema.Pattern)                      // called for row changes
	skipped      func(statement, why string)
	fresh        bool // true until the first transaction of this connection is read
	added        int  // number of transactions that have been added to the feed
	barrier      barrier
	ended        context.Context // canceled when the stream ends, with the reason as its cause

	mu           sync.Mutex
	done         binlogPos // all transactions before this position have been added to the feed
	doneAdded    int       // the value of the field added at the position done
	doneAnchor   anchor    // identifies the position done; see the anchor method
	ofCluster    bool      // the source is a PhxSQL cluster
	lag          time.Duration
	lastReceived time.Time // arrival time of the last heartbeat or transaction
	idle         bool      // true if a heartbeat arrived last, which means that nothing was left to read
}

// run reads until the connection ends.
func (r *stream) run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = r.conn.Close() })
	defer stop()
	r.events.txn = &transaction{body: spool{dir: r.events.dir}}
	defer r.events.txn.body.reset()
	inside := false
	for {
		if !inside && r.conn.br.Buffered() < wire.HeaderSize+1+binlog.HeaderSize {
			if err := r.feed.flush(); err != nil { // no further event has arrived, so propose the batch now
				return err
			}
		}
		_ = r.conn.SetDeadline(time.Now().Add(readTimeout))
		h, head, err := r.events.header()
		if err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		if inside, err = r.event(h, head, inside); err != nil {
			return err
		}
		r.advance(h)
		if r.events.txn.complete {
			r.events.txn.complete = false
			if err := r.barrier.wait(ctx, binlogPos{file: r.file, position: r.pos}, r.feed.flush); err != nil {
				return err
			}
			if err := r.committed(); err != nil {
				return err
			}
		}
		if !inside {
			r.mu.Lock()
			r.done, r.doneAdded = binlogPos{r.file, r.pos, r.number}, r.added
			r.doneAnchor, r.ofCluster = r.anchor(), r.events.trusted
			r.mu.Unlock()
		}
	}
}

// advance moves the stream's position past an event. It skips rotate events, because the position
// in their header refers to the previous file.
func (r *stream) advance(h binlog.Header) {
	if h.LogPos != 0 && h.Flags&binlog.FlagArtificial == 0 && h.Type != binlog.Heartbeat && h.Type != binlog.Rotate {
		r.moveTo(h.LogPos)
	}
}

// moveTo advances the stream's binary log position. The argument is the low 32 bits of the new
// position, which is all that an event header stores.
func (r *stream) moveTo(low uint32) {
	pos := r.pos&^0xffffffff | uint64(low)
	if pos < r.pos {
		pos += 1 << 32
	}
	r.pos = pos
}

// event processes one event, and reports whether a transaction is still open after it.
func (r *stream) event(h binlog.Header, head []byte, inside bool) (bool, error) {
	switch h.Type {
	case binlog.Heartbeat, binlog.HeartbeatV2:
		r.recordLag(0, true)
		_, err := r.events.readRaw(h, head)
		return inside, err
	case binlog.FormatDescription:
		return false, r.readFormatDescription(h, head)
	case binlog.Rotate:
		return false, r.readRotate(h, head)
	}
	if inside {
		err := r.events.examine(h, head)
		r.events.txn.complete = r.events.txn.ended && err == nil
		return !r.events.txn.ended, err
	}
	switch {
	case h.Type == binlog.GTID, h.Type == binlog.GTIDTagged, h.Type == binlog.AnonymousGTID:
		return true, r.begin(h, head)
	case h.Type == incident:
		return false, r.events.examine(h, head)
	case h.Type == binlog.PreviousGTIDs, h.Type == binlog.Stop, h.Flags&binlog.FlagIgnorable != 0:
		_, err := r.events.readWhole(h, head)
		return false, err
	}
	return false, fmt.Errorf("%w: %v at %s:%d belongs to no transaction; servers before 5.7 and MariaDB are not supported",
		ErrUnusableBinlog, h.Type, r.file, h.LogPos)
}

// readFormatDescription processes a format description event. This event always has a checksum
// field. The byte before that field tells whether the following events have checksums.
func (r *stream) readFormatDescription(h binlog.Header, head []byte) error {
	event, err := r.events.readRaw(h, head)
	if err != nil {
		return err
	}
	n := len(event) - binlog.ChecksumSize - 1
	r.events.checksum = n > binlog.HeaderSize && event[n] == 1
	r.events.trusted, r.created = h.ServerID == clusterServerID, h.Timestamp
	if version := binlog.HeaderSize + 2; len(event) > version {
		r.events.version = sqltext.ParseVersion(string(event[version:]))
	}
	return nil
}

// readRotate processes a rotate event, which names the file that holds the following events. The
// event's body is a position (u64) followed by the file name. The server also generates artificial
// rotate events for this connection. Whether such an event has a checksum is independent of whether
// the other events have checksums.
func (r *stream) readRotate(h binlog.Header, head []byte) error {
	event, err := r.events.readRaw(h, head)
	if err != nil {
		return err
	}
	if binlog.Verify(event) {
		event = event[:len(event)-binlog.ChecksumSize]
	}
	const name = binlog.HeaderSize + 8
	if len(event) <= name || len(event) > name+binlog.MaxFileName {
		return fmt.Errorf("read rotate event of %d bytes: %w", len(event), binlog.ErrMalformed)
	}
	r.file = string(event[name:])
	r.pos = binary.LittleEndian.Uint64(event[binlog.HeaderSize:])
	r.created = 0
	return nil
}

// currentGTID returns the GTID of the current transaction. If the source has no GTIDs, this is the
// next GTID that the cluster assigns.
func (r *stream) currentGTID() gtid.GTID {
	if r.assignedUUID.IsZero() {
		return r.events.txn.tx.GTID
	}
	return gtid.GTID{Source: gtid.Source{UUID: r.assignedUUID}, GNO: r.number + 1}
}

// begin starts reading a transaction of the source. It looks up whether the cluster's log already
// has the transaction, and whether the operator chose to skip or replace it.
func (r *stream) begin(h binlog.Header, head []byte) error {
	if err := r.events.begin(h, head); err != nil {
		return err
	}
	t, g := r.events.txn, r.currentGTID()
	if g.GNO == 0 {
		return fmt.Errorf("%w: a transaction without a GTID at %s:%d; gtid_mode must stay ON", ErrUnusableBinlog, r.file, r.pos)
	}
	if as, missing := r.history.next(g); missing {
		t.logGTID = as
	}
	if d := r.decision; d.GTID != "" && d.GTID == g.String() {
		t.skip, t.replacement = d.Skip, d.Statement
	}
	return nil
}

// committed is called after the last event of a source transaction has been read. It queues the
// transaction to be proposed to the replicated log.
func (r *stream) committed() error {
	t, g := r.events.txn, r.currentGTID()
	if !r.assignedUUID.IsZero() {
		r.number++
	}
	if t.logGTID.GNO == 0 {
		return nil
	}
	if p := t.refused; p != nil && !t.skip {
		p.GTID, p.Committed = g.String(), t.at
		return errors.Join(&pauseError{*p}, r.feed.flush())
	}
	head, err := t.finish(r.fresh)
	if err != nil {
		return err
	}
	r.fresh = false
	if t.tableDDL != nil {
		if err := r.altered(*t.tableDDL, t.named); err != nil {
			return err
		}
	}
	if len(t.written) > 0 {
		r.wrote(t.written)
	}
	if t.omitted[0] != "" {
		r.skipped(t.omitted[0], t.omitted[1])
	}
	if err := r.feed.add(t.logGTID, head, t.body.content(), t.body.size, binlogPos{r.file, r.pos, r.number}); err != nil {
		return err
	}
	r.added++
	r.recordLag(time.Since(t.at), false)
	return nil
}

// reached returns the position in the source's binary log up to which all transactions have been
// queued for the cluster's log.
func (r *stream) reached() (file string, position uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done.file, r.done.position
}

// checkpoint returns the position in the source's binary log up to which all transactions are
// committed in the cluster's log, or the zero value if that is not known yet. The second result is
// the position in the cluster's log of the stream's newest committed proposal.
func (r *stream) checkpoint() (binlogPos, paxos.Instance) {
	r.mu.Lock()
	done, added := r.done, r.doneAdded
	r.mu.Unlock()
	end, chosen, at := r.feed.progress()
	if chosen == added && done.after(end) {
		return done, at
	}
	return end, at
}

// reachedAnchor returns the position in the source's binary log up to which all transactions have
// been queued for the cluster's log. The result also identifies the server and the file's creation
// time, so that a reset of the binary log can be detected later.
func (r *stream) reachedAnchor() anchor {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.doneAnchor
}

// readsCluster reports whether the source is known to be a PhxSQL cluster.
func (r *stream) readsCluster() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ofCluster
}

// recordLag records the replication lag, which is how old the newest transaction was when it
// arrived. It also records whether the source is idle.
func (r *stream) recordLag(lag time.Duration, idle bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lag = max(0, lag)
	r.lastReceived = time.Now()
	r.idle = idle
}

// idleSince reports whether the last message from the source was a heartbeat that arrived after
// time t.
func (r *stream) idleSince(t time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.idle && r.lastReceived.After(t)
}

// age returns the replication lag, which is how old the latest transaction was when it arrived. It
// also reports whether the source has been idle since then.
func (r *stream) age() (lag time.Duration, idle bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lag, r.idle
}

// lagWithin reports whether the replication lag is known and at most the given duration.
func (r *stream) lagWithin(lag time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.lastReceived.IsZero() && r.lag <= lag
}
