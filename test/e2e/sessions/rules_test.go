package sessions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// checkLimits tests the rules of 'phxsql rule' on every kind of port. As a side effect, it changes
// the master.
func (s *splitting) checkLimits(t *testing.T) {
	t.Run("refuse", s.refuseRule)
	t.Run("database", s.databaseRule)
	t.Run("timeout", s.timeoutRule)
	t.Run("running queries", s.ruleEndsRunningQueries)
	t.Run("one session", s.oneSession)
	t.Run("running digests", s.runningDigests)
	t.Run("long statements", s.longStatements)
	t.Run("lists", s.listsOfLongStatements)
	t.Run("reads and writes", s.kindRule)
	t.Run("lost client", s.lostClient)
	t.Run("waiting statements", s.waitingStatements)
	t.Run("idle transaction", s.idleRule)
	t.Run("concurrency", s.concurrencyRule)
}

// ports returns every kind of client port, on the master and on a follower.
func (s *splitting) ports() []string {
	return []string{s.nodes[0].RW, s.nodes[1].RW, s.nodes[0].Split, s.nodes[2].Split, s.nodes[0].RO, s.nodes[1].RO}
}

// addRule adds the rule "r", which is removed at the end of the test.
func (s *splitting) addRule(t *testing.T, args ...string) {
	fixture.MustRun(t, t.Context(), s.Cluster, append([]string{"rule", "add", "r", "--overwrite"}, args...)...)
	t.Cleanup(func() { _, _ = s.Run(context.Background(), "rule", "remove", "r") })
}

func (s *splitting) ruleCounts(t *testing.T) api.RuleCounts {
	var list api.RuleList
	fixture.NoError(t, json.Unmarshal([]byte(fixture.MustRun(t, t.Context(), s.Cluster, "rule", "-o", "json")), &list))
	return list.Rules[0].Counts
}

func isRuleError(err error, code uint16) bool {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && e.Number == code && e.SQLState != [5]byte{} && strings.Contains(e.Message, "the rule 'r'")
}

func (s session) requireRuleError(code uint16, statement string, args ...any) {
	s.t.Helper()
	if _, err := s.ExecContext(fixture.Timeout(s.t, time.Minute), statement, args...); !isRuleError(err, code) {
		s.t.Fatalf("%s: %v, want error %d of the rule", statement, err, code)
	}
}

func (s *splitting) refuseRule(t *testing.T) {
	const query = "SELECT COUNT(*) AS limited FROM split.many a, split.many b WHERE b.k NOT IN (1, 2) AND a.k < "
	var sessions []session
	for _, addr := range s.ports() {
		c := s.connect(t, addr)
		c.exec(query+"-1", "SET @q = '"+query+"5'", "PREPARE named FROM '"+query+"5'", "PREPARE indirect FROM @q")
		sessions = append(sessions, c)
	}
	var digest string
	testenv.Eventually(t, "the query is in top SQL", func() bool {
		for began := time.Now(); time.Since(began) < time.Second/2; { // run the query repeatedly, because top SQL keeps only expensive statements
			sessions[0].exec(query + "200")
		}
		top, err := api.GetTopSQL.Call(t.Context(), s.API(), api.RangeQuery{})
		fixture.NoError(t, err)
		for _, row := range top.Statements {
			if strings.Contains(row.Text, "`limited`") && row.Seconds > 0.3 {
				digest = row.Digest
			}
		}
		return digest != ""
	})
	s.addRule(t, "--digest", digest[:10], "--refuse", "--count-only")
	for _, c := range sessions {
		c.exec(query + "7")
	}
	if got, want := s.ruleCounts(t), (api.RuleCounts{Matched: 6, Refused: 6}); got != want {
		t.Errorf("counted %+v, want %+v", got, want)
	}
	fixture.MustRun(t, t.Context(), s.Cluster, "rule", "enforce", "r")
	for _, c := range sessions {
		c.requireRuleError(1226, strings.ToLower(query)+"'x' /* a comment */")
		c.require("SELECT @@error_count", "1")
		c.requireRuleError(1226, query+"?", 3)
		c.requireRuleError(1226, "EXECUTE named")
		c.requireRuleError(1226, "EXECUTE indirect")
		c.requireRuleError(1226, "DO 1; "+query+"3")
		c.exec(query + "3 LIMIT 1")
	}
	fixture.CheckRefused(t, s.Cluster, "exists", "rule", "add", "r", "--rate", "1")
	fixture.CheckRefused(t, s.Cluster, "cannot hold back", "rule", "add", "x", "--statement", "commit", "--rate", "1")
	fixture.CheckRefused(t, s.Cluster, "cannot hold back", "rule", "add", "x", "--statement", "SHOW WARNINGS", "--rate", "1")
	fixture.CheckRefused(t, s.Cluster, "every statement", "rule", "add", "x", "--refuse")
	fixture.CheckRefused(t, s.Cluster, "is empty", "rule", "add", "x", "--user=", "--rate", "1")
	fixture.CheckRefused(t, s.Cluster, "without a host", "rule", "add", "x", "--user", "a@%", "--rate", "1")
	fixture.MustRun(t, t.Context(), s.Cluster, "rule", "remove", "r")
	for _, c := range sessions {
		c.exec(query + "7")
	}
}

