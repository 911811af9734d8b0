package account

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// SecretSize is the length in bytes of the secret that Rotate accepts.
const SecretSize = 2 * secretSize

// Agents manages the accounts that agents use on this server, and their passwords.
type Agents struct {
	server     *applier.Controls
	supervisor sqladmin.Supervisor
	files      Files
	hasKeyring bool // the server can encrypt tablespaces

	twoPasswords atomic.Bool // true while the server accepts both the old and the new passwords; see Rotate
	copies       atomic.Bool // true while other nodes may clone this server through the account CopyUser

	mu     sync.Mutex
	secret string // password of AgentUser
}

// Files holds the paths of the files that contain the agent's password. Only the owner of these
// files can read them.
type Files struct {
	Secret   string // the password itself
	InitFile string // the statements that the server executes at every start
}

// OpenAgents reads the agent's password, or generates it on first use. It does not use the server.
func OpenAgents(server *applier.Controls, supervisor sqladmin.Supervisor, files Files, hasKeyring bool) (*Agents, error) {
	secret, err := loadSecret(files.Secret)
	if err != nil {
		return nil, err
	}
	return &Agents{server: server, supervisor: supervisor, files: files, hasKeyring: hasKeyring, secret: secret}, nil
}

// WriteInitFile writes the init file, whose statements create the agent accounts at the server's
// next start.
func (a *Agents) WriteInitFile() error { return a.writeInitFile(a.Password()) }

func (a *Agents) writeInitFile(secret string) error {
	script := strings.Join(append(sqladmin.AcceptAnyPassword(), initScript(secret, a.hasKeyring)), ";\n")
	if err := writeSecret(a.files.InitFile, script); err != nil {
		return fmt.Errorf("write the init file: %w", err)
	}
	return nil
}

// CopyPassword returns the password of CopyUser.
func (a *Agents) CopyPassword() string { return copySecret(a.Password()) }

// Password returns the password of AgentUser.
func (a *Agents) Password() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.secret
}

// Rotate changes the passwords of the agent accounts. The parameter secret, which is SecretSize
// bytes of lowercase hex, becomes the password of AgentUser. The password of CopyUser is derived
// from that secret. The agent can log in throughout: the server accepts both the old and the new
// passwords until DiscardOldPasswords is called, and the new passwords are saved for the next start
// before they are used. Rotate can be interrupted at any point and retried.
//
// Nothing is written to the binary log. On a replica, Rotate must clear super_read_only briefly,
// while read_only stays set. A client that manages to write during that time can never commit,
// because no semi-sync acknowledgement arrives. The waiting commit keeps Rotate from turning
// super_read_only back on. In that case, Rotate kills the server, and the next start rolls the
// write back.
//
// The caller must ensure two conditions, so that no such write can commit. The agent must not be
// connected to the server as its semi-sync replica, and the server must not be promoted or demoted
// during the call.
func (a *Agents) Rotate(ctx context.Context, secret string) error {
	if len(secret) != SecretSize || !isHex(secret) {
		return fmt.Errorf("rotate passwords: the new password is malformed")
	}
	if a.Password() == secret {
		return nil
	}
	return a.change(ctx, "rotate passwords", func(conn *sql.Conn) error {
		if conn == nil {
			return a.storePassword(secret)
		}
		return a.server.WithoutPasswordPolicy(ctx, func() error { return a.addPasswords(ctx, conn, secret) })
	})
}

// DiscardOldPasswords makes the server accept only the new passwords. The caller must first wait
// for logins that began with the old password to finish. A restart also discards the old passwords.
func (a *Agents) DiscardOldPasswords(ctx context.Context) error {
	if !a.twoPasswords.Load() {
		return nil
	}
	return a.change(ctx, "discard old passwords", func(conn *sql.Conn) error {
		if conn == nil {
			a.twoPasswords.Store(false) // the server discards the old passwords at its next start
			return nil
		}
		for _, user := range []string{sqladmin.AgentUser, sqladmin.CopyUser} {
			statement := fmt.Sprintf("ALTER USER '%s'@'%s' DISCARD OLD PASSWORD", user, sqladmin.AgentHost)
			if err := sqladmin.ExecOn(ctx, conn, "discard an old password", statement); err != nil {
				return err
			}
		}
		a.twoPasswords.Store(false)
		return nil
	})
}

// CopiesAllowed reports whether CopyUser can log in.
func (a *Agents) CopiesAllowed() bool { return a.copies.Load() }

// EndCopies records that other nodes can no longer clone this server. Call it whenever mysqld
// starts, because every start locks CopyUser.
func (a *Agents) EndCopies() { a.copies.Store(false) }

