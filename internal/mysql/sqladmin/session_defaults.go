package sqladmin

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

// sessionDefaults keeps the applier's variable values out of the agent's own sessions.
// applier.Variables temporarily sets global variables to the applier's values, and this type holds
// the original values meanwhile. An agent session that begins during that time is reset to the
// original values. Otherwise the session would keep the applier's values, and the tables that it
// opens would compute their generated columns with them.
type sessionDefaults struct {
	mu     sync.Mutex
	values map[string]string // original values of the most recently changed variables
	until  time.Time         // when the variables were restored; zero until then
}

// displace records the original values of global variables that are about to be changed. The caller
// must call the returned function after it has restored the variables.
func (d *sessionDefaults) displace(values map[string]string) (restored func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.values, d.until = values, time.Time{}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.until = time.Now()
	}
}

// since returns the variables that a new session must reset, with their original values. The
// argument is the time at which the session began to log in. If applier.Variables had already
// restored the global variables by then, the session has inherited no temporary values, and the
// result is nil.
func (d *sessionDefaults) since(began time.Time) map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.until.IsZero() || !d.until.Before(began) {
		return d.values
	}
	return nil
}

// agentConnector opens the agent's sessions, and resets any variables that they inherited from a
// temporary change by applier.Variables.
type agentConnector struct {
	driver.Connector
	defaults *sessionDefaults
}

// Connect implements driver.Connector.
func (c agentConnector) Connect(ctx context.Context) (driver.Conn, error) {
	began := time.Now()
	conn, err := c.Connector.Connect(ctx)
	values := c.defaults.since(began)
	if err != nil || len(values) == 0 {
		return conn, err
	}
	var assignments []string
	var args []driver.NamedValue
	for name, value := range values {
		assignments, args = append(assignments, name+" = ?"), append(args, driver.NamedValue{Value: GlobalValue(value)})
	}
	execer, _ := conn.(driver.ExecerContext) // the driver's connections always implement this interface
	if _, err := execer.ExecContext(ctx, "SET SESSION "+strings.Join(assignments, ", "), args); err != nil {
		return nil, errors.Join(fmt.Errorf("set the defaults of a session: %w", err), conn.Close())
	}
	return conn, nil
}
