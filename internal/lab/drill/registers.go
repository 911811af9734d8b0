package drill

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
)

// Parameters of the Registers workload.
const (
	registers        = 6 // number of registers (table rows) in use at a time
	clientsPerPort   = 10
	registerTimeout  = 6 * time.Second       // per operation; after a timeout the outcome is unknown
	registerPause    = 60 * time.Millisecond // maximum time between two operations of a client
	linearizeTimeout = 90 * time.Second      // time limit for the search that visualizes a linearizability violation
	registersSchema  = "registers"
)

// Registers is a workload that checks linearizability. It reads and writes single rows (registers)
// through all read-write and splitting ports, reads them through all read-only ports, and records
// the start, end and result of each operation. Clients keep their connections as long as possible,
// to test that neither a deposed master nor a partitioned follower serves stale reads to clients
// that are still connected.
type Registers struct {
	*clientGroup
	target      Target
	ports       []Ports
	random      *rand.Rand
	dir         string        // output directory for the visualization
	rec         *Recorder     // nil if no history file is kept
	lifetime    time.Duration // how long a set of registers is used; 0 for no limit
	pause       time.Duration // longest time between two operations of a client
	pacer       *pacer        // rate limit shared with other workloads; nil for none
	staleReads  bool          // stale reads are not violations
	idleClients int           // number of clients per port that stay idle until the master is deposed
	clients     int           // number of clients started
	begun       time.Time
	next        atomic.Int64 // generates the values to write, so that each value is unique

	mu           sync.Mutex
	history      []porcupine.Operation
	pending      int              // number of writes whose outcome is unknown
	acked        ackedWrite       // the newest acknowledged write
	lastResponse map[string]int64 // time of each port's last response
	// staleReadProbes counts the reads that idle clients have sent to a deposed master to detect
	// stale reads.
	staleReadProbes int
	splitReads      int           // number of reads that a splitting port has answered
	readOnlyReads   int           // the same for the read-only ports
	lastOperation   map[int]int64 // the Recorder's time at the end of each client's last operation
	failed          []clientError
}

// ackedWrite is a write that was acknowledged.
type ackedWrite struct {
	key   int
	began int64
}

// registerOp is one operation on one register.
type registerOp struct {
	key   int
	write bool
	value int64 // what was written
}

// StartRegisters creates the registers table and starts the clients.
func (c *Cluster) StartRegisters(ctx context.Context, seed uint64) (*Registers, error) {
	return startRegistersOf(ctx, &Registers{target: c, random: Env{Seed: seed}.random("registers"), dir: c.opt.Dir, pause: registerPause}, clientsPerPort)
}

func startRegistersOf(ctx context.Context, r *Registers, clients int) (*Registers, error) {
	err := prepare(ctx, r.target, "CREATE DATABASE IF NOT EXISTS "+registersSchema, "DROP TABLE IF EXISTS "+registersSchema+".r",
		"CREATE TABLE IF NOT EXISTS "+registersSchema+".r (k INT PRIMARY KEY, v BIGINT NOT NULL)")
	if err != nil {
		return nil, err
	}
	r.clientGroup = newClientGroup(ctx)
	r.begun = time.Now()
	r.lastResponse = map[string]int64{}
	r.keepSessions = true // a session must not read stale data after an error either
	env := Env{Target: r.target, Rec: r.rec, Pace: r.pacer}
	r.ports, r.lastOperation = r.target.Ports(), map[int]int64{}
	for _, p := range r.ports {
		err = r.startClients(env, p.RW, clients, r.idleClients)
		if err == nil && p.Split != "" {
			err = r.startClients(env, p.Split, (clients+1)/2, r.idleClients/2)
		}
		if err == nil {
			err = r.startClients(env, p.RO, (clients+3)/4, r.idleClients/2)
		}
		if err != nil {
			r.Stop()
			return nil, err
		}
	}
	return r, nil
}

// startClients starts the active and the idle clients of one port.
func (r *Registers) startClients(env Env, port string, active, idle int) (err error) {
	for i := 0; i < active+idle && err == nil; i++ {
		id := r.clients
		r.clients++
		if i < active {
			err = r.client(env, port, registersSchema, r.pause, func(conn *sql.Conn) error { return r.execute(conn, port, id, r.randomOp(port)) })
		} else {
			err = r.startIdleClient(env, port, id)
		}
	}
	return err
}

