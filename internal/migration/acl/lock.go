package acl

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxAltered limits the accounts in one ALTER USER statement.
const maxAltered = 100

// AlterAll returns the statements that apply a clause of ALTER USER to the accounts that exist.
func AlterAll(names []Name, clause string) (statements []string) {
	for chunk := range slices.Chunk(names, maxAltered) {
		var quoted []string
		for _, n := range chunk {
			quoted = append(quoted, n.quoted())
		}
		statements = append(statements, "ALTER USER IF EXISTS "+strings.Join(quoted, ", ")+" "+clause)
	}
	return statements
}

func namesWhere(accounts []Account, selects func(*Account) bool) (names []Name) {
	for i := range accounts {
		if selects(&accounts[i]) {
			names = append(names, accounts[i].Name)
		}
	}
	return names
}

// setAbandoned returns the clause that sets mark.Abandoned.
func setAbandoned(value bool) string {
	return " ATTRIBUTE " + sqltext.Text(encode(map[string]any{markKey: map[string]any{"abandoned": value}}))
}

// LockImported returns the statements that lock the accounts that an aborted import has created.
// A Reconciler gives them the source's state again, and Unmark unlocks them.
func LockImported(ctx context.Context, j Job) ([]string, error) {
	accounts, err := Read(ctx, j.Cluster)
	names := namesWhere(accounts, func(a *Account) bool { return j.owns(a) && !a.Locked })
	return AlterAll(names, "ACCOUNT LOCK"+setAbandoned(true)), err
}

// UnlockImported returns the statements that undo LockImported.
func UnlockImported(ctx context.Context, cluster Queryer) ([]string, error) {
	accounts, err := Read(ctx, cluster)
	return unlockImported(accounts), err
}

func unlockImported(accounts []Account) []string {
	return AlterAll(namesWhere(accounts, func(a *Account) bool { return a.mark().Abandoned }), "ACCOUNT UNLOCK"+setAbandoned(false))
}

// Writing returns the unlocked accounts that can change data, also through a routine or by proxy.
// It omits root and the given account, which the operator needs to administer the server.
func (e Exemptions) Writing(except string) []Name {
	writes := e.holders(func(a *Account, g Grant) bool { return changesData(a, g) || g.Privilege == "EXECUTE" })
	return namesWhere(e.accounts, func(a *Account) bool {
		return writes[a.Name] && !a.Locked && !a.root() && !a.reserved() && a.String() != except
	})
}

// WithoutLocked removes from the names the accounts that somebody has locked in the cluster. An
// account that the import has left locked for lack of a password does not count.
func WithoutLocked(ctx context.Context, cluster Queryer, names []Name) ([]Name, error) {
	accounts, err := Read(ctx, cluster)
	locked := namesWhere(accounts, func(a *Account) bool { return a.Locked && a.Credentials != noPassword })
	return slices.DeleteFunc(slices.Clone(names), func(n Name) bool { return slices.Contains(locked, n) }), err
}
