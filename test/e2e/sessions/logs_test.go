package sessions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// checkLogs tests the slow query log and the access log. The master is s.nodes[0].
func (s *splitting) checkLogs(t *testing.T) {
	s.write(t, "CREATE TABLE split.authors (k INT AUTO_INCREMENT PRIMARY KEY, session INT)")
	fixture.MustRun(t, t.Context(), s.Cluster, "config", "set", "access_log.enabled", "true", "access_log.writes", "true", "mysqld.long_query_time", "0")
	defer fixture.MustRun(t, context.Background(), s.Cluster, "config", "unset", "access_log.enabled", "access_log.writes", "mysqld.long_query_time")
	t.Run("authors", s.logsAuthors)
	t.Run("functions", s.logsWritingQueries)
	t.Run("denials", s.logsDenials)
	t.Run("followers", s.logsFollowerQueries)
	t.Run("rules", s.logsEndedQueries)
}

// awaitRecords returns the records of splitUser that have a text in their statement, once there are n.
func (s *splitting) awaitRecords(t *testing.T, log func(context.Context, *api.Client, api.ClientLogQuery, func(api.ClientRecord) error) error,
	text string, n int,
) (found []api.ClientRecord) {
	testenv.Eventually(t, fmt.Sprintf("%d records with %q", n, text), func() bool {
		found = nil
		fixture.NoError(t, log(t.Context(), s.API(), api.ClientLogQuery{User: splitUser}, func(r api.ClientRecord) error {
			if r.Event == api.RecordIncomplete || strings.Contains(fmt.Sprint(r), "s3cret") {
				t.Errorf("%+v", r)
			}
			if strings.Contains(string(r.Statement), text) {
				found = append(found, r)
			}
			return nil
		}))
		return len(found) >= n
	})
	return found
}

