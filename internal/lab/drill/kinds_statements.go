package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These are the families of faults that a client causes. A change of master does not cure them, and
// they do not excuse a rebuild.
const (
	familyWorkload = "workload"
	familySpace    = "space" // needs simulated disks
)

const (
	// submissions is how often a client that retries sends its harmful statement.
	submissions = 3
	// submissionTimeout limits one submission. It can expire if an overlapping fault leaves no master.
	submissionTimeout = 30 * time.Second
	// crashesPerSubmission is how many servers one submission of a statement may crash.
	crashesPerSubmission = 2
	// spaceLeft is the free space of each disk while a statement tries to fill it.
	spaceLeft = 256 << 20
)

// largeTemporaryTable is a query that needs a temporary table of about 1 GB.
const largeTemporaryTable = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
SELECT COUNT(*) FROM (SELECT a.i, REPEAT(SHA2(b.i, 256), 60) FROM n a, n b LIMIT 250000) report`

func init() {
	brief := seconds(0, 0.5)
	Kinds = append(Kinds,
		Kind{Name: "crashing-statement", Family: familyWorkload, Weight: 12, Hold: brief, Make: crashingStatement},
		Kind{
			Name: "statement-fills-disk", Family: familySpace, Weight: 20, Hold: brief, Unsupported: needsDisks,
			Prepare: func(o *Options) { o.Disks = true }, Make: statementFillsDisk,
		},
	)
}

// submit runs statements on one connection of a pool, until one fails.
func submit(ctx context.Context, db *sql.DB, statements ...string) error {
	ctx, cancel := context.WithTimeout(ctx, submissionTimeout)
	defer cancel()
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, statement := range statements {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// statementFillsDisk creates a fault in which a query needs more space than any node has. It must fail as
// on one server, and the master must keep its role.
func statementFillsDisk(rng *rand.Rand) Fault {
	var outcome error
	var deposed bool
	return Fault{
		Name: "a query needs more disk space than any node has",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			for _, n := range c.Nodes {
				n.disk.LeaveSpace(spaceLeft)
			}
			wait(ctx, 1100*time.Millisecond) // a node with ample space measures it once a second
			db, err := c.Open(shuffled(c, nil, rng)[0].RW, "")
			if err != nil {
				return err
			}
			defer db.Close() // until then, the connection could keep the space
			outcome = submit(ctx, db, largeTemporaryTable)
			wait(ctx, 2*time.Second) // a node that has not got its space back would now give up its role
			deposed = c.MasterBesides(ctx, m) == nil
			return nil
		},
		Check: func() error {
			if deposed {
				return errors.New("the master has lost its role")
			}
			if !wire.HasCode(outcome, wire.CodeTableFull) {
				return fmt.Errorf("the query returned %s instead of error %d", fmt.Sprint(outcome), wire.CodeTableFull)
			}
			return nil
		},
		Repair: func(_ context.Context, c *Cluster, _ *Node) error {
			c.Nodes.healDisks()
			return nil
		},
	}
}

// crashingStatement creates a fault in which a query crashes every mysqld that executes it. In half of the
// cases it is part of a transaction, and in half of the cases its client retries.
func crashingStatement(rng *rand.Rand) Fault {
	var most int64
	return Fault{
		Name: "a query crashes every mysqld that executes it", Outage: true,
		Inject: func(ctx context.Context, c *Cluster, _ *Node) error {
			defect := &defect{mark: fmt.Sprint("crash_", rng.Uint32())}
			stop, err := defect.plant(ctx, c)
			if err != nil {
				return err
			}
			defer stop()
			statements := []string{"SELECT SLEEP(3) AS " + defect.mark}
			if rng.IntN(2) == 0 {
				statements = []string{"BEGIN", "SELECT 1", statements[0]}
			}
			db, err := c.Open(shuffled(c, nil, rng)[0].RW, "")
			if err != nil {
				return err
			}
			defer db.Close()
			for range []int{1, submissions}[rng.IntN(2)] {
				before := defect.crashes.Load()
				_ = submit(ctx, db, statements...) // only the number of crashes is checked
				most = max(most, defect.crashes.Load()-before)
			}
			if most == 0 {
				return refusal(fmt.Errorf("no server has executed %q", statements))
			}
			return nil
		},
		Check: func() error {
			if most > crashesPerSubmission {
				return fmt.Errorf("one submission crashed %d servers", most)
			}
			return nil
		},
	}
}

// defect imitates a bug of mysqld: a thread whose statement contains the mark gets SIGSEGV.
type defect struct {
	mark    string
	crashes atomic.Int64
}

// plant watches the server of every node until stop is called.
func (d *defect) plant(ctx context.Context, c *Cluster) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	stop = func() {
		cancel()
		watchers.Wait()
	}
	for _, n := range c.Nodes.withData() {
		db, err := c.Open(n.RO, "")
		if err != nil {
			stop()
			return nil, err
		}
		watchers.Go(func() {
			defer db.Close()
			d.watch(ctx, n, db)
		})
	}
	return stop, nil
}

func (d *defect) watch(ctx context.Context, n *Node, db *sql.DB) {
	find := "SELECT thread_os_id FROM performance_schema.threads WHERE processlist_state = 'User sleep' AND INSTR(processlist_info, '" + d.mark + "')"
	crashed := 0 // a second signal to the same server would cut its crash report short
	for ; ctx.Err() == nil; wait(ctx, 2*pollInterval) {
		var thread int
		if db.QueryRowContext(ctx, find).Scan(&thread) != nil {
			continue // the statement is not running there, or the server is down
		}
		pid, err := n.ServerPID()
		if err == nil && pid != crashed && unix.Tgkill(pid, thread, unix.SIGSEGV) == nil {
			crashed = pid
			d.crashes.Add(1)
		}
	}
}
