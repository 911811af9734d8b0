package consistency

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// perconaSession models Percona Server, in which WITH CONSISTENT SNAPSHOT also reads the position
// of the binary log, and therefore waits for the commits in progress. In MySQL, FLUSH BINARY LOGS
// waits for the same commits.
type perconaSession struct{ Session }

func (s perconaSession) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if strings.Contains(query, "WITH CONSISTENT SNAPSHOT") {
		if _, err := s.Session.ExecContext(ctx, "FLUSH LOCAL BINARY LOGS"); err != nil {
			return nil, err
		}
	}
	return s.Session.ExecContext(ctx, query, args...)
}

// The master takes its snapshot while it withholds the acknowledgements of later commits. The
// snapshot must not wait for such a commit, and must not see it afterward.
func TestSnapshotNeitherAwaitsNorSeesUnacknowledgedCommit(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	h := testDatabase{managed.Start(t, mysqld.Config{})}
	observer, writer := h.client(t), h.client(t)
	run(t, observer, "CREATE TABLE t (id INT PRIMARY KEY)")
	run(t, observer, "CREATE TABLE other (id INT PRIMARY KEY)")
	run(t, writer, "SET sql_log_bin = 1")
	committed := background(func() error {
		_, err := writer.ExecContext(t.Context(), "INSERT INTO t VALUES (1)")
		return err
	})
	awaitSession(t, observer, "state LIKE 'Waiting for semi-sync ACK%'")

	r, end, err := openReader(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	r.Session = perconaSession{r.Session}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := r.takeSnapshot(ctx); err != nil {
		t.Fatalf("the snapshot has waited for the commit: %v", err)
	}

	run(t, observer, "SET GLOBAL rpl_semi_sync_source_enabled = OFF") // completes the commit
	if err := <-committed; err != nil {
		t.Fatal(err)
	}
	// Each read releases its table's lock, and must keep the snapshot.
	for _, name := range []Table{{"s", "t"}, {"s", "other"}, {"s", "t"}} {
		var rows int
		err := r.read(t.Context(), name, func() error {
			return queryValue(t.Context(), r, &rows, "SELECT COUNT(*) FROM "+name.String())
		})
		if err != nil || rows != 0 {
			t.Errorf("the snapshot has %d rows in %v: %v", rows, name, err)
		}
	}
}
