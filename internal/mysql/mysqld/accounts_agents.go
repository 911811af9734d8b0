package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/errcode"
)

// ErrNotNow says that something is under way in the server that a rotation must not
// meet. It can be repeated.
var ErrNotNow = errors.New("the server is changing roles, cloning, altering a table or waiting for a lock")

// SecretSize is the length in bytes of what Rotate takes.
const SecretSize = 2 * secretSize

// AgentAccounts are the accounts that the agents use in this server, with their passwords.
type AgentAccounts struct {
	*agentClient
	life    *supervisor
	local   *localWriter
	replica *Replica

	defaults sessionDefaults

	twoPasswords atomic.Bool // the server takes the old passwords as well: see Rotate
	// copies is set while CopyUser can log in, to the function that resumes batches. A member of an
	// earlier release could not complete the GTID set of a clone that contains one.
	copies atomic.Pointer[func()]

	mu     sync.Mutex
	secret string // password of AgentUser
}

// password is that of the agent's account.
func (a *AgentAccounts) password() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.secret
}

// Rotate gives the agent's accounts new passwords: that of AgentUser is secret,
// lower-case hex of SecretSize bytes, that of CopyUser is made of it. At no moment can
// the agent not log in: the server takes the old passwords beside the new ones until
// ForgetOld, and they stand in the file from which the next start takes them before
// anybody uses them. It may be interrupted anywhere, and repeated.
//
// Nothing of it enters the binary log. A replica loses super_read_only for a moment,
// read_only not. Should a client write in that moment nevertheless, its commit waits
// for an acknowledgement that nobody gives; then super_read_only cannot be set again,
// and the server is killed: its next start takes back what was never acknowledged. The
// caller makes sure that no tail is attached meanwhile and that the server keeps its
// role.
func (a *AgentAccounts) Rotate(ctx context.Context, secret string) error {
	if len(secret) != SecretSize || !isHex(secret) {
		return fmt.Errorf("rotate passwords: the new password is malformed")
	}
	if a.password() == secret {
		return nil
	}
	return a.change(ctx, "rotate passwords", func(conn *sql.Conn) error {
		if conn == nil {
			return a.keep(secret)
		}
		return a.exchange(ctx, conn, secret)
	})
}

// ForgetOld has the server take only the new passwords. The caller waits with it until
// nobody is any more in a login that has begun with the old one. A start does the same.
func (a *AgentAccounts) ForgetOld(ctx context.Context) error {
	if !a.twoPasswords.Load() {
		return nil
	}
	return a.change(ctx, "discard old passwords", func(conn *sql.Conn) error {
		if conn == nil {
			a.twoPasswords.Store(false) // the next start does it
			return nil
		}
		for _, user := range []string{AgentUser, CopyUser} {
			if err := run(ctx, conn, "discard an old password", fmt.Sprintf("ALTER USER '%s'@'%s' DISCARD OLD PASSWORD", user, agentHost)); err != nil {
				return err
			}
		}
		a.twoPasswords.Store(false)
		return nil
	})
}

// CopiesAllowed reports whether CopyUser can log in.
func (a *AgentAccounts) CopiesAllowed() bool { return a.copies.Load() != nil }

func (a *AgentAccounts) endCopies() {
	if resume := a.copies.Swap(nil); resume != nil {
		(*resume)()
	}
}

// AllowCopies unlocks CopyUser, or locks it: at each start it is locked. What is said of Rotate
// holds here, too.
func (a *AgentAccounts) AllowCopies(ctx context.Context, on bool) error {
	if a.CopiesAllowed() == on {
		return nil
	}
	lock := "LOCK"
	if on {
		lock = "UNLOCK"
		defer a.batches.Suspend()()
		if drained, err := a.replica.batched.drain(ctx); err != nil || !drained {
			return firstOf(err, ErrNotNow)
		}
	}
	return a.change(ctx, "allow copies", func(conn *sql.Conn) error {
		if conn == nil {
			return ErrNotRunning
		}
		err := run(ctx, conn, strings.ToLower(lock)+" "+CopyUser, "ALTER USER "+copyAccount+" ACCOUNT "+lock)
		if isLocked(err) {
			err = setLocked(ctx, conn, !on)
		}
		if err != nil {
			return err
		}
		if a.endCopies(); on {
			a.copies.Store(new(a.batches.Suspend()))
		}
		return nil
	})
}

