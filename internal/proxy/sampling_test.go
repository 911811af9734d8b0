package proxy

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// sampledSession is a client's session, with the node that samples it.
type sampledSession struct {
	t    *testing.T
	node *node
	conn *sql.Conn
}

func openSampled(t *testing.T, n *node, addr string, change func(*mysql.Config)) sampledSession {
	t.Helper()
	db := openDB(t, addr, "sha2", func(c *mysql.Config) {
		c.MultiStatements, c.Collation = true, "latin1_german1_ci"
		if change != nil {
			change(c)
		}
	})
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return sampledSession{t, n, conn}
}

func (s sampledSession) exec(text string, args ...any) {
	s.t.Helper()
	if _, err := s.conn.ExecContext(s.t.Context(), text, args...); err != nil {
		s.t.Fatalf("%s: %v", text, err)
	}
}

// take returns the outcome of each sampled text, and of each skipped fingerprint.
func (s sampledSession) take() map[string]string {
	outcomes := map[string]string{}
	for _, e := range s.node.TakeSamples(time.Hour) {
		for reason := range e.Skipped {
			outcomes[e.Statement] = reason
		}
		for _, sample := range e.Samples {
			outcomes[string(sample.Text)] = string(sample.Use)
		}
	}
	return outcomes
}

// only returns the only statement since the last call.
func (s sampledSession) only() Sampled {
	s.t.Helper()
	taken := s.node.TakeSamples(time.Hour)
	if len(taken) != 1 {
		s.t.Fatalf("got %+v, want one statement", taken)
	}
	return taken[0]
}

// TestSamplesOfEachRoute runs the same sessions on the master, through another member, on the read-only port, and
// through a node that forwards to the source server of an import.
func TestSamplesOfEachRoute(t *testing.T) {
	s := realMysqld(t)
	for _, definition := range []string{
		"VIEW t.sample_plain AS SELECT id, UPPER(v) AS v FROM t.k", "VIEW t.sample_clock AS SELECT SYSDATE() AS n",
		"FUNCTION t.sample_f() RETURNS INT DETERMINISTIC RETURN 1", "FUNCTION t.substr () RETURNS INT DETERMINISTIC RETURN 1",
		"VIEW t.sample_calls AS SELECT t.sample_f() AS f", "VIEW t.sample_nested AS SELECT f FROM t.sample_calls",
	} {
		s.exec(t, "CREATE "+definition)
	}
	defer s.Exec(t, "DROP VIEW t.sample_plain, t.sample_clock, t.sample_calls, t.sample_nested", "DROP FUNCTION t.sample_f", "DROP FUNCTION t.substr")
	master, _ := masterNode(t, func(o *Options) { s.withTracking(t, o) })
	opt := testOptions(s.socket)
	s.withTracking(t, &opt)
	member, importing := startNode(t, opt), importingNode(t, opt, endpoint.Endpoint{Addrs: []string{master.rw}})
	member.SetRoute(Remote(master.rw))
	testenv.Eventually(t, "the catalogs are loaded", func() bool {
		_, first := master.opt.Programs.Effects(nil)
		_, second := opt.Programs.Effects(nil)
		return first && second
	})
	for _, route := range []struct {
		name, addr string
		node       *node
	}{{"master", master.rw, master}, {"member", member.rw, member}, {"read-only", master.ro, master}, {"import", importing.rw, importing}} {
		t.Run(route.name, func(t *testing.T) {
			defer route.node.TakeSamples(0)
			checkEarlierState(openSampled(t, route.node, route.addr, nil), s)
			checkUses(openSampled(t, route.node, route.addr, nil), route.name != "read-only")
			checkSkipped(openSampled(t, route.node, route.addr, nil))
		})
	}
	t.Run("once", func(t *testing.T) {
		master.TakeSamples(time.Hour)
		defer master.TakeSamples(0)
		openSampled(t, member, member.rw, nil).exec("SELECT 1")
		if got := master.TakeSamples(time.Hour); got != nil {
			t.Errorf("the master has sampled a session that another member tracks: %+v", got)
		}
	})
	t.Run("TLS to the source", func(t *testing.T) {
		session := openSampled(t, importing, importing.rw, withTLS)
		importing.TakeSamples(time.Hour)
		session.exec("SELECT 1")
		session.exec("SELECT 2")
		if got := session.only(); got.Count != 2 || len(got.Samples) == 0 {
			t.Errorf("got %+v", got)
		}
	})
}

