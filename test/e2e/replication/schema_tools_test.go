package replication

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var schemaTools = flag.Bool("schema-tools", false, "run gh-ost and pt-online-schema-change, which must be in PATH")

const (
	toolRows     = 20_000
	toolWriters  = 4
	toolUser     = "migrator"
	toolPassword = "migrates-1"
	toolChange   = "ADD COLUMN added INT NOT NULL DEFAULT 7, MODIFY n BIGINT NOT NULL"
)

// toolAccount creates an account with the privileges that the manual lists for gh-ost and
// pt-online-schema-change.
var toolAccount = []string{
	"CREATE DATABASE shop", "CREATE USER " + toolUser + " IDENTIFIED BY '" + toolPassword + "'",
	"GRANT ALL ON shop.* TO " + toolUser, "GRANT PROCESS, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO " + toolUser,
	"GRANT SELECT ON performance_schema.* TO " + toolUser,
}

// schemaTool describes an online schema change tool. Its strings may contain the placeholders
// {table}, {host}, {port} and {dir}.
type schemaTool struct {
	program, version string
	args             []string // the documented arguments, followed by arguments that slow down the copy and keep the tool's files private
	proof            string   // output that proves that the tool finished with its safety checks enabled
	inProgress       string   // a query that returns a positive number once the tool has progressed far enough for the master to be changed
	survives         string   // a fault that the tool must survive without being started again
	cleanUp          []string // SQL statements to run before the second attempt
	resume           []string // additional arguments for the second attempt
}

var toolsUnderTest = []schemaTool{{
	program: "gh-ost", version: "1.1.10",
	args: []string{
		"--host={host}", "--port={port}", "--user=" + toolUser, "--password=" + toolPassword, "--database=shop", "--table={table}",
		"--alter=" + toolChange, "--allow-on-master", "--exact-rowcount", "--checkpoint", "--execute",
		"--verbose", "--chunk-size=100", "--nice-ratio=2", "--checkpoint-seconds=10", "--initially-drop-socket-file",
		"--serve-socket-file={dir}/socket", "--throttle-additional-flag-file={dir}/throttle", "--postpone-cut-over-flag-file={dir}/postpone",
	},
	proof: "Rename session is pending lock on the origin table", inProgress: "SELECT COUNT(*) FROM _{table}_ghk", resume: []string{"--resume"},
}, {
	program: "pt-online-schema-change", version: "3.2.1",
	args: []string{
		"--alter=" + toolChange, "--recursion-method=none", "--set-vars=explain_format=TRADITIONAL", "--execute",
		"h={host},P={port},u=" + toolUser + ",p=" + toolPassword + ",D=shop,t={table}", "--no-version-check", "--chunk-size=500", "--sleep=0.1",
	},
	proof: "Successfully altered", inProgress: "SELECT 1 FROM _{table}_new LIMIT 1 OFFSET 3000", survives: "switchover",
	cleanUp: []string{
		"DROP TRIGGER IF EXISTS pt_osc_shop_{table}_ins", "DROP TRIGGER IF EXISTS pt_osc_shop_{table}_upd", "DROP TRIGGER IF EXISTS pt_osc_shop_{table}_del",
		"DROP TABLE IF EXISTS _{table}_new",
	},
}}

// Each schema change tool alters a table while clients write and consistency checks run
// continuously. Each tool runs both without a fault and across a change of master. If the tool
// fails, it is started again as documented. No acknowledged write may be lost.
func TestSchemaChangeTools(t *testing.T) {
	if !*schemaTools {
		testenv.RunBy(t, "test-schema-tools")
	}
	shared := fixture.Share(t, drill.Options{Extra: fixture.LongLease + "[audit]\ninterval = \"1s\"\nrate = 20000\n"})
	shared.SetUp = func(t testing.TB, c *drill.Cluster) {
		if err := c.Exec(fixture.Timeout(t, time.Minute), toolAccount...); err != nil {
			t.Fatal(err)
		}
	}
	for i, tool := range toolsUnderTest {
		if out, err := exec.Command(tool.program, "--version").Output(); err != nil || !strings.Contains(string(out), tool.version) {
			t.Fatalf("%s %s must be in PATH: %s %v", tool.program, tool.version, out, err)
		}
		for _, fault := range []string{"none", "switchover", "failover"} {
			shared.Run(tool.program+"/"+fault, func(t *testing.T, c *drill.Cluster) { tool.migrate(t, c, fmt.Sprint(fault, i), fault) })
		}
	}
}

