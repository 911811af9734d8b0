package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"syscall"
)

// runPaused runs a fixed number of transactions while the processes of one follower are stopped.
func (b *bench) runPaused(ctx context.Context, sys system, test string, threads int, follower []int) (r result, err error) {
	if test == tpccTest {
		return r, errors.New("-backlog needs a sysbench workload")
	}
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
