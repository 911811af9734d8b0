package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// proxyTest is the workload for comparing the agent's proxy with HAProxy. It needs little work in
// the server, so the proxy's overhead stands out.
const proxyTest = "oltp_point_select"

// route is one way for clients to reach a server: through the agent's proxy or through HAProxy. The
// field pid identifies the proxy's process, whose CPU time the benchmark measures.
type route struct {
	label string
	sys   system
	pid   int
	tls   bool
}

// cost is one measurement of a route.
type cost struct {
	queries float64 // queries per second
	cpu     float64 // microseconds of CPU time per query
}

// runProxyComparison compares the agent's proxy with HAProxy, by their CPU time per point select.
// HAProxy forwards TCP to a standalone server. Both proxies are measured without TLS and with TLS
// termination. The benchmark then measures the agent's effect on write throughput.
func runProxyComparison(ctx context.Context, e *environment) error {
	s, dir := e.settings, e.dir
	path, err := findHAProxy()
	if err != nil {
		return err
	}
	b := &bench{environment: e}
	defer b.close()
	if b.certificates, err = writeCertificates(filepath.Join(dir, "certificates")); err != nil {
		return err
	}
	own, err := e.startPhxSQL(ctx, "phxsql", e.newDir(), variant{Options: drill.Options{Nodes: 1, Extra: fmt.Sprintf(
		"[proxy]\ntls_cert = %q\ntls_key = %q\ntls_client_ca = %q\n",
		b.file("server-cert.pem"), b.file("server-key.pem"), b.file("cacert.pem"))}})
	if err != nil {
		return fmt.Errorf("start phxsql: %w", err)
	}
	b.systems = append(b.systems, own)
	other, err := e.start(ctx, "standalone")
	if err != nil {
		return err
	}
	b.systems = append(b.systems, other)
	peers, stop, err := b.startHAProxies(ctx, path, dir, other.(*servers))
	defer stop()
	if err != nil {
		return err
	}
	pid := own.master.PID()
	routes := append([]route{{"phxsql", own, pid, false}, {"phxsql", own, pid, true}}, peers...)
	got := map[string][]cost{}
	for round := range s.rounds {
		for _, threads := range s.threads {
			for i := range routes {
				w := routes[(i+round)%len(routes)]
				v, err := b.cost(ctx, w, threads)
				if err != nil {
					return err
				}
				got[w.key(threads)] = append(got[w.key(threads)], v)
				fmt.Printf("round %d  %4d threads  %-8s TLS %-5v %8.0f queries/s %6.1f us of processor time per query\n",
					round+1, threads, w.label, w.tls, v.queries, v.cpu)
			}
		}
	}
	reportProxyCosts(s, got)
	own.close()
	b.systems = b.systems[1:]
	return b.writes(ctx, path)
}

func (w route) key(threads int) string { return fmt.Sprint(w.label, w.tls, threads) }

func reportProxyCosts(s settings, got map[string][]cost) {
	for _, tls := range []bool{false, true} {
		fmt.Printf("\n### %s, TLS %v, medians of %d\n\n"+
			"| threads | phxsql, queries/s | us per query | haproxy, queries/s | us per query | phxsql / haproxy |\n|%s\n",
			proxyTest, tls, s.rounds, strings.Repeat(" --- |", 6))
		for _, threads := range s.threads {
			own, other := medianCost(got[route{label: "phxsql", tls: tls}.key(threads)]), medianCost(got[route{label: "haproxy", tls: tls}.key(threads)])
			fmt.Printf("| %d | %.0f | %.1f | %.0f | %.1f | %.2f |\n", threads, own.queries, own.cpu, other.queries, other.cpu, own.cpu/other.cpu)
		}
	}
}

// medianCost returns the median query rate and the median CPU time of several measurements.
func medianCost(cs []cost) cost {
	return cost{quantile.MedianBy(cs, func(c cost) float64 { return c.queries }), quantile.MedianBy(cs, func(c cost) float64 { return c.cpu })}
}

// cost measures the CPU time per query of a route's proxy process. The process's idle CPU use is
// measured first and subtracted.
func (b *bench) cost(ctx context.Context, w route, threads int) (cost, error) {
	idle, err := measureCPU(w.pid, func() error { time.Sleep(idleTime); return nil })
	if err != nil {
		return cost{}, err
	}
	var out []byte
	cmd := b.sysbench(ctx, w.sys, proxyTest, threads, timeFlag(b.time))
	if w.tls && w.label != "haproxy" { // with HAProxy, sysbench does not use TLS itself; see startHAProxies
		cmd.Args, cmd.Dir = append(cmd.Args, "--mysql-ssl=on"), b.certificates // sysbench looks for certificates in its working directory
	}
	cmd.Args = append(cmd.Args, "run")
	busy, err := measureCPU(w.pid, func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	if err != nil {
		return cost{}, fmt.Errorf("run %s through %s: %w: %s", proxyTest, w.label, err, tail(out))
	}
	s, err := parseSysbench(string(out))
	if err != nil {
		return cost{}, fmt.Errorf("run %s through %s: %w: %s", proxyTest, w.label, err, tail(out))
	}
	return cost{queries: s.tps, cpu: (busy.used - idle.used*busy.took/idle.took) * 1e6 / s.transactions}, nil
}

const idleTime = 2 * time.Second

// cpuSample holds the CPU time that a process used and the elapsed time, both in seconds.
type cpuSample struct{ used, took float64 }

func measureCPU(pid int, during func() error) (cpuSample, error) {
	start := time.Now()
	before, err := proc.StatOf(pid)
	if err != nil {
		return cpuSample{}, err
	}
	if err := during(); err != nil {
		return cpuSample{}, err
	}
	after, err := proc.StatOf(pid)
	return cpuSample{(after.Busy - before.Busy).Seconds(), time.Since(start).Seconds()}, err
}
