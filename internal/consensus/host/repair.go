package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// repairTimeout is how long Read waits for another member to send an entry that is damaged in the
// local log.
const repairTimeout = 10 * time.Second

// damages is an optional interface of a Log. It lists the damaged ranges that were found when the
// log was opened with wal.Options.Salvage.
type damages interface{ Damages() []wal.Damage }

// assess checks the damage that wal.Open found. It returns the instances of the group's damaged
// entries that can be fetched again from other members. It returns an error if the group may have
// lost anything else, such as a promise or a vote.
func (h *Host) assess(id paxos.Group) ([]paxos.Instance, error) {
	log, ok := h.opt.Log.(damages)
	if !ok {
		return nil, nil
	}
	return replica.Assess(h.opt.Log, wal.Group(id), log.Damages())
}

// readLog reads a chosen entry from the log. If the entry is damaged, readLog first repairs it with
// a copy from another member.
func (g *Group) readLog(i paxos.Instance) (paxos.Entry, error) {
	var timeout <-chan time.Time
	for {
		repaired := g.entryRepaired.Wait()
		e, err := replica.ReadEntry(g.host.opt.Log, wal.Group(g.id), i)
		if _, ok := errors.AsType[*wal.CorruptError](err); !ok {
			return e, err
		}
		if timeout == nil {
			timeout = time.After(repairTimeout)
			g.host.opt.Logger.Warn("log entry is damaged; requesting it from other members", "group", g.id, "instance", i, "error", err)
			g.inspect(func(*paxos.Core) { g.rep.Repair(g.host.opt.Clock(), i) })
		}
		select {
		case <-repaired:
		case <-timeout:
			return e, fmt.Errorf("repair instance %d: no other member sent it within %v: %w", i, repairTimeout, err)
		case <-g.host.stop:
			return e, ErrClosed
		}
	}
}

// These constants limit the read rate of Scrub: it sleeps for scrubPause after every scrubBytes
// bytes. A small entry counts as scrubEntry bytes.
const (
	scrubBytes, scrubEntry = 2 << 20, 1 << 10
	scrubPause             = 100 * time.Millisecond
)

// Scrub reads all chosen entries of a group at a limited rate, and thereby repairs any damaged
// entry. It is needed when wal.Options.Index is set, because wal.Open then does not check every
// entry for damage.
func (h *Host) Scrub(ctx context.Context, g *Group) {
	read := 0
	for i, end := g.First(), g.Chosen(); i <= end && ctx.Err() == nil; i = max(i+1, g.First()) {
		e, err := g.readLog(i)
		if _, damaged := errors.AsType[*wal.CorruptError](err); damaged {
			h.opt.Logger.Error("damaged log entry not repaired", "group", g.id, "instance", i, "error", err)
		}
		if read += max(len(e.Data), scrubEntry); read >= scrubBytes {
			_ = retry.Sleep(ctx, scrubPause*time.Duration(read/scrubBytes))
			read %= scrubBytes
		}
	}
}

// noteRepaired wakes the readers that are waiting for damaged entries to be repaired, so that they
// try again.
func (g *Group) noteRepaired(list []paxos.Instance) {
	if len(list) == 0 {
		return
	}
	g.host.opt.Logger.Info("damaged log entries repaired", "group", g.id, "first", list[0], "count", len(list))
	g.entryRepaired.Send()
}
