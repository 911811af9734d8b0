package proxy

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// A server checks the password and reads the global privileges only at the login. A login on the
// read-only port therefore waits until the follower has the current accounts. If the follower
// cannot get them, the login continues, because the session may still ask for old data. Its first
// fresh read then finds out whether the login was outdated.

// loginWait limits the wait of a login for the current accounts.
const loginWait = time.Second

// AccountChanges follows the statements in the log that can change the result of a login.
type AccountChanges interface {
	// Await waits until the local server has applied those that were acknowledged before the call.
	// After an error, it returns a log position that the server has applied.
	Await(ctx context.Context) (applied uint64, err error)
	// Last returns the log position of the last one.
	Last() uint64
}

// loginAge is what a session knows about the accounts against which its login was checked.
type loginAge struct {
	uncertain bool
	applied   uint64 // the accounts included the log through this position
}

// await delays a login or a change of user on the read-only port.
func (a *loginAge) await(s *session) {
	p := s.port.proxy
	if s.port.rw || p.opt.AccountChanges == nil || s.role == roleReadRelay || s.role == roleLink || !p.reads.Load().fresh() {
		return
	}
	socket.HandOff(s.socket)
	ctx, cancel := context.WithTimeout(context.Background(), loginWait)
	defer cancel()
	applied, err := p.opt.AccountChanges.Await(ctx)
	*a = loginAge{uncertain: err != nil, applied: applied}
}

// check is called after a wait for fresh data. If the login may have missed a change of accounts,
// check ends the session and returns errDetached.
func (a *loginAge) check(s *session) error {
	if a.uncertain && s.port.proxy.opt.AccountChanges.Last() > a.applied {
		s.finish(ending{kind: endCut, failure: failure(wire.CodeShutdown, stateLost,
			"this node lacked a change of accounts at the login: the statement was not executed; connect again")})
		return errDetached
	}
	a.uncertain = false
	return nil
}
