package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"syscall"
)

// runPaused runs a fixed number of transactions while the processes of one follower are stopped.
func (b *bench) runPaused(ctx context.Context, sys system, test string, threads int, pids [][]int) (r result, err error) {
	if test == tpccTest {
		return r, errors.New("-backlog needs a sysbench workload")
	}
	servers := len(sys.databases())
	if servers < 2 {
		return r, errors.New("-backlog needs a system with a follower; choose the systems with -systems")
	}
	follower := pids[servers-1] // a witness or HAProxy comes after the nodes that have a server
	signal := func(s syscall.Signal) (err error) {
		for _, pid := range follower {
			err = errors.Join(err, syscall.Kill(pid, s))
		}
		return err
	}
	defer func() { err = errors.Join(err, signal(syscall.SIGCONT)) }()
	if err := signal(syscall.SIGSTOP); err != nil {
		return r, fmt.Errorf("stop a follower: %w", err)
	}
	return b.runSysbench(ctx, sys, test, threads, "--time=0", "--events="+strconv.Itoa(b.backlog))
}