// checkEarlierState checks that a sample has the settings, the prepared statement and the types of parameters
// from before the lease, and that its settings have the same effect on a new connection.
func checkEarlierState(s sampledSession, server *realServer) {
	const settings = `SELECT CONCAT_WS(' ', @@sql_mode, @@time_zone, @@character_set_client, @@collation_connection, @@character_set_results,
		@@div_precision_increment, @@optimizer_switch)`
	t := s.t
	s.exec("SET SESSION sql_mode = CONCAT(@@sql_mode, ',PIPES_AS_CONCAT'), @@SESSION.time_zone = '+03:00', wait_timeout = 500")
	for range 50 { // a pool repeats its settings
		s.exec("SET div_precision_increment = 7, optimizer_switch = 'index_merge=off', character_set_results = utf8mb4")
	}
	prepared, err := s.conn.PrepareContext(t.Context(), "SELECT v FROM k WHERE id IN (?, ?) OR v = ?")
	if err != nil {
		t.Fatal(err)
	}
	defer prepared.Close()
	if got := s.node.TakeSamples(time.Hour); got != nil {
		t.Errorf("sampled without a lease: %+v", got)
	}
	for _, v := range []string{"\xff", "\xff", "b", "c", "d"} {
		if _, err := prepared.Exec(uint64(1<<63), nil, v); err != nil {
			t.Fatal(err)
		}
	}
	got := s.only()
	if got.Count != 5 || got.Schema != "t" || len(got.Samples) != samplesPerStatement || strings.Contains(got.Statement, "\xff") {
		t.Fatalf("got %+v", got)
	}
	first := got.Samples[0]
	want := []wire.Parameter{
		{Type: 8, Unsigned: true, Value: []byte{7: 0x80}}, {Type: 6, Null: true}, {Type: 254, Value: []byte{1, 0xff}},
	}
	if first.Use != Run || !first.Prepared || first.User != "sha2" || !reflect.DeepEqual(first.Params, want) || got.Samples[1].Params[2].Value[1] != 'b' {
		t.Errorf("got %+v", got.Samples)
	}
	fresh, err := server.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer fresh.Close()
	var original, repeated string
	for _, set := range first.Settings {
		sampledSession{t: t, conn: fresh}.exec(string(set))
	}
	_ = fresh.QueryRowContext(t.Context(), settings).Scan(&repeated)
	if err := s.conn.QueryRowContext(t.Context(), settings).Scan(&original); err != nil || original != repeated {
		t.Errorf("the settings %q give\n%s, want\n%s (%v)", first.Settings, repeated, original, err)
	}
	if all := bytes.Join(first.Settings, nil); bytes.Contains(all, []byte("timeout")) || bytes.Contains(all, []byte("autocommit")) {
		t.Errorf("the settings have %s", all)
	}
}

func checkUses(s sampledSession, writes bool) {
	want := map[string]Use{
		"SELECT SQL_CALC_FOUND_ROWS k.* FROM k WHERE (id > 0) ORDER BY id LIMIT 0, 10": Run,
		"SELECT SHA2(1, 256), 'sleep(1)' AS password /* FOR UPDATE */":                 Run,
		"SELECT v FROM sample_plain":                                                   Run,
		"WITH a (x) AS (SELECT 1), b (y) AS (SELECT 2) SELECT * FROM a, b":             Run,
		"SELECT GROUP_CONCAT(LOWER(v) ORDER BY id) FROM k":                             Run,
		"(SELECT UNIX_TIMESTAMP('2020-01-01')) UNION (SELECT DATABASE())":              Run,
		"SELECT GROUP_CONCAT(v) FROM k":                                                RunOnly,
		"SELECT UNIX_TIMESTAMP()":                                                      Run,
		"SELECT CURRENT_DATE":                                                          Run,
		"SELECT v FROM k ORDER BY RAND()":                                              RunOnly,
		"SELECT FOUND_ROWS()":                                                          RunOnly,
		"SELECT @@version":                                                             RunOnly,
		"SELECT n FROM sample_clock":                                                   RunOnly,
		"SELECT COUNT(*) FROM information_schema.ENGINES":                              RunOnly,
		"SELECT v FROM k WHERE id = @a":                                                RunOnly,
		"SELECT v FROM k LOCK IN SHARE MODE":                                           Explain,
		"SELECT v FROM k FOR SHARE":                                                    Explain,
		"SELECT 1 INTO @a":                                                             Explain,
		"SELECT NOW(6), CURDATE()":                                                     Run,
		"SELECT SYSDATE()":                                                             RunOnly,
		"SELECT /*!50000 SLEEP(0) */":                                                  Prepare,
		"SELECT RELEASE_LOCK('a'), NOW()":                                              Prepare,
		"SELECT sample_f()":                                                            Prepare,
		"SELECT `sample_f` ()":                                                         Prepare,
		"SELECT substr ()":                                                             Prepare,
		"SELECT f FROM sample_nested":                                                  Prepare,
		"SELECT 7 /*!99999 , SLEEP(0) */":                                              Prepare,
		"DO 1":                                                                         Explain,
		"SHOW TABLES":                                                                  RunOnly,
		"EXPLAIN SELECT v FROM k":                                                      RunOnly,
		"EXPLAIN SELECT sample_f()":                                                    Prepare,
		"EXPLAIN ANALYZE SELECT 1":                                                     Prepare,
	}
	if writes {
		maps.Copy(want, map[string]Use{
			"SELECT v FROM k FOR UPDATE": Explain,
			"INSERT INTO t.k (id, v) VALUES (1, NOW()) ON DUPLICATE KEY UPDATE id = VALUES(id)": Explain,
			"WITH a AS (SELECT 0 AS x) DELETE FROM k WHERE id IN (SELECT x FROM a)":             Explain,
			"UPDATE k SET v = sample_f() WHERE id = 0":                                          Prepare,
			"INSERT k SELECT 0, SLEEP(0) FROM k WHERE id = 0":                                   Prepare,
		})
	}
	s.exec("BEGIN")
	s.take()
	for text := range want {
		s.exec(text)
	}
	got := s.take()
	s.exec("ROLLBACK")
	for text, use := range want {
		if got[text] != string(use) {
			s.t.Errorf("%s: got %q, want %s", text, got[text], use)
		}
	}
}

