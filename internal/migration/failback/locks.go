package failback

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// lockedHint is the remedy if the server refuses the login of a locked account.
const lockedHint = "the cut-over locks the accounts that can write to MySQL 5.7; use the import's account, or root"

// CheckMayUnlock returns an error if UnlockAccounts would lack a privilege.
func (s *Server) CheckMayUnlock(ctx context.Context, cluster api.ReadOnlyResult) error {
	if len(cluster.LockedAccounts) == 0 {
		return nil
	}
	_, createUser, err := importer.MayLockAccounts(ctx, s.db)
	if err != nil || createUser {
		return err
	}
	return hint.Add(errors.New("the account may not unlock the accounts that the cut-over has locked on the source server"),
		"use an account with CREATE USER, such as the import's")
}

// UnlockAccounts unlocks the accounts that the cut-over has locked.
func (s *Server) UnlockAccounts(ctx context.Context, cluster api.ReadOnlyResult) error {
	var names []acl.Name
	for _, a := range cluster.LockedAccounts {
		names = append(names, acl.Name(a))
	}
	return importer.SetAccountLocks(ctx, s.db, names, false)
}
