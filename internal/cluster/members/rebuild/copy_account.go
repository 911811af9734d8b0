package rebuild

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// unlockTimeout limits the wait for the clone account to be unlocked. It is shorter than the
	// recipient's timeout for a response. unlockRetryInterval is the interval between attempts.
	unlockTimeout       = 4 * time.Second
	unlockRetryInterval = 100 * time.Millisecond
	// lockAfter is how long the account stays unlocked after the last clone connection has closed.
	// The delay lets MySQL reconnect and resume an interrupted clone.
	lockAfter = 2 * time.Minute
	// abandonedAfter is how long all connections of a clone may be idle before the donor closes
	// them. Without this limit, the donor's mysqld would wait for a hung recipient until
	// wait_timeout, and serve no other clone meanwhile. One idle connection is not a sign of a hung
	// recipient: the connection for acknowledgments is idle while the other connections transfer
	// files.
	abandonedAfter = 30 * time.Minute
	// lockCheckInterval is the interval between checks of whether to lock the account.
	lockCheckInterval = 5 * time.Second
)

// account keeps the clone account locked while no clone is in progress.
type account struct {
	server copyAccount
	keep   func() (release func(), ok bool) // prevents a change of the server's role

	mu      sync.Mutex   // held while the account is being locked or unlocked
	streams atomic.Int32 // number of open clone connections; changed with mu held
	last    time.Time    // when the last connection began or ended
	open    map[*stream]bool
	// These fields let closeAbandoned detect a stalled clone:
	//
	//   - sent counts the bytes that the server has sent on all clone connections.
	//   - seen is that count at the last check.
	//   - progressed is when the count was last seen to change.
	sent       atomic.Int64
	seen       int64
	progressed time.Time
}

// copyAccount is implemented by account.Agents.
type copyAccount interface {
	CopiesAllowed() bool
	AllowCopies(ctx context.Context, on bool) error
}

// use unlocks the clone account and opens a connection with dial. The account stays unlocked until
// the connection is closed.
func (a *account) use(ctx context.Context, dial func() (net.Conn, error)) (net.Conn, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.unlock(ctx); err != nil {
		return nil, err
	}
	a.last = time.Now()
	c, err := dial()
	if err != nil {
		return nil, err
	}
	s := &stream{Conn: c, sent: &a.sent}
	s.closed = sync.OnceFunc(func() { a.end(s) })
	if a.open == nil {
		a.open = map[*stream]bool{}
	}
	a.open[s], a.progressed = true, time.Now()
	a.streams.Add(1)
	return s, nil
}

// closeAbandoned closes all clone connections if the server has sent nothing on any of them for
// abandonedAfter. It returns the number of connections closed.
func (a *account) closeAbandoned() int {
	a.mu.Lock()
	if sent := a.sent.Load(); sent != a.seen {
		a.seen, a.progressed = sent, time.Now()
	}
	var abandoned []*stream
	if time.Since(a.progressed) >= abandonedAfter {
		abandoned = slices.Collect(maps.Keys(a.open))
	}
	a.mu.Unlock()
	for _, s := range abandoned {
		_ = s.Close() // this also ends the connection to the recipient; see api.Pipe
	}
	return len(abandoned)
}

func (a *account) end(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, s)
	a.streams.Add(-1)
	a.last = time.Now()
}

// unlock unlocks the clone account. While the server is too busy to change accounts, unlock retries
// for up to unlockTimeout. The caller holds mu.
func (a *account) unlock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, unlockTimeout)
	defer cancel()
	err := a.allow(ctx, true)
	for range retry.Every(ctx, unlockRetryInterval) {
		if !errors.Is(err, sqladmin.ErrBusy) {
			break
		}
		err = a.allow(ctx, true)
	}
	return err
}

func (a *account) allow(ctx context.Context, on bool) error {
	if a.server.CopiesAllowed() == on {
		return nil
	}
	release, ok := a.keep()
	if !ok {
		return sqladmin.ErrBusy
	}
	defer release()
	return a.server.AllowCopies(ctx, on)
}

// lockUnused locks the account if it has been unused for lockAfter.
func (a *account) lockUnused(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.streams.Load() > 0 || time.Since(a.last) < lockAfter {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unlockTimeout)
	defer cancel()
	return a.allow(ctx, false)
}

// watchAccount ends abandoned clones and locks the account after clones, until ctx ends.
func (s *Rebuilder) watchAccount(ctx context.Context) {
	for range retry.Every(ctx, lockCheckInterval) {
		if n := s.account.closeAbandoned(); n > 0 {
			s.o.Logger.Warn("clone connections closed: the recipient is silent", telemetry.KeyCount, n)
		}
		if err := s.account.lockUnused(ctx); err != nil {
			s.o.Logger.Debug("clone account not locked yet", telemetry.KeyError, err)
		}
	}
}

// stream is a connection that carries a clone.
type stream struct {
	net.Conn
	sent   *atomic.Int64
	closed func()
}

func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.sent.Add(int64(n))
	return n, err
}

func (s *stream) Close() error {
	s.closed()
	return s.Conn.Close()
}
