package main

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql"
)

// system is a set of servers that workloads run against.
type system interface {
	name() string
	address() (host, port, user, password string)
	// drain waits until every follower has applied everything.
	drain(ctx context.Context) error
	// databases returns a connection pool for each server, the master's first.
	databases() []*sql.DB
	// pids returns the process IDs of each node, the master's first.
	pids() ([][]int, error)
	close()
}

const startTimeout = 3 * time.Minute

const systemsHelp = `systems to compare; ratios are relative to the first:
  phxsql        three nodes
  witness       two data nodes and a witness
  named         three nodes whose addresses have a host name
  alone         one node
  encrypted     three nodes with encryption at rest
  unbounded     three nodes without flow control
  unbatched     three nodes without batched apply
  pfs-full      three nodes with MySQL's defaults for the Performance Schema
  near, far     three nodes on links with no delay and with 1.5 ms each way; needs root
  standalone    one server that syncs every commit
  semisync      lossless semi-sync whose replicas sync; those of semisync-lax do not
  group         Group Replication
  galera        Galera; needs MariaDB
A PhxSQL system can be followed by :OPTION=VALUE for each mysqld option, and then by @PROGRAM.
In a comparison of throughput or logins, the suffix +haproxy puts a system behind HAProxy`

// start starts a system on copies of the data set, within the resource limits.
func (e *environment) start(ctx context.Context, name string) (sys system, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	dir, servers := e.newDir(), replicas
	var launch func() (system, error)
	replicate := func(r replication) func() (system, error) {
		return func() (system, error) { return e.startServers(ctx, name, dir, r) }
	}
	kind := strings.TrimSuffix(name, viaHAProxy)
	switch kind {
	case "standalone":
		launch, servers = replicate(nil), 1
	case "semisync":
		launch = replicate(semisync{durable: true})
	case "semisync-lax":
		launch = replicate(semisync{})
	case "group":
		launch = replicate(&group{})
	case "galera":
		launch = func() (system, error) { return e.startGalera(ctx, name, dir) }
	default:
		v, err := parseVariant(kind)
		if err != nil {
			return nil, err
		}
		launch, servers = func() (system, error) { return e.startPhxSQL(ctx, name, dir, v) }, v.Nodes
	}
	limits, err := e.limit(name, servers)
	if err == nil {
		err = limits.within(func() (err error) {
			sys, err = launch()
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return sys, nil
}

// newDir returns a new directory path for the files of a system. The path is short, because the
// directory will contain Unix sockets.
func (e *environment) newDir() string {
	e.started++
	return filepath.Join(e.dir, strconv.Itoa(e.started))
}

// connect returns a pool for the benchmark's database.
func connect(addr, user, password string) (*sql.DB, error) {
	return sql.Open("mysql", fmt.Sprintf("%s:%s@tcp(%s)/%s?interpolateParams=true&readTimeout=5m", user, password, addr, database))
}
