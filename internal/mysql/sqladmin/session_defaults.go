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

// sessionDefaults corrects the agent's sessions that begin while ApplierVariables has changed global
// variables. Such a session would keep the applier's values, and pass them on to each table that it opens.
type sessionDefaults struct {
	mu     sync.Mutex
	values map[string]string // the server's own values of the variables that were changed last
	until  time.Time         // when they were restored; zero while they are changed
}

// displace records the original values before the variables are changed. The caller calls restored
// afterward.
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

// since returns the values that a session may lack if its login began at that time.
func (d *sessionDefaults) since(began time.Time) map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.until.IsZero() || !d.until.Before(began) {
		return d.values
	}
	return nil
}

// agentConnector opens sessions with the server's own defaults.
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
	execer, _ := conn.(driver.ExecerContext) // the driver's connections implement it
	if _, err := execer.ExecContext(ctx, "SET SESSION "+strings.Join(assignments, ", "), args); err != nil {
		return nil, errors.Join(fmt.Errorf("set the defaults of a session: %w", err), conn.Close())
	}
	return conn, nil
}
