package drill

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// countingTarget is a Target that counts the connections opened to it. The connections run no
// statements.
type countingTarget struct {
	Target
	driver.Connector
	opened int
}

type unusedConn struct{ driver.Conn }

func (unusedConn) Close() error { return nil }

func (c *countingTarget) Open(string, string, ...Setting) (*sql.DB, error) { return sql.OpenDB(c), nil }

func (c *countingTarget) Connect(context.Context) (driver.Conn, error) {
	c.opened++
	return unusedConn{}, nil
}

func TestClientStartsNewSessionAfterFailedStep(t *testing.T) {
	const steps = 3
	for keep, want := range map[bool]int{false: steps, true: 1} {
		synctest.Test(t, func(t *testing.T) {
			target := &countingTarget{}
			group := newClientGroup(t.Context())
			done := 0
			group.keepSessions = keep
			err := group.client(Env{Target: target}, "", "", time.Millisecond, func(*sql.Conn) error {
				if done++; done == steps {
					group.cancel()
				}
				return errors.New("the step failed")
			})
			group.wg.Wait()
			if err != nil || target.opened != want {
				t.Errorf("keepSessions %v: %d connections, want %d; error: %v", keep, target.opened, want, err)
			}
		})
	}
}
