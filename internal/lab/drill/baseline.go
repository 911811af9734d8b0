package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// plainServer is a single stock MySQL server without PhxSQL. It serves as a baseline, which shows
// how MySQL itself behaves under the same workload.
type plainServer struct {
	dir  string
	addr string
	cmd  *exec.Cmd
	log  *os.File
}

// plainOptions configure the stock server with the same client-visible mysqld options as a cluster
// node.
const plainOptions = `[mysqld]
innodb_buffer_pool_size=64M
performance_schema=OFF
mysqlx=OFF
max_connections=2000
gtid_mode=ON
enforce_gtid_consistency=ON
log_bin=binlog
secure_file_priv=NULL
server_id=1
`

// startPlain starts a server in an empty directory.
func startPlain(ctx context.Context, dir string, in install.Install) (*plainServer, error) {
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create server directory: %w", err)
	}
	p := &plainServer{dir: dir, addr: net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))}
	data, conf := filepath.Join(dir, "data"), filepath.Join(dir, "my.cnf")
	user := []string{}
	if os.Geteuid() == 0 {
		user = append(user, "--user=root")
	}
	init := append([]string{"--no-defaults", "--initialize-insecure", "--datadir=" + data}, user...)
	if out, err := in.Command(ctx, "mysqld", init...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initialize server: %w: %s", err, out)
	}
	text := plainOptions + fmt.Sprintf("bind_address=%s\nport=%d\nsocket=%s\ndatadir=%s\n", netlab.Loopback(), ports[0], filepath.Join(dir, "s"), data)
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		return nil, fmt.Errorf("configure server: %w", err)
	}
	if p.log, err = os.Create(filepath.Join(dir, "mysqld.log")); err != nil {
		return nil, fmt.Errorf("start server: %w", err)
	}
	p.cmd = in.Command(context.WithoutCancel(ctx), "mysqld", append([]string{"--defaults-file=" + conf}, user...)...)
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		p.log.Close()
		return nil, fmt.Errorf("start server: %w", err)
	}
	if err := Eventually(ctx, func() error { return p.Exec(ctx, "SELECT 1") }); err != nil {
		p.close()
		return nil, fmt.Errorf("start server: %w", err)
	}
	return p, nil
}

func (p *plainServer) close() {
	_ = p.cmd.Process.Kill() // it may have exited already
	_ = p.cmd.Wait()
	p.log.Close()
}

// Ports returns the server's only port three times, so that the server gets as many clients as a
// three-node cluster.
func (p *plainServer) Ports() []Ports {
	return []Ports{{1, p.addr, p.addr, p.addr}, {2, p.addr, p.addr, p.addr}, {3, p.addr, p.addr, p.addr}}
}

// Open returns a pool for the port.
func (p *plainServer) Open(addr, database string, with ...Setting) (*sql.DB, error) {
	cfg := mysql.NewConfig()
	cfg.User = "root"
	cfg.Net = "tcp"
	cfg.Addr = addr
	cfg.DBName = database
	return openPool(cfg, with)
}

// Exec runs statements.
func (p *plainServer) Exec(ctx context.Context, statements ...string) error {
	return execAll(ctx, p, p.addr, statements)
}

// Control runs workloads against a stock server for a duration, without faults, and checks them as
// a drill does. Any anomaly that it finds is caused by MySQL itself.
func Control(ctx context.Context, dir string, kinds []LoadKind, duration time.Duration) (fs []Finding, err error) {
	in, err := install.Ensure(ctx, install.Options{})
	if err != nil {
		return nil, err
	}
	begin, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	p, err := startPlain(begin, dir, in)
	if err != nil {
		return nil, err
	}
	defer p.close()
	rec, err := NewRecorder("")
	if err != nil {
		return nil, err
	}
	loads, err := startLoads(ctx, kinds, Env{Target: p, Rec: rec, Dir: dir})
	if err != nil {
		return nil, err
	}
	defer stopLoads(loads)
	wait(ctx, duration)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	stopLoads(loads)
	for i, l := range loads {
		f, jerr := l.Check(ctx)
		if jerr != nil {
			err = errors.Join(err, fmt.Errorf("check workload %s: %w", kinds[i].Name, jerr))
		}
		fs = append(fs, f)
	}
	return fs, err
}
