package replication

import (
	"context"
	"database/sql"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/harness/textdiff"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	textScripts = flag.Int("text-scripts", 0, "run this many scripts of the full cross in TestTextReachesFollowers; without it, all in the long suite")
	textSkip    = flag.Int("text-skip", 0, "skip this many scripts in TestTextReachesFollowers")
	textStories = flag.String("text-stories", "", "run only these stories of TestTextReachesFollowers, such as view,savepoint")
)

// The oracle is a stock server that gets the same statements, apart from those that the cluster
// refuses.
func TestTextReachesFollowers(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[engine.options]\nsql_generate_invisible_primary_key = 'ON'\n"})
	stock := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: fixture.Engine}, TCP: true, Args: []string{
		"--log-bin", "--gtid-mode=ON", "--enforce-gtid-consistency", "--sql-generate-invisible-primary-key",
		"--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci", // some builds have other defaults
	}})
	stock.Exec(t, "CREATE USER "+c.User+" IDENTIFIED BY '"+c.Password+"'", "GRANT ALL ON *.* TO "+c.User+" WITH GRANT OPTION")
	ctx := fixture.Timeout(t, 3*time.Hour)
	fixture.NoError(t, textdiff.CheckClassified(ctx, stock.DB))

	stories := strings.FieldsFunc(*textStories, func(r rune) bool { return r == ',' })
	g, err := textdiff.NewGenerator(ctx, stock.DB, testenv.Seed(t, 1), stories...)
	fixture.NoError(t, err)
	scripts, together := g.Sample(), 20
	if testenv.Long() || *textScripts > 0 {
		scripts, together = g.Cross(), 6
	}
	scripts = scripts[*textSkip:]
	if *textScripts > 0 {
		scripts = scripts[:min(*textScripts, len(scripts))]
	}

	r := newTextRunner(t, ctx, c, stock)
	began := time.Now()
	for i, batch := range slices.Collect(slices.Chunk(scripts, together)) {
		fixture.MustRun(t, ctx, c, "config", "set", "mysqld.binlog_transaction_compression", [...]string{"OFF", "ON"}[i%2])
		if err := r.Run(ctx, batch); err != nil {
			t.Error(err)
			fixture.NoError(t, r.DropAll(ctx))
		}
		requireNoIncident(t, ctx, c, began)
		t.Logf("up to %v: %d statements executed", batch[len(batch)-1], r.Tally.Executed)
	}
	t.Logf("%d scripts in %v: %v", len(scripts), time.Since(began).Round(time.Second), &r.Tally)
	t.Logf("never executed:\n%s", strings.Join(r.Tally.NeverExecuted(), "\n"))
	if len(stories) > 0 {
		return
	}
	fixture.NoError(t, textdiff.CheckCovered(ctx, stock.DB))
	if n := r.Tally; n.Refused*20 > n.Executed || n.Rejected*3 > n.Executed {
		t.Error("too few statements were executed")
	}
}

func newTextRunner(t *testing.T, ctx context.Context, c *drill.Cluster, stock *mysqltest.Server) *textdiff.Runner {
	master := fixture.Master(t, c, ctx)
	r := &textdiff.Runner{
		Cluster: func(user string) *sql.DB { return fixture.OpenAs(t, master.RW, user, c.Password) },
		Stock:   func(user string) *sql.DB { return fixture.OpenAs(t, stock.Addr, user, c.Password) },
		User:    c.User, Password: c.Password,
	}
	for _, n := range c.Nodes {
		db := fixture.OpenSocket(t, n)
		t.Cleanup(func() { db.Close() })
		if n == master {
			r.Members = slices.Insert(r.Members, 0, db)
		} else {
			r.Members = append(r.Members, db)
		}
	}
	fixture.NoError(t, r.Prepare(ctx))
	return r
}

// requireNoIncident fails if a node has a problem, or has recorded anything but a clean consistency
// check. A repair or a rebuild could otherwise hide a difference.
func requireNoIncident(t *testing.T, ctx context.Context, c *drill.Cluster, since time.Time) {
	t.Helper()
	fixture.NoError(t, c.WaitHealthy(ctx))
	recorded, err := fixture.Events(ctx, c, c.Nodes[0])
	fixture.NoError(t, err)
	for _, e := range recorded {
		if e.At.After(since) && e.Kind != events.Audited && e.Kind != events.FirstCommit {
			t.Fatalf("node %d has recorded %s: %s", e.Node, e.Kind, e.Reason)
		}
	}
}
