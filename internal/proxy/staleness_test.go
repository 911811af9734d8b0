package proxy

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A session's own locks can be the reason why its follower lags, so releasing them must not wait for fresh data.
func TestReleasesDoNotWaitForFreshData(t *testing.T) {
	var lags atomic.Bool
	n, _ := masterNode(t, func(opt *Options) {
		realMysqld(t).withTracking(t, opt)
		opt.Fresh = func(context.Context, time.Duration) error {
			if lags.Load() {
				return errors.New("the follower lags")
			}
			return nil
		}
	})
	n.SetReads(Reads{Wait: true})
	db := openDB(t, n.ro, "blank", nil)
	for _, c := range []struct{ acquire, release []string }{
		{[]string{"LOCK TABLES k READ"}, []string{"UNLOCK TABLES"}},
		{[]string{"BEGIN", "SAVEPOINT a"}, []string{"ROLLBACK TO a", "RELEASE SAVEPOINT a", "SHOW WARNINGS", "COMMIT"}},
		{[]string{"HANDLER k OPEN"}, []string{"HANDLER k CLOSE"}},
		{[]string{"PREPARE a FROM 'DO 1'", "PREPARE b FROM 'DO 1'"}, []string{"DEALLOCATE PREPARE a", "DROP PREPARE b"}},
		{[]string{"XA START 'a'"}, []string{"XA END 'a'", "XA ROLLBACK 'a'"}},
		{nil, []string{"KILL QUERY 2000000000"}},
	} {
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		lags.Store(false)
		for _, statement := range c.acquire {
			if _, err := conn.ExecContext(t.Context(), statement); err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
		}
		lags.Store(true)
		for _, statement := range c.release {
			if _, err := conn.ExecContext(t.Context(), statement); err != nil && !wire.HasCode(err, wire.CodeNoSuchThread) {
				t.Errorf("%s: %v", statement, err)
			}
		}
		for _, statement := range []string{"SELECT v FROM k", "XA START 'b'", "KILL (SELECT -id FROM k)"} {
			if _, err := conn.ExecContext(t.Context(), statement); !wire.HasCode(err, wire.CodeQueryTimeout) {
				t.Errorf("%s has not waited: %v", statement, err)
			}
		}
	}
}
