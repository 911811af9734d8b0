package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	mysql "github.com/go-sql-driver/mysql"
)

// Parameters of the xa workload.
const (
	xaSchema   = "xatest"
	xaParts    = 3       // rows of a transaction
	xaPrefix   = "drill" // prefix of the XIDs
	xaPause    = 300 * time.Millisecond
	xaMaxDelay = 5 * time.Second // longest time between XA PREPARE and the commit or rollback
	xaLimit    = 15 * time.Second
)

// codeUnknownXID is the server's error for committing or rolling back a transaction that is not
// prepared.
const codeUnknownXID = 1397

// xaTxn is a multi-row XA transaction. One session prepares it, and another session commits or
// rolls it back later.
type xaTxn struct {
	id       int64
	prepared Outcome // outcome of XA PREPARE, or of an earlier step that failed
	commit   bool    // true to commit the transaction, false to roll it back; the decision never changes
	due      time.Time
	tried    bool    // a commit or rollback was sent, and its outcome is unknown
	decided  Outcome // outcome of the commit or rollback; Unknown if it may have taken effect, 0 if not sent
}

func (t *xaTxn) name() string { return fmt.Sprintf("'%s%d'", xaPrefix, t.id) }

// xa prepares transactions on each read-write port. Other clients commit or roll them back a few
// seconds later through any port, possibly on a new master.
type xa struct {
	*clientGroup
	env    Env
	random *rand.Rand
	next   atomic.Int64

	mu         sync.Mutex
	txns       map[int64]*xaTxn
	waiting    []*xaTxn // transactions that may be prepared and still need a commit or rollback
	violations []string
}

func startXA(ctx context.Context, s Env) (Load, error) {
	err := prepare(ctx, s.Target, "CREATE DATABASE IF NOT EXISTS "+xaSchema,
		"CREATE TABLE IF NOT EXISTS "+xaSchema+".t (id BIGINT NOT NULL, part INT NOT NULL, PRIMARY KEY (id, part))")
	if err != nil {
		return nil, err
	}
	x := &xa{clientGroup: newClientGroup(ctx), env: s, random: s.random("xa"), txns: map[int64]*xaTxn{}}
	for _, p := range s.Target.Ports() {
		for _, one := range []func(*sql.Conn) error{x.prepare, x.decide} {
			if err := x.client(s, p.RW, xaSchema, xaPause, one); err != nil {
				x.Stop()
				return nil, err
			}
		}
	}
	return x, nil
}

// prepare runs an XA transaction through XA PREPARE, and leaves it for another client to commit or
// roll back.
func (x *xa) prepare(conn *sql.Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), xaLimit)
	defer cancel()
	t := &xaTxn{id: x.next.Add(1), prepared: Refused, commit: x.random.IntN(3) > 0, due: time.Now().Add(rand.N(xaMaxDelay))}
	name := t.name()
	begin := x.env.Rec.Now()
	steps := []string{"XA START " + name}
	for part := range xaParts {
		steps = append(steps, fmt.Sprintf("INSERT INTO t VALUES (%d, %d)", t.id, part))
	}
	var err error
	for _, q := range append(steps, "XA END "+name) {
		if _, err = conn.ExecContext(ctx, q); err != nil {
			break // no rollback is needed: closing the connection ends the transaction
		}
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, "XA PREPARE "+name)
		t.prepared = Classify(err)
	}
	x.env.Rec.Write("xa", begin, x.env.Rec.Now(), t.prepared, map[string]any{"prepare": t.id}, err)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.txns[t.id] = t
	if t.prepared != Refused {
		x.waiting = append(x.waiting, t)
	}
	return err
}

// decide commits or rolls back the next transaction that is due, if there is one.
func (x *xa) decide(conn *sql.Conn) error {
	t := x.take(time.Now())
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), xaLimit)
	defer cancel()
	word := "ROLLBACK"
	if t.commit {
		word = "COMMIT"
	}
	begin := x.env.Rec.Now()
	_, err := conn.ExecContext(ctx, "XA "+word+" "+t.name())
	o := Classify(err)
	x.env.Rec.Write("xa", begin, x.env.Rec.Now(), o, map[string]any{word: t.id}, err)
	x.mu.Lock()
	defer x.mu.Unlock()
	if violations := t.recordDecision(err); violations != "" && len(x.violations) < 20 {
		x.violations = append(x.violations, fmt.Sprintf("%v into the drill: %s", time.Duration(begin).Round(time.Millisecond), violations))
	}
	if t.decided != Acknowledged && !unknownXID(err) {
		t.due = time.Now().Add(rand.N(xaMaxDelay))
		x.waiting = append(x.waiting, t) // retry later, because the transaction may still be prepared
	}
	return err
}

// take removes and returns a waiting transaction that is due, or nil.
func (x *xa) take(now time.Time) *xaTxn {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := slices.IndexFunc(x.waiting, func(t *xaTxn) bool { return t.due.Before(now) })
	if i < 0 {
		return nil
	}
	t := x.waiting[i]
	x.waiting = slices.Delete(x.waiting, i, i+1)
	return t
}

