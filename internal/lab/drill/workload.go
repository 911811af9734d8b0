package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	mysql "github.com/go-sql-driver/mysql"
)

// Outcome is the result of a write as the client observed it.
type Outcome uint8

// The outcomes of a write.
const (
	Acknowledged Outcome = 1 // the client received OK: the write must be durable
	Refused      Outcome = 2 // a definite error: the write must be absent
	Unknown      Outcome = 3 // a lost connection or an ambiguous error: the write may be present or absent
)

// schema is the name of the schema that holds the table of a Workload.
const schema = "drill"

// Workload inserts rows through the read-write ports, reconnects after every error, and records the
// outcomes.
type Workload struct {
	target  Target
	rec     *Recorder     // nil if no history file is kept
	pace    time.Duration // longest wait between two writes of a client
	perNode int           // number of writers for each node; 0 means one
	pacer   *pacer        // rate limit shared with other workloads; nil for none
	surging atomic.Bool   // while set, writers run at full speed and ignore pace
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu       sync.Mutex
	outcomes map[int64]Outcome
	acks     []ack             // in ascending order of time
	newest   map[int]time.Time // when the newest acknowledged write was sent, by node
	errs     map[string]int
}

// ack is the acknowledgment of a write that was sent to a node.
type ack struct {
	node int
	at   time.Time
}

// anyNode selects the writes of all nodes.
const anyNode = 0

// refusals are the server error codes that guarantee that the statement wrote nothing.
var refusals = map[uint16]bool{
	1290: true, // the server is read-only
	1836: true, // the server is running in read-only mode
	1792: true, // read-only transaction
	1040: true, // too many connections
	1213: true, // the transaction was rolled back: a deadlock, or its master was lost
}

// If the master fails before it responds to a write, the proxy's error message can say whether the
// write was executed. These substrings identify the two cases; see
// docs/reference/client-sessions.md.
const (
	msgExecuted    = "was carried out"
	msgNotExecuted = "nothing was done"
)

// StartWorkload creates the table and starts one writer per node. The pace argument is the longest
// time that a writer waits between two writes.
func (c *Cluster) StartWorkload(ctx context.Context, pace time.Duration) (*Workload, error) {
	return startWorkload(ctx, &Workload{target: c, pace: pace})
}

// StartFullLoad is like StartWorkload, but starts the given number of writers for each node, and
// the writers never pause. At most 128 writers per node are supported.
func (c *Cluster) StartFullLoad(ctx context.Context, perNode int) (*Workload, error) {
	return startWorkload(ctx, &Workload{target: c, perNode: perNode})
}

// surgeLead is how long the writers run at full speed before a fault is injected.
const surgeLead = 250 * time.Millisecond

// AtFullSpeed injects a fault while the writers run without pauses, so that the fault hits commits
// in flight.
func (w *Workload) AtFullSpeed(ctx context.Context, fault func() error) error {
	w.surging.Store(true)
	defer w.surging.Store(false)
	wait(ctx, surgeLead)
	return fault()
}

func startWorkload(ctx context.Context, w *Workload) (*Workload, error) {
	err := w.target.Exec(ctx, "CREATE DATABASE IF NOT EXISTS "+schema,
		"CREATE TABLE IF NOT EXISTS "+schema+".writes (id BIGINT PRIMARY KEY, node INT NOT NULL, filler VARCHAR(100) NOT NULL)")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	w.cancel = cancel
	w.outcomes = map[int64]Outcome{}
	w.errs = map[string]int{}
	w.newest = map[int]time.Time{}
	base := time.Now().UnixMilli() * 1_000
	for _, p := range w.target.Ports() {
		for i := range int64(max(w.perNode, 1)) {
			db, err := w.target.Open(p.RW, schema)
			if err != nil {
				w.Stop()
				return nil, err
			}
			db.SetMaxOpenConns(1)
			w.wg.Go(func() {
				defer db.Close()
				w.write(ctx, db, p.Node, int64(p.Node)*idRange+i*writerIDRange+base)
			})
		}
	}
	return w, nil
}

// Each node has a range of row IDs, which is divided among its writers.
const (
	idRange       = 1 << 59
	writerIDRange = idRange / 128
)

// retryPause is the delay between connection attempts.
const retryPause = 5 * time.Millisecond

// writeTimeout is the default timeout of one write.
const writeTimeout = 20 * time.Second

