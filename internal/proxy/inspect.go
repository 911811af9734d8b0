package proxy

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Inspector examines sessions of the local server from another connection; see sqladmin.Sessions.
type Inspector interface {
	Inspect(ctx context.Context) (map[uint32]*state.Inventory, error)
	UserVariable(ctx context.Context, connection uint32, name string) (string, error)
	SystemVariable(ctx context.Context, connection uint32, name string) (string, error)
}

// inspections asks the local server which locks, temporary tables, user variables and prepared
// statements each session has. That list is called the session's inventory. Concurrent callers
// share one query, which covers all sessions.
type inspections struct {
	inspector Inspector
	log       *slog.Logger
	queries   coalesce.Queries[struct{}, map[uint32]*state.Inventory]
}

// pauseAfterInspection returns the time to wait between two inspections. An inspection is a query
// for the locks and other resources that the server's sessions hold. The parameter took is the
// duration of the previous inspection.
//
// With thousands of sessions an inspection is slow, and the pause limits inspections to about half
// of the server's time. A fast inspection is followed by no pause, because a pause would only
// prolong the switchover.
func pauseAfterInspection(took time.Duration) time.Duration {
	const fast = 10 * time.Millisecond
	return min(took-fast, inspectPause)
}

// inventory returns the resources of an idle session as the master's server reports them, or nil if
// no report is available. The caller has acquired the session's dispatcher.
func (in *inspections) inventory(s *session) (*state.Inventory, error) {
	if !s.viaMember {
		return in.local(s), nil
	}
	r, err := s.dispatcher.Do([]byte{protocol.ComInspect})
	if err != nil {
		return nil, err
	}
	var inventory *state.Inventory
	if err := json.Unmarshal(r.Payloads[0], &inventory); err != nil {
		return nil, fmt.Errorf("read the session's inventory: %w", err)
	}
	return inventory, nil
}

// encoded returns the session's inventory (its locks and other resources) as JSON, for the response
// to protocol.ComInspect.
func (in *inspections) encoded(s *session) []byte {
	b, err := json.Marshal(in.local(s))
	if err != nil || len(b) >= wire.MaxPayload {
		return []byte("null")
	}
	return b
}

func (in *inspections) local(s *session) *state.Inventory {
	if in.inspector == nil {
		return nil
	}
	socket.HandOff(s.socket)
	defer s.port.progress.inspection(s)()
	inventory := in.all()[s.handshake.Greeting.Connection]
	s.mu.Lock()
	defer s.mu.Unlock()
	// The server still lists a connection that it is closing, after it has released the resources.
	// A former master ends connections only when its gate is closed.
	if !s.dispatcher.connected() || (s.port.rw && !s.port.proxy.opt.Gate()) {
		return nil
	}
	return inventory
}

// all returns the inventories of the local server's sessions by connection ID, or nil if they are not available.
func (in *inspections) all() map[uint32]*state.Inventory {
	if in.inspector == nil {
		return nil
	}
	return in.queries.Get(struct{}{}, in.query)
}

func (in *inspections) query() map[uint32]*state.Inventory {
	ctx, cancel := context.WithTimeout(context.Background(), inspectTimeout)
	defer cancel()
	results, err := in.inspector.Inspect(ctx)
	if err != nil {
		in.log.Warn("sessions not inspected", "err", err)
		return nil
	}
	return results
}
