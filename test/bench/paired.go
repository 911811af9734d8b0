package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const pairedHelp = `only compare in alternating slices; a list of rows, each of them WORKLOAD or WORKLOAD:THREADS, or "all":
  oltp_write_only, oltp_insert, oltp_read_write, oltp_point_select, tpcc
                                each system against the first; for tpcc, CPU times are per transaction
  select                        point selects on the read-write port, against HAProxy
  split                         point selects on the splitting port, against the read-write port
  connect                       connect, query and quit beside another session, against HAProxy`

// allRows are the rows that "-paired all" selects.
const allRows = "oltp_write_only:1,oltp_write_only:16,oltp_write_only:64,oltp_insert:1,oltp_insert:16,oltp_insert:64," +
	"select:1,select:32,split:1,connect:1"

// pairedDefaults are the flag values of a paired benchmark, unless the command line has others.
const pairedDefaults = "systems=phxsql tables=4 rows=10000 rounds=20"

// row is one comparison of the paired benchmark.
type row struct {
	name string
	workload
	threads int
}

func parseRows(text string) ([]row, error) {
	if text == "all" {
		text = allRows
	}
	var rows []row
	for field := range strings.SplitSeq(text, ",") {
		name, count, found := strings.Cut(field, ":")
		if !found {
			count = "1"
		}
		w, known := pairedWorkloads[name]
		threads, err := strconv.Atoi(count)
		if !known || err != nil || threads < 1 {
			return nil, fmt.Errorf("read flags: %q is not a row of -paired; -help lists the rows", field)
		}
		rows = append(rows, row{name, w, threads})
	}
	return rows, nil
}

// dataSetsOf returns the workloads whose tables the rows need.
func dataSetsOf(rows []row) []string {
	if slices.ContainsFunc(rows, func(r row) bool { return r.name == tpccTest }) {
		return []string{writeTest, tpccTest}
	}
	return []string{writeTest}
}

// target is an address that receives load.
type target struct {
	label   string
	cluster *phxsql
	addr    string
	proxy   int // process ID of the agent or of HAProxy
	base    int // index of the target to which this target's ratios refer
}

// paired runs the paired benchmark. The speed of a machine varies more from one minute to the next
// than most optimizations gain, but little within a second. All targets therefore run side by side,
// and receive the load in turn for a fraction of a second. Ratios are formed within each round.
type paired struct {
	*environment
	clusters []*phxsql
	proxies  []*proxiedSystem // an HAProxy in front of each cluster's master, if a row needs one
}

func runPaired(ctx context.Context, e *environment) error {
	p := &paired{environment: e}
	defer p.close()
	for _, name := range e.names {
		if err := p.addCluster(ctx, name); err != nil {
			return fmt.Errorf("start %s: %w", name, err)
		}
	}
	for _, r := range e.pairedRows {
		targets := p.targets(r.peer)
		samples, err := p.measure(ctx, r, targets)
		if err != nil {
			return fmt.Errorf("run %s with %d threads: %w", r.name, r.threads, err)
		}
		p.report(os.Stdout, r, targets, samples)
	}
	return nil
}

func (p *paired) needs(wanted peer) bool {
	return slices.ContainsFunc(p.pairedRows, func(r row) bool { return r.peer == wanted })
}

func (p *paired) addCluster(ctx context.Context, name string) error {
	v, err := parseVariant(name)
	if err != nil {
		return err
	}
	v.Split = p.needs(readWritePort)
	v.SkipTimeZones = true
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	cluster, err := p.startPhxSQL(ctx, name, p.newDir(), v)
	if err != nil {
		return err
	}
	p.clusters = append(p.clusters, cluster)
	if err := errors.Join(preload(ctx, cluster), p.limitCPU(cluster)); err != nil {
		return err
	}
	if !p.needs(sameServerHAProxy) {
		return nil
	}
	proxy, err := forwardTo(ctx, cluster, "unix@"+cluster.socket(), filepath.Join(cluster.dir, "haproxy.cfg"))
	if err != nil {
		return err
	}
	p.proxies = append(p.proxies, proxy)
	return nil
}

// targets returns the targets of a row. A target comes after the one to which its ratios refer.
func (p *paired) targets(against peer) []target {
	var all []target
	for i, c := range p.clusters {
		own := target{label: c.label, cluster: c, addr: c.master.RW, proxy: c.master.PID(), base: len(all)}
		other := own
		switch against {
		case firstSystem:
			own.base = 0
			all = append(all, own)
		case sameServerHAProxy:
			other.label += ", HAProxy"
			other.addr = net.JoinHostPort(loopback, strconv.Itoa(p.proxies[i].port))
			other.proxy = p.proxies[i].cmd.Process.Pid
			all = append(all, other, own)
		case readWritePort:
			other.label += ", splitting port"
			other.addr = c.master.Split
			all = append(all, own, other)
		}
	}
	return all
}

// measure returns the samples of each target, by round. The first round only warms up.
func (p *paired) measure(ctx context.Context, r row, targets []target) ([][]sliceSample, error) {
	loads := make([]*load, len(targets))
	for i, t := range targets {
		loads[i] = &load{row: r, target: t}
		defer loads[i].close()
		if err := loads[i].open(ctx, p.settings); err != nil {
			return nil, fmt.Errorf("connect to %s: %w", t.label, err)
		}
	}
	samples := make([][]sliceSample, len(targets))
	order := rand.New(rand.NewPCG(1, 1)) // so that no target always follows the same one
	for round := range p.rounds + 1 {
		for _, i := range order.Perm(len(loads)) {
			s, err := loads[i].runSlice(ctx, p.slice)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", targets[i].label, err)
			}
			if round > 0 {
				samples[i] = append(samples[i], s)
			}
		}
	}
	return samples, nil
}

func (p *paired) close() {
	for _, proxy := range p.proxies {
		proxy.stop()
	}
	for _, c := range p.clusters {
		c.close()
	}
}
