package replicator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// This file locks the accounts of a MySQL 5.7 source at the cut-over; see importer.SetAccountLocks.

// lockedKey lists the accounts that a cut-over may have locked on the source. It is stored before
// they are locked, and stays after a successful cut-over, for a failback.
const lockedKey journal.Key[[]acl.Name] = "follow.locked"

// accountsToLock returns the accounts that the cut-over must still lock. There are none if the
// source can persist its read-only mode, or if that mode is up to the operator, as on a hosted
// service.
func (c *cutover) accountsToLock(ctx context.Context, src *source, accept []string) ([]acl.Name, error) {
	if slices.Contains(accept, problem.ReadOnlyNotPersisted) {
		return nil, nil
	}
	a, err := src.info(ctx)
	if err != nil {
		return nil, err
	}
	if v, err := importer.ParseVersion(a.version); err != nil || !v.Before(8, 0, 0) {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	super, createUser, err := importer.MayLockAccounts(ctx, src.db)
	if err != nil || !super {
		return nil, err
	}
	names, err := src.writingAccounts(ctx)
	switch {
	case err != nil:
		return nil, hint.Add(err, importer.LockHint)
	case len(names) == 0:
		return nil, nil
	case !createUser:
		return nil, api.Refused(problem.ReadOnlyNotPersisted,
			"MySQL 5.7 is writable again after a restart, and the import's account may not lock the accounts that could write: "+listAccounts(names),
			importer.LockHint)
	}
	return names, c.o.Peers.Require(release.V5, "locking the source's accounts")
}

// checkRoot refuses the cut-over if applications on other machines could write to a restarted MySQL
// 5.7 source as root, which the cut-over leaves unlocked for the operator.
func (c *cutover) checkRoot(ctx context.Context, st State, accept []string) error {
	if slices.Contains(accept, problem.ReadOnlyNotPersisted) || slices.Contains(accept, problem.Root) {
		return nil
	}
	return c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		names, err := table.Values[string](ctx, s.source, `SELECT CONCAT(user, '@', host) FROM mysql.user
			WHERE VERSION() LIKE '5.%' AND NOT @@GLOBAL.read_only AND user = 'root' AND host NOT IN ('localhost', '127.0.0.1', '::1')
			AND account_locked = 'N' AND CONCAT(user, '@', host) <> CURRENT_USER()`)
		if err != nil || len(names) == 0 {
			return err
		}
		return api.Refused(problem.Root, "MySQL 5.7 is writable again after a restart, and other machines can log in to it as "+display.List(names, maxNamed),
			"lock these accounts on the source; or, if no application uses them, cut over anyway: 'phxsql import finish --accept "+problem.Root+"'")
	})
}

func (s *source) writingAccounts(ctx context.Context) ([]acl.Name, error) {
	var self string
	if err := s.db.QueryRowContext(ctx, "SELECT CURRENT_USER()").Scan(&self); err != nil {
		return nil, fmt.Errorf("read the source's accounts: %w", err)
	}
	accounts, err := acl.Read(ctx, s.db)
	if err != nil {
		return nil, fmt.Errorf("read the source's accounts: %w", err)
	}
	e, err := acl.ReadExemptions(ctx, s.db, accounts)
	return e.Writing(self), err
}

func listAccounts(names []acl.Name) string {
	var texts []string
	for _, n := range names {
		texts = append(texts, n.String())
	}
	return display.List(texts, maxNamed)
}

// lockAccounts must precede source.quiesce, because super_read_only forbids ALTER USER. Like
// quiesce, the statements ignore the cancellation of ctx.
func (c *cutover) lockAccounts(ctx context.Context, st State, src *source) error {
	names, err := c.accountsToLock(ctx, src, st.Accept)
	if err != nil || len(names) == 0 {
		return err
	}
	_, err = c.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		is, ok := ReadState(now)
		if !ok || !is.Finishing {
			return entry.Change{}, errStateChanged
		}
		others := slices.DeleteFunc(lockedKey.Get(now), func(n acl.Name) bool { return slices.Contains(names, n) })
		is.Locks = true
		change, err := stateKey.Change(systemAuthor, is)
		return change, errors.Join(err, lockedKey.Set(&change, append(others, names...)))
	})
	if err != nil {
		return err
	}
	return src.setLocks(ctx, names, true)
}

func (s *source) setLocks(ctx context.Context, names []acl.Name, locked bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cutoverTimeout)
	defer cancel()
	return importer.SetAccountLocks(ctx, s.db, names, locked)
}

func (n *node) lockedAccounts() []acl.Name {
	s, _ := n.o.Journal.Settings()
	return lockedKey.Get(s)
}

// ignoreOwnLocks keeps the locks of a cut-over from being copied to the cluster.
func (n *node) ignoreOwnLocks(source []acl.Account) {
	locked := n.lockedAccounts()
	for i := range source {
		source[i].Locked = source[i].Locked && !slices.Contains(locked, source[i].Name)
	}
}

// LockedOnSource returns the accounts that a failback must unlock on the former source server.
func (f *Replicator) LockedOnSource(ctx context.Context) ([]api.AccountName, error) {
	names := f.lockedAccounts()
	if len(names) == 0 {
		return nil, nil
	}
	own, end, err := f.o.Server.Session(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	names, err = acl.WithoutLocked(ctx, own, names)
	var accounts []api.AccountName
	for _, n := range names {
		accounts = append(accounts, api.AccountName(n))
	}
	return accounts, err
}
