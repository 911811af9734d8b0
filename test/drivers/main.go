// Command drivers runs connection pools of common application drivers against a cluster whose
// master changes, and checks their results against the stored rows.
//
//	go run ./test/drivers [-only WORD] [-switchovers N] [-kills N]
//
// Each driver has its own client program, which runs with and without TLS. All clients work the
// same way: until the file named by the environment variable RUN is removed, workers take the next
// operation ID, run its operation, and print the result.
//
//	ID % 5   operation                                   driver feature
//	0        inserts a row                               a statement with literal values
//	1        inserts a row                               a prepared statement, if supported
//	2        reads, and inserts two rows                 a transaction
//	3        increments the client's counter             a single statement
//	4        reads the counter, which must not be stale  a prepared statement
//
//	done N             the operation was acknowledged
//	again N            error 1213: the same operation is retried
//	failed N CODE ...  another error; the worker continues with the next ID
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// errDeadlock is the error that tells a client that its transaction was rolled back.
const errDeadlock = 1213

var errViolation = errors.New("clients saw unexpected errors or received false results")

type options struct {
	only               string
	switchovers, kills int
	workers, pause     int
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == "client" {
		if err := runGoClient(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	var opt options
	flag.StringVar(&opt.only, "only", "", "run only the drivers whose name has this word")
	flag.IntVar(&opt.switchovers, "switchovers", 100, "planned switchovers")
	flag.IntVar(&opt.kills, "kills", 20, "kills of the master")
	flag.IntVar(&opt.workers, "workers", 2, "workers of each client")
	flag.IntVar(&opt.pause, "pause", 100, "milliseconds that a worker waits after each operation")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	if err := run(ctx, opt); err != nil {
		fmt.Fprintln(os.Stderr, "drivers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, opt options) (err error) {
	dir, err := os.MkdirTemp("", "drivers")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			fmt.Println("the nodes' files are in", dir)
			return
		}
		os.RemoveAll(dir)
	}()
	programs := filepath.Join(dir, "clients")
	if err := prepare(ctx, programs); err != nil {
		return err
	}
	program := filepath.Join(dir, "phxsql")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "github.com/phxsql/phxsql/cmd/phxsql").CombinedOutput(); err != nil {
		return fmt.Errorf("build phxsql: %w: %s", err, out)
	}
	// Use a long lease that does not expire under CPU contention, because all clients run on the
	// same machine as the cluster.
	c, err := drill.New(drill.Options{Dir: filepath.Join(dir, "c"), Program: program,
		Nodes: 3, Extra: "[consensus]\nlease = \"3s\"\n[logging]\nlevel = \"debug\"\n"})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Start(ctx); err != nil {
		return err
	}
	if err := c.Exec(ctx, "CREATE DATABASE drivers",
		"CREATE TABLE drivers.entries (n BIGINT AUTO_INCREMENT PRIMARY KEY, client INT, id BIGINT, part INT, KEY (client, id))",
		"CREATE TABLE drivers.counters (client INT AUTO_INCREMENT PRIMARY KEY, n BIGINT)"); err != nil {
		return err
	}
	b := &bench{options: opt, cluster: c, dir: dir, programs: programs}
	violation := b.phase(ctx, "switchover", opt.switchovers, c.Nodes, b.switchOver)
	if violation != nil && !errors.Is(violation, errViolation) {
		return violation
	}
	return errors.Join(violation, b.phase(ctx, "kill", opt.kills, c.Nodes[:1], b.kill))
}

// bench is a test cluster together with the driver clients that run against it.
type bench struct {
	options
	cluster       *drill.Cluster
	dir, programs string
	clients       int // the number of clients started so far
}

// phase starts all clients on the ports of the given nodes, and calls do the given number of times.
// The function do performs a switchover or kills the master. Finally, phase verifies the clients'
// results.
func (b *bench) phase(ctx context.Context, name string, times int, at drill.Nodes, do func(context.Context) error) error {
	if times == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running := filepath.Join(b.dir, name)
	if err := os.WriteFile(running, nil, 0o600); err != nil {
		return err
	}
	defer os.Remove(running)
	var pools []*pool
	for _, d := range drivers {
		for _, tls := range []bool{false, true} {
			if !strings.Contains(d.name, b.only) {
				continue
			}
			p, err := b.start(ctx, d, tls, name, at[len(pools)%len(at)])
			if err != nil {
				return err
			}
			if err := awaitProgress(ctx, []*pool{p}); err != nil { // start the clients one at a time, because some need a lot of resources to start
				return err
			}
			pools = append(pools, p)
		}
	}
	began := time.Now()
	for i := range times {
		if err := awaitProgress(ctx, pools); err != nil {
			sessions, _ := b.cluster.Run(ctx, "sessions")
			return fmt.Errorf("after %d rounds: %w\n%s", i, err, sessions)
		}
		time.Sleep(rand.N(200 * time.Millisecond)) // make the switchover or kill occur at a random point of the clients' work
		if err := do(ctx); err != nil {
			return fmt.Errorf("%s %d: %w", name, i+1, err)
		}
	}
	if err := awaitProgress(ctx, pools); err != nil {
		return err
	}
	os.Remove(running)
	fmt.Printf("%d times: %s, in %v\n", times, name, time.Since(began).Round(time.Second))
	return b.verify(ctx, pools, name == "kill")
}

// switchOver makes another node the master.
func (b *bench) switchOver(ctx context.Context) error {
	master, err := b.cluster.Master(ctx)
	if err != nil {
		return err
	}
	to := b.cluster.Nodes[master.ID%len(b.cluster.Nodes)]
	if _, err := b.cluster.Run(ctx, "switchover", "--to", fmt.Sprint(to.ID)); err != nil {
		return err
	}
	return b.cluster.WaitServing(ctx)
}

// kill kills the master, but never the first node, to which the clients are connected. If the first
// node is the master, kill runs a switchover, and then kills the new master.
func (b *bench) kill(ctx context.Context) error {
	if err := b.cluster.WaitServing(ctx); err != nil {
		return err
	}
	master, err := b.cluster.Master(ctx)
	if err != nil {
		return err
	}
	if master == b.cluster.Nodes[0] {
		if err := b.switchOver(ctx); err != nil {
			return err
		}
		return b.kill(ctx)
	}
	if err := master.KillAll(); err != nil {
		return err
	}
	if err := drill.Eventually(ctx, func() error { return b.cluster.MasterBesides(ctx, master) }); err != nil {
		return err
	}
	return master.Start()
}