// randomOp returns a random operation. Two thirds are reads, or all on a read-only port.
func (r *Registers) randomOp(port string) registerOp {
	op := registerOp{key: r.base() + r.random.IntN(registers), write: r.random.IntN(3) == 0 && !r.isReadOnlyPort(port)}
	if op.write {
		op.value = r.next.Add(1)
	}
	return op
}

// execute runs one operation through a port and records it. It returns the operation's error.
func (r *Registers) execute(conn *sql.Conn, port string, client int, op registerOp) error {
	ctx, cancel := context.WithTimeout(context.Background(), registerTimeout)
	defer cancel()
	call := r.now()
	var got int64
	var err, unfinished error
	if op.write {
		_, err = conn.ExecContext(ctx, fmt.Sprintf("INSERT INTO r VALUES (%d, %d) ON DUPLICATE KEY UPDATE v = %d", op.key, op.value, op.value))
	} else {
		form := r.readFormOf(port, client)
		got, err = readRegister(ctx, conn, op.key, form)
		if form == readInTransaction {
			// If the ROLLBACK fails, the read's result is still checked, because the client has
			// already seen it. The ROLLBACK's error is returned, so that the client reconnects now.
			// Otherwise its next operation would fail on the broken connection, possibly during an
			// unrelated fault.
			_, unfinished = conn.ExecContext(ctx, "ROLLBACK")
		}
	}
	end := r.now()
	r.record(op, call, end, got, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteOutcome(port, client, cmp.Or(err, unfinished))
	if err == nil {
		r.lastResponse[port] = max(r.lastResponse[port], end)
	}
	switch {
	case err != nil && (!op.write || Classify(err) == Refused):
		return err // the operation had no effect and returned no value, so it is left out of the history
	case err != nil:
		end = math.MaxInt64 // the write may take effect at any later time, or never
		r.pending++
		client = 1000 + len(r.history) // record the unfinished write under a new client ID, because the real client continues with other operations
	case op.write && call >= r.acked.began:
		r.acked = ackedWrite{op.key, call}
	case !op.write && r.isSplitPort(port):
		r.splitReads++
	case !op.write && r.isReadOnlyPort(port):
		r.readOnlyReads++
	}
	r.history = append(r.history, porcupine.Operation{ClientId: client, Input: op, Call: call, Output: got, Return: end})
	return cmp.Or(err, unfinished)
}

func (r *Registers) isSplitPort(port string) bool {
	return slices.ContainsFunc(r.ports, func(p Ports) bool { return p.Split == port })
}

func (r *Registers) isReadOnlyPort(port string) bool {
	return slices.ContainsFunc(r.ports, func(p Ports) bool { return p.RO == port })
}

// readForm is the way in which a client sends a read: as a plain query, as a prepared statement, or
// in a read-only transaction. A splitting port routes each form separately.
type readForm int

const (
	readAsText readForm = iota
	readPrepared
	readInTransaction
	readForms
)

func (r *Registers) readFormOf(port string, client int) readForm {
	if !r.isSplitPort(port) && !r.isReadOnlyPort(port) {
		return readAsText
	}
	return readForm(client) % readForms
}

// readRegister returns the value of a register, which is 0 until the register is written. If form
// is readInTransaction, readRegister starts a transaction, which the caller must end.
func readRegister(ctx context.Context, conn *sql.Conn, key int, form readForm) (value int64, err error) {
	text, args := fmt.Sprintf("SELECT v FROM r WHERE k = %d", key), []any(nil)
	switch form {
	case readPrepared:
		text, args = "SELECT v FROM r WHERE k = ?", []any{key}
	case readInTransaction:
		if _, err := conn.ExecContext(ctx, "START TRANSACTION READ ONLY"); err != nil {
			return 0, err
		}
	}
	if err = conn.QueryRowContext(ctx, text, args...).Scan(&value); errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	return value, err
}

// endReadOnly ends a read-only transaction. It ignores an error, because the client has already seen
// the transaction's results, and they must be checked.
func endReadOnly(ctx context.Context, conn *sql.Conn) {
	_, _ = conn.ExecContext(ctx, "ROLLBACK")
}

// base returns the lowest key of the registers (rows) that are currently in use. The workload
// periodically moves on to new registers, to keep the linearizability check cheap. After a write
// with an unknown outcome, all later operations on the same register are more expensive to check.
func (r *Registers) base() int {
	if r.lifetime == 0 {
		return 0
	}
	return int(time.Since(r.begun)/r.lifetime) * registers
}

// record passes an operation to the Recorder, if there is one.
func (r *Registers) record(op registerOp, call, end, got int64, err error) {
	if r.rec == nil {
		return
	}
	shift := r.rec.Now() - end // offset between this workload's clock and the Recorder's clock
	what := map[string]int64{"register": int64(op.key), "value": op.value}
	if op.write {
		r.rec.Write("registers", call+shift, end+shift, Classify(err), what, err)
	} else if err == nil {
		what["value"] = got
		r.rec.Read("registers", call+shift, end+shift, what)
	}
}

func (r *Registers) now() int64 { return int64(time.Since(r.begun)) }

// InjectFault injects one fault, and waits until writes are acknowledged again and every node is
// healthy.
func (r *Registers) InjectFault(ctx context.Context, f Fault) error {
	c, ok := r.target.(*Cluster)
	if !ok {
		return fmt.Errorf("%s: the target is not a cluster", f.Name)
	}
	master, err := c.Master(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	c.opt.Logf("%s (master is node %d)", f.Name, master.ID)
	if err := f.Inject(ctx, c, master); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	hold := time.After(f.Hold)
	if err := r.waitAck(ctx); err != nil {
		return fmt.Errorf("%s: %w\n%s", f.Name, err, c.Nodes.logTails())
	}
	<-hold
	if f.Repair != nil {
		if err := f.Repair(ctx, c, master); err != nil {
			return fmt.Errorf("%s: repair: %w", f.Name, err)
		}
	}
	if err := r.waitAck(ctx); err != nil {
		return fmt.Errorf("%s: after the repair: %w\n%s", f.Name, err, c.Nodes.logTails())
	}
	if err := c.WaitServing(ctx); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	return nil
}

// waitAck waits until a write that begins after this call is acknowledged.
func (r *Registers) waitAck(ctx context.Context) error {
	since := r.now()
	return Eventually(ctx, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.acked.began < since {
			return errors.New("no write was acknowledged")
		}
		return nil
	})
}

// Counts returns how many operations were recorded, and how many of them have an
// unknown outcome.
func (r *Registers) Counts() (operations, unknown int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.history), r.pending
}

