package mysqltest

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// Options describes a server. The zero value is a small server that listens only on a Unix socket.
type Options struct {
	// Template selects the engine and the initial data.
	Template Template
	// Args are additional mysqld options. They override the defaults of this package.
	Args []string
	// StockDefaults keeps MySQL's defaults for memory, flushing and the Performance Schema.
	StockDefaults bool
	// Dir, if set, is used instead of a temporary directory for the server's files. The directory
	// must not exist yet. Close removes it.
	Dir string
	// Socket replaces the default path of the Unix socket.
	Socket string
	// TCP makes the server listen on a free loopback port as well.
	TCP bool
	// Addr makes the server listen on this host:port instead of a free port. It implies TCP.
	Addr string
	// Params are the driver parameters of Server.DB, for example "multiStatements=true".
	Params string
	// BeforeStart, if not nil, is called before every start, when the data directory exists.
	BeforeStart func(*Server) error
	// Wrap, if not nil, modifies the command before every start, like mysqld.Config.Wrap.
	Wrap func(*exec.Cmd) (started func())
}

// smallArgs make a server cheap to start and to run. Commits survive Kill, but not a power failure.
var smallArgs = []string{
	"--performance-schema=OFF", "--innodb-buffer-pool-size=64M", "--loose-innodb-redo-log-capacity=32M",
	"--innodb-log-buffer-size=8M", "--loose-innodb-doublewrite-pages=16",
	"--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0", "--innodb-flush-method=fsync", "--innodb-use-native-aio=OFF",
}

// Server is a standalone mysqld. Its fields stay valid across restarts. Kill, Restart and Close
// must not be called concurrently.
type Server struct {
	// Dir is a temporary directory that holds all files of the server.
	Dir string
	// DataDir is the data directory.
	DataDir string
	// Socket is the path of the Unix socket.
	Socket string
	// Addr is the TCP address as host:port, or empty.
	Addr string
	// DB is a connection pool for root, who has no password.
	DB *sql.DB

	options Options
	process *process
}

// Start launches a server that is closed when the test ends. If the test has failed, the server's
// error log is printed. Start skips the test in the short suite.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	testenv.NotShort(t)
	s, err := Launch(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("mysqld error log:\n%s", s.Log())
		}
		s.Close()
	})
	return s
}

// Launch starts a server and waits until it accepts connections. The context bounds only the start;
// the caller must call Close.
func Launch(ctx context.Context, o Options) (*Server, error) {
	dir, err := o.makeDir()
	if err != nil {
		return nil, fmt.Errorf("create server directory: %w", err)
	}
	s := &Server{Dir: dir, DataDir: filepath.Join(dir, "data"), Socket: cmp.Or(o.Socket, filepath.Join(dir, "s.sock")), Addr: o.Addr, options: o}
	if err := s.firstStart(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (o Options) makeDir() (string, error) {
	if o.Dir == "" {
		return os.MkdirTemp("", "phx")
	}
	return o.Dir, os.Mkdir(o.Dir, 0o700)
}

func (s *Server) firstStart(ctx context.Context) (err error) {
	if err := s.options.Template.Copy(ctx, s.DataDir); err != nil {
		return err
	}
	if s.options.TCP && s.Addr == "" {
		ports, err := netlab.FreePorts(netlab.Loopback(), 1)
		if err != nil {
			return err
		}
		s.Addr = net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))
	}
	if s.DB, err = s.Open(s.options.Params); err != nil {
		return err
	}
	return s.Restart(ctx)
}

// Open returns another connection pool for root, with the given driver parameters. The caller
// closes it.
func (s *Server) Open(params string) (*sql.DB, error) {
	cfg, err := mysql.ParseDSN("root@unix(" + s.Socket + ")/?" + params)
	if err != nil {
		return nil, err
	}
	cfg.Logger = &mysql.NopLogger{} // silence the driver, which would log every connection that Kill breaks
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// Restart kills the server if it is running, starts it on the same data, and waits until it accepts
// connections.
func (s *Server) Restart(ctx context.Context) error {
	s.Kill()
	if err := s.start(ctx); err != nil {
		s.Kill()
		return fmt.Errorf("start mysqld: %w\n%s", err, s.Log())
	}
	return nil
}

func (s *Server) start(ctx context.Context) error {
	if s.options.BeforeStart != nil {
		if err := s.options.BeforeStart(s); err != nil {
			return err
		}
	}
	args, err := s.args()
	if err != nil {
		return err
	}
	cmd, err := s.options.Template.command(context.WithoutCancel(ctx), args...)
	if err != nil {
		return err
	}
	// Empty the temporary directory, because files left there by a killed server would stop
	// replication after the restart.
	if err := errors.Join(os.RemoveAll(s.tmpDir()), os.Mkdir(s.tmpDir(), 0o700)); err != nil {
		return err
	}
	log, err := os.OpenFile(s.logFile(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if s.process, err = spawn(cmd, s.options.Wrap); err != nil {
		return err
	}
	return s.waitReady(ctx)
}

func (s *Server) args() ([]string, error) {
	args := []string{
		"--datadir=" + s.DataDir, "--socket=" + s.Socket, "--tmpdir=" + s.tmpDir(),
		"--log-error=" + s.logFile(), "--pid-file=" + filepath.Join(s.Dir, "pid"),
	}
	if !s.options.StockDefaults {
		args = append(args, smallArgs...)
	}
	network := []string{"--skip-networking"}
	if s.Addr != "" {
		host, port, err := net.SplitHostPort(s.Addr)
		if err != nil {
			return nil, err
		}
		network = []string{"--bind-address=" + host, "--port=" + port}
	}
	return slices.Concat(args, network, s.options.Args), nil
}

func (s *Server) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := s.DB.PingContext(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-s.process.exited:
			return fmt.Errorf("the server exited: %v", s.process.cmd.ProcessState)
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// Exec runs statements as root, all on one connection, and fails the test on the first error.
func (s *Server) Exec(t testing.TB, statements ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout) // not t.Context, so that Exec also works in t.Cleanup
	defer cancel()
	conn, err := s.DB.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, statement := range statements {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			t.Fatalf("%.300s: %v", statement, err)
		}
	}
}

// Signal sends a signal, such as SIGSTOP, to the server.
func (s *Server) Signal(sig os.Signal) error { return s.process.cmd.Process.Signal(sig) }

// Kill sends SIGKILL and waits for the server to exit. It does nothing if the server is stopped.
func (s *Server) Kill() {
	if s.process != nil {
		_ = s.Signal(os.Kill)
		<-s.process.exited
	}
}

// Close kills the server and removes its files.
func (s *Server) Close() {
	s.Kill()
	if s.DB != nil {
		_ = s.DB.Close()
	}
	_ = os.RemoveAll(s.Dir)
}

// Log returns the error log of all runs of the server.
func (s *Server) Log() string {
	b, _ := os.ReadFile(s.logFile()) // the file does not exist before the first start
	return string(b)
}

func (s *Server) logFile() string { return filepath.Join(s.Dir, "error.log") }
func (s *Server) tmpDir() string  { return filepath.Join(s.Dir, "tmp") }
