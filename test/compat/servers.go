package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/mysqlsuite"
)

// startServers starts a cluster and a single server. The returned function stops whatever was
// started, and is safe to call after an error.
func startServers(ctx context.Context, dir string) (both []target, end func(), err error) {
	end = func() {}
	program := filepath.Join(dir, "phxsql")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "github.com/phxsql/phxsql/cmd/phxsql").CombinedOutput(); err != nil {
		return nil, end, fmt.Errorf("build phxsql: %w: %s", err, out)
	}
	engine, err := install.Ensure(ctx, install.Options{})
	if err != nil {
		return nil, end, err
	}
	server, endSingle, err := mysqlsuite.StartSingle(ctx, engine, filepath.Join(dir, "single"))
	if err != nil {
		return nil, endSingle, err
	}
	host, port, err := net.SplitHostPort(server.Addr)
	if err != nil {
		return nil, endSingle, err
	}
	single := target{name: server.Name, host: host, port: port, user: server.User}
	c, err := drill.New(drill.Options{Dir: filepath.Join(dir, "c"), Program: program, Nodes: 3, Extra: "[consensus]\nlease = \"3s\"\n"})
	if err != nil {
		return nil, endSingle, err
	}
	end = func() { c.Close(); endSingle() }
	if err := c.Start(ctx); err != nil {
		return nil, end, err
	}
	master, err := c.Master(ctx)
	if err != nil {
		return nil, end, err
	}
	follower := c.Nodes[0]
	if follower == master {
		follower = c.Nodes[1]
	}
	host, port, err = net.SplitHostPort(follower.RW)
	return []target{{"cluster", host, port, c.User, c.Password}, single}, end, err
}
