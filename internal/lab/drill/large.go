package drill

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"fmt"
	mrand "math/rand/v2"
	"sync"
	"time"
)

// Parameters of the large workload.
const (
	largeSchema = "large"
	largeRow    = 1 << 20 // bytes of data in a row
	largeSeed   = 32      // size in bytes of the pattern that a row repeats
	// LargestTransaction is the maximum of Plan.Large, in bytes.
	LargestTransaction = 200 << 20
	// DefaultLarge is the default of Plan.Large, in bytes.
	DefaultLarge   = 24 << 20
	largeKept      = 3 // number of transactions whose rows are kept; older rows are deleted
	largeLimit     = 90 * time.Second
	largePause     = 4 * time.Second // minimum pause between two transactions
	largeShare     = 5               // a pause lasts at least largeShare times the duration of the previous transaction
	largeReadPause = 1500 * time.Millisecond
)

// large is a workload that inserts many rows per transaction, one transaction at a time. To limit
// the table's size, it also deletes the rows that its oldest transaction inserted. Readers on every
// port must see either all rows of a transaction or none.
type large struct {
	*clientGroup
	env    Env
	random *mrand.Rand

	mu          sync.Mutex
	rows        map[int64]int64   // row count of each transaction
	written     map[int64]Outcome // outcome of the insert
	deleted     map[int64]Outcome // outcome of the delete; 0 if none was sent
	next        int64
	oldest      int64
	bytes       int64 // total size of the acknowledged transactions
	reads       int
	violations  []string
	pausedUntil time.Time // the writer is idle until then
	maxRows     int64     // maximum number of rows per transaction
}

func startLarge(ctx context.Context, s Env) (Load, error) {
	err := prepare(ctx, s.Target, "CREATE DATABASE IF NOT EXISTS "+largeSchema,
		"CREATE TABLE IF NOT EXISTS large.t (id BIGINT NOT NULL, part INT NOT NULL, seed CHAR(32) NOT NULL, "+
			"data LONGTEXT CHARACTER SET ascii NOT NULL, PRIMARY KEY (id, part))")
	if err != nil {
		return nil, err
	}
	size := cmp.Or(s.Large, DefaultLarge)
	l := &large{clientGroup: newClientGroup(ctx), env: s, random: s.random("large"), rows: map[int64]int64{},
		written: map[int64]Outcome{}, deleted: map[int64]Outcome{}, oldest: 1, maxRows: max(1, size/largeRow)}
	ports := s.Target.Ports()
	if err := l.client(s, ports[l.random.IntN(len(ports))].RW, largeSchema, largeReadPause, l.write); err != nil {
		return nil, err
	}
	for _, p := range ports {
		for _, addr := range []string{p.RW, p.RO} {
			where := fmt.Sprintf("node %d, %s", p.Node, addr)
			if err := l.client(s, addr, largeSchema, largeReadPause, func(conn *sql.Conn) error { return l.checkRowCounts(conn, where) }); err != nil {
				l.Stop()
				return nil, err
			}
		}
	}
	return l, nil
}

// write inserts the rows of the next large transaction. If the table already holds the rows of
// largeKept transactions, write instead deletes the rows of the oldest one.
func (l *large) write(conn *sql.Conn) error {
	l.mu.Lock()
	rest, many := time.Until(l.pausedUntil), l.next-l.oldest >= largeKept
	l.mu.Unlock()
	if rest > 0 {
		return nil
	}
	if many {
		return l.delete(conn)
	}
	begun := time.Now()
	err := l.insert(conn)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pausedUntil = time.Now().Add(max(largePause, largeShare*time.Since(begun)))
	return err
}

