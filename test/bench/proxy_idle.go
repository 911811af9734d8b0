package main

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/go-sql-driver/mysql"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// idleSessions is the number of concurrent idle sessions that are opened.
const idleSessions = 5000

// measureIdleSessions measures an agent's memory use for idle sessions.
func (b *bench) measureIdleSessions(ctx context.Context, p *phxsql) error {
	fmt.Printf("\n### %d idle sessions\n\n| TLS | MiB of memory in the agent before | after |\n| --- | --- | --- |\n", idleSessions)
	for _, tls := range []string{"false", "skip-verify"} {
		before, err := resident(p.master.PID())
		if err != nil {
			return err
		}
		cfg := mysql.NewConfig()
		cfg.User = p.c.User
		cfg.Passwd = p.c.Password
		cfg.Net = "tcp"
		cfg.Addr = p.master.RW
		cfg.TLSConfig = tls
		db, err := sql.Open("mysql", cfg.FormatDSN())
		if err != nil {
			return err
		}
		var open []*sql.Conn
		for i := range idleSessions {
			c, err := db.Conn(ctx)
			if err == nil {
				open = append(open, c)
				_, err = c.ExecContext(ctx, "DO 1")
			}
			if err != nil {
				return fmt.Errorf("open session %d: %w", i+1, err)
			}
		}
		after, err := resident(p.master.PID())
		if err != nil {
			return err
		}
		fmt.Printf("| %v | %.0f | %.0f |\n", tls != "false", before, after)
		for _, c := range open { // db.Close does not close connections that are in use
			_ = c.Close()
		}
		if err := db.Close(); err != nil {
			return err
		}
	}
	return nil
}

// resident returns the resident set size of a process, in MiB.
func resident(pid int) (float64, error) {
	s, err := proc.StatOf(pid)
	return float64(s.Resident) / (1 << 20), err
}