func unknownXID(err error) bool {
	var serverErr *mysql.MySQLError
	return errors.As(err, &serverErr) && serverErr.Number == codeUnknownXID
}

// recordDecision records the response to XA COMMIT or XA ROLLBACK. It returns a description of the
// violation, if there is one.
func (t *xaTxn) recordDecision(err error) string {
	switch o := Classify(err); {
	case unknownXID(err):
		if t.prepared == Acknowledged && !t.tried {
			t.decided = Unknown
			return fmt.Sprintf("transaction %d was prepared, but the server does not know it", t.id)
		}
		// The server does not know the XID. Either the transaction was never prepared, or an
		// earlier XA COMMIT or XA ROLLBACK has ended it. Even in the second case, the outcome
		// remains unknown: the earlier statement may not be in the replicated log yet, and would
		// then be lost if the master failed.
		t.decided = Unknown
	case o == Acknowledged:
		t.decided = Acknowledged
	case o == Unknown:
		t.tried, t.decided = true, Unknown
	}
	return ""
}

// Check verifies the row count and the prepared state of each transaction on every node.
func (x *xa) Check(ctx context.Context) (Finding, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := map[string]int{}
	f := Finding{Load: "xa", Violations: x.violations}
	for _, t := range x.txns {
		switch {
		case t.prepared == Acknowledged:
			n["prepared"]++
			f.Acked++
		case t.prepared == Unknown:
			n["unsure"]++
		}
		if t.decided == Acknowledged {
			f.Acked++
			n["decided"]++
		}
	}
	f.Summary = fmt.Sprintf("%d transactions prepared, %d unknown; %d of them decided by other sessions, %d still prepared",
		n["prepared"], n["unsure"], n["decided"], len(x.waiting))
	for _, p := range x.env.Target.Ports() {
		rows, prepared, err := x.readState(ctx, p)
		if err != nil {
			return f, fmt.Errorf("read XA transactions of node %d: %w", p.Node, err)
		}
		f.Violations = append(f.Violations, checkXA(p.Node, x.txns, rows, prepared)...)
	}
	return f, nil
}

// readState returns a node's row count for each transaction, and its prepared transactions.
func (x *xa) readState(ctx context.Context, p Ports) (map[int64]int64, map[int64]bool, error) {
	db, err := x.env.Target.Open(p.RO, xaSchema)
	if err != nil {
		return nil, nil, err
	}
	defer db.Close()
	rows, err := pairs(ctx, db, "SELECT id, COUNT(*) FROM t GROUP BY id")
	if err != nil {
		return nil, nil, err
	}
	prepared, err := preparedXA(ctx, db)
	return rows, prepared, err
}

// preparedXA returns the drill's transactions that are prepared on a server.
func preparedXA(ctx context.Context, db *sql.DB) (map[int64]bool, error) {
	list, err := db.QueryContext(ctx, "XA RECOVER")
	if err != nil {
		return nil, err
	}
	defer list.Close()
	prepared := map[int64]bool{}
	for list.Next() {
		var format, gtrid, bqual int64
		var name string
		if err := list.Scan(&format, &gtrid, &bqual, &name); err != nil {
			return nil, err
		}
		number, ours := strings.CutPrefix(name, xaPrefix)
		if id, err := strconv.ParseInt(number, 10, 64); ours && err == nil { // ignore transactions of other clients
			prepared[id] = true
		}
	}
	return prepared, list.Err()
}

// checkXA checks the recorded outcomes against a node's rows and prepared transactions.
func checkXA(node int, txns map[int64]*xaTxn, rows map[int64]int64, prepared map[int64]bool) []string {
	found := map[string][]int64{}
	note := func(id int64, bad bool, how string) {
		if bad {
			found[how] = append(found[how], id)
		}
	}
	for id, t := range txns {
		there := rows[id] == xaParts
		half := rows[id] != 0 && rows[id] != xaParts
		waits := prepared[id]
		note(id, half, "partially applied")
		note(id, waits && rows[id] != 0, "prepared but already visible")
		note(id, t.prepared == Refused && (there || waits), ghostRows)
		note(id, t.decided == Acknowledged && waits, "decided but still prepared")
		note(id, t.decided == Acknowledged && t.commit && !there, "committed but missing")
		note(id, !t.commit && rows[id] != 0, "present but never committed")
		note(id, t.decided == 0 && rows[id] != 0, "present but undecided")
		note(id, t.prepared == Acknowledged && t.decided == 0 && !waits, "prepared and undecided, but missing")
		note(id, t.prepared == Acknowledged && t.commit && !waits && !there, "prepared and never rolled back, but missing")
	}
	for id := range rows {
		note(id, txns[id] == nil, unexpectedRows)
	}
	return formatViolations(node, "XA transactions", found)
}
