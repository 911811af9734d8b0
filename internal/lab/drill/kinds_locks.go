package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Limits on a client's attempts to acquire a lock. An attempt can fail because a table is dropped
// concurrently.
const (
	lockLimit = 5 * time.Second
	lockTries = 5
)

// holdLocks creates a fault in which clients of each follower's read-only port take locks that
// block replication, and the master is then killed. The failover must succeed despite these locks.
func holdLocks(rng *rand.Rand) Fault {
	var held []*sql.DB
	return Fault{
		Name: "readers of all followers hold locks, and the master is killed",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			everything := rng.IntN(2) == 0
			for _, n := range shuffled(c, m, rng) {
				db, err := c.holdLock(ctx, n, n.RO, everything)
				if err != nil {
					c.opt.Logf("node %d: no lock is held: %v", n.ID, err)
					continue
				}
				held = append(held, db)
			}
			wait(ctx, time.Duration(500+rng.IntN(1000))*time.Millisecond) // let replication block on the locks
			return m.KillAll()
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error {
			for _, db := range held {
				_ = db.Close() // the node may have ended the session
			}
			return m.Heal()
		},
	}
}

// forgetLock creates a fault in which an idle client of the master holds a lock, behind which the
// workloads' writers pile up. In two cases of three, the master then changes.
func forgetLock(rng *rand.Rand) Fault {
	var held *sql.DB
	return Fault{
		Name: "a client of the master forgets to release a lock", Outage: true,
		Inject: func(ctx context.Context, c *Cluster, m *Node) (err error) {
			n := shuffled(c, nil, rng)[0]
			if held, err = c.holdLock(ctx, n, n.RW, rng.IntN(2) == 0); err != nil {
				return refusal(err)
			}
			wait(ctx, timeBetween(rng, time.Second, 3*time.Second))
			switch rng.IntN(3) {
			case 0:
				return killServer(m)
			case 1:
				return switchOver(rng).Inject(ctx, c, m)
			}
			return nil
		},
		Repair: func(context.Context, *Cluster, *Node) error {
			if held != nil {
				_ = held.Close() // the node may have ended the session
			}
			return nil
		},
	}
}

// holdLock takes a lock through a port of a node, and returns the connection pool whose session
// holds the lock. Closing the pool releases the lock. holdLock fails if the node is down.
func (c *Cluster) holdLock(ctx context.Context, n *Node, addr string, everything bool) (*sql.DB, error) {
	if !n.Running() || n.paused || n.hung || n.Witness {
		return nil, errNotYet
	}
	ctx, cancel := context.WithTimeout(ctx, lockLimit)
	defer cancel()
	db, err := c.Open(addr, "")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	for range lockTries {
		if err = takeLock(ctx, db, everything); err == nil {
			return db, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(err, db.Close())
}

// lockSchemas are the schemas whose tables these faults lock. The workloads write to these
// schemas continuously, so a lock there blocks replication. The lock can also be acquired, because
// the workloads hold no long-lived locks there, such as those of prepared XA transactions.
var lockSchemas = []string{schema, bankSchema, listsSchema, registersSchema}

// takeLock takes a read lock in the only session of a connection pool. If the last argument is
// true, it takes the global read lock. Otherwise it locks every table in lockSchemas.
func takeLock(ctx context.Context, db *sql.DB, everything bool) error {
	tables, err := query(ctx, db, "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE table_schema IN ('"+
		strings.Join(lockSchemas, "', '")+"') AND table_type = 'BASE TABLE'")
	if err != nil {
		return err
	}
	q := "FLUSH TABLES WITH READ LOCK"
	if !everything && len(tables) > 0 {
		q = "LOCK TABLES " + strings.Join(tables, " READ, ") + " READ"
	}
	if _, err := db.ExecContext(ctx, q); err != nil {
		return fmt.Errorf("execute %q: %w", q, err)
	}
	return nil
}

func init() {
	Kinds = append(Kinds,
		Kind{Name: "locks", Family: "locks", Weight: 6, Hold: seconds(0.2, 3), Make: holdLocks},
		Kind{Name: "forgotten-lock", Family: familyWorkload, Weight: 12, Hold: seconds(0.2, 3), Make: forgetLock},
	)
}