func (tool schemaTool) migrate(t *testing.T, c *drill.Cluster, table, fault string) {
	ctx := fixture.Timeout(t, 10*time.Minute)
	err := c.Exec(ctx, "CREATE TABLE shop."+table+" (id INT PRIMARY KEY, n INT NOT NULL, pad CHAR(80) NOT NULL DEFAULT 'x')",
		fmt.Sprintf("INSERT /*+ SET_VAR(cte_max_recursion_depth = %d) */ INTO shop.%s (id, n) "+
			"WITH RECURSIVE s AS (SELECT 0 i UNION ALL SELECT i + 1 FROM s WHERE i + 1 < %[1]d) SELECT i, 0 FROM s",
			toolRows, table),
		"ANALYZE TABLE shop."+table) // without statistics, pt-online-schema-change considers the table small and copies it in one step
	if err != nil {
		t.Fatal(err)
	}
	old := fixture.Master(t, c, ctx)
	entry := c.Nodes[old.ID%len(c.Nodes)] // connect through another node, whose port stays up when the master fails
	db, err := c.Open(entry.RW, "shop")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxIdleConns(toolWriters + 1)
	stopWriters := startRecordedWriters(t, ctx, db, table)

	host, port, _ := net.SplitHostPort(entry.RW)
	dir := fixture.TempDir(t)
	fill := strings.NewReplacer("{table}", table, "{host}", host, "{port}", port, "{dir}", dir).Replace
	run := tool.start(t, ctx, fill, nil)
	if fault != "none" {
		testenv.Eventually(t, "a part of the table is copied", func() bool {
			var n int
			return run.ended.Err() != nil || (db.QueryRowContext(ctx, fill(tool.inProgress)).Scan(&n) == nil && n > 0)
		})
		if run.ended.Err() != nil {
			t.Fatal("the tool ended before the fault")
		}
		changeMaster(t, ctx, c, old, fault)
	}
	if !run.wait(dir, fault != "failover") { // in the failover case, postpone gh-ost's cut-over, so that gh-ost cannot finish before the failover affects it
		if fault == "none" || fault == tool.survives {
			t.Fatal("the tool has failed")
		}
		t.Log("the tool has failed, and is started again")
		for _, s := range tool.cleanUp {
			if _, err := db.ExecContext(ctx, fill(s)); err != nil {
				t.Fatal(err)
			}
		}
		if run = tool.start(t, ctx, fill, tool.resume); !run.wait(dir, true) {
			t.Fatal("the tool has failed again")
		}
	}
	record := stopWriters()
	if !strings.Contains(run.output.String(), tool.proof) {
		t.Errorf("the tool did not write %q", tool.proof)
	}
	if _, err := db.ExecContext(ctx, "SELECT added FROM "+table+" LIMIT 1"); err != nil {
		t.Error(err)
	}
	record.verify(t, ctx, db, table)
	fixture.AwaitEqualData(t, c, ctx)
	list, err := fixture.Events(ctx, c, entry)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		if e.Kind == events.Repaired || e.Kind == events.Diverged || e.Kind == events.Rebuilt {
			t.Errorf("members differed: %s", e.Line())
		}
	}
}

// toolRun is one process of a schema change tool. Its output and error are valid only after the
// process has ended.
type toolRun struct {
	ended  context.Context
	output bytes.Buffer
	err    error
}

