package main

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"net"
	"os/exec"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// target is a server that programs run against.
type target struct {
	name, host, port, user, password string
}

func open(t target) (*sql.DB, error) {
	c := mysql.NewConfig()
	c.User = t.user
	c.Passwd = t.password
	c.Net = "tcp"
	c.Addr = net.JoinHostPort(t.host, t.port)
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// execAll executes statements on a target.
func execAll(ctx context.Context, t target, statements ...string) error {
	db, err := open(t)
	if err != nil {
		return err
	}
	defer db.Close()
	for _, s := range statements {
		if _, err := db.ExecContext(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// collectResults runs a program that prints one check and its result per line, separated by a tab.
func collectResults(cmd *exec.Cmd) (map[string]string, error) {
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s%s", err, out, errs.String())
	}
	results := map[string]string{}
	for line := range bytes.Lines(out) {
		part, value, ok := strings.Cut(strings.TrimSpace(string(line)), "\t")
		if !ok {
			return nil, fmt.Errorf("not a result: %s", line)
		}
		results[part] = value
	}
	return results, nil
}
