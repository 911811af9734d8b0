package mysqld

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// binlogPlace is a place in the binary log; the zero one is its beginning.
type binlogPlace struct {
	file string
	pos  uint64
}

// noteReadOnly remembers where the binary log ends now that the server is read-only: what is
// behind it may be long.
func (b *Binlog) noteReadOnly(ctx context.Context) error {
	row, err := b.namedRow(ctx, "SHOW BINARY LOG STATUS")
	if err != nil {
		return err
	}
	pos, err := strconv.ParseUint(row["Position"], 10, 64)
	if err != nil {
		return fmt.Errorf("read the end of the binary log: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readOnlyAt = binlogPlace{row["File"], pos}
	return nil
}

// Logged returns those of the transactions that stand in the server's binary log since it
// is read-only, and whose statements are all harmless. Those with rows are not.
func (b *Binlog) Logged(ctx context.Context, want *gtid.Set, harmless func(statement string) bool) (*gtid.Set, error) {
	b.mu.Lock()
	from := b.readOnlyAt
	b.mu.Unlock()
	found := &gtid.Set{}
	files, err := b.files(ctx)
	for i := len(files) - 1; i >= 0 && err == nil && !found.ContainsSet(want); i-- { // the newest first
		at := binlogPlace{file: files[i].name, pos: 4}
		if at.file == from.file {
			at, i = from, 0
		}
		err = b.read(ctx, at, func(g gtid.GTID, ok bool) {
			if ok && want.Contains(g) {
				found.Add(g)
			}
		}, harmless)
	}
	return found, err
}

func (b *Binlog) files(ctx context.Context) ([]binlogFile, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := b.db.QueryContext(ctx, "SHOW BINARY LOGS")
	if err != nil {
		return nil, fmt.Errorf("list binary logs: %w", err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	var files []binlogFile
	for rows.Next() {
		var f binlogFile
		var encrypted string
		if err := rows.Scan(&f.name, &f.size, &encrypted); err != nil {
			return nil, fmt.Errorf("list binary logs: %w", err)
		}
		files = append(files, f)
	}
	return files, rows.Err()
}

// read tells of each transaction from a place to the end of its file whether all of its statements are harmless.
func (b *Binlog) read(ctx context.Context, at binlogPlace, pass func(gtid.GTID, bool), harmless func(string) bool) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := b.db.QueryContext(ctx, "SHOW BINLOG EVENTS IN ? FROM ?", at.file, at.pos)
	if err != nil {
		return fmt.Errorf("read binary log: %w", err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	var txn gtid.GTID
	open, ok := false, false
	end := func() {
		if open {
			pass(txn, ok)
		}
		open, ok = false, true
	}
	for rows.Next() {
		var name, pos, kind, id, endPos, info string
		if err := rows.Scan(&name, &pos, &kind, &id, &endPos, &info); err != nil {
			return fmt.Errorf("read binary log: %w", err)
		}
		switch {
		case strings.HasPrefix(kind, "Gtid"):
			end()
			text := strings.TrimSuffix(info[strings.IndexByte(info, '\'')+1:], "'")
			if txn, err = gtid.Parse(text); err != nil {
				return fmt.Errorf("read binary log: %w", err)
			}
			open = true
		case kind == "Query":
			sql := withoutUse(info)
			ok = ok && (sql == "BEGIN" || sql == "COMMIT" || harmless(sql))
		case kind == "Rotate", kind == "Stop":
		default:
			ok = false
		}
	}
	end()
	return rows.Err()
}

// withoutUse removes what SHOW BINLOG EVENTS puts before a statement: "use `schema`; ".
func withoutUse(info string) string {
	rest, ok := strings.CutPrefix(info, "use `")
	for ok {
		var quoted bool
		if _, rest, ok = strings.Cut(rest, "`"); !ok {
			break
		}
		if rest, quoted = strings.CutPrefix(rest, "`"); !quoted { // two of them are one of the name
			return strings.TrimPrefix(rest, "; ")
		}
	}
	return info
}

// ExecuteEmpty gives the server, which must be the writable master, empty transactions of the
// given GTIDs. They go through the binary log. What it has executed already stays.
func (b *Binlog) ExecuteEmpty(ctx context.Context, set *gtid.Set) error {
	readOnly, err := b.someReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		return fmt.Errorf("execute empty transactions: %w", ErrReadOnly)
	}
	conn, err := b.db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("execute empty transactions: %w", err)
	}
	defer discard(conn)
	for g := range set.All() {
		for _, q := range []string{"SET gtid_next = '" + g.String() + "'", "BEGIN", "COMMIT"} {
			if _, err := conn.ExecContext(ctx, q); err != nil {
				return fmt.Errorf("execute empty transaction %v: %w", g, err)
			}
		}
	}
	return nil
}
