package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

// rangeTest is a sysbench workload whose only statement is an autocommit SUM of up to 10,000 rows.
const rangeTest = "oltp_read_only:skip_trx=on:point_selects=0:simple_ranges=0:order_ranges=0:distinct_ranges=0:sum_ranges=1:range_size=10000"

// portSet is a cluster together with the set of client ports to benchmark, such as its splitting
// ports. All ports are on one host.
type portSet struct {
	*phxsql
	title     string
	addresses []string
}

// address returns the host, the ports and the account for sysbench. The ports are a comma-separated
// list, and sysbench distributes its connections over them.
func (e portSet) address() (host, port, user, password string) {
	var ports []string
	for _, addr := range e.addresses {
		host, port, _ = net.SplitHostPort(addr)
		ports = append(ports, port)
	}
	return host, strings.Join(ports, ","), e.c.User, e.c.Password
}

// runSplitComparison compares reads on the splitting ports of a cluster with reads on the master's
// read-write port. It first measures the latency of one client. The nodes have no CPU quota in this
// part, because a quota would add latency. It then gives each node the same CPU quota, and measures
// the throughput.
func runSplitComparison(ctx context.Context, e *environment) error {
	if e.cores == 0 || e.roundTrip > 0 {
		return errors.New("read flags: -split needs -cores, and does not support -round-trip")
	}
	sys, err := e.startPhxSQL(ctx, "phxsql", e.newDir(), variant{Options: drill.Options{Nodes: 3, Split: true}})
	if err != nil {
		return fmt.Errorf("start phxsql: %w", err)
	}
	defer sys.close()
	if err := preload(ctx, sys); err != nil {
		return err
	}
	others := sys.others()
	portSets := []portSet{
		{sys, "read-write port of the master", []string{sys.master.RW}},
		{sys, "splitting port of the master", []string{sys.master.Split}},
		{sys, "splitting ports of all nodes", []string{others[0].Split, others[1].Split, sys.master.Split}},
	}
	if err := e.comparePorts(ctx, portSets, "point selects without a quota", proxyTest, 1); err != nil {
		return err
	}
	if err := e.limitCPU(sys); err != nil {
		return err
	}
	for _, threads := range e.threads {
		if err := e.comparePorts(ctx, portSets, fmt.Sprintf("range sums, %g cores per node", e.cores), rangeTest, threads); err != nil {
			return err
		}
		if err := e.comparePorts(ctx, portSets, fmt.Sprintf("point selects, %g cores per node", e.cores), proxyTest, threads); err != nil {
			return err
		}
	}
	return nil
}

// comparePorts measures one workload on several sets of client ports, and prints a
// table. Each ratio is relative to the first set's result in the same round.
func (e *environment) comparePorts(ctx context.Context, portSets []portSet, title, test string, threads int) error {
	samples := make([][]sample, len(portSets))
	for round := range e.rounds {
		for turn := range portSets {
			i := (turn + round) % len(portSets)
			s, err := e.measureReads(ctx, portSets[i], test, threads)
			if err != nil {
				return fmt.Errorf("run %s on the %s: %w", title, portSets[i].title, err)
			}
			samples[i] = append(samples[i], s)
		}
	}
	fmt.Printf("\n### %s, %d threads, medians of %d\n\n"+
		"| port | reads/s | ratio [range] | mean latency, ms | CPU us per read by node: agent+mysqld, master first | other load |\n|%s\n",
		title, threads, e.rounds, strings.Repeat(" --- |", 6))
	for i, own := range samples {
		var ratios []float64
		for round, s := range own {
			ratios = append(ratios, s.tps/samples[0][round].tps)
		}
		var nodes []string
		for n := range own[0].cpu {
			of := func(process int) float64 {
				return quantile.MedianBy(own, func(s sample) float64 { return s.cpu[n][process] })
			}
			nodes = append(nodes, fmt.Sprintf("%.0f+%.0f", of(0), of(1)))
		}
		rate := quantile.MedianBy(own, func(s sample) float64 { return s.tps })
		fmt.Printf("| %s | %.0f | %.2f [%.2f-%.2f] | %.3f | %s | %.0f%% |\n", portSets[i].title, rate,
			quantile.Median(ratios), slices.Min(ratios), slices.Max(ratios),
			1000*float64(threads)/rate, strings.Join(nodes, ", "), quantile.MedianBy(own, func(s sample) float64 { return s.others }))
	}
	return nil
}

func (e *environment) measureReads(ctx context.Context, at portSet, test string, threads int) (s sample, err error) {
	pids, err := at.pids()
	if err != nil {
		return s, err
	}
	before, err := usageOf(pids)
	if err != nil {
		return s, err
	}
	if s.result, err = e.runSysbench(ctx, at, test, threads, timeFlag(e.time)); err != nil {
		return s, err
	}
	after, err := usageOf(pids)
	if err != nil {
		return s, err
	}
	s.cpu, s.read = after.perTransaction(before, s.transactions)
	s.others = after.disturbance(before)
	return s, at.drain(ctx) // fails if the master has changed
}
