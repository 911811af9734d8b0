package proxy

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// After a change of master, sessions reach the new master in no particular order. A write that has waited for seconds could
// then follow a later one, for example if an application has given up on one pooled connection and has used another. So on each
// node, a command that may write is sent only after the older commands that have waited for the same master.

// maxOrderWait limits the total time for which the commands that have waited for one master delay other commands.
const maxOrderWait = time.Second

// waitingCommands lists the commands of the read-write port whose sessions have had no server.
type waitingCommands struct {
	count atomic.Int32 // the length of the list

	mu   sync.Mutex
	list []waitingCommand // in the order of arrival
	// Only the commands that have arrived before routedAt have waited for a master. A later command of an idle session
	// waits just for that session's migration, which must not delay other sessions.
	routedAt time.Duration
	until    time.Time // the end of maxOrderWait; zero until a command is delayed
}

type waitingCommand struct {
	arrivedAt time.Duration
	session   *session
	gone      chan struct{}
}

// routed is called when the port has got a route to a master.
func (w *waitingCommands) routed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.routedAt, w.until = time.Since(started), time.Time{}
}

// search returns the index of the first command that has not arrived before the given time. The caller holds w.mu.
func (w *waitingCommands) search(at time.Duration) int {
	i, _ := slices.BinarySearchFunc(w.list, at, func(c waitingCommand, at time.Duration) int { return cmp.Compare(c.arrivedAt, at) })
	return i
}

// find returns the index of a session's command, or the index at which it belongs. The caller holds both mutexes.
func (w *waitingCommands) find(s *session) (i int, found bool) {
	at := s.dispatcher.current.arrivedAt
	for i = w.search(at); i < len(w.list) && w.list[i].arrivedAt == at; i++ {
		if w.list[i].session == s {
			return i, true
		}
	}
	return i, false
}

// add lists the session's current command, unless it is listed. The caller holds the session's mu.
func (w *waitingCommands) add(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if i, found := w.find(s); !found {
		w.list = slices.Insert(w.list, i, waitingCommand{s.dispatcher.current.arrivedAt, s, make(chan struct{})})
		w.count.Add(1)
	}
}

// remove is called when the session's current command has been sent, or has ended. The caller holds the session's mu.
func (w *waitingCommands) remove(s *session) {
	if w.count.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if i, found := w.find(s); found {
		close(w.list[i].gone)
		w.list = slices.Delete(w.list, i, i+1)
		w.count.Add(-1)
	}
}

// held is called when the session's current command begins a wait. The command keeps its place only while it waits for the master.
func (w *waitingCommands) held(s *session, reason lifecycle.Reason) {
	if reason != lifecycle.Server && reason != lifecycle.RecoveryPhase && reason != lifecycle.EarlierCommands {
		w.remove(s)
	}
}

// predecessor returns a channel that is closed when the newest command that must precede one with the given time of arrival is gone,
// and how long to wait for that at most. The channel is nil if there is no such command.
func (w *waitingCommands) predecessor(arrivedAt time.Duration) (gone <-chan struct{}, limit time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.search(min(arrivedAt, w.routedAt))
	if i == 0 {
		return nil, 0
	}
	if w.until.IsZero() {
		w.until = time.Now().Add(maxOrderWait)
	}
	if limit = time.Until(w.until); limit <= 0 {
		return nil, 0
	}
	return w.list[i-1].gone, limit
}

// awaitEarlierCommands is the stage that keeps the order of the commands that have waited for a master. A KILL
// must overtake its target.
func (d *dispatcher) awaitEarlierCommands() result {
	w, arrivedAt := &d.s.port.waitingCommands, d.current.arrivedAt
	if w.count.Load() == 0 || len(d.command.Analysis.Statements) == 0 || d.command.Analysis.Kind() == statement.Kill {
		return next()
	}
	gone, limit := w.predecessor(arrivedAt)
	if gone == nil {
		return next()
	}
	socket.HandOff(d.s.socket)
	return nextOrRefuse(d.hold(lifecycle.EarlierCommands, func(ctx context.Context) error {
		for gone != nil && await(gone, ctx.Done(), limit) {
			gone, limit = w.predecessor(arrivedAt)
		}
		return nil
	}))
}
