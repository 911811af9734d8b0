package account

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Credentials returns the accounts that a user name can log in to, including the anonymous ones.
func Credentials(ctx context.Context, q table.Queryer, user string) ([]credential.Account, error) {
	rows, err := table.Strings(ctx, q, `SELECT host, user = '', plugin, CAST(authentication_string AS BINARY),
		CAST(user_attributes->>'$.additional_password' AS BINARY), user_attributes->'$.Password_locking.failed_login_attempts' > 0,
		account_locked = 'Y', user FROM mysql.user WHERE user IN (?, '')`, user)
	if err != nil {
		return nil, fmt.Errorf("read the credentials of user %q: %w", user, err)
	}
	accounts := make([]credential.Account, len(rows))
	for i, r := range rows {
		accounts[i] = credential.Account{Host: r[0], Anonymous: r[1] == "1", Plugin: r[2], Hashes: [][]byte{[]byte(r[3])}, Lockable: r[5] == "1"}
		accounts[i].Locked = r[6] == "1"
		accounts[i].Local = r[0] == "localhost" && !rewrite.ClosedAtLocalhost(r[7])
		if r[4] != "" {
			accounts[i].Hashes = append(accounts[i].Hashes, []byte(r[4]))
		}
	}
	return accounts, nil
}
