package continuity

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/test/e2e/fixture"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// TestClientsOfNodesWithoutServerContinue kills the master's mysqld while statements wait for their commits. Their
// clients, on that node and on a witness, must get the same responses as without a failure, and each statement must
// take effect once.
func TestClientsOfNodesWithoutServerContinue(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	r := startRun(t, drill.Options{})
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.MustRun(t, ctx, r.Cluster, "config", "set", "consensus.lease", "1m") // it must outlast the pause of the followers
	fixture.MustRun(t, ctx, r.Cluster, "config", "set", "proxy.connect_timeout", "2m")
	fixture.NoError(t, r.Exec(ctx, "CREATE DATABASE app", "CREATE PROCEDURE app.keep() CREATE TEMPORARY TABLE kept (a INT)"))
	witness := r.addWitness()
	master := fixture.Master(t, r.Cluster, ctx)
	mysql.RegisterReaderHandler("names", func() io.Reader { return strings.NewReader("x\na\ny\n") })
	var want []string
	var twins, sessions []*tableSession
	for i, c := range committedCases {
		twin := r.openTable(ctx, master, fmt.Sprintf("calm%02d", i), c)
		want = append(want, twin.respond(ctx, c.text, c.args...))
		r.commit(ctx, twin)
		twins = append(twins, twin)
		sessions = append(sessions, r.openTable(ctx, []*drill.Node{master, witness}[i%2], fmt.Sprintf("lost%02d", i), c))
	}
	pinned := r.openTable(ctx, witness, "pinned", committedCase{before: "CALL keep(); DROP PROCEDURE keep"})
	for i, response := range r.loseResponses(ctx, master, sessions) {
		c := committedCases[i]
		if got := <-response; got != want[i] {
			t.Errorf("%s: %s, want %s", c.text, got, want[i])
		}
		// The log has no warnings, so they are lost unless the last statement has run on the new master.
		warnings := queryRows(t, ctx, sessions[i], "SHOW WARNINGS")
		if got := strings.Contains(fmt.Sprint(warnings), "were lost when the master changed"); got != (c.source == rebuilt) {
			t.Errorf("%s: the last result was rebuilt: %t, want %t; SHOW WARNINGS: %q", c.text, got, !got, warnings)
		}
		if _, err := sessions[i].ExecContext(ctx, "DO 1"); err != nil {
			t.Errorf("after %s: %v", c.text, err)
		}
		r.commit(ctx, sessions[i])
	}
	stored := openStore(t, ctx, fixture.Master(t, r.Cluster, ctx))
	for i, c := range committedCases {
		stored.checkOnce(ctx, c, sessions[i].table, twins[i].table)
	}
	if _, err := pinned.ExecContext(ctx, "DO 1"); err == nil {
		t.Error("a session has continued without the temporary table of a dropped procedure")
	}
}

// tableSession is a session with a table of its own; see committedCase.
type tableSession struct {
	*sql.Conn
	table string
}

func (r *run) openTable(ctx context.Context, n *drill.Node, table string, c committedCase) *tableSession {
	db, err := r.Open(n.RW, "app", func(cfg *mysql.Config) {
		cfg.ClientFoundRows, cfg.MultiStatements = !c.changedRows, true
		cfg.InterpolateParams = false
		cfg.ReadTimeout = 0
	})
	fixture.NoError(r.t, err)
	conn, err := db.Conn(ctx)
	fixture.NoError(r.t, err)
	r.t.Cleanup(func() { _ = errors.Join(conn.Close(), db.Close()) })
	for text := range strings.SplitSeq(strings.TrimSuffix(committedTable+"; "+c.before, "; "), "; ") {
		_, err := conn.ExecContext(ctx, strings.ReplaceAll(text, "#", table))
		fixture.NoError(r.t, err)
	}
	return &tableSession{conn, table}
}

func (s *tableSession) respond(ctx context.Context, text string, args ...any) string {
	result, err := s.ExecContext(ctx, strings.ReplaceAll(text, "#", s.table), args...)
	if err != nil {
		return err.Error()
	}
	rows, _ := result.RowsAffected()
	id, _ := result.LastInsertId()
	return fmt.Sprintf("%d rows, ID %d", rows, id)
}

// commit ends the transaction that a case may have left open.
func (r *run) commit(ctx context.Context, s *tableSession) {
	_, err := s.ExecContext(ctx, "COMMIT")
	fixture.NoError(r.t, err)
}

// loseResponses sends each session's statement while the followers are paused, and kills the master's mysqld when
// all are in its node's replicated log. The node keeps its lease, so all of them commit when the followers resume.
func (r *run) loseResponses(ctx context.Context, master *drill.Node, sessions []*tableSession) (responses []chan string) {
	keys, err := keystore.Find(master.Dir(), "")
	fixture.NoError(r.t, err)
	mentions := func(table string) (count int) {
		for raw, err := range wal.RecordsWithKeys(vfs.OS{}, datadir.LogDir(master.Dir()), keys.LogKeys()) {
			fixture.NoError(r.t, err)
			count += bytes.Count(raw.Record.Payload, []byte(table))
		}
		return count
	}
	fixture.NoError(r.t, r.WaitHealthy(ctx))
	for _, n := range r.Nodes {
		if n != master && !n.Witness {
			fixture.NoError(r.t, n.Pause())
			defer func() { fixture.NoError(r.t, n.Resume()) }()
		}
	}
	for i, c := range committedCases {
		s, response := sessions[i], make(chan string, 1)
		before := mentions(s.table)
		go func() { response <- s.respond(ctx, c.text, c.args...) }()
		testenv.Eventually(r.t, c.text, func() bool { return mentions(s.table) > before })
		responses = append(responses, response)
	}
	fixture.NoError(r.t, master.KillServer())
	return responses
}
