package hostedmysql

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Instance is a running model. Its methods stand for the service's console and for its automation.
type Instance struct {
	Model
	// Addr is the address for clients.
	Addr string
	// Server is the stock server. Its root account stands for the service's own access.
	Server *mysqltest.Server

	endpoint   *endpoint
	parameters []string // options that SetParameter has added
	stop       context.CancelFunc
	heartbeats sync.WaitGroup
}

const heartbeatInterval = 200 * time.Millisecond

// Launch starts an instance with the service's defaults on an installation of m.Series. The context
// bounds only the start; the caller must call Close.
func (m Model) Launch(ctx context.Context, engine install.Install) (*Instance, error) {
	i := &Instance{Model: m, stop: func() {}}
	var err error
	i.Server, err = mysqltest.Launch(ctx, mysqltest.Options{
		Template: mysqltest.Template{Engine: engine}, TCP: true, Params: "charset=utf8mb4",
		Args: []string{"--server-id=77", "--skip-name-resolve", "--tls-version="}, // the endpoint must be able to read statements
		Wrap: i.addOptions,
	})
	if err != nil {
		return nil, err
	}
	if err := i.provision(ctx); err != nil {
		i.Close()
		return nil, fmt.Errorf("set up the model %s: %w", m.Name, err)
	}
	return i, nil
}

func (i *Instance) addOptions(cmd *exec.Cmd) (started func()) {
	log := "--skip-log-bin"
	if i.binlog {
		log = "--log-bin=mysql-bin-changelog"
	}
	cmd.Args = append(cmd.Args, log)
	for _, option := range i.options {
		cmd.Args = append(cmd.Args, "--"+option)
	}
	cmd.Args = append(cmd.Args, i.parameters...)
	return func() {}
}

func (i *Instance) provision(ctx context.Context) (err error) {
	if err := table.Exec(ctx, i.Server.DB, i.setUp...); err != nil {
		return err
	}
	if err := i.CreateAdmin(ctx, Admin); err != nil {
		return err
	}
	if i.endpoint, err = listen(i.Server.Addr, i.refusesGlobalLock); err != nil {
		return err
	}
	i.Addr = i.endpoint.listener.Addr().String()
	if i.heartbeat == "" {
		return nil
	}
	ctx, i.stop = context.WithCancel(context.WithoutCancel(ctx))
	i.heartbeats.Go(func() {
		for range retry.Every(ctx, heartbeatInterval) {
			_, _ = i.Server.DB.ExecContext(ctx, i.heartbeat) // fails while the server restarts
		}
	})
	return nil
}

// Close ends the instance and removes its files.
func (i *Instance) Close() {
	i.stop()
	i.heartbeats.Wait()
	if i.endpoint != nil {
		i.endpoint.close()
	}
	i.Server.Close()
}

// CreateAdmin creates an account with the administrator's privileges. On Cloud SQL, every account
// that is created in the console is of this kind; see [Cloud SQL users].
func (i *Instance) CreateAdmin(ctx context.Context, user string) error {
	if i.Role == "" {
		return table.Exec(ctx, i.Server.DB, "CREATE USER "+user+identified, "GRANT "+adminPrivileges+" ON *.* TO "+user+" WITH GRANT OPTION")
	}
	return table.Exec(ctx, i.Server.DB, "CREATE USER "+user+identified+" DEFAULT ROLE "+i.Role)
}

// SetParameter changes a dynamic system variable, as a parameter group or a database flag does.
func (i *Instance) SetParameter(ctx context.Context, name, value string) error {
	i.parameters = append(i.parameters, "--"+name+"="+value)
	return table.Exec(ctx, i.Server.DB, "SET GLOBAL "+name+" = "+value)
}

// EnableBinaryLog turns the binary log on, which restarts the server.
func (i *Instance) EnableBinaryLog(ctx context.Context) error {
	i.binlog = true
	return i.Server.Restart(ctx)
}

// SetDelay sets the time that the network adds to each request.
func (i *Instance) SetDelay(d time.Duration) { i.endpoint.delay.Store(int64(d)) }

// ExpireLogs does what the service does every few minutes: it rotates the binary log, and purges
// the earlier files if it does not retain them. No test runs for as long as a real retention period.
func (i *Instance) ExpireLogs(ctx context.Context) error {
	var seconds int64
	if err := i.Server.DB.QueryRowContext(ctx, i.retention).Scan(&seconds); err != nil {
		return err
	}
	if err := table.Exec(ctx, i.Server.DB, "FLUSH LOCAL BINARY LOGS"); err != nil || seconds > 0 {
		return err
	}
	logs, err := table.Strings(ctx, i.Server.DB, "SHOW BINARY LOGS")
	if err != nil {
		return err
	}
	return table.Exec(ctx, i.Server.DB, "PURGE BINARY LOGS TO '"+logs[len(logs)-1][0]+"'")
}
