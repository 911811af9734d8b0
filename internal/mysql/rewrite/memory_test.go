package rewrite

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Each case is what a session sends, and what another server must be told for it.
func TestMemoryOfASession(t *testing.T) {
	for _, c := range []struct {
		name, sends string // statements between |
		settings    []string
		schema      string
		locks       []string
		stays       string
		vague, once bool
	}{
		{name: "nothing", sends: "SELECT 1|INSERT INTO t VALUES ('a@b.c'), ('x')|UPDATE t SET a = 1|COMMIT"},
		{name: "variables", sends: "SET NAMES utf8mb4|SET time_zone = '+00:00', autocommit = 1|SET @a = 5",
			settings: []string{"SET NAMES utf8mb4", "SET time_zone = '+00:00', autocommit = 1", "SET @a = 5"}},
		{name: "the last value counts", sends: "SET autocommit=0|SET NAMES latin1|SET autocommit=1|SET @@session.autocommit=0|SET NAMES latin1",
			settings: []string{"SET NAMES latin1", "SET @@session.autocommit=0"}},
		{name: "values under their character set", sends: "SET NAMES latin1|SET @a='x'|SET NAMES utf8|SET @a='y'|SET NAMES latin1",
			settings: []string{"SET NAMES latin1", "SET NAMES utf8", "SET @a='y'", "SET NAMES latin1"}},
		{name: "several at once", sends: "SET NAMES utf8, autocommit=1|SET autocommit=0|SET NAMES utf8, autocommit=1",
			settings: []string{"SET NAMES utf8, autocommit=1", "SET autocommit=0", "SET NAMES utf8, autocommit=1"}},
		{name: "a value that others may change", sends: "SET sql_mode = @@global.sql_mode", vague: true},
		{name: "values that are read later", sends: "SET sql_mode='ANSI'|SET @old=@@sql_mode|SET sql_mode=''",
			settings: []string{"SET sql_mode='ANSI'", "SET @old=@@sql_mode", "SET sql_mode=''"}},
		{name: "a pool that begins with a value made of others", sends: "SET sql_mode = CONCAT(@@sql_mode, ',ANSI')" + strings.Repeat("|SET autocommit=0|SET autocommit=1", 50),
			settings: []string{"SET sql_mode = CONCAT(@@sql_mode, ',ANSI')", "SET autocommit=1"}},
		{name: "a value made of itself", sends: "SET @n = 1|SET @n = @n + 1|SET @n = @n + 1|SET @n = 5", settings: []string{"SET @n = 1", "SET @n = @n + 1", "SET @n = @n + 1", "SET @n = 5"}},
		{name: "a value made of others", sends: "SET SESSION sql_mode = CONCAT(@@sql_mode, ',ANSI')", settings: []string{"SET SESSION sql_mode = CONCAT(@@sql_mode, ',ANSI')"}},
		{name: "a value of the moment", sends: "SET @now = NOW()", vague: true},
		{name: "a value of a table", sends: "SET @n = (SELECT COUNT(*) FROM t)", vague: true},
		{name: "a variable set aside", sends: "SELECT @n := @n + 1", vague: true},
		{name: "into a variable", sends: "SELECT a FROM t INTO @n", vague: true},
		{name: "reading one", sends: "SET @n = 1|SELECT @n", settings: []string{"SET @n = 1"}},
		{name: "a number set aside", sends: "SELECT LAST_INSERT_ID(5)", vague: true},
		{name: "a number that the answer tells", sends: "UPDATE s SET id = LAST_INSERT_ID(id + 1)|SELECT LAST_INSERT_ID()"},
		{name: "a routine", sends: "CALL p()", vague: true},
		{name: "the next transaction", sends: "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", once: true},
		{name: "and what follows", sends: "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE|SELECT 1"},
		{name: "all transactions", sends: "SET SESSION TRANSACTION READ ONLY", settings: []string{"SET SESSION TRANSACTION READ ONLY"}},
		{name: "not the session's", sends: "SET PASSWORD = 'x'|SET GLOBAL max_connections = 5"},
		{name: "schema", sends: "USE `a b`", schema: "a b"},
		{name: "temporary table", sends: "CREATE TEMPORARY TABLE IF NOT EXISTS s.`T` (a INT)", stays: "a temporary table"},
		{name: "temporary table gone", sends: "create temporary table t (a INT)|DROP TABLE IF EXISTS u, t"},
		{name: "locks", sends: "SELECT GET_LOCK('a', 1)|select get_lock ('b', -1)|SELECT RELEASE_LOCK('A')", locks: []string{"b"}, stays: "the lock 'b' of GET_LOCK"},
		{name: "lock that another has", sends: "SELECT GET_LOCK('a', 1)?"},
		{name: "lock whose answer tells nothing", sends: "DO GET_LOCK('a', 1)", stays: "a lock of GET_LOCK"},
		{name: "locks released", sends: "SELECT GET_LOCK(CONCAT('a', 1), 1)|SELECT RELEASE_ALL_LOCKS()"},
		{name: "lock without a name", sends: "SELECT GET_LOCK(?, 1)", stays: "a lock of GET_LOCK"},
		{name: "locked tables", sends: "LOCK TABLES t READ", stays: "locked tables"},
		{name: "unlocked by a transaction", sends: "LOCK TABLES t READ|START TRANSACTION"},
		{name: "for reading", sends: "FLUSH TABLES WITH READ LOCK|START TRANSACTION", stays: "locked tables"},
		{name: "instance", sends: "LOCK INSTANCE FOR BACKUP|UNLOCK TABLES", stays: "a lock of the instance"},
		{name: "handler", sends: "HANDLER t OPEN AS x|HANDLER x READ FIRST", stays: "an open HANDLER"},
		{name: "prepared in SQL", sends: "PREPARE s FROM 'SELECT 1'|EXECUTE s", vague: true},
		{name: "and forgotten", sends: "PREPARE s FROM 'SELECT 1'|DEALLOCATE PREPARE s"},
		{name: "several statements", sends: "INSERT INTO t VALUES (1); SET time_zone = 'UTC'", settings: []string{"SET time_zone = 'UTC'"}},
		{name: "behind comments", sends: "/* app */ -- x\n SET NAMES latin1", settings: []string{"SET NAMES latin1"}},
		{name: "in a comment of a dump", sends: "/*!40101 SET NAMES utf8 */", settings: []string{"SET NAMES utf8"}},
		{name: "parts of a result", sends: "GET DIAGNOSTICS @n = ROW_COUNT", vague: true},
		{name: "refused in the middle", sends: "SET NAMES latin1; SET no_such = 1!", vague: true, settings: []string{"SET NAMES latin1", "SET no_such = 1"}},
		{name: "refused", sends: "SET NAMES latin1|SET no_such = 1!", settings: []string{"SET NAMES latin1"}},
		{name: "too much", sends: strings.Repeat("SET @a = @a + 1|", maxSettings+1), vague: true},
	} {
		var m Memory
		for _, text := range strings.Split(c.sends, "|") {
			text, failed := strings.CutSuffix(text, "!")
			text, none := strings.CutSuffix(text, "?")
			if m.Notes([]byte(text)) {
				m.Statement([]byte(text))
			}
			if failed {
				m.Failed()
			}
			m.Answered(!none)
		}
		if d := cmp.Diff(c.settings, m.Settings); d != "" && len(c.settings)+len(m.Settings) > 0 {
			t.Errorf("%s: settings: %s", c.name, d)
		}
		if d := cmp.Diff(c.locks, m.Locks); d != "" && len(c.locks)+len(m.Locks) > 0 {
			t.Errorf("%s: locks: %s", c.name, d)
		}
		if m.Schema != c.schema || m.Stays() != c.stays || m.Vague != c.vague || m.Once != c.once {
			t.Errorf("%s: schema %q, stays %q, vague %v, once %v", c.name, m.Schema, m.Stays(), m.Vague, m.Once)
		}
	}
}