// checkSkipped runs statements that must not be repeated as they are.
func checkSkipped(s sampledSession) {
	check := func(want map[string]string) {
		s.t.Helper()
		if got := s.take(); !maps.Equal(got, want) {
			s.t.Errorf("got %q, want %q", got, want)
		}
	}
	s.take()
	s.exec("SELECT 1;DO 2;SET time_zone = '+01:00';SELECT v FROM k")
	check(map[string]string{"SELECT 1": "run", "DO 2": "explain", "SET time_zone = '+01:00'": "prepare", "SELECT v FROM k": "prepare"})

	s.exec("CREATE TEMPORARY TABLE scratch (a INT)")
	s.take()
	s.exec("SELECT a FROM scratch")
	s.exec("SELECT v FROM k")
	check(map[string]string{"SELECT a FROM scratch": "prepare", "SELECT v FROM k": "run"})

	s.exec("SET @p = 'secret'")
	s.exec("SELECT AES_ENCRYPT('a', 'secret')")
	_, _ = s.conn.ExecContext(s.t.Context(), "ALTER USER a IDENTIFIED BY secret")
	check(map[string]string{"SET @p = '11'": "explain", "SELECT AES_ENCRYPT('11', '11')": "prepare", "": SkipFailed})

	s.exec("PREPARE b FROM 'SELECT 6 + ?'")
	s.take()
	s.exec("EXECUTE b USING @p")
	s.exec("SELECT LENGTH(?)", strings.Repeat("x", maxSampledCommand))
	s.exec("SELECT '" + strings.Repeat("x", maxSampledCommand) + "'")
	check(map[string]string{"SELECT 6 + ?": "prepare", "SELECT LENGTH(?)": "prepare", "SELECT '11'": "run_only"})

	s.exec("SELECT 1 IN (" + strings.Repeat("2, 'a', ", maxSampledCommand/8) + "3)")
	check(map[string]string{"SELECT 1 IN (2, 'a', 3)": "run_only"})

	for _, literal := range []string{"'a'", "'b'", "'c'", "'d'", "5", "6"} {
		s.exec("DO HEX(" + literal + ")")
	}
	check(map[string]string{"DO HEX('a')": "explain", "DO HEX('b')": "explain", "DO HEX('c')": "explain", "DO HEX(5)": "explain"})

	s.exec("SELECT AES_ENCRYPT(0x736563, ?) /* secret */", "secret")
	if got := s.only().Samples[0]; len(got.Params) > 0 || string(got.Text) != "SELECT AES_ENCRYPT(0x31, ?)" {
		s.t.Errorf("a key has left its session: %+v", got)
	}
}

// noPrograms is the catalog of a server without stored programs.
type noPrograms struct{ state.Programs }

func (noPrograms) Effects([]statement.Name) (statement.Effects, bool) { return 0, true }

// TestSamplesAreBounded offers more statements than fit, in the same order for each call. Each execution is
// counted, and each statement gets a sample in the end.
func TestSamplesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const statements = 1000
		p := &Proxy{opt: Options{Programs: noPrograms{}}}
		tap := &tap{proxy: p}
		tap.loggedIn(&protocol.Handshake{})
		p.TakeSamples(time.Minute)
		covered := map[string]bool{}
		for range 8 {
			for i := range statements {
				text := fmt.Sprintf("SELECT a%d %s", i, strings.Repeat("<b", 500))
				tap.describe(append([]byte{wire.ComQuery}, text...))
				p.sample(tap.execution, "user", false)
			}
			taken, count := p.TakeSamples(time.Minute), uint64(0)
			for _, e := range taken {
				count += e.Count
				if len(e.Samples) > 0 {
					covered[e.Digest] = true
				}
			}
			if b, _ := json.Marshal(taken); count != statements || len(b) > maxSampledSize+maxSampledCommand {
				t.Fatalf("%d executions in %d bytes", count, len(b))
			}
			if !slices.ContainsFunc(taken, func(e Sampled) bool { return e.Skipped[skipLimit] > 0 }) {
				t.Fatal("the limit was not reached")
			}
		}
		if len(covered) != statements {
			t.Errorf("%d of %d statements have a sample", len(covered), statements)
		}
		p.sampler.skip(SkipFailed)
		time.Sleep(2 * time.Minute)
		if p.sampler.on.Load() || p.TakeSamples(0) != nil {
			t.Error("sampling has outlasted its lease")
		}
	})
}