func (s *splitting) databaseRule(t *testing.T) {
	writer := s.connect(t, s.nodes[1].RW)
	writer.exec("USE split", "BEGIN", "INSERT INTO t VALUES (100, 0)")
	s.addRule(t, "--database", "split", "--user", splitUser, "--refuse")
	writer.requireRuleError(1226, "INSERT INTO t VALUES (101, 0)")
	writer.exec("COMMIT", "USE information_schema")
	writer.require("SELECT GROUP_CONCAT(k) FROM split.t WHERE k >= 100", "100")
	for _, addr := range s.ports() {
		c := s.connect(t, addr)
		c.requireRuleError(1226, "USE split; "+sumQuery)
		c.exec(sumQuery, "USE `split`", "SHOW PROCESSLIST")
		c.requireRuleError(1226, sumQuery)
	}
	s.write(t, "USE split", "DELETE FROM t WHERE k = 100")
}

func (s *splitting) timeoutRule(t *testing.T) {
	s.addRule(t, "--statement", endlessQuery, "--timeout", "200ms")
	for _, addr := range s.ports() {
		c := s.connect(t, addr)
		c.requireRuleError(3024, endlessQuery)
		c.require("SELECT SLEEP(0.01)", "0")
	}
	s.awaitEndless(t, 0)
	s.addRule(t, "--statement", "SELECT SLEEP(1)", "--timeout", "200ms")
	s.connect(t, s.nodes[1].RW).requireRuleError(3024, "SELECT SLEEP(?)", 100)

	const update = "UPDATE split.t SET n = n + 1 + SLEEP(100)"
	s.addRule(t, "--statement", update, "--timeout", "200ms")
	c := s.connect(t, s.nodes[1].RW)
	before := c.value(sumQuery)
	c.requireRuleError(3024, update)
	c.require(sumQuery, before)

	// When the rule's timeout interrupts SLEEP(), the function returns 1 instead of failing, so the
	// INSERT continues with that value. The inserted row must not be committed.
	const insert = "INSERT INTO split.t VALUES (50, SLEEP(100))"
	s.addRule(t, "--statement", insert, "--timeout", "200ms")
	c.requireRuleError(3024, insert)
	c.exec("BEGIN")
	c.requireRuleError(1053, insert)
	s.connect(t, s.nodes[0].RW).require("SELECT COUNT(*) FROM split.t WHERE k = 50 FOR UPDATE", "0")
}

// waitingStatements checks writes that are queued by a rule with --concurrency. A queued write must
// never run after KILL QUERY, or after the rule has been changed to --refuse.
func (s *splitting) waitingStatements(t *testing.T) {
	holder, admin := s.connect(t, s.nodes[0].RW), s.connect(t, s.nodes[0].RW)
	admin.exec("DO GET_LOCK('permit', 0)")
	s.addRule(t, "--user", splitUser, "--concurrency", "1", "--max-wait", "10s")
	var wg sync.WaitGroup
	var waiters []session
	var ids []string
	for _, addr := range []string{s.nodes[0].RW, s.nodes[1].RW, s.nodes[0].RW, s.nodes[2].RW} {
		c := s.connect(t, addr)
		waiters, ids = append(waiters, c), append(ids, c.value("SELECT CONNECTION_ID()"))
	}
	awaitCounts := func(running, waiting int) {
		testenv.Eventually(t, fmt.Sprint(waiting, " statements wait"), func() bool {
			counts := s.ruleCounts(t)
			return counts.Running == running && counts.Waiting == waiting
		})
	}
	awaitCounts(0, 0)
	wg.Go(func() { _, _ = holder.ExecContext(t.Context(), "DO GET_LOCK('permit', 60), RELEASE_LOCK('permit')") })
	awaitCounts(1, 0)
	for i, c := range waiters {
		wg.Go(func() {
			_, err := c.ExecContext(t.Context(), "INSERT INTO split.t VALUES (60, 0)")
			if (i < 2 && !strings.Contains(fmt.Sprint(err), "1317")) || (i >= 2 && !strings.Contains(fmt.Sprint(err), "refuses")) {
				t.Errorf("statement %d: %v", i, err)
			}
		})
	}
	awaitCounts(1, 4)
	admin.exec("KILL QUERY "+ids[0], "KILL QUERY "+ids[1])
	awaitCounts(1, 2)
	s.addRule(t, "--user", splitUser, "--refuse")
	admin.exec("SET @released = RELEASE_LOCK('permit')")
	wg.Wait()
	if counts := s.ruleCounts(t); counts.Refused != 2 || counts.Matched < counts.Refused {
		t.Errorf("two waiting statements were refused, but the counts are %+v", counts)
	}
}

