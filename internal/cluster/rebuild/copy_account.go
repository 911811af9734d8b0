package rebuild

import (
	"context"
	"errors"
	"net"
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
	// lockAfter is how long the account stays unlocked after a clone. An interrupted clone resumes
	// automatically within this time.
	lockAfter = 2 * time.Minute
	// lockCheckInterval is the interval between checks of whether to lock the account.
	lockCheckInterval = 5 * time.Second
)

// account keeps the clone account locked while no clone is in progress.
type account struct {
	server copyAccount
	keep   func() (release func(), ok bool) // prevents a change of the server's role

	mu      sync.Mutex   // held while the account changes
	streams atomic.Int32 // changed with mu held
	last    time.Time    // when the last connection ended
}

// copyAccount is implemented by account.Agents.
type copyAccount interface {
	CopiesAllowed() bool
	AllowCopies(ctx context.Context, on bool) error
}

// use unlocks the account and dials. The account stays unlocked until the connection is closed.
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
	a.streams.Add(1)
	return &stream{Conn: c, closed: sync.OnceFunc(a.end)}, nil
}

func (a *account) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams.Add(-1)
	a.last = time.Now()
}

// unlock unlocks the account, retrying while accounts cannot be changed. The caller holds mu.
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

// watchAccount locks the account after clones, until ctx ends.
func (s *Rebuilder) watchAccount(ctx context.Context) {
	for range retry.Every(ctx, lockCheckInterval) {
		if err := s.account.lockUnused(ctx); err != nil {
			s.o.Logger.Debug("clone account not locked yet", telemetry.KeyError, err)
		}
	}
}

// stream is a connection that carries a clone.
type stream struct {
	net.Conn
	closed func()
}

func (s *stream) Close() error {
	s.closed()
	return s.Conn.Close()
}
