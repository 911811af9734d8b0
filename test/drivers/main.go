// Command drivers runs pools of the drivers that applications use on a cluster whose master changes,
// and holds what they were told against the rows that are there.
//
//	go run ./test/drivers [-only WORD] [-switchovers N] [-kills N]
//
// Each driver has a client of its own, with and without TLS. They are alike: until the file RUN is
// gone, some workers take the next number, do what belongs to it, and print what became of it.
//
//	number % 5   what                                                      a driver's way
//	0            inserts a row                                             a statement with its values
//	1            inserts a row                                             a prepared statement, where it has them
//	2            reads, and inserts two rows                               a transaction
//	3            adds one to the client's counter                          a single statement
//	4            reads the counter, which nobody may see as it was before  a prepared statement
//
//	done N             it was acknowledged
//	again N            error 1213: the same number is tried again
//	failed N CODE ...  another error; the next number follows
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

	"github.com/phxsql/phxsql/internal/harness/drill"
)

// errDeadlock is how clients are told that their transaction is gone.
const errDeadlock = 1213

var errWrong = errors.New("clients have noticed, or were told what is not true")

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
	flag.IntVar(&opt.pause, "pause", 100, "milliseconds that a worker waits after each number")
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
	// A lease that does not end for want of a processor: all clients share this machine.
	c, err := drill.New(drill.Options{Dir: filepath.Join(dir, "c"), Program: program, Nodes: 3, Extra: "[consensus]\nlease = \"3s\"\n[logging]\nlevel = \"debug\"\n"})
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
	wrong := b.phase(ctx, "switchover", opt.switchovers, c.Nodes, b.switchOver)
	if wrong != nil && !errors.Is(wrong, errWrong) {
		return wrong
	}
	return errors.Join(wrong, b.phase(ctx, "kill", opt.kills, c.Nodes[:1], b.kill))
}

// bench is a cluster with clients.
type bench struct {
	options
	cluster       *drill.Cluster
	dir, programs string
	clients       int // how many were started
}

// phase does something to the master again and again, under the load of all clients at the ports of
// some nodes, and judges what they were told.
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
			if err := busy(ctx, []*pool{p}); err != nil { // one after another: some need much to begin
				return err
			}
			pools = append(pools, p)
		}
	}
	began := time.Now()
	for i := range times {
		if err := busy(ctx, pools); err != nil {
			sessions, _ := b.cluster.Run(ctx, "sessions")
			return fmt.Errorf("after %d times: %w\n%s", i, err, sessions)
		}
		time.Sleep(rand.N(200 * time.Millisecond)) // so that it meets them at any moment
		if err := do(ctx); err != nil {
			return fmt.Errorf("%s %d: %w", name, i+1, err)
		}
	}
	if err := busy(ctx, pools); err != nil {
		return err
	}
	os.Remove(running)
	fmt.Printf("%d times: %s, in %v\n", times, name, time.Since(began).Round(time.Second))
	return b.judge(ctx, pools, name == "kill")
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
	return b.cluster.WaitRoles(ctx)
}

// kill kills the master. It is never the node that the clients are connected to.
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
