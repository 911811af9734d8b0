package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

const (
	// takeoverTest is the workload of the takeover benchmark. It is read-only, so replication does
	// not warm up the followers' caches.
	takeoverTest = "oltp_point_select"
	// takeoverLead is how long the first master serves the load before the switchover. The servers
	// must fill their caches in this time. With the disk throttled as in test/benchmark, the three
	// servers need 35 s to read the workload's pages.
	takeoverLead = 50 * time.Second
	// baselineSeconds is the period, just before the switchover, over which the old master's
	// throughput is measured as the baseline.
	baselineSeconds = 5
)

// runTakeover measures how soon a new master reaches the throughput of the previous master. It
// measures two kinds of new master: a follower that has served no reads, and a node that has just
// restarted with an empty page cache. Clients read the first half of each table.
func runTakeover(ctx context.Context, e *environment) error {
	for _, name := range e.names {
		if err := e.takeOver(ctx, name); err != nil {
			return fmt.Errorf("measure %s: %w", name, err)
		}
	}
	return nil
}

func (e *environment) takeOver(ctx context.Context, name string) error {
	sys, err := e.start(ctx, name)
	if err != nil {
		return err
	}
	defer sys.close()
	s, ok := sys.(*phxsql)
	if !ok || len(s.dbs) < 2 {
		return errors.New("-takeover needs a PhxSQL cluster with a follower")
	}
	if err := e.refill(ctx, s); err != nil {
		return err
	}
	load := func(d time.Duration) ([]float64, error) {
		// Run one second longer, because sysbench reports the last interval only if the run
		// continues past it.
		r, err := e.runSysbench(ctx, s, takeoverTest, e.threads[0], timeFlag(d+time.Second), "--report-interval=1", "--table-size="+strconv.Itoa(e.rows/2))
		return r.intervals[:min(len(r.intervals), int(d.Seconds()))], err
	}
	rates, err := load(takeoverLead)
	if err != nil {
		return err
	}
	earlier := quantile.Median(rates[max(0, len(rates)-baselineSeconds):])
	fmt.Printf("%s: %.0f queries/s; percent of that in each second after taking over:\n", name, earlier)
	measure := func(label string, target *drill.Node) error {
		if _, err := s.c.Run(ctx, "switchover", "--to", strconv.Itoa(target.ID)); err != nil {
			return err
		}
		if err := s.connect(ctx); err != nil {
			return err
		}
		rates, err := load(e.time)
		fmt.Printf("  %-10s", label)
		for _, rate := range rates {
			fmt.Printf(" %4.0f", 100*rate/earlier)
		}
		fmt.Println()
		return err
	}
	first := s.master
	if err := measure("switchover", s.others()[0]); err != nil {
		return err
	}
	if err := e.reboot(ctx, s, drill.Nodes{first}, false); err != nil {
		return err
	}
	return measure("restart", first)
}

// refill gives each server a different InnoDB page layout, instead of the identical data files that
// the servers start with. It truncates the tables, and inserts the rows again from concurrent
// clients, so that the order of the inserts varies. It then restarts the cluster with empty caches.
func (e *environment) refill(ctx context.Context, s *phxsql) error {
	const clients, batch = 16, 50
	for table := 1; table <= e.tables; table++ {
		name := fmt.Sprintf("%s.sbtest%d", database, table)
		if err := execAll(ctx, s.dbs[0], "TRUNCATE "+name); err != nil {
			return err
		}
		errs := make([]error, clients)
		var wg sync.WaitGroup
		for client := range clients {
			wg.Go(func() {
				for first := 1 + client*batch; first <= e.rows && errs[client] == nil; first += clients * batch {
					errs[client] = execAll(ctx, s.dbs[0], fmt.Sprintf(`INSERT INTO %s WITH RECURSIVE n (id) AS
						(SELECT %d UNION ALL SELECT id + 1 FROM n WHERE id < %d) SELECT id, id, '', '' FROM n`, name, first, min(first+batch-1, e.rows)))
				}
			})
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	if err := s.drain(ctx); err != nil {
		return err
	}
	if err := e.reboot(ctx, s, s.c.Nodes, true); err != nil {
		return err
	}
	return s.connect(ctx)
}

// reboot restarts nodes with an empty page cache. If cold is set, it also deletes their buffer pool
// dumps (ib_buffer_pool), so that InnoDB starts with an empty buffer pool.
func (e *environment) reboot(ctx context.Context, s *phxsql, nodes drill.Nodes, cold bool) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, n := range nodes {
		err := n.Stop(ctx)
		if err == nil && cold {
			err = os.RemoveAll(filepath.Join(dataDir(n), "ib_buffer_pool"))
		}
		if err := errors.Join(err, evict(dataDir(n))); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if err := e.limits[s.name()].within(n.Start); err != nil {
			return err
		}
	}
	return s.c.WaitHealthy(ctx)
}