// Each row holds the ID of the session that has written it, which must be the author of its transaction.
func (s *splitting) logsAuthors(t *testing.T) {
	const insert, rounds = "INSERT INTO split.authors (session) VALUES (CONNECTION_ID())", 20
	statements := []string{insert, "BEGIN", insert, "COMMIT", "BEGIN", insert, "BEGIN", insert, "ROLLBACK", "EXECUTE s"}
	var wg sync.WaitGroup
	for _, addr := range s.ports()[:4] {
		c := s.connect(t, addr)
		c.exec("PREPARE s FROM '" + insert + "'")
		wg.Go(func() {
			for _, statement := range slices.Repeat(statements, rounds) {
				if _, err := c.ExecContext(t.Context(), statement); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	s.awaitRecords(t, api.ReadAccessLog.Call, "INTO split.authors", 4*rounds*5)
	testenv.Eventually(t, "all rows in the log", func() bool {
		rows := 0
		fixture.NoError(t, api.FindChanges.Call(t.Context(), s.API(), api.LogQuery{Tables: []string{"split.authors"}}, func(c api.LogChange) error {
			if c.Kind != api.LogInsert {
				return nil
			}
			rows++
			if a := c.Author; a == nil || a.User != splitUser || a.Session != fmt.Sprintf("%d:%s", s.nodes[0].ID, *c.After[1].Value) {
				t.Errorf("%s of session %s has the author %+v", c.GTID, *c.After[1].Value, a)
			}
			return nil
		}))
		return rows == 4*rounds*4
	})
}

// A query that commits through a stored function has a record with its GTID.
func (s *splitting) logsWritingQueries(t *testing.T) {
	s.write(t, "CREATE TABLE split.called (k INT AUTO_INCREMENT PRIMARY KEY)",
		"CREATE FUNCTION split.writes(n INT) RETURNS INT DETERMINISTIC BEGIN INSERT INTO split.called VALUES (); RETURN n; END",
		"CREATE FUNCTION split.outer_call() RETURNS INT DETERMINISTIC RETURN split.writes(1)",
		"CREATE VIEW split.calling AS SELECT split.outer_call() AS n")
	queries := []string{
		"SELECT split.writes(1) AS writing", "SELECT `split`.`WRITES` (k) AS writing FROM split.t WHERE k = 1",
		"SELECT split.outer_call() AS writing", "SELECT n AS writing FROM split.calling",
	}
	ports := s.ports()[:4]
	for _, addr := range ports {
		c := s.connect(t, addr)
		c.exec("SELECT COUNT(*) AS writing FROM split.called") // has no record
		for _, query := range queries {
			c.exec(query, "PREPARE s FROM '"+query+"'", "EXECUTE s")
			_, err := c.ExecContext(t.Context(), query+" LIMIT ?", 1)
			fixture.NoError(t, err)
		}
	}
	for _, r := range s.awaitRecords(t, api.ReadAccessLog.Call, "AS writing", 3*len(queries)*len(ports)) {
		if r.Event != api.RecordCommit || r.GTID == "" {
			t.Errorf("%+v", r)
		}
	}
}

func (s *splitting) logsDenials(t *testing.T) {
	admin, err := fixture.OpenAs(t, s.nodes[0].RW, s.User, s.Password).Conn(t.Context())
	fixture.NoError(t, err)
	defer admin.Close()
	victim := session{admin, t}.value("SELECT CONNECTION_ID()")
	for i, addr := range s.ports() {
		c := s.connect(t, addr)
		_, err := c.ExecContext(t.Context(), "SELECT user AS forbidden FROM mysql.user WHERE user = ?", "s3cret")
		requireCode(t, err, 1142)
		if i < 4 {
			_, err = c.ExecContext(t.Context(), "CREATE USER forbidden IDENTIFIED BY 's3cret'")
			requireCode(t, err, 1227)
			_, err = c.ExecContext(t.Context(), "KILL "+victim)
			requireCode(t, err, 1095)
		}
	}
	for text, n := range map[string]int{"AS forbidden": 6, "USER forbidden": 4, "KILL": 4} {
		for _, r := range s.awaitRecords(t, api.ReadAccessLog.Call, text, n) {
			if r.Outcome != api.OutcomeDenied || r.GTID != "" || r.Client == "" {
				t.Errorf("%+v", r)
			}
		}
	}
}

// The slow query log has each query once, with the member that has run it.
func (s *splitting) logsFollowerQueries(t *testing.T) {
	c, runs := s.connect(t, s.nodes[2].Split), 0
	s.onFollower(t, func() {
		runs++
		c.value(strings.Replace(sumQuery, "()", "() AS logged", 1) + " /* s3cret */")
	})
	records := s.awaitRecords(t, api.ReadSlowLog.Call, "AS logged", runs)
	last := records[len(records)-1]
	if len(records) != runs || last.Server == 0 || int(last.Server) == s.nodes[0].ID || int(last.Node) != s.nodes[2].ID || last.RowsSent != 1 {
		t.Errorf("%d records of %d queries; the last is %+v", len(records), runs, last)
	}
}

// A query that a rule ends is logged, and those that the rule refuses afterward are not.
func (s *splitting) logsEndedQueries(t *testing.T) {
	const running = "SELECT COUNT(*) FROM performance_schema.processlist WHERE user = '" + splitUser + "' AND info LIKE '%AS ended%'"
	query := strings.Replace(endlessQuery, "endless", "ended", 1)
	sessions := []session{s.connect(t, s.nodes[1].RW), s.connect(t, s.nodes[2].Split)}
	var wg sync.WaitGroup
	for _, c := range sessions {
		wg.Go(func() { _, _ = c.ExecContext(t.Context(), query) })
	}
	testenv.Eventually(t, "the queries", func() bool {
		master, followers := s.servers.count(t, running)
		return master+followers == len(sessions)
	})
	s.addRule(t, "--statement", query, "--refuse")
	wg.Wait()
	for _, c := range sessions {
		c.requireRuleError(1226, query)
		c.exec("SELECT 's3cret' AS after_the_refusal")
	}
	s.awaitRecords(t, api.ReadSlowLog.Call, "after_the_refusal", len(sessions))
	if records := s.awaitRecords(t, api.ReadSlowLog.Call, "AS ended", 0); len(records) != len(sessions) || records[0].Code != 1226 {
		t.Errorf("%+v", records)
	}
}

// A query that a switchover moves is logged with the member and the session that it had last.
func (s *splitting) logsMovedQuery(t *testing.T) {
	s.nodes, s.servers = openServers(t, s.Cluster)
	_, follower, _, wait := s.beginOnFollower(t, s.nodes[0].Split)
	master := s.nodes[follower].ID
	fixture.MustRun(t, t.Context(), s.Cluster, "switchover", "--to", fmt.Sprint(master))
	shown := s.shown(t, func(x api.ActiveSession) bool { return int(x.Server) == master && x.Port == "rw" })
	s.addRule(t, "--statement", endlessQuery, "--refuse")
	if err := wait(); !isRuleError(err, 1226) {
		t.Fatal(err)
	}
	var logged api.ClientRecord
	testenv.Eventually(t, "the record", func() bool {
		for _, r := range s.awaitRecords(t, api.ReadSlowLog.Call, "AS endless", 1) {
			if r.Client == shown.Client {
				logged = r
			}
		}
		return logged.Client != ""
	})
	if logged.Server != cmp.Or(shown.RunsOn, shown.Server) || logged.Session != shown.Name() {
		t.Errorf("%+v is logged as %+v", shown, logged)
	}
}
