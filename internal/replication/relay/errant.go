package relay

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// Even a read-only server writes some statements to its binary log (observed on 9.7.4). These
// statements are most kinds of FLUSH, such as FLUSH STATUS, as well as REPAIR TABLE, and ANALYZE
// TABLE of a temporary table. They change no data, but each creates an errant transaction, with a
// GTID that no other server has. To make the GTID sets of all servers equal again, an empty
// transaction with that GTID is added to the log.
//
// The server that ran the statement has the errant GTID before the empty transaction enters the
// log, and may still lack transactions that come earlier in the log. Having the GTID of an empty
// transaction therefore does not prove that a server has executed all earlier transactions; see
// journal.Cursor.

// ErrantFunc receives a server's errant transactions: the transactions that the server has
// executed, but that are not in the log. It returns the subset that is known to change no data. An
// error means only that the transactions could not be examined, not that the server's data has
// diverged.
type ErrantFunc func(ctx context.Context, extra *gtid.Set) (*gtid.Set, error)

// Harmless returns the errant transactions that are known to change no data. If f is nil, the
// result is empty.
func (f ErrantFunc) Harmless(ctx context.Context, extra *gtid.Set) (*gtid.Set, error) {
	if f == nil || extra.Empty() {
		return &gtid.Set{}, nil
	}
	return f(ctx, extra)
}
