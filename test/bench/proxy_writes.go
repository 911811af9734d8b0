package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// writeTest is the workload for comparing write throughput. Its transactions have several
// statements, and each statement needs a round trip to the server.
const writeTest = "oltp_write_only"

// writes compares a master's write throughput through the read-write port, through HAProxy, and
// directly on mysqld's Unix socket.
func (b *bench) writes(ctx context.Context, path string) error {
	dir := b.newDir()
	sys, err := b.startPhxSQL(ctx, "phxsql", dir, variant{Options: drill.Options{Nodes: 3}})
	if err != nil {
		return fmt.Errorf("start phxsql: %w", err)
	}
	b.systems = append(b.systems, sys)
	socket := sys.socket()
	ports, err := netlab.FreePorts("127.0.0.1", 1)
	if err != nil {
		return err
	}
	other, err := startHAProxy(ctx, path, filepath.Join(dir, "haproxy.cfg"), fmt.Sprintf(haproxyConfig, ports[0], "", "unix@"+socket), ports[0])
	if err != nil {
		return err
	}
	defer func() { _, _ = other.Process.Kill(), other.Wait() }()
	routes := []system{sys, &haproxy{sys, ports[0]}, &direct{sys, socket}}
	got := map[string][]sample{}
	key := func(sys system, threads int) string { return fmt.Sprint(sys.name(), threads) }
	for round := range b.rounds {
		for _, threads := range b.threads {
			for i := range routes {
				w := routes[(i+round)%len(routes)]
				v, err := b.measureOnce(ctx, w, writeTest, threads)
				if err != nil {
					return err
				}
				got[key(w, threads)] = append(got[key(w, threads)], v)
				fmt.Printf("round %d  %4d threads  %-8s %8.0f transactions/s\n", round+1, threads, w.name(), v.tps)
			}
		}
	}
	fmt.Printf("\n### %s, transactions/s, medians of %d\n\n| threads | through the port | HAProxy | Unix socket | port / socket | HAProxy / socket |\n|%s\n",
		writeTest, b.rounds, strings.Repeat(" --- |", 6))
	for _, threads := range b.threads {
		var tps [3]float64
		for i, w := range routes {
			tps[i] = quantile.MedianBy(got[key(w, threads)], func(s sample) float64 { return s.tps })
		}
		fmt.Printf("| %d | %.0f | %.0f | %.0f | %.2f | %.2f |\n", threads, tps[0], tps[1], tps[2], tps[0]/tps[2], tps[1]/tps[2])
	}
	return nil
}

// direct is a cluster whose clients connect to the master's mysqld directly, bypassing the proxy.
type direct struct {
	*phxsql
	socket string
}

func (d *direct) name() string { return "socket" }
