package account

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Credentials returns the accounts that a user name can log in to, including the anonymous ones.
func Credentials(ctx context.Context, q table.Queryer, user string) ([]credential.Account, error) {
	query, args := selectAccounts(`host, user = '', plugin, CAST(authentication_string AS BINARY),
		CAST(user_attributes->>'$.additional_password' AS BINARY), user_attributes->'$.Password_locking.failed_login_attempts',
		account_locked = 'Y', user, user_attributes->'$.Password_locking.password_lock_time_days', ssl_type`, user)
	rows, err := table.Strings(ctx, q, query, args...)
	if err != nil {
		return nil, fmt.Errorf("read the credentials of user %q: %w", user, err)
	}
	accounts := make([]credential.Account, len(rows))
	for i, r := range rows {
		accounts[i] = credential.Account{User: r[7], Host: r[0], Anonymous: r[1] == "1", Plugin: r[2], Hashes: [][]byte{[]byte(r[3])}}
		accounts[i].Tracking.Attempts, _ = strconv.Atoi(r[5]) // 0 for NULL
		accounts[i].Tracking.Days, _ = strconv.Atoi(r[8])
		accounts[i].Lockable = accounts[i].Tracking.Attempts > 0
		accounts[i].Locked = r[6] == "1"
		accounts[i].SSLType = r[9]
		accounts[i].Local = r[0] == "localhost" && !rewrite.ClosedAtLocalhost(r[7])
		if r[4] != "" {
			accounts[i].Hashes = append(accounts[i].Hashes, []byte(r[4]))
		}
	}
	return accounts, nil
}

// PasswordHashes returns the current and the retained caching_sha2_password hashes of the given user names and the
// anonymous one, or of all if none is given.
func PasswordHashes(ctx context.Context, q table.Queryer, users ...string) (map[string][][]byte, error) {
	query, args := selectAccounts(`plugin, user, CAST(authentication_string AS BINARY), CAST(user_attributes->>'$.additional_password' AS BINARY)`, users...)
	rows, err := table.Strings(ctx, q, query, args...)
	if err != nil {
		return nil, fmt.Errorf("read the password hashes: %w", err)
	}
	hashes := map[string][][]byte{}
	for _, r := range rows {
		for _, hash := range r[2:] {
			if r[0] == "caching_sha2_password" && hash != "" {
				hashes[r[1]] = append(hashes[r[1]], []byte(hash))
			}
		}
	}
	return hashes, nil
}

// EndOfBlock returns when a PASSWORD_LOCK_TIME ends. The server counts calendar days in its global time zone.
func EndOfBlock(ctx context.Context, db *sql.DB, began time.Time, days int) (time.Time, error) {
	const query = `SELECT TIMESTAMPDIFF(SECOND, '1970-01-01',
		CONVERT_TZ(DATE(CONVERT_TZ(?, '+00:00', @@global.time_zone)) + INTERVAL ? DAY, @@global.time_zone, '+00:00'))`
	var seconds int64
	if err := db.QueryRowContext(ctx, query, began.UTC().Format(time.DateTime), days).Scan(&seconds); err != nil {
		return time.Time{}, fmt.Errorf("compute the end of a block: %w", err)
	}
	return time.Unix(seconds, 0).UTC(), nil
}