func (w *Workload) write(ctx context.Context, db *sql.DB, node int, id int64) {
	for ; ctx.Err() == nil; id++ {
		w.pacer.wait(ctx)
		conn, err := connect(ctx, db)
		if err != nil {
			w.noteError(err) // the write was never sent, so it has no outcome to record
			w.rec.NoConnection("", w.rec.Now(), err)
			wait(ctx, retryPause)
			id--
			continue
		}
		one, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
		begin, sent := w.rec.Now(), time.Now()
		_, err = conn.ExecContext(one, "INSERT INTO writes VALUES (?, ?, REPEAT('x', 80))", id, node)
		cancel()
		w.note(node, id, begin, sent, Classify(err), err)
		if err != nil {
			discard(conn)
			wait(ctx, retryPause)
		}
		conn.Close()
		if w.pace > 0 && !w.surging.Load() {
			wait(ctx, rand.N(w.pace))
		}
	}
}

// Classify returns the outcome of a write that has returned the given error.
func Classify(err error) Outcome {
	if err == nil {
		return Acknowledged
	}
	var m *mysql.MySQLError
	switch {
	case !errors.As(err, &m):
		return Unknown
	case refusals[m.Number], m.Number == codeShutdown && strings.Contains(m.Message, msgNotExecuted):
		return Refused
	case m.Number == codeUnknownError && strings.Contains(m.Message, msgExecuted):
		return Acknowledged
	}
	return Unknown
}

func (w *Workload) note(node int, id, begin int64, sent time.Time, o Outcome, err error) {
	if w.rec != nil {
		w.rec.Write("set", begin, w.rec.Now(), o, id, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outcomes[id] = o
	if o == Acknowledged {
		w.acks = append(w.acks, ack{node, time.Now()})
		for _, n := range []int{node, anyNode} {
			if sent.After(w.newest[n]) {
				w.newest[n] = sent
			}
		}
	}
	if err != nil {
		w.errs[err.Error()]++
	}
}

func (w *Workload) noteError(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errs[err.Error()]++
}

// Pause returns the longest interval without an acknowledgment since the given time.
func (w *Workload) Pause(since time.Time) time.Duration { return w.PauseAt(anyNode, since) }

// PauseAt is like Pause, but considers only the writers of one node.
func (w *Workload) PauseAt(node int, since time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, longest := since, time.Duration(0)
	for _, a := range w.acks {
		if a.at.Before(since) || (node != anyNode && a.node != node) {
			continue
		}
		longest = max(longest, a.at.Sub(last))
		last = a.at
	}
	return max(longest, time.Since(last))
}

// WaitAck waits until a write that was sent after the given time is acknowledged. It ignores writes
// that were sent earlier, because they do not prove that the cluster is available: their
// acknowledgments can still be in transit after the master has died.
func (w *Workload) WaitAck(ctx context.Context, after time.Time) error {
	return w.WaitAckAt(ctx, anyNode, after)
}

// WaitAckAt is like WaitAck, but considers only the writers of one node.
func (w *Workload) WaitAckAt(ctx context.Context, node int, after time.Time) error {
	return Eventually(ctx, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.newest[node].After(after) {
			return fmt.Errorf("no write was acknowledged since %s; errors %v", after.Format(time.TimeOnly), w.errs)
		}
		return nil
	})
}

// Count returns the number of writes that had the given outcome.
func (w *Workload) Count(o Outcome) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := 0
	for _, x := range w.outcomes {
		if x == o {
			n++
		}
	}
	return n
}

// Errors returns the errors that clients received, with their counts.
func (w *Workload) Errors() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[string]int{}
	maps.Copy(out, w.errs)
	return out
}

// Stop ends the writers and waits for them.
func (w *Workload) Stop() {
	w.cancel()
	w.wg.Wait()
}

// Verify checks the outcomes against the rows of every node. The workload must be stopped and the
// cluster healthy.
func (w *Workload) Verify(ctx context.Context) error {
	var errs []error
	for _, p := range w.target.Ports() {
		present, err := rowIDs(ctx, w.target, p.RO)
		if err != nil {
			return err
		}
		w.mu.Lock()
		maps.DeleteFunc(present, func(id int64, _ bool) bool { return w.outcomes[id] == 0 }) // other Workloads share the table
		for _, violation := range checkSet(p.Node, "rows", w.outcomes, present) {
			errs = append(errs, errors.New(violation))
		}
		w.mu.Unlock()
	}
	return errors.Join(errs...)
}

// rowIDs returns the IDs of all rows that Workloads have inserted.
func rowIDs(ctx context.Context, t Target, addr string) (map[int64]bool, error) {
	db, err := t.Open(addr, schema)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	rows, err := db.QueryContext(ctx, "SELECT id FROM writes ORDER BY id")
	if err != nil {
		return nil, fmt.Errorf("read rows of %s: %w", addr, err)
	}
	defer rows.Close()
	ids := map[int64]bool{}
	for rows.Next() {
		var id int64
		if err := rows.Scan(&id); err != nil {
			return nil, err
		}
		ids[id] = true
	}
	return ids, rows.Err()
}
