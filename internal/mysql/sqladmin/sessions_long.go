package sqladmin

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

const (
	// A write is large if it has changed largeWriteRows, or has locked ten times as many for its changes.
	largeWriteRows = 10_000
	// largeWriteAge is the age below which a write is still cheap to repeat.
	largeWriteAge = 2 * time.Second
	// abandonedAfter is the silence after which a transaction is not expected to end by itself.
	abandonedAfter = 10 * time.Second
)

// LongOperation is a client's large write, the rollback of such a statement, or DDL that can rebuild a table.
type LongOperation struct {
	Connection uint32
	User, Host string
	Verb       string // the statement's first word; empty between two statements
	Seconds    int64
	Rows       int64 // those that it has changed, or has yet to roll back
	RollsBack  bool
}

// longOperationsQuery returns the large writes, and all other running statements. It omits the rollback of a whole
// transaction, which neither delays a demotion nor has work to lose.
const longOperationsQuery = `SELECT id, user, host, COALESCE(LEFT(info, ?), ''), GREATEST(time, COALESCE(age, 0)),
		COALESCE(trx_rows_modified, 0), command = 'Killed' OR trx_state <=> 'ROLLING BACK'
	FROM information_schema.processlist LEFT JOIN (
		SELECT trx_mysql_thread_id, trx_rows_modified, trx_state,
			TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM')) AS age
		FROM information_schema.innodb_trx WHERE trx_rows_modified >= ? OR (trx_rows_modified > 0 AND trx_rows_locked >= ?)
	) AS large ON trx_mysql_thread_id = id AND age >= ?
	WHERE ` + isLoggedInClient + ` AND (LEFT(info, 8) <> 'rollback' OR (command = 'Sleep' AND age IS NOT NULL AND time < ?))
	ORDER BY id`

// LongOperations returns the clients' work that takes long to repeat or to roll back. It reads the same cache as
// InTransaction.
func (s *Sessions) LongOperations(ctx context.Context) (list []LongOperation, err error) {
	args := []any{logtext.MaxLength, largeWriteRows, 10 * largeWriteRows, largeWriteAge.Seconds(), abandonedAfter.Seconds()}
	err = s.QueryRows(ctx, "list long operations", longOperationsQuery, args, func(row *sql.Rows) error {
		var o LongOperation
		var text string
		if err := row.Scan(&o.Connection, &o.User, &o.Host, &text, &o.Seconds, &o.Rows, &o.RollsBack); err != nil {
			return err
		}
		if o.Rows > 0 || ddl.ParseText(text, sqltext.Mode{}).MayRebuild() {
			lexer := sqltext.NewLexer(text, sqltext.Mode{})
			o.Verb = strings.ToUpper(lexer.Next().Text)
			list = append(list, o)
		}
		return nil
	})
	return list, err
}

// RollingBack returns the killed clients whose statements have not ended yet, except those that are committing.
func (s *Sessions) RollingBack(ctx context.Context) ([]uint32, error) {
	return s.ClientsWhere(ctx, "command = 'Killed' AND info IS NOT NULL AND COALESCE(state, '') NOT LIKE 'waiting for %'")
}