// setLocked does what ALTER USER cannot while a client holds the lock for backups, under which
// data can be copied all the same. It is no rule, because the server forgets by it which clients
// need not send their passwords in full.
func setLocked(ctx context.Context, conn *sql.Conn, locked bool) error {
	flag := "N"
	if locked {
		flag = "Y"
	}
	err := run(ctx, conn, "lock or unlock "+CopyUser, "UPDATE mysql.user SET account_locked = ? WHERE user = ? AND host = ?", flag, CopyUser, agentHost)
	if err != nil {
		return err
	}
	return run(ctx, conn, "lock or unlock "+CopyUser, "FLUSH PRIVILEGES")
}

// isLocked recognises a statement that has waited too long for somebody's lock.
func isLocked(err error) bool {
	return errcode.Is(err, errLockWait)
}

const (
	// errLockWait is the server's answer then.
	errLockWait = 1205
	// waitForLocks keeps a change of accounts, and with it the moment without super_read_only, short.
	waitForLocks = "SET SESSION lock_wait_timeout = 1"
)

// change has f change accounts on a connection that does not write the binary log;
// it is nil when no server runs.
func (a *AgentAccounts) change(ctx context.Context, what string, f func(*sql.Conn) error) error {
	if !a.life.work.TryLock() {
		return fmt.Errorf("%s: %w", what, ErrNotNow)
	}
	defer a.life.work.Unlock()
	err := error(nil)
	if a.life.PID() == 0 {
		err = f(nil)
	} else {
		err = a.withinGap(ctx, func(conn *sql.Conn) error {
			if err := run(ctx, conn, "limit the wait for locks", waitForLocks); err != nil {
				return err
			}
			return f(conn)
		})
	}
	if isLocked(err) {
		err = fmt.Errorf("%w: %w", ErrNotNow, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// keep makes the password the one that the agent uses, now and at the next start.
func (a *AgentAccounts) keep(secret string) error {
	if err := writeSecret(a.cfg.path(secretName), secret+"\n"); err != nil {
		return fmt.Errorf("write the agent's secret: %w", err)
	}
	if err := writeSecret(a.cfg.path(accountsName), accounts(secret)); err != nil {
		return fmt.Errorf("write the account file: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.secret = secret
	return nil
}

// withinGap calls f while accounts can be changed in a server that runs; work is held.
func (a *AgentAccounts) withinGap(ctx context.Context, f func(*sql.Conn) error) error {
	readOnly, err := a.someReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		st, err := a.replica.Status(ctx)
		if err != nil {
			return err
		}
		if !st.Configured || !st.SQL {
			return ErrNotNow
		}
		if busy, err := a.applierBusy(ctx); err != nil || busy {
			return firstOf(err, ErrNotNow)
		}
	}
	return a.local.write(ctx, f)
}

// applierBusy reports whether replication executes a statement that may take long, or waits for a
// lock. The server would not become read-only again before its end. The time of an applier's thread
// counts from when the statement began at the source, so a long one shows from its first moment.
func (a *AgentAccounts) applierBusy(ctx context.Context) (bool, error) {
	ids, err := a.ids(ctx, "SELECT id FROM information_schema.processlist WHERE "+ofApplier+
		" AND ("+waitsForLock+" OR time > 1 AND state NOT LIKE 'Waiting%' AND state NOT LIKE 'Replica has%')")
	return len(ids) > 0, err
}

// exchange has the server take the new passwords too, and uses them once it is sure
// of that.
func (s *AgentAccounts) exchange(ctx context.Context, conn *sql.Conn, secret string) error {
	old := s.password()
	for _, a := range []struct{ user, before, after string }{
		{AgentUser, old, secret}, {CopyUser, copySecret(old), copySecret(secret)},
	} {
		if s.accepts(ctx, a.user, a.after) == nil {
			continue // of an interrupted rotation; once more would push the old one out
		}
		err := run(ctx, conn, "set a new password", fmt.Sprintf(
			"ALTER USER '%s'@'%s' IDENTIFIED WITH caching_sha2_password BY ? RETAIN CURRENT PASSWORD", a.user, agentHost), a.after)
		if err != nil {
			return err
		}
		if err := s.accepts(ctx, a.user, a.after); err != nil {
			return err
		}
	}
	s.twoPasswords.Store(true)
	return s.keep(secret)
}

// errAccountLocked is the server's answer to the right password of a locked account.
const errAccountLocked = 3118

// accepts returns nil if an account can log in with a password, or could if it were not locked.
func (a *AgentAccounts) accepts(ctx context.Context, user, password string) error {
	connector, err := mysql.NewConnector(socketConfig(a.Socket(), user, password))
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	c, err := connector.Connect(ctx)
	if errcode.Is(err, errAccountLocked) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	return c.Close()
}