// SplitReads returns how many of the recorded reads used a splitting port.
func (r *Registers) SplitReads() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.splitReads
}

// ReadOnlyReads returns how many of the recorded reads used a read-only port.
func (r *Registers) ReadOnlyReads() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readOnlyReads
}

// registerModel is a register that holds the value that was written last.
var registerModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[int][]porcupine.Operation{}
		for _, o := range history {
			k := o.Input.(registerOp).key
			by[k] = append(by[k], o)
		}
		return slices.Collect(maps.Values(by))
	},
	Init: func() any { return int64(0) },
	Step: func(state, input, output any) (bool, any) {
		if op := input.(registerOp); op.write {
			return true, op.value
		}
		return output.(int64) == state.(int64), state
	},
	DescribeOperation: func(input, output any) string {
		if op := input.(registerOp); op.write {
			return fmt.Sprintf("r%d := %d", op.key, op.value)
		}
		return fmt.Sprintf("r%d is %d", input.(registerOp).key, output)
	},
}

// Verify returns an error unless the history is linearizable. It writes a visualization of a
// violation to the output directory.
func (r *Registers) Verify() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	parts := registerModel.Partition(r.history)
	failed := slices.IndexFunc(parts, func(part []porcupine.Operation) bool { return !linearizable(part) })
	if failed < 0 {
		return nil
	}
	_, info := porcupine.CheckOperationsVerbose(registerModel, parts[failed], linearizeTimeout)
	path := filepath.Join(r.dir, "registers.html")
	if err := porcupine.VisualizePath(registerModel, info, path); err != nil {
		return fmt.Errorf("check registers: reads were not linearizable; the visualization cannot be written: %w", err)
	}
	return fmt.Errorf("check registers: reads were not linearizable, see %s", path)
}
