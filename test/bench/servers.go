package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// servers is a benchmarked system that does not use PhxSQL: either a standalone server, or three
// replicating servers. Clients use the first server.
type servers struct {
	label string
	dir   string      // directory that close removes; may be ""
	lab   *netlab.Lab // simulated network; nil if the servers use the loopback interface
	ports []int
	cmds  []*exec.Cmd
	dbs   []*sql.DB
}

const (
	// The benchmark's account already exists in the prepared data directory. Its name has the
	// prefix phxsql_, so that 'phxsql init' does not treat it as a client account. A client account
	// would suggest that the directory belongs to an existing cluster.
	account, secret = "phxsql_bench", "bench"
	replicas        = 3
)

// common holds the mysqld options that are the same for the compared MySQL systems and for a PhxSQL
// node.
const common = `innodb_max_dirty_pages_pct_lwm=0
binlog_transaction_dependency_history_size=25000
performance_schema=ON
gtid_mode=ON
enforce_gtid_consistency=ON
log_bin=binlog
binlog_row_image=FULL
binlog_row_metadata=FULL
max_connections=2000
max_prepared_stmt_count=1000000
mysqlx=OFF
secure_file_priv=NULL
` + mysqld.LeanPerformanceSchemaOptions

// durable holds the options that make a server sync every commit.
const durable = "sync_binlog=1\ninnodb_flush_log_at_trx_commit=1\n"

// replication is a MySQL replication method.
type replication interface {
	// options returns the option file lines for server i.
	options(s *servers, i int) (string, error)
	// join starts replication. It is called once all servers are running.
	join(ctx context.Context, s *servers) error
}

// startServers starts one server, or three if they replicate.
func (e *environment) startServers(ctx context.Context, label, dir string, r replication) (system, error) {
	s := &servers{label: label, dir: dir}
	if err := s.startAll(ctx, e, dir, r); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *servers) startAll(ctx context.Context, e *environment, dir string, r replication) error {
	if r == nil {
		return s.start(ctx, e, filepath.Join(dir, "1"), durable)
	}
	if err := s.separate(e.roundTrip); err != nil {
		return err
	}
	for i := range replicas {
		options, err := r.options(s, i)
		if err != nil {
			return err
		}
		if err := s.start(ctx, e, filepath.Join(dir, strconv.Itoa(i+1)), options); err != nil {
			return err
		}
	}
	return r.join(ctx, s)
}

// separate gives each server its own network namespace. The links between the namespaces have the
// same delay as the links of a PhxSQL cluster.
func (s *servers) separate(roundTrip time.Duration) (err error) {
	if roundTrip == 0 {
		return nil
	}
	if s.lab, err = netlab.New(replicas); err != nil {
		return err
	}
	for i := range replicas {
		err = errors.Join(err, s.lab.ShapeLink(i+1, netlab.Shape{Delay: roundTrip / 2}, netlab.Shape{}))
	}
	return err
}

const loopback = "127.0.0.1"

// hosts returns the addresses at which clients and the other servers reach server i.
func (s *servers) hosts(i int) (forClients, forPeers string) {
	if s.lab == nil {
		return loopback, loopback
	}
	return s.lab.ClientAddr(i + 1), s.lab.PeerAddr(i + 1)
}

// start runs a MySQL server on a copy of the data set.
func (s *servers) start(ctx context.Context, e *environment, dir, options string) error {
	if err := copyData(filepath.Join(dir, "data"), e.mysqlData); err != nil {
		return err
	}
	return s.run(ctx, dir, e.memoryOptions()+common+options, mysqlEngine{e.install})
}

// run starts a server on dir/data and waits until it accepts connections.
func (s *servers) run(ctx context.Context, dir, options string, engine engine) error {
	port, err := freePort()
	if err != nil {
		return err
	}
	i, bind := len(s.cmds), loopback
	if s.lab != nil {
		bind = "0.0.0.0" // listen on all addresses of the server's own namespace
	}
	options += fmt.Sprintf("user=root\nserver_id=%d\nport=%d\nbind_address=%s\nskip_name_resolve\nsocket=%s\ndatadir=%s\n",
		i+1, port, bind, filepath.Join(dir, "s"), filepath.Join(dir, "data"))
	file := filepath.Join(dir, "my.cnf")
	if err := os.WriteFile(file, []byte("[mysqld]\n"+options), 0o600); err != nil {
		return err
	}
	cmd := engine.server(file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if s.lab != nil {
		err = s.lab.Within(i+1, cmd.Start)
	} else {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	s.cmds, s.ports = append(s.cmds, cmd), append(s.ports, port)
	host, _ := s.hosts(i)
	db, err := connect(fmt.Sprintf("%s:%d", host, port), account, secret)
	if err != nil {
		return err
	}
	s.dbs = append(s.dbs, db)
	if err := drill.Eventually(ctx, func() error { return db.PingContext(ctx) }); err != nil {
		output, _ := os.ReadFile(log.Name())
		return fmt.Errorf("start server: %w: %s", err, tail(output))
	}
	return nil
}

func freePort() (int, error) {
	ports, err := netlab.FreePorts(loopback, 1)
	if err != nil {
		return 0, err
	}
	return ports[0], nil
}

func (s *servers) name() string { return s.label }

func (s *servers) address() (host, port, user, password string) {
	host, _ = s.hosts(0)
	return host, strconv.Itoa(s.ports[0]), account, secret
}

func (s *servers) pids() ([][]int, error) {
	var all [][]int
	for _, c := range s.cmds {
		all = append(all, []int{c.Process.Pid})
	}
	return all, nil
}

func (s *servers) databases() []*sql.DB { return s.dbs }

func (s *servers) drain(ctx context.Context) error { return caughtUp(ctx, s.dbs) }

// caughtUp waits until all servers have executed every transaction that the first server has
// executed.
func caughtUp(ctx context.Context, dbs []*sql.DB) error {
	var set string
	if err := dbs[0].QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&set); err != nil {
		return err
	}
	for _, db := range dbs[1:] {
		var timedOut int
		if err := db.QueryRowContext(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, 120)", set).Scan(&timedOut); err != nil {
			return fmt.Errorf("wait for replica: %w", err)
		}
		if timedOut != 0 {
			return errors.New("wait for replica: it is more than two minutes behind")
		}
	}
	return nil
}

func (s *servers) close() {
	for _, db := range s.dbs {
		db.Close()
	}
	for _, c := range s.cmds {
		c.Process.Kill()
		c.Wait()
	}
	if s.lab != nil {
		s.lab.Close()
	}
	os.RemoveAll(s.dir)
}
