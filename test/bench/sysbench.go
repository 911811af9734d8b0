package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

func (e *environment) sysbench(ctx context.Context, sys system, test string, threads int, args ...string) *exec.Cmd {
	host, port, user, password := sys.address()
	options := strings.Split(test, ":")
	base := []string{e.script(options[0]), "--db-driver=mysql", "--mysql-host=" + host, "--mysql-port=" + port,
		"--mysql-user=" + user, "--mysql-password=" + password,
		"--mysql-db=" + database, "--mysql-ssl=off", "--tables=" + strconv.Itoa(e.tables), "--table-size=" + strconv.Itoa(e.rows), "--rand-type=uniform",
		"--threads=" + strconv.Itoa(threads)}
	for _, option := range options[1:] {
		base = append(base, "--"+option)
	}
	if d, ok := sys.(*direct); ok {
		base = append(base, "--mysql-host=localhost", "--mysql-socket="+d.socket)
	}
	return e.tool.Command(ctx, append(base, args...)...)
}

func (e *environment) prepareSysbench(ctx context.Context, sys system, test string) error {
	if out, err := e.sysbench(ctx, sys, test, 2, "prepare").CombinedOutput(); err != nil {
		return fmt.Errorf("run sysbench: %w: %s", err, tail(out))
	}
	return nil
}

func timeFlag(d time.Duration) string { return fmt.Sprintf("--time=%d", int(d.Seconds())) }

func (e *environment) runSysbench(ctx context.Context, sys system, test string, threads int, args ...string) (result, error) {
	out, err := e.sysbench(ctx, sys, test, threads, append(args, "--mysql-ignore-errors=1062,1213,1205", "run")...).CombinedOutput()
	var r result
	if err == nil {
		r, err = parseSysbench(string(out))
	}
	if err != nil {
		return r, fmt.Errorf("%w: %s", err, tail(out))
	}
	return r, nil
}

func parseSysbench(out string) (result, error) {
	var r result
	for line := range strings.Lines(out) {
		switch f := strings.Fields(line); {
		case len(f) >= 3 && f[0] == "transactions:":
			r.transactions, _ = strconv.ParseFloat(f[1], 64)
			r.tps, _ = strconv.ParseFloat(strings.TrimPrefix(f[2], "("), 64)
		case len(f) == 2 && f[0] == "avg:":
			r.mean, _ = strconv.ParseFloat(f[1], 64)
		case len(f) == 3 && f[0] == "95th":
			r.p95, _ = strconv.ParseFloat(f[2], 64)
		case len(f) > 6 && f[0] == "[" && f[5] == "tps:":
			tps, _ := strconv.ParseFloat(f[6], 64)
			r.intervals = append(r.intervals, tps)
		}
	}
	if r.tps == 0 {
		return r, errors.New("no transactions in sysbench's report")
	}
	return r, nil
}
