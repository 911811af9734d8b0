package account

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ErrUserExists is returned if the account already exists.
var ErrUserExists = errors.New("the account already exists")

// maxUserName is the longest account name that MySQL accepts.
const maxUserName = 32

// CheckUserName returns an error if name is not allowed for a client account.
func CheckUserName(name string) error {
	switch {
	case name == "":
		return errors.New("create user: the name is empty")
	case len(name) > maxUserName:
		return fmt.Errorf("create user %q: the name is longer than %d characters", name, maxUserName)
	case name == "root", strings.HasPrefix(name, "mysql."), strings.HasPrefix(name, "phxsql_"):
		return fmt.Errorf("create user %q: the name is reserved (hint: choose another one)", name)
	}
	return nil
}

// Clients manages client accounts.
type Clients struct {
	server  *sqladmin.Client
	replica *applier.Replica
}

// NewClients returns a Clients that manages the client accounts of a server.
func NewClients(server *applier.Controls) *Clients { return &Clients{server.Client, server.Replica} }

// Create creates a client account with GRANT OPTION and every privilege that does not endanger the
// cluster. The account's host is '%', because the server sees all clients on its Unix socket. The
// account stays locked until it has all its privileges. If a locked account with this name exists,
// Create assumes that an earlier call was interrupted, and finishes setting up that account. If
// Create returns ErrUserExists, nothing was changed.
//
// The statements are written to the binary log. Call Create only on the master, while the agent is
// connected to the server as its semi-sync replica.
func (a *Clients) Create(ctx context.Context, name, password string) error {
	if err := CheckUserName(name); err != nil {
		return err
	}
	return a.server.WithoutPasswordPolicy(ctx, func() error { return a.create(ctx, name, password) })
}

func (a *Clients) create(ctx context.Context, name, password string) error {
	if unfinished, err := a.locked(ctx, name); err != nil {
		return err
	} else if unfinished {
		return a.complete(ctx, name, password)
	}
	err := a.server.Exec(ctx, "create user", "CREATE USER ?@'%' IDENTIFIED BY ? ACCOUNT LOCK", name, password)
	if wire.HasCode(err, wire.CodeAccountOperationFailed) {
		return fmt.Errorf("create user %q: %w", name, ErrUserExists)
	}
	if err != nil {
		return err
	}
	return a.complete(ctx, name, password)
}

// Any reports whether an unlocked client account exists.
func (a *Clients) Any(ctx context.Context) (bool, error) {
	var n int
	err := a.server.QueryRow(ctx, "count accounts", `SELECT COUNT(*) FROM mysql.user WHERE account_locked = 'N'
		AND user <> 'root' AND user NOT LIKE 'mysql.%' AND user NOT LIKE 'phxsql\\_%'`, &n)
	return n > 0, err
}

// locked reports whether the account exists and is locked.
func (a *Clients) locked(ctx context.Context, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	var n int
	row := a.server.DB().QueryRowContext(ctx, "SELECT COUNT(*) FROM mysql.user WHERE user = ? AND host = '%' AND account_locked = 'Y'", name)
	if err := row.Scan(&n); err != nil {
		return false, fmt.Errorf("look for user %q: %w", name, err)
	}
	return n > 0, nil
}

// complete gives a locked account its privileges, and unlocks it.
func (a *Clients) complete(ctx context.Context, name, password string) error {
	if err := a.MakeAdmin(ctx, name, "%"); err != nil {
		return err
	}
	if err := a.createDefiner(ctx); err != nil {
		return err
	}
	return a.server.Exec(ctx, "unlock user", "ALTER USER ?@'%' IDENTIFIED BY ? ACCOUNT UNLOCK", name, password)
}

// createDefiner creates root@'%' as a locked account, so that dumps that name it as a DEFINER can
// be loaded. Such dumps are common, because many containerized MySQL servers have this account.
func (a *Clients) createDefiner(ctx context.Context) error {
	err := a.server.Exec(ctx, "create a definer", "CREATE USER IF NOT EXISTS 'root'@'%' IDENTIFIED BY ? ACCOUNT LOCK", rand.Text())
	if err != nil {
		return err
	}
	if err := a.server.Exec(ctx, "create a definer", "GRANT "+strings.Join(rewrite.AdminPrivileges, ", ")+" ON *.* TO 'root'@'%'"); err != nil {
		return err
	}
	return a.restrict(ctx, "root", "%")
}

// knownPrivileges filters the given privileges, and returns those that this server version
// supports.
func (a *Clients) knownPrivileges(ctx context.Context, want []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	rows, err := table.Strings(ctx, a.server.DB(), "SHOW PRIVILEGES")
	if err != nil {
		return nil, fmt.Errorf("list privileges: %w", err)
	}
	have := map[string]bool{}
	for _, row := range rows {
		have[strings.ToUpper(row[0])] = true
	}
	var known []string
	for _, w := range want {
		if have[w] {
			known = append(known, w)
		}
	}
	return known, nil
}
