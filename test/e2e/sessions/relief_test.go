package sessions

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// This file tests that the splitting port adds no work to the master.

// masterReads returns how many reads of the nodes' splitting ports the master has run for the given reasons.
func masterReads(t *testing.T, nodes drill.Nodes, reasons ...string) (sum int) {
	for _, n := range nodes {
		for line := range strings.Lines(string(fixture.Metrics(t, n))) {
			rest, ok := strings.CutPrefix(line, `phxsql_split_master_reads_total{reason="`)
			if reason, value, _ := strings.Cut(rest, `"} `); ok && slices.Contains(reasons, reason) {
				count, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
				fixture.NoError(t, err)
				sum += int(count)
			}
		}
	}
	return sum
}

// statementsOnMaster returns how many statements the master executes for a new session with the given ones.
func (s *splitting) statementsOnMaster(t *testing.T, addr string, statements []string) int {
	conn := s.connect(t, addr)
	conn.exec(statements...)
	query := strings.Replace(userSorts, "Sort_rows", "Questions", 1) + " AND processlist_id = (SELECT MAX(id) FROM performance_schema.processlist " +
		"WHERE user = '" + splitUser + "')"
	master, _ := s.servers.count(t, query)
	if master < 1 {
		t.Fatal("the master has counted no statement")
	}
	return master
}

func (s *splitting) statementCounts(t *testing.T) {
	var reads []string
	for _, rows := range []int{1, 0, 2, 700, 0} {
		reads = append(reads, fmt.Sprintf("SELECT k AS counted FROM split.many WHERE k < %d ORDER BY k + 1", rows))
	}
	inTransaction := slices.Concat([]string{"START TRANSACTION READ ONLY"}, reads, []string{"COMMIT"})
	for _, c := range []struct {
		statements []string
		saved      int
	}{
		{reads, len(reads) - 1},
		{inTransaction, 0},
		{[]string{reads[2], "DO 1", reads[3], "DO 1"}, 0},
	} {
		want := s.statementsOnMaster(t, s.nodes[0].RW, c.statements) - c.saved
		var got int
		testenv.Eventually(t, "all reads on followers", func() bool {
			const sorts = 702 // of the queries with 2 and 700 rows
			masterBefore, followersBefore := s.servers.count(t, userSorts)
			stayed := masterReads(t, s.nodes[:1], "follower_failed", "no_follower", "ddl", "loading", "busy", "short")
			got = s.statementsOnMaster(t, s.nodes[0].Split, c.statements)
			master, followers := s.servers.count(t, userSorts)
			return master <= masterBefore && followers >= followersBefore+sorts &&
				stayed == masterReads(t, s.nodes[:1], "follower_failed", "no_follower", "ddl", "loading", "busy", "short")
		})
		if got > want {
			t.Errorf("the master has executed %d statements, want at most %d: %q", got, want, c.statements)
		}
	}
}

// A follower's result with a deprecation warning is used. After another warning, all sessions use the master.
func (s *splitting) warnings(t *testing.T) {
	const deprecated = "SELECT k FROM split.many WHERE v LIKE BINARY 'a' ORDER BY k + 1 LIMIT 1"
	reader := s.connect(t, s.nodes[1].Split)
	testenv.Eventually(t, "a query that only a follower runs", func() bool {
		masterBefore, followersBefore := s.servers.count(t, userSorts)
		reader.require(deprecated, "0")
		master, followers := s.servers.count(t, userSorts)
		return master == masterBefore && followers > followersBefore
	})
	reader.require("SELECT @@warning_count", "1")

	const truncating = "SELECT k FROM split.many WHERE v = 0 ORDER BY k + 1 LIMIT 1"
	s.onFollower(t, func() { reader.require(truncating, "0") })
	_, before := s.servers.count(t, userSorts)
	s.connect(t, s.nodes[1].Split).require(truncating, "0")
	if _, after := s.servers.count(t, userSorts); after > before {
		t.Error("another session has tried a follower again")
	}
}

