// Package history serves the cluster's binary log from the logs of all members.
//
// A member that was cloned lacks the log from before the clone, and each member trims its log on its own. A History
// fetches what the local log lacks from a member that still has it. The entries are chosen, and therefore the same
// everywhere, so one reader can change between members at any entry. Nothing that is fetched is stored.
package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

var callStart = peers.Declare[startRequest, startResponse]("history_start")

const (
	callTimeout = 5 * time.Second
	// absenceLimit is how long a silent member is expected to return. During that time, a reader that may need
	// its log is told to try again, and not that the log has been purged.
	absenceLimit = 10 * time.Minute
)

// Options configures a History.
type Options struct {
	Self    paxos.NodeID
	Journal *journal.Journal
	Log     journal.Log // the journal's log
	Members func() []paxos.Member
	Peers   *peers.Peers
}

// History is the binary log that the members have together. It is safe for concurrent use.
type History struct {
	o      Options
	extent extentCache
}

// New returns a History, and registers the peer calls.
func New(o Options) *History {
	h := &History{o: o}
	callStart.Handle(o.Peers, h.onStart)
	callEntries.Handle(o.Peers, h.onEntries)
	callExtent.Handle(o.Peers, h.onExtent)
	return h
}

// holder is another member, with the range of the log that it has announced.
type holder struct {
	id            paxos.NodeID
	first, chosen paxos.Instance
	alive         bool
}

// holders returns the other members whose logs begin before an instance, beginning with the oldest log. It omits
// a log from whose end no others lead to the local one, such as that of a member that waits for its clone.
func (h *History) holders(before paxos.Instance) (found []holder) {
	all := h.announced()
	slices.SortStableFunc(all, func(a, b holder) int { return cmp.Compare(b.chosen, a.chosen) })
	reached := h.o.Log.First()
	for _, m := range all {
		if m.chosen+1 < reached {
			break
		}
		reached = min(reached, m.first)
		if m.first < before {
			found = append(found, m)
		}
	}
	slices.SortStableFunc(found, func(a, b holder) int { return cmp.Compare(a.first, b.first) })
	return found
}

func (h *History) announced() (all []holder) {
	now := time.Now()
	for _, m := range h.o.Members() {
		if an, age, ok := h.o.Peers.Get(m.ID, now); ok && m.ID != h.o.Self && age < absenceLimit {
			all = append(all, holder{id: m.ID, first: an.Member.Log.First, chosen: an.Member.Log.Chosen, alive: age < peers.AliveFor})
		}
	}
	return all
}

// ask calls a function for one holder after the other, until it returns true. Otherwise, it returns an error that wraps
// journal.ErrUnavailable if a holder has not responded.
func ask(ctx context.Context, holders []holder, call func(context.Context, paxos.NodeID) (bool, error)) (found bool, failure error) {
	for _, m := range holders {
		err := errors.New("it is down")
		if m.alive {
			brief, cancel := context.WithTimeout(ctx, callTimeout)
			found, err = call(brief, m.id)
			cancel()
		}
		if err != nil {
			failure = fmt.Errorf("%w: member %d: %v", journal.ErrUnavailable, m.id, err) //nolint:errorlint // a timeout is not the caller's
		} else if found {
			return true, nil
		}
	}
	return false, cmp.Or(ctx.Err(), failure)
}

// startRequest asks for the state from which a reader reaches the first transaction that is not in the GTID set After, or
// else a position.
type startRequest struct {
	After *string `json:"after,omitempty"`
	File  uint64  `json:"file,omitempty"`
	Pos   uint64  `json:"pos,omitempty"`
}

type startResponse struct {
	Base []byte `json:"base,omitempty"` // see rebuild.EncodeBase; empty if the log begins later
}

// ReadAt is like journal.Journal.ReadAt. The reader fetches entries until ctx ends.
func (h *History) ReadAt(ctx context.Context, p journal.Position) (*journal.Reader, error) {
	return h.read(ctx, startRequest{File: p.File, Pos: p.Pos})
}

// ReadAfter is like journal.Journal.ReadAfter. The reader fetches entries until ctx ends.
func (h *History) ReadAfter(ctx context.Context, set *gtid.Set) (*journal.Reader, error) {
	return h.read(ctx, startRequest{After: new(set.String())})
}

func (h *History) read(ctx context.Context, req startRequest) (*journal.Reader, error) {
	base, err := h.localStart(req)
	if trimmed, ok := errors.AsType[*journal.TrimmedError](err); ok {
		base, err = h.remoteStart(ctx, req, trimmed)
	}
	if err != nil {
		return nil, err
	}
	return journal.ReadFrom(h.o.Journal, base, &combinedLog{Log: h.o.Log, ctx: ctx, history: h}), nil
}

func (h *History) localStart(req startRequest) (journal.Base, error) {
	r, err := h.localReader(req)
	if err != nil {
		return journal.Base{}, err
	}
	return r.Base(), nil
}

func (h *History) localReader(req startRequest) (*journal.Reader, error) {
	if req.After == nil {
		return h.o.Journal.ReadAt(journal.Position{File: req.File, Pos: req.Pos})
	}
	set, err := gtid.ParseSet(*req.After)
	if err != nil {
		return nil, err
	}
	return h.o.Journal.ReadAfter(set)
}

// remoteStart returns the local log's error if no other log begins early enough.
func (h *History) remoteStart(ctx context.Context, req startRequest, local *journal.TrimmedError) (journal.Base, error) {
	var res startResponse
	found, err := ask(ctx, h.holders(local.First), func(ctx context.Context, id paxos.NodeID) (bool, error) {
		err := callStart.Call(ctx, h.o.Peers, id, req, &res)
		return len(res.Base) > 0, err
	})
	switch {
	case err != nil:
		return journal.Base{}, err
	case !found:
		return journal.Base{}, local
	}
	return rebuild.DecodeBase(res.Base)
}

func (h *History) onStart(_ context.Context, _ paxos.NodeID, req startRequest) (res startResponse, err error) {
	base, err := h.localStart(req)
	if _, trimmed := errors.AsType[*journal.TrimmedError](err); trimmed || errors.Is(err, journal.ErrNoFiles) {
		return res, nil
	}
	if err == nil {
		res.Base, err = rebuild.EncodeBase(base)
	}
	return res, err
}