// TestWhatIsNotWorthALook: drivers send such statements ahead of earlier answers, and nothing may be
// noted then.
func TestWhatIsNotWorthALook(t *testing.T) {
	var m Memory
	for text, want := range map[string]bool{
		"SELECT @@max_allowed_packet,@@system_time_zone,@@time_zone,@@auto_increment_increment": false,
		"SELECT @@session.autocommit, 'a@b.c'":                                                  false,
		"SELECT '@":                                                                             false,
		"SELECT @@":                                                                             false,
		"SELECT @a := 1":                                                                        true,
		"SELECT @@a, @b := 1":                                                                   true,
		"SELECT @@time_zone INTO @a":                                                            true,
	} {
		if m.Notes([]byte(text)) != want {
			t.Errorf("%s: %v", text, !want)
		}
	}
}

func TestWhatTextsMean(t *testing.T) {
	var m Memory
	for _, c := range []struct {
		text    string
		changes bool
	}{
		{"USE a", false}, {"SET NAMES utf8mb4", true}, {"SET NAMES utf8mb4", false}, {"SET autocommit = 0", false}, {"SET @a = 1", false},
		{"SET SESSION TRANSACTION READ ONLY", false}, {"SET sql_mode = 'ANSI_QUOTES'", true}, {"USE b", false}, {"SET NAMES utf8mb4", true},
	} {
		was := m.Parsing
		m.Statement([]byte(c.text))
		m.Answered(false)
		if (m.Parsing != was) != c.changes {
			t.Errorf("%s: from %d to %d", c.text, was, m.Parsing)
		}
	}
}

func TestPreparedStatements(t *testing.T) {
	for text, want := range map[string]Memory{
		"SELECT a FROM t WHERE b = ?":      {},
		"SET @a = ?":                       {Vague: true},
		"SELECT GET_LOCK(?, 1)":            {stays: map[string]string{"prepared": "x"}},
		"SELECT GET_LOCK('a', 1)":          {stays: map[string]string{"prepared": "x"}},
		"CREATE TEMPORARY TABLE t (a INT)": {stays: map[string]string{"prepared": "x"}},
	} {
		var m Memory
		m.Prepared([]byte(text))
		if m.Vague != want.Vague || (m.Stays() != "") != (want.stays != nil) {
			t.Errorf("%s: vague %v, stays %q", text, m.Vague, m.Stays())
		}
	}
}

func FuzzMemory(f *testing.F) {
	f.Add([]byte("SET @a = 1; SELECT GET_LOCK('a', 1); DROP TABLE t, u.v"))
	f.Add([]byte("create temporary table"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var m Memory
		m.Notes(b)
		m.Statement(b)
		m.Failed()
	})
}
