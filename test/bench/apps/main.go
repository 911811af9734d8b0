// Command apps measures the master's CPU time for each request of WordPress, Django and a Node.js application, on the
// read-write port and on the splitting port. It needs Debian 12, Python 3 and Node.js.
//
//	make bench-apps
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

var (
	program  = flag.String("program", "bin/phxsql", "the phxsql binary")
	packages = flag.String("packages", "", "directory in which the applications' packages are kept for later runs")
	only     = flag.String("only", "", "run only the applications whose name has this word")
	rounds   = flag.Int("rounds", 5, "rounds; medians are printed")
	slice    = flag.Duration("time", 3*time.Second, "length of one measurement")
	verbose  = flag.Bool("top", false, "print 'phxsql top' after each application")
)

// runTimeout bounds a whole run.
const runTimeout = time.Hour

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if *rounds < 1 || *slice < time.Second {
		return errors.New("read flags: -rounds must be at least 1, and -time at least 1s")
	}
	dir, err := os.MkdirTemp("", "phxapps")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	applications, err := fetchApplications(ctx, cmp.Or(*packages, dir), filepath.Join(dir, "scripts"))
	if err != nil {
		return err
	}
	c, err := drill.New(drill.Options{Dir: filepath.Join(dir, "cluster"), Program: *program, Nodes: 3, Split: true, SkipTimeZones: true})
	if err != nil {
		return err
	}
	defer c.Close()
	b, err := start(ctx, c)
	if err != nil {
		return err
	}
	fmt.Println("| application | clients connect to | read-write port: ms per request, agent+mysqld | splitting port | ratio [range] |")
	fmt.Println("| --- | --- | --- | --- | --- |")
	for _, a := range applications {
		if !strings.Contains(a.name, *only) {
			continue
		}
		if err := b.compare(ctx, a); err != nil {
			return fmt.Errorf("measure %s: %w", a.name, err)
		}
	}
	return nil
}

// bench is a running cluster with the applications' data.
type bench struct {
	cluster          *drill.Cluster
	master, follower *drill.Node
	idle             cost // for each second without requests
}

func start(ctx context.Context, c *drill.Cluster) (*bench, error) {
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	if _, err := c.Run(ctx, "config", "set", "audit.enabled", "false"); err != nil { // a consistency check would distort the figures
		return nil, err
	}
	schema, err := files.ReadFile("blog.sql")
	if err != nil {
		return nil, err
	}
	if err := c.Exec(ctx, strings.Split(strings.TrimSpace(string(schema)), "\n")...); err != nil {
		return nil, err
	}
	master, err := c.Master(ctx)
	if err != nil {
		return nil, err
	}
	return &bench{cluster: c, master: master, follower: c.Nodes[(slices.Index(c.Nodes, master)+1)%len(c.Nodes)]}, nil
}

// cost is the master's CPU time for one request, in milliseconds.
type cost struct{ agent, server float64 }

func (c cost) minus(d cost) cost    { return cost{c.agent - d.agent, c.server - d.server} }
func (c cost) times(f float64) cost { return cost{c.agent * f, c.server * f} }

// compare measures an application on the ports of the master and of a follower, in turns, and prints the results.
func (b *bench) compare(ctx context.Context, a application) error {
	if a.setUp {
		if _, err := a.run(ctx, b.master.RW, "setup"); err != nil {
			return err
		}
	}
	if err := b.measureIdle(ctx); err != nil {
		return err
	}
	ports := []string{b.master.RW, b.master.Split, b.follower.RW, b.follower.Split}
	costs := make([][]cost, len(ports))
	for round := -1; round < *rounds; round++ { // in the first round, the proxies learn the statements
		for turn := range ports {
			i := (turn + max(round, 0)) % len(ports)
			c, err := b.measure(ctx, a, ports[i])
			if err != nil {
				return err
			}
			if round >= 0 {
				costs[i] = append(costs[i], c)
			}
		}
	}
	printRow(a.name, "the master", costs[0], costs[1])
	printRow(a.name, "a follower", costs[2], costs[3])
	if !*verbose {
		return nil
	}
	top, err := b.cluster.Run(ctx, "top", "--limit", "20")
	fmt.Println(top)
	return err
}

// measureIdle sets b.idle, after a pause for background work. Otherwise that time would count against the slower port.
func (b *bench) measureIdle(ctx context.Context) error {
	if err := retry.Sleep(ctx, *slice); err != nil {
		return err
	}
	before, err := b.used()
	if err := cmp.Or(err, retry.Sleep(ctx, *slice)); err != nil {
		return err
	}
	after, err := b.used()
	b.idle = after.minus(before).times(1 / slice.Seconds())
	return err
}

func (b *bench) measure(ctx context.Context, a application, addr string) (cost, error) {
	began := time.Now()
	before, err := b.used()
	if err != nil {
		return cost{}, err
	}
	out, err := a.run(ctx, addr, fmt.Sprint(slice.Seconds()))
	if err != nil {
		return cost{}, err
	}
	requests, err := strconv.ParseFloat(string(out), 64)
	if err != nil {
		return cost{}, err
	}
	after, err := b.used()
	return after.minus(before).minus(b.idle.times(time.Since(began).Seconds())).times(1 / requests), err
}

// used returns the CPU time that the master has used since it started.
func (b *bench) used() (cost, error) {
	pid, err := b.master.ServerPID()
	if err != nil {
		return cost{}, err
	}
	agent, agentErr := proc.StatOf(b.master.PID())
	server, serverErr := proc.StatOf(pid)
	return cost{1000 * agent.Busy.Seconds(), 1000 * server.Busy.Seconds()}, errors.Join(agentErr, serverErr)
}

func printRow(name, node string, readWrite, splitting []cost) {
	var ratios []float64
	for i, s := range splitting {
		ratios = append(ratios, (s.agent+s.server)/(readWrite[i].agent+readWrite[i].server))
	}
	fmt.Printf("| %s | %s | %s | %s | %.2f [%.2f-%.2f] |\n", name, node, medians(readWrite), medians(splitting),
		quantile.Median(ratios), slices.Min(ratios), slices.Max(ratios))
}

func medians(costs []cost) string {
	var agent, server []float64
	for _, c := range costs {
		agent, server = append(agent, c.agent), append(server, c.server)
	}
	return fmt.Sprintf("%.2f+%.2f", quantile.Median(agent), quantile.Median(server))
}