// awaitEndless waits until exactly n instances of endlessQuery are running, counted over all
// servers.
func (s *splitting) awaitEndless(t *testing.T, n int) {
	testenv.Eventually(t, fmt.Sprint(n, " endless queries"), func() bool {
		master, followers := s.servers.count(t, "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'SELECT COUNT(*) AS endless%'")
		return master+followers == n
	})
}

func (s *splitting) ruleEndsRunningQueries(t *testing.T) {
	var wg sync.WaitGroup
	for _, addr := range []string{s.nodes[1].RW, s.nodes[0].Split, s.nodes[2].RO} {
		c := s.connect(t, addr)
		wg.Go(func() {
			if _, err := c.ExecContext(fixture.Timeout(t, time.Minute), endlessQuery); !isRuleError(err, 1226) {
				t.Errorf("%s: %v", addr, err)
			}
		})
	}
	s.awaitEndless(t, 3)
	s.addRule(t, "--user", splitUser, "--refuse")
	wg.Wait()
	s.awaitEndless(t, 0)
}

func (s *splitting) idleRule(t *testing.T) {
	writer := s.connect(t, s.nodes[1].RW)
	reader := s.connect(t, s.nodes[0].Split)
	failed := s.connect(t, s.nodes[0].RW)
	empty := s.connect(t, s.nodes[2].RW)
	before := empty.value(sumQuery)
	empty.exec("BEGIN")
	writer.exec("BEGIN", "UPDATE split.t SET n = n + 1 WHERE k = 1")
	reader.exec("BEGIN", sumQuery)
	if _, err := failed.ExecContext(t.Context(), "SET autocommit = 0; INSERT INTO split.t VALUES (2, 0)"); err == nil {
		t.Fatal("a duplicate key was accepted")
	}
	s.addRule(t, "--user", splitUser, "--idle-transaction", "200ms")
	s.write(t, "ALTER TABLE split.t COMMENT 'needs an exclusive metadata lock'")
	empty.require(sumQuery, before)
	if got := s.ruleCounts(t).Ended; got < 3 {
		t.Errorf("%d sessions were closed", got)
	}
	for _, c := range []session{writer, reader, failed} {
		if _, err := c.ExecContext(t.Context(), "COMMIT"); err == nil {
			t.Error("COMMIT has succeeded")
		}
	}
}

// concurrencyRule tests a rule that allows only one matching statement to run at a time. To detect
// a violation, each statement tries to take the same user-level lock with GET_LOCK(). That call
// fails only if two of the statements overlap.
func (s *splitting) concurrencyRule(t *testing.T) {
	const query = "SELECT GET_LOCK('only', 0) + SLEEP(0.01) + RELEASE_LOCK('only')"
	s.addRule(t, "--statement", query, "--concurrency", "1", "--max-wait", "10s")
	flood := func(during func()) {
		var wg sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		for _, addr := range []string{s.nodes[0].RW, s.nodes[1].RW, s.nodes[1].RW, s.nodes[2].RW, s.nodes[0].Split, s.nodes[2].Split} {
			c := s.connect(t, addr)
			wg.Go(func() {
				for i := 0; i < 5 || ctx.Err() == nil; i++ {
					var result *int
					if err := c.QueryRowContext(t.Context(), query).Scan(&result); err != nil || result == nil || *result != 2 {
						t.Errorf("%s: %v, %v", addr, result, err)
						return
					}
				}
			})
		}
		during()
		stop()
		wg.Wait()
	}
	flood(func() { fixture.MustRun(t, t.Context(), s.Cluster, "switchover", "--to", fmt.Sprint(s.nodes[1].ID)) })
	fixture.NoError(t, s.nodes[1].KillAll())
	fixture.NoError(t, s.nodes[1].Start())
	fixture.AwaitServing(t, s.Cluster)
	flood(func() {})
	testenv.Eventually(t, "all permits are returned", func() bool {
		counts := s.ruleCounts(t)
		return counts.Running == 0 && counts.Delayed > 0
	})
}
