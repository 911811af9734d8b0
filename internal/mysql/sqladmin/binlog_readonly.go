package sqladmin

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// binlogPosition is a position in the binary log. The zero value is the start of the log.
type binlogPosition struct {
	file string
	pos  uint64
}

// recordReadOnlyPosition records where the binary log ends at the moment when the server has become
// read-only. FindHarmless searches only from that position on, because reading the whole binary log
// could take long.
func (b *Binlog) recordReadOnlyPosition(ctx context.Context) error {
	row, err := table.FirstRecord(ctx, b.db, "SHOW BINARY LOG STATUS")
	if err != nil {
		return fmt.Errorf("read the end of the binary log: %w", err)
	}
	pos, err := strconv.ParseUint(row["position"], 10, 64)
	if err != nil {
		return fmt.Errorf("read the end of the binary log: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readOnlyAt = binlogPosition{row["file"], pos}
	return nil
}

// FindHarmless returns those of the given GTIDs whose transactions are harmless. A transaction is
// harmless if it has no row events, and the callback returns true for each of its statements.
// FindHarmless searches only the part of the binary log that was written after the server became
// read-only.
func (b *Binlog) FindHarmless(ctx context.Context, want *gtid.Set, harmless func(statement string) bool) (*gtid.Set, error) {
	b.mu.Lock()
	from := b.readOnlyAt
	b.mu.Unlock()
	found := &gtid.Set{}
	files, err := b.files(ctx)
	for i := len(files) - 1; i >= 0 && err == nil && !found.ContainsSet(want); i-- { // read the newest file first
		at := binlogPosition{file: files[i].name, pos: 4}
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
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	files, err := table.Collect(ctx, b.db, "SHOW BINARY LOGS", nil, func(f *binlogFile) []any { return []any{&f.name, &f.size, new(string)} })
	if err != nil {
		return nil, fmt.Errorf("list binary logs: %w", err)
	}
	return files, nil
}

// read scans the binary log from the given position to the end of that file. For each transaction,
// it calls the callback "pass" with the GTID and a flag. The flag is true if the transaction has no
// row events, and the callback "harmless" accepts all of its statements.
func (b *Binlog) read(ctx context.Context, at binlogPosition, pass func(gtid.GTID, bool), harmless func(string) bool) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	rows, err := b.db.QueryContext(ctx, "SHOW BINLOG EVENTS IN ? FROM ?", at.file, at.pos)
	if err != nil {
		return fmt.Errorf("read binary log: %w", err)
	}
	defer rows.Close() //nolint:errcheck // checked by rows.Err
	judge := transactionJudge{pass: pass, harmless: harmless}
	for rows.Next() {
		var name, pos, kind, id, endPos, info string
		if err := rows.Scan(&name, &pos, &kind, &id, &endPos, &info); err != nil {
			return fmt.Errorf("read binary log: %w", err)
		}
		if err := judge.add(kind, info); err != nil {
			return fmt.Errorf("read binary log: %w", err)
		}
	}
	judge.end()
	return rows.Err()
}

// transactionJudge divides the rows of SHOW BINLOG EVENTS into transactions; see Binlog.read.
type transactionJudge struct {
	pass     func(gtid.GTID, bool)
	harmless func(string) bool

	current  gtid.GTID
	open, ok bool
}

func (j *transactionJudge) add(kind, info string) (err error) {
	switch {
	case strings.HasPrefix(kind, "Gtid"):
		j.end()
		j.current, err = gtid.Parse(strings.TrimSuffix(info[strings.IndexByte(info, '\'')+1:], "'"))
		j.open, j.ok = true, true
	case kind == "Query":
		sql := withoutUse(info)
		j.ok = j.ok && (sql == "BEGIN" || sql == "COMMIT" || j.harmless(sql))
	case kind == "Rotate", kind == "Stop", kind == previousGTIDs: // these belong to the file
	default:
		j.ok = false
	}
	return err
}

func (j *transactionJudge) end() {
	if j.open {
		j.pass(j.current, j.ok)
	}
	j.open = false
}

// withoutUse removes the prefix "use `schema`; " that SHOW BINLOG EVENTS adds to a statement.
func withoutUse(info string) string {
	rest, ok := strings.CutPrefix(info, "use `")
	for ok {
		var quoted bool
		if _, rest, ok = strings.Cut(rest, "`"); !ok {
			break
		}
		if rest, quoted = strings.CutPrefix(rest, "`"); !quoted { // a doubled backtick is part of the name
			return strings.TrimPrefix(rest, "; ")
		}
	}
	return info
}

// ExecuteEmpty commits an empty transaction for each GTID in set, and writes it to the binary log.
// The server must be the writable master. GTIDs that it has already executed are unaffected.
func (b *Binlog) ExecuteEmpty(ctx context.Context, set *gtid.Set) error {
	readOnly, err := b.AnyReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		return fmt.Errorf("execute empty transactions: %w", ErrReadOnly)
	}
	conn, end, err := b.Session(ctx)
	if err != nil {
		return fmt.Errorf("execute empty transactions: %w", err)
	}
	defer end()
	for g := range set.All() {
		if err := table.Exec(ctx, conn, "SET gtid_next = '"+g.String()+"'", "BEGIN", "COMMIT"); err != nil {
			return fmt.Errorf("execute empty transaction %v: %w", g, err)
		}
	}
	return nil
}
