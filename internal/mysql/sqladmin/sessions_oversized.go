package sqladmin

import (
	"context"
	"database/sql"
	"regexp"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

var (
	// listedTransaction matches the end of a transaction's description in the InnoDB status.
	listedTransaction = regexp.MustCompile(`(?:undo log entries (\d+))?\nMySQL thread id (\d+),`)
	committingState   = regexp.MustCompile(`semi-sync|handler commit`)
)

// transactionsHeading precedes the list of transactions in the InnoDB status.
const transactionsHeading = "\nLIST OF TRANSACTIONS FOR EACH SESSION:\n"

func (c *Client) innodbStatus(ctx context.Context) (status string, err error) {
	err = c.QueryRow(ctx, "read the InnoDB status", "SHOW ENGINE INNODB STATUS", new(string), new(string), &status)
	return status, err
}

// Oversized returns the connections of the clients and scheduled events whose transactions have
// changed more than the given number of rows. It omits connections that are committing. It also
// omits those that run DDL such as ALTER or DROP, whose row changes are in the data dictionary. It
// reads SHOW ENGINE INNODB STATUS, because INNODB_TRX can be stale or unreadable.
func (s *Sessions) Oversized(ctx context.Context, rows int) ([]uint32, error) {
	status, err := s.innodbStatus(ctx)
	if err != nil {
		return nil, err
	}
	large := transactionsAbove(status, rows)
	if len(large) == 0 {
		return nil, nil
	}
	var ids []uint32
	quoted := false
	err = s.QueryRows(ctx, "list sessions", "SELECT id, "+IsClientSession+", COALESCE(state, ''), COALESCE(LEFT(info, 4000), '') "+
		"FROM information_schema.processlist", nil, func(row *sql.Rows) error {
		var id uint32
		var client bool
		var state, statement string
		err := row.Scan(&id, &client, &state, &statement)
		// SHOW ENGINE INNODB STATUS includes the text of running statements. If a statement
		// contains text such as "MySQL thread id 7,", the output cannot be parsed reliably, so
		// report no session.
		if listedTransaction.MatchString(statement) {
			quoted = true
		}
		heading := syntax.HeadingOf(statement, sqltext.Mode{})
		if large[id] && client && !committingState.MatchString(state) && !heading.Is("alter", "drop", "rename", "truncate", "optimize") {
			ids = append(ids, id)
		}
		return err
	})
	if err != nil || quoted {
		return nil, err
	}
	return ids, nil
}

// transactionsAbove parses the output of SHOW ENGINE INNODB STATUS, and returns the connections
// that have more than the given number of undo log records. The output also includes the text of
// running statements, so a client could forge the lines that describe another connection. To keep a
// forgery from raising a connection's count, the lowest count is used if the connection appears
// several times.
func transactionsAbove(status string, records int) map[uint32]bool {
	_, list, complete := strings.Cut(status, transactionsHeading)
	if !complete { // the server omits the beginning of a list that is too long
		_, list, _ = strings.Cut(status, "\n... truncated...\n")
	}
	large, small := map[uint32]bool{}, map[uint32]bool{}
	for _, match := range listedTransaction.FindAllStringSubmatch(list, -1) {
		n, _ := strconv.Atoi(match[1]) // 0 for a transaction without changes
		id, err := strconv.ParseUint(match[2], 10, 32)
		switch {
		case err != nil:
		case n <= records:
			small[uint32(id)] = true
			delete(large, uint32(id))
		case !small[uint32(id)]:
			large[uint32(id)] = true
		}
	}
	return large
}