// AllowCopies unlocks or locks the account CopyUser, with which other nodes clone this server.
// Every server start locks the account. The caller must meet the same conditions as for Rotate.
func (a *Agents) AllowCopies(ctx context.Context, on bool) error {
	if a.CopiesAllowed() == on {
		return nil
	}
	lock := "LOCK"
	if on {
		lock = "UNLOCK"
	}
	return a.change(ctx, "allow copies", func(conn *sql.Conn) error {
		if conn == nil {
			return sqladmin.ErrNotRunning
		}
		err := sqladmin.ExecOn(ctx, conn, strings.ToLower(lock)+" "+sqladmin.CopyUser, "ALTER USER "+copyAccount+" ACCOUNT "+lock)
		if sqladmin.IsLockTimeout(err) {
			err = setLocked(ctx, conn, !on)
		}
		if err != nil {
			return err
		}
		a.copies.Store(on)
		return nil
	})
}

// setLocked locks or unlocks CopyUser by updating mysql.user directly. It is the fallback for ALTER
// USER, which is blocked while a client holds the backup lock (LOCK INSTANCE FOR BACKUP). Cloning
// still works under that lock. The drawback of a direct update is that it requires FLUSH
// PRIVILEGES, which clears the authentication cache and forces all clients to do a full
// authentication again.
func setLocked(ctx context.Context, conn *sql.Conn, locked bool) error {
	flag := "N"
	if locked {
		flag = "Y"
	}
	err := sqladmin.ExecOn(ctx, conn, "lock or unlock "+sqladmin.CopyUser,
		"UPDATE mysql.user SET account_locked = ? WHERE user = ? AND host = ?", flag, sqladmin.CopyUser, sqladmin.AgentHost)
	if err != nil {
		return err
	}
	return sqladmin.ExecOn(ctx, conn, "lock or unlock "+sqladmin.CopyUser, "FLUSH PRIVILEGES")
}

// change calls f with a connection on which f can change accounts. Binary logging is disabled on
// that connection. If the server is not running, the connection is nil.
func (a *Agents) change(ctx context.Context, what string, f func(*sql.Conn) error) error {
	if !a.supervisor.Work.TryLock() {
		return fmt.Errorf("%s: %w", what, sqladmin.ErrBusy)
	}
	defer a.supervisor.Work.Unlock()
	err := error(nil)
	if a.supervisor.PID() == 0 {
		err = f(nil)
	} else {
		err = a.withAccountsWritable(ctx, func(conn *sql.Conn) error {
			if err := sqladmin.ExecOn(ctx, conn, "limit the wait for locks", sqladmin.ShortLockWait); err != nil {
				return err
			}
			return f(conn)
		})
	}
	if sqladmin.IsLockTimeout(err) {
		err = fmt.Errorf("%w: %w", sqladmin.ErrBusy, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// storePassword saves a new password, which the agent uses from now on and after the next start.
func (a *Agents) storePassword(secret string) error {
	if err := writeSecret(a.files.Secret, secret+"\n"); err != nil {
		return fmt.Errorf("write the agent's secret: %w", err)
	}
	if err := a.writeInitFile(secret); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.secret = secret
	return nil
}

// withAccountsWritable calls f while accounts can be changed on the running server. The caller
// holds Supervisor.Work.
func (a *Agents) withAccountsWritable(ctx context.Context, f func(*sql.Conn) error) error {
	readOnly, err := a.server.AnyReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		st, err := a.server.Replica.Status(ctx)
		if err != nil {
			return err
		}
		if !st.Configured || !st.SQL {
			return sqladmin.ErrBusy
		}
		if busy, err := a.server.Replica.ApplierBusy(ctx); err != nil || busy {
			return cmp.Or(err, sqladmin.ErrBusy)
		}
	}
	return a.server.WriteLocally(ctx, f)
}

// addPasswords makes the server accept the new passwords in addition to the old passwords. It then
// verifies the new passwords, and makes the agent use them.
func (a *Agents) addPasswords(ctx context.Context, conn *sql.Conn, secret string) error {
	old := a.Password()
	for _, change := range []struct{ user, before, after string }{
		{sqladmin.AgentUser, old, secret}, {sqladmin.CopyUser, copySecret(old), copySecret(secret)},
	} {
		if a.accepts(ctx, change.user, change.after) == nil {
			// An interrupted rotation has already set the new password. Do not set it again: RETAIN
			// CURRENT PASSWORD would then retain the new password, and discard the old one.
			continue
		}
		err := sqladmin.ExecOn(ctx, conn, "set a new password", fmt.Sprintf(
			"ALTER USER '%s'@'%s' IDENTIFIED WITH caching_sha2_password BY ? RETAIN CURRENT PASSWORD", change.user, sqladmin.AgentHost), change.after)
		if err != nil {
			return err
		}
		if err := a.accepts(ctx, change.user, change.after); err != nil {
			return err
		}
	}
	a.twoPasswords.Store(true)
	return a.storePassword(secret)
}

// accepts returns nil if the password is correct for an account, even if the account is locked.
func (a *Agents) accepts(ctx context.Context, user, password string) error {
	// The server reports a locked account only if the password is correct.
	if err := a.server.TestLogin(ctx, user, password); !wire.HasCode(err, wire.CodeAccountLocked) {
		return err
	}
	return nil
}