func (l *large) insert(conn *sql.Conn) error {
	l.mu.Lock()
	l.next++
	id, n := l.next, l.maxRows/4+l.random.Int64N(l.maxRows-l.maxRows/4+1)
	n = max(1, n)
	l.rows[id], l.written[id] = n, Unknown // record the transaction first, because readers may see it as soon as it is sent
	l.mu.Unlock()
	begin := l.env.Rec.Now()
	o, err := transactionWithin(largeLimit, conn, func(ctx context.Context) error {
		for part := range n {
			var seed [largeSeed / 2]byte
			rand.Read(seed[:])
			text := hex.EncodeToString(seed[:])
			_, err := conn.ExecContext(ctx, fmt.Sprintf("INSERT INTO t VALUES (%d, %d, '%s', REPEAT('%s', %d))", id, part, text, text, largeRow/largeSeed))
			if err != nil {
				return err
			}
		}
		return nil
	})
	l.env.Rec.Write("large", begin, l.env.Rec.Now(), o, map[string]int64{"id": id, "rows": n}, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written[id] = o
	if o == Acknowledged {
		l.bytes += n * largeRow
	}
	return err
}

func (l *large) delete(conn *sql.Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), largeLimit)
	defer cancel()
	l.mu.Lock()
	id := l.oldest
	l.oldest++
	l.deleted[id] = Unknown
	l.mu.Unlock()
	begin := l.env.Rec.Now()
	_, err := conn.ExecContext(ctx, fmt.Sprintf("DELETE FROM t WHERE id = %d", id))
	o := Classify(err)
	l.env.Rec.Write("large", begin, l.env.Rec.Now(), o, map[string]int64{"delete": id}, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deleted[id] = o
	return err
}

// checkRowCounts counts the rows of all stored transactions with one query, and records a violation
// if a transaction is only partly visible.
func (l *large) checkRowCounts(conn *sql.Conn, where string) error {
	ctx, cancel := context.WithTimeout(context.Background(), largeLimit)
	defer cancel()
	rows, err := conn.QueryContext(ctx, "SELECT id, COUNT(*) FROM t GROUP BY id")
	if err != nil {
		return err
	}
	there, err := scanPairs(rows)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reads++
	for id, n := range there {
		if n != l.rows[id] && len(l.violations) < 20 {
			l.violations = append(l.violations, fmt.Sprintf("%s: transaction %d has %d of %d rows", where, id, n, l.rows[id]))
		}
	}
	return nil
}

// Check verifies every row on every node.
func (l *large) Check(ctx context.Context) (Finding, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := map[Outcome]int{}
	for _, o := range l.written {
		n[o]++
	}
	f := Finding{Load: "large", Acked: n[Acknowledged], Violations: l.violations}
	f.Summary = fmt.Sprintf("%d transactions of %d MiB in total acknowledged, %d refused, %d unknown; %d reads",
		n[Acknowledged], l.bytes>>20, n[Refused], n[Unknown], l.reads)
	for _, p := range l.env.Target.Ports() {
		db, err := l.env.Target.Open(p.RO, largeSchema)
		if err != nil {
			return f, err
		}
		good, err := pairs(ctx, db, fmt.Sprintf("SELECT id, SUM(data = REPEAT(seed, %d)) FROM t GROUP BY id", largeRow/largeSeed))
		db.Close()
		if err != nil {
			return f, fmt.Errorf("read large transactions of node %d: %w", p.Node, err)
		}
		f.Violations = append(f.Violations, l.check(p.Node, good)...)
	}
	return f, nil
}

// check compares the recorded outcome of each transaction with a node's data, and returns the
// violations. The argument good maps each transaction to the number of its intact rows on the node.
func (l *large) check(node int, good map[int64]int64) []string {
	found := map[string][]int64{}
	for id, o := range l.written {
		n, there := good[id]
		d := l.deleted[id]
		if d == Refused {
			d = 0
		}
		switch {
		case there && n != l.rows[id]:
			found["incomplete"] = append(found["incomplete"], id)
		case o == Acknowledged && d == 0 && !there:
			found[lostRows] = append(found[lostRows], id)
		case o == Refused && there:
			found[ghostRows] = append(found[ghostRows], id)
		case d == Acknowledged && there:
			found["deleted but present"] = append(found["deleted but present"], id)
		}
	}
	for id := range good {
		if l.written[id] == 0 {
			found[unexpectedRows] = append(found[unexpectedRows], id)
		}
	}
	return formatViolations(node, "large transactions", found)
}
