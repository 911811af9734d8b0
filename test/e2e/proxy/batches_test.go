package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// snapshotsOfBatchedFollower takes consistent snapshots on a follower, the way dump tools do, while
// that follower applies a backlog in batches. The GTID set of each snapshot must have no gaps.
func snapshotsOfBatchedFollower(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE batched", "CREATE TABLE batched.t (id INT PRIMARY KEY AUTO_INCREMENT)",
		"CREATE FUNCTION batched.position() RETURNS TEXT NO SQL RETURN @@GLOBAL.gtid_executed"))
	fixture.NoError(t, c.WaitHealthy(ctx))
	master, err := c.Master(ctx)
	fixture.NoError(t, err)
	follower := fixture.OtherNode(c, master, master)
	write, err := c.Open(master.RW, "batched")
	fixture.NoError(t, err)
	defer write.Close()
	read, err := c.Open(follower.RO, "", drill.AnyReads) // a fresh read would close the gaps
	fixture.NoError(t, err)
	defer read.Close()

	const writers, each = 8, 25
	for round, query := range []string{
		"SELECT @@GLOBAL.GTID_EXECUTED", "SHOW BINARY LOG STATUS", "SHOW GLOBAL VARIABLES LIKE 'gtid_e%d'", "SELECT batched.position()", "EXECUTE hidden",
	} {
		fixture.NoError(t, follower.Pause())
		var wg sync.WaitGroup
		errs := make([]error, writers)
		for w := range writers {
			wg.Go(func() {
				for i := 0; i < each && errs[w] == nil; i++ {
					_, errs[w] = write.ExecContext(ctx, "INSERT INTO t VALUES ()")
				}
			})
		}
		wg.Wait()
		var written string
		errs = append(errs, write.QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&written))
		fixture.NoError(t, errors.Join(follower.Resume(), errors.Join(errs...)))
		for rows := 0; rows < (round+1)*writers*each; { // poll without sleeping, because a gap would be visible only briefly
			fixture.NoError(t, read.QueryRowContext(ctx, "SELECT COUNT(*) FROM batched.t").Scan(&rows))
		}
		fixture.NoError(t, checkSnapshot(ctx, read, query, written))
	}
	if !regexp.MustCompile(`(?m)^phxsql_relay_batches_total [1-9]`).Match(fixture.Metrics(t, follower)) {
		t.Errorf("node %d has applied its backlogs without a batch", follower.ID)
	}
}

func checkSnapshot(ctx context.Context, db *sql.DB, query, written string) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, statement := range []string{"SET @text = CONCAT('SELECT @@GLOBAL.gtid', '_executed')", "PREPARE hidden FROM @text", "FLUSH TABLES WITH READ LOCK"} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	var text string
	into := []any{&text}
	if strings.Contains(query, "STATUS") {
		into = []any{new(any), new(any), new(any), new(any), &text}
	} else if strings.Contains(query, "VARIABLES") {
		into = []any{new(any), &text}
	}
	err = conn.QueryRowContext(ctx, query).Scan(into...)
	_, unlock := conn.ExecContext(ctx, "UNLOCK TABLES")
	now, bad := gtid.ParseSet(text)
	want, worse := gtid.ParseSet(written)
	if err = errors.Join(err, unlock, bad, worse); err == nil && now.Intervals() != want.Intervals() {
		err = fmt.Errorf("%s: the set is %v, that of the master %v", query, now, want)
	}
	return err
}