func (tool schemaTool) start(t *testing.T, ctx context.Context, fill func(string) string, extra []string) *toolRun {
	var args []string
	for _, arg := range slices.Concat(tool.args, extra) {
		args = append(args, fill(arg))
	}
	ctx, kill := context.WithCancel(ctx)
	ended, end := context.WithCancel(context.Background())
	run, cmd := &toolRun{ended: ended}, exec.CommandContext(ctx, tool.program, args...)
	cmd.Stdout, cmd.Stderr = &run.output, &run.output
	go func() {
		defer end()
		run.err = cmd.Run()
	}()
	t.Cleanup(func() {
		kill()
		<-ended.Done()
		if t.Failed() || run.err != nil {
			t.Logf("%s: %v\n%s", tool.program, run.err, &run.output)
		}
	})
	return run
}

// wait waits for the tool to exit, and reports whether it succeeded.
func (r *toolRun) wait(dir string, permitCutOver bool) bool {
	for retry.Sleep(r.ended, 100*time.Millisecond) == nil {
		if permitCutOver {
			os.Remove(filepath.Join(dir, "postpone")) // gh-ost creates this file when it starts; removing it permits the cut-over
		}
	}
	return r.err == nil
}

func changeMaster(t *testing.T, ctx context.Context, c *drill.Cluster, old *drill.Node, fault string) {
	t.Helper()
	var err error
	if fault == "switchover" {
		_, err = c.Run(ctx, "switchover")
	} else {
		err = errors.Join(old.KillAll(), drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }), old.Start())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// absent is the marker value that stands for a row that does not exist.
const absent = -1

// writeRecord holds the values that each row may have at the end of the test. After an acknowledged
// write, only the new value is possible. After a write with an unknown outcome, both the old and
// the new value are possible.
type writeRecord struct {
	rows                 map[int][]int
	acknowledged, failed int
}

// startRecordedWriters starts writers that update, insert and delete rows until stop is called.
// Each writer has its own rows. After a write to a row fails, the writer does not change that row
// again.
func startRecordedWriters(t *testing.T, ctx context.Context, db *sql.DB, table string) (stop func() writeRecord) {
	all := writeRecord{rows: map[int][]int{}}
	for id := range toolRows {
		all.rows[id] = []int{0}
	}
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var mu sync.Mutex
	seed := testenv.Seed(t, 1)
	for writer := range toolWriters {
		random := rand.New(rand.NewPCG(seed, uint64(writer)))
		wg.Go(func() {
			for retry.Sleep(running, 20*time.Millisecond) == nil {
				id := random.IntN(toolRows*5/4/toolWriters)*toolWriters + writer
				mu.Lock()
				values := all.rows[id]
				mu.Unlock()
				before := absent
				after := 0
				statement := "INSERT INTO %s (id, n) VALUES (%d, 0)"
				if len(values) > 1 {
					continue
				} else if len(values) == 1 && values[0] != absent {
					before = values[0]
					after = values[0] + 1
					statement = "UPDATE %s SET n = n + 1 WHERE id = %d"
					if random.IntN(5) == 0 {
						after, statement = absent, "DELETE FROM %s WHERE id = %d"
					}
				}
				_, err := db.ExecContext(ctx, fmt.Sprintf(statement, table, id))
				mu.Lock()
				all.rows[id] = []int{after}
				if err == nil {
					all.acknowledged++
				} else {
					all.rows[id], all.failed = []int{before, after}, all.failed+1
					t.Log(err)
				}
				mu.Unlock()
			}
		})
	}
	stop = func() writeRecord {
		cancel()
		wg.Wait()
		return all
	}
	t.Cleanup(func() { stop() })
	return stop
}

func (r writeRecord) verify(t *testing.T, ctx context.Context, db *sql.DB, table string) {
	t.Helper()
	rows, err := db.QueryContext(ctx, "SELECT id, n FROM "+table)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	found := map[int]int{}
	for id := range r.rows {
		found[id] = absent
	}
	for rows.Next() {
		var id, n int
		if err := rows.Scan(&id, &n); err != nil {
			t.Fatal(err)
		}
		found[id] = n
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	for id, n := range found {
		if !slices.Contains(r.rows[id], n) {
			t.Errorf("row %d has %d, want one of %v", id, n, r.rows[id])
		}
	}
	t.Logf("writes: %d acknowledged, %d failed", r.acknowledged, r.failed)
	if r.acknowledged < 100 {
		t.Error("too few writes were acknowledged")
	}
}
