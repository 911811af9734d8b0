package main

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// memoryLoadTime is how long the sessions run queries. It covers several garbage collections.
const memoryLoadTime = 30 * time.Second

// runMemory prints the peak memory use of an agent whose sessions run queries in turn. Each row has a new node.
func runMemory(ctx context.Context, e *environment) error {
	fmt.Printf("\n### %d sessions\n\n| TLS | MiB in the agent before | at most |\n| --- | --- | --- |\n", e.sessions)
	for _, tls := range []string{"false", "skip-verify"} {
		limits := fmt.Sprintf("max_connections = %[1]d\n[proxy]\nmax_connections = %[1]d\n", e.sessions+100)
		node, err := e.startPhxSQL(ctx, "phxsql", e.newDir(), variant{Options: drill.Options{Nodes: 1, Extra: limits}})
		if err != nil {
			return fmt.Errorf("start phxsql: %w", err)
		}
		before, peak, err := measureMemory(ctx, node, tls, e.sessions)
		node.close()
		if err != nil {
			return err
		}
		fmt.Printf("| %v | %d | %d |\n", tls != "false", before>>20, peak>>20)
	}
	return nil
}

// measureMemory returns the agent's resident set size in bytes before it has sessions, and the highest one.
func measureMemory(ctx context.Context, node *phxsql, tls string, sessions int) (before, peak int64, err error) {
	cfg := mysql.NewConfig()
	cfg.User = node.c.User
	cfg.Passwd = node.c.Password
	cfg.Net = "tcp"
	cfg.Addr = node.master.RW
	cfg.TLSConfig = tls
	db, err := sql.Open("mysql", cfg.FormatDSN())
	if err != nil {
		return 0, 0, err
	}
	defer db.Close()
	stat, err := proc.StatOf(node.master.PID())
	if err != nil {
		return 0, 0, err
	}
	before = stat.Resident
	open := make([]*sql.Conn, sessions)
	for i := range open {
		if open[i], err = db.Conn(ctx); err != nil {
			return 0, 0, fmt.Errorf("open session %d: %w", i+1, err)
		}
		defer open[i].Close() // db.Close does not close connections that are in use
	}
	const sampleEvery = 100
	for i, began := 0, time.Now(); time.Since(began) < memoryLoadTime; i++ {
		if _, err := open[i%sessions].ExecContext(ctx, "SELECT 'a row', NOW()"); err != nil {
			return 0, 0, fmt.Errorf("run a query: %w", err)
		}
		if i%sampleEvery != 0 {
			continue
		}
		if stat, err = proc.StatOf(node.master.PID()); err != nil {
			return 0, 0, err
		}
		peak = max(peak, stat.Resident)
	}
	return before, peak, nil
}
