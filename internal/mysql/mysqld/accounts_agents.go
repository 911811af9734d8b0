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

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ErrBusy is returned if the operation conflicts with another one in progress. The caller can
// retry.
var ErrBusy = errors.New("the server is changing roles, cloning, altering a table or waiting for a lock")

// SecretSize is the length in bytes of the secret that Rotate accepts.
const SecretSize = 2 * secretSize

// AgentAccounts manages the accounts that agents use on this server, and their passwords.
type AgentAccounts struct {
	*agentClient
	life    *supervisor
	local   *localWriter
	replica *Replica

	defaults sessionDefaults

	twoPasswords atomic.Bool // the server still accepts the old passwords; see Rotate
	// copies is non-nil while CopyUser can log in, and holds the function that resumes batches.
	// Batches are suspended because a member of an earlier release cannot complete the GTID set of
	// a clone that contains one.
	copies atomic.Pointer[func()]

	mu     sync.Mutex
	secret string // password of AgentUser
}

// password returns the password of AgentUser.
func (a *AgentAccounts) password() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.secret
}

// Rotate changes the passwords of the agent accounts. The password of AgentUser becomes secret,
// which is SecretSize bytes of lowercase hex, and that of CopyUser is derived from it. The agent
// can log in throughout: the server accepts both the old and the new passwords until ForgetOld, and
// the new ones are written to the file for the next start before they are used. Rotate can be
// interrupted at any point and retried.
//
// Nothing is written to the binary log. On a replica, super_read_only is cleared briefly, while
// read_only stays set. If a client still writes in that window, its commit waits for an
// acknowledgement that never arrives. Then super_read_only cannot be set again, so the server is
// killed, and its next start rolls the write back. The caller must ensure that no tail is attached
// and that the server keeps its role during the call.
func (a *AgentAccounts) Rotate(ctx context.Context, secret string) error {
	if len(secret) != SecretSize || !isHex(secret) {
		return fmt.Errorf("rotate passwords: the new password is malformed")
	}
	if a.password() == secret {
		return nil
	}
	return a.change(ctx, "rotate passwords", func(conn *sql.Conn) error {
		if conn == nil {
			return a.storePassword(secret)
		}
		return a.addPasswords(ctx, conn, secret)
	})
}

// ForgetOld makes the server accept only the new passwords. The caller must first wait for logins
// that began with the old password to finish. A restart also discards the old passwords.
func (a *AgentAccounts) ForgetOld(ctx context.Context) error {
	if !a.twoPasswords.Load() {
		return nil
	}
	return a.change(ctx, "discard old passwords", func(conn *sql.Conn) error {
		if conn == nil {
			a.twoPasswords.Store(false) // the next start discards them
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

// AllowCopies unlocks or locks CopyUser. Every start locks it. The conditions described at Rotate
// apply here too.
func (a *AgentAccounts) AllowCopies(ctx context.Context, on bool) error {
	if a.CopiesAllowed() == on {
		return nil
	}
	lock := "LOCK"
	if on {
		lock = "UNLOCK"
		defer a.batches.Suspend()()
		if drained, err := a.replica.batched.drain(ctx); err != nil || !drained {
			return firstOf(err, ErrBusy)
		}
	}
	return a.change(ctx, "allow copies", func(conn *sql.Conn) error {
		if conn == nil {
			return ErrNotRunning
		}
		err := run(ctx, conn, strings.ToLower(lock)+" "+CopyUser, "ALTER USER "+copyAccount+" ACCOUNT "+lock)
		if isLockTimeout(err) {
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

// setLocked updates mysql.user directly, because ALTER USER is blocked while a client holds the
// backup lock, although cloning still works then. It is only a fallback: FLUSH PRIVILEGES clears
// the authentication cache, so clients must do a full authentication again.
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

// isLockTimeout reports whether err is a lock wait timeout.
func isLockTimeout(err error) bool {
	return wire.HasCode(err, errLockWait)
}

const (
	// errLockWait is the error code of a lock wait timeout.
	errLockWait = 1205
	// shortLockWait limits the duration of an account change, and thus the time without
	// super_read_only.
	shortLockWait = "SET SESSION lock_wait_timeout = 1"
)

// change calls f to change accounts on a connection with binary logging disabled. The connection is
// nil if the server is not running.
func (a *AgentAccounts) change(ctx context.Context, what string, f func(*sql.Conn) error) error {
	if !a.life.work.TryLock() {
		return fmt.Errorf("%s: %w", what, ErrBusy)
	}
	defer a.life.work.Unlock()
	err := error(nil)
	if a.life.PID() == 0 {
		err = f(nil)
	} else {
		err = a.withAccountsWritable(ctx, func(conn *sql.Conn) error {
			if err := run(ctx, conn, "limit the wait for locks", shortLockWait); err != nil {
				return err
			}
			return f(conn)
		})
	}
	if isLockTimeout(err) {
		err = fmt.Errorf("%w: %w", ErrBusy, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// storePassword makes secret the password that the agent uses, now and after the next start.
func (a *AgentAccounts) storePassword(secret string) error {
	if err := writeSecret(a.cfg.path(secretName), secret+"\n"); err != nil {
		return fmt.Errorf("write the agent's secret: %w", err)
	}
	if err := writeSecret(a.cfg.path(accountsName), initScript(secret)); err != nil {
		return fmt.Errorf("write the account file: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.secret = secret
	return nil
}

// withAccountsWritable calls f while accounts can be changed on the running server. The caller
// holds work.
func (a *AgentAccounts) withAccountsWritable(ctx context.Context, f func(*sql.Conn) error) error {
	readOnly, err := a.anyReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		st, err := a.replica.Status(ctx)
		if err != nil {
			return err
		}
		if !st.Configured || !st.SQL {
			return ErrBusy
		}
		if busy, err := a.applierBusy(ctx); err != nil || busy {
			return firstOf(err, ErrBusy)
		}
	}
	return a.local.write(ctx, f)
}

// applierBusy reports whether the applier is executing a long statement or waiting for a lock. In
// either case, super_read_only could not be set again until it finishes. The time of an applier
// thread counts from the start of the statement on the source, so a long statement is detected
// immediately.
func (a *AgentAccounts) applierBusy(ctx context.Context) (bool, error) {
	ids, err := a.ids(ctx, "SELECT id FROM information_schema.processlist WHERE "+isApplierSession+
		" AND ("+waitsForLock+" OR time > 1 AND state NOT LIKE 'Waiting%' AND state NOT LIKE 'Replica has%')")
	return len(ids) > 0, err
}

// addPasswords makes the server accept the new passwords as well, verifies them, and then switches
// the agent to them.
func (s *AgentAccounts) addPasswords(ctx context.Context, conn *sql.Conn, secret string) error {
	old := s.password()
	for _, a := range []struct{ user, before, after string }{
		{AgentUser, old, secret}, {CopyUser, copySecret(old), copySecret(secret)},
	} {
		if s.accepts(ctx, a.user, a.after) == nil {
			continue // set by an interrupted rotation; setting it again would discard the old password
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
	return s.storePassword(secret)
}

// errAccountLocked is the error code for a login to a locked account with the correct password.
const errAccountLocked = 3118

// accepts returns nil if an account can log in with a password, or could if it were not locked.
func (a *AgentAccounts) accepts(ctx context.Context, user, password string) error {
	connector, err := mysql.NewConnector(socketConfig(a.Socket(), user, password))
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	c, err := connector.Connect(ctx)
	if wire.HasCode(err, errAccountLocked) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("log in as %s: %w", user, err)
	}
	return c.Close()
}