// Status and top name the reason, the statement and the remedy.
func (s *splitting) reasons(t *testing.T) {
	reader := s.connect(t, s.nodes[2].Split)
	testenv.Eventually(t, "the reason in the status and in the top SQL", func() bool {
		reader.value("SELECT k FROM split.t WHERE k = 1 AND 'secret' <> '' FOR UPDATE")
		st, err := s.API().Status(t.Context())
		fixture.NoError(t, err)
		top, err := api.GetTopSQL.Call(t.Context(), s.API(), api.RangeQuery{})
		fixture.NoError(t, err)
		return slices.ContainsFunc(st.MasterReads, func(r api.MasterReadReason) bool { return r.Reason == "locking" && r.Remedy != "" }) &&
			slices.ContainsFunc(top.MasterReads, func(r api.MasterRead) bool {
				return r.Reason == "locking" && strings.HasSuffix(r.Statement, "for update") && !strings.Contains(r.Statement, "secret")
			})
	})
}

// DDL on other objects neither closes a session's connection to its follower, nor ends a snapshot's use of it.
func (s *splitting) otherDDL(t *testing.T) {
	const query = "SELECT k AS beside_ddl FROM split.many WHERE " + takesLong + " ORDER BY k + 1 LIMIT 1"
	reader := s.connect(t, s.nodes[0].Split)
	s.onFollower(t, func() {
		reader.exec("START TRANSACTION READ ONLY")
		reader.require(query, "0")
	})
	s.onFollower(t, func() {
		s.write(t, "CREATE TABLE split.unrelated (k INT PRIMARY KEY)", "DROP TABLE split.unrelated")
		reader.require(query, "0")
	})
	reader.exec("COMMIT")
}

// Reads return to followers after a procedure has dropped its temporary table, and leave them if it creates one again.
func (s *splitting) releasedState(t *testing.T) {
	s.write(t, "UPDATE split.t SET n = 0", "CREATE PROCEDURE split.hide() CREATE TEMPORARY TABLE split.t AS SELECT 7 AS n")
	reader := s.connect(t, s.nodes[1].Split)
	reader.exec("CALL split.hide()", "DROP TEMPORARY TABLE split.t", "DO GET_LOCK(CONCAT('a', 'b'), 0)", "DO RELEASE_ALL_LOCKS()")
	s.onFollower(t, func() { reader.require(sumQuery, "0") })
	reader.exec("CALL split.hide()")
	reader.require(sumQuery, "7")
}

func (s *splitting) closedStatements(t *testing.T) {
	const prepared = "SELECT COUNT(*) FROM performance_schema.prepared_statements_instances WHERE sql_text LIKE '%AS closed_soon%'"
	reader := s.connect(t, s.nodes[0].Split)
	s.onFollower(t, func() {
		fixture.NoError(t, reader.QueryRowContext(t.Context(), "SELECT k AS closed_soon FROM split.many WHERE k > ? ORDER BY k + 1 LIMIT 1", 1).Scan(new(int)))
	})
	testenv.Eventually(t, "no prepared statement", func() bool {
		master, followers := s.servers.count(t, prepared)
		return master+followers == 0
	})
}

// An account that has used up its queries gets the server's error, and keeps its session.
func (s *splitting) queriesPerHour(t *testing.T) {
	const limit = 12
	s.write(t, fmt.Sprintf("CREATE USER limited IDENTIFIED BY '%s' WITH MAX_QUERIES_PER_HOUR %d", s.Password, limit), "GRANT SELECT ON split.* TO limited")
	conn, err := fixture.OpenAs(t, s.nodes[0].Split, "limited", s.Password).Conn(t.Context())
	fixture.NoError(t, err)
	defer conn.Close()
	for i := range 2 * limit {
		_, readErr := conn.ExecContext(t.Context(), "SELECT k AS limited FROM split.t")
		_, err = conn.ExecContext(t.Context(), "DO 1")
		if readErr != nil {
			requireCode(t, readErr, 1226)
		}
		if err != nil || i >= limit {
			requireCode(t, err, 1226)
		}
	}
}
