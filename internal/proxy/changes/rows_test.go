package changes

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// loggingServer passes the transactions of a stock server to an index.
type loggingServer struct {
	*mysqltest.Server
	t     *testing.T
	index *Index
	log   [][]byte // by position
}

func startLoggingServer(t *testing.T) *loggingServer {
	args := []string{"--binlog-row-metadata=FULL", "--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0", "--loose-innodb-native-foreign-keys=ON"}
	s := &loggingServer{Server: mysqltest.Start(t, mysqltest.Options{Args: args}), t: t, log: [][]byte{nil}}
	s.DB.SetMaxOpenConns(1)
	s.Exec(t, "CREATE DATABASE s", "USE s")
	cascades := func(context.Context) (map[string][]string, error) {
		return map[string][]string{"s.parent": {"s.t"}}, nil
	}
	s.index = New(cascades, func(after, through uint64, pass func(uint64, io.Reader) error) (err error) {
		for i := after + 1; i <= through && err == nil; i++ {
			err = pass(i, bytes.NewReader(s.log[i]))
		}
		return err
	})
	s.index.Record(0, nil, true)
	if err := s.index.listParents(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *loggingServer) value(query string) (value string) {
	s.t.Helper()
	if err := s.DB.QueryRow(query).Scan(&value); err != nil {
		s.t.Fatalf("%s: %v", query, err)
	}
	return value
}

// commit runs a statement, and records its transaction, if there is one.
func (s *loggingServer) commit(text string) {
	var file, unused string
	var start int
	if err := s.DB.QueryRow("SHOW BINARY LOG STATUS").Scan(&file, &start, &unused, &unused, &unused); err != nil {
		s.t.Fatal(err)
	}
	s.Exec(s.t, text)
	events, err := os.ReadFile(filepath.Join(filepath.Dir(s.value("SELECT @@log_bin_basename")), file))
	if err != nil {
		s.t.Fatal(err)
	}
	if len(events) > start {
		s.log = append(s.log, bytes.Clone(events[start:]))
		s.index.Record(s.position(), events[start:], strings.HasPrefix(text, "TRUNCATE"))
	}
}

func (s *loggingServer) position() uint64 { return uint64(len(s.log) - 1) }

func TestRowsAreJudgedAsOnServer(t *testing.T) {
	s := startLoggingServer(t)
	t.Run("reads", s.checkReads)
	t.Run("unique keys", s.checkUniqueKeys)
	t.Run("collations", s.checkCollations)
}

// These values are equal in some comparisons, and different in others.
var (
	numbers = []string{"1", "2", "3", "-1", "0", "9007199254740992", "9007199254740993", "NULL"}
	texts   = []string{"'1'", "'01'", "'1x'", "'a'", "'A'", "'a '", "'ä'", "'b'", "'i'", "'j'", "'ss'", "'ß'", `'a\0'`, "''", "'9007199254740993'", "NULL"}
)

// A read whose result has changed on the server must be reported, and most others must not.
func (s *loggingServer) checkReads(t *testing.T) {
	s.Exec(t, "CREATE TABLE parent (id INT PRIMARY KEY)", "CREATE TABLE other (id INT PRIMARY KEY, n INT)", "INSERT INTO other VALUES (1, 1), (2, 2)",
		`CREATE TABLE t (id INT PRIMARY KEY, n BIGINT, s VARCHAR(20), b VARBINARY(20), roman CHAR(20) COLLATE utf8mb4_roman_ci, v BIGINT AS (n),
			p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)`)
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	id := func() string { return pick("1", "2", "3", "4") }
	condition := func() string {
		constant := func() string { return pick(pick(numbers...), pick(texts...)) }
		return pick("id = "+id(), "t.id = '"+id()+"'", "s.t.n = "+constant(), "v = "+pick(numbers...), "n IN ("+constant()+", "+constant()+")",
			"S = "+constant(), "s = "+pick(texts...), "b = "+constant(), "roman = "+pick(texts...), "p = "+id())
	}
	var changed, cleared, unchanged int
	for range 250 {
		var queries, before []string
		for range 12 {
			a, b := condition(), condition()
			from := pick("s.t WHERE "+a, "s.t WHERE "+a, "s.t WHERE ("+a+" AND "+b+")", "s.t WHERE "+a+" OR "+b, "s.t WHERE NOT "+a,
				"s.t WHERE 1 BETWEEN 0 AND "+a, "s.t WHERE "+a+" = 0", "s.t WHERE "+a+" AND "+b+" XOR 1",
				"other LEFT JOIN t USING (id) WHERE other.n = 1", "other o LEFT JOIN t ON t.n = o.n WHERE t.id = "+id(),
				"t WHERE id = "+id()+" AND EXISTS (SELECT 1 FROM t x WHERE t.id = 1 AND x.n = 2)")
			query := "SELECT CONCAT(COUNT(*), ' ', " +
				"BIT_XOR(CRC32(CONCAT_WS(t.id, t.n, HEX(s), HEX(b), HEX(roman), p)))) FROM " + from
			queries, before = append(queries, query), append(before, s.value(query))
		}
		after := s.position()
		s.Exec(t, "SET binlog_row_image = "+pick("FULL", "FULL", "MINIMAL"))
		insert := fmt.Sprintf("INSERT IGNORE INTO t VALUES (%s, %s, %s, %s, %s, DEFAULT, %s)",
			id(), pick(numbers...), pick(texts...), pick(texts...), pick(texts...), pick(id(), "NULL"))
		change := pick("n = "+pick(numbers...), "s = "+pick(texts...), "b = "+pick(texts...), "roman = "+pick(texts...), "id = "+id())
		s.commit(pick(insert, insert, insert, "UPDATE IGNORE t SET "+change+" WHERE id = "+id(), "UPDATE IGNORE t SET "+change+" LIMIT 1",
			"DELETE FROM t WHERE id = "+id(), "INSERT IGNORE INTO parent VALUES (1), (2), (3)", "DELETE FROM parent WHERE id = "+id()))
		shows := s.index.Since(after)
		for i, query := range queries {
			switch reported := shows != nil && shows(readsOf(query, "s")); {
			case s.value(query) != before[i] && !reported:
				t.Fatalf("the change of %s is not reported", query)
			case s.value(query) != before[i]:
				changed++
			case shows != nil:
				unchanged++
				if !reported {
					cleared++
				}
			}
		}
	}
	if changed < 100 || 10*cleared < unchanged {
		t.Errorf("%d reads have changed, and %d of %d others were found unchanged", changed, cleared, unchanged)
	}
	after := s.position()
	s.commit("TRUNCATE s.t")
	if !s.index.Since(after)(readsOf("SELECT * FROM t WHERE id = 1", "s")) {
		t.Error("DDL does not count as a change of each row")
	}
}

func (s *loggingServer) checkUniqueKeys(t *testing.T) {
	s.Exec(t, "CREATE TABLE u (id BIGINT PRIMARY KEY, s VARCHAR(9) UNIQUE, p VARCHAR(9), a INT, b INT, UNIQUE (p(1)), UNIQUE (a, b DESC), UNIQUE ((-id)))",
		"INSERT INTO u VALUES (9007199254740992, '1', 'ss', 1, 1), (9007199254740993, '01', 'ß', 1, 2), (3, NULL, NULL, 1, NULL), (4, NULL, NULL, 1, NULL)")
	var name, definition string
	if err := s.DB.QueryRow("SHOW CREATE TABLE u").Scan(&name, &definition); err != nil {
		t.Fatal(err)
	}
	for where, want := range map[string]bool{
		"id = 9007199254740993": true, "id = '3'": true, "s = '1'": true, "a = 1 AND (u.B IN (2))": true,
		"id = '9007199254740993'": false, "id IN (3, 4)": false, "s = 1": false, "s <=> NULL": false, "p = 'ss'": false, "a = 1": false,
		"a = 1 AND b IS NULL": false, "id = 3 OR id = 4": false,
	} {
		access := statement.AccessOf(syntax.ParseText("DELETE FROM u WHERE "+where+" LIMIT 1", sqltext.Mode{}), statement.Bindings{PlainStrings: true})
		got := statement.SelectsOneRow(sqltext.Tokenize(definition, sqltext.Mode{}), access.Limited[0].Where)
		if count := s.value("SELECT COUNT(*) FROM u IGNORE INDEX (PRIMARY, s, p, a) WHERE " + where); got != want || (got && count != "1") {
			t.Errorf("%s: got %t, and the server has %s rows", where, got, count)
		}
	}
}

// All ASCII strings of up to two characters that a collation finds equal must have one skeleton.
func (s *loggingServer) checkCollations(t *testing.T) {
	s.Exec(t, "CREATE TABLE pairs (text VARBINARY(2), skeleton VARBINARY(2))")
	rows := []string{"('', '')"}
	for i := range 128 * 129 {
		text := []byte{byte(i % 128), byte(i / 128)}[:2-i/(128*128)]
		rows = append(rows, fmt.Sprintf("(x'%x', x'%x')", text, skeleton(text)))
	}
	s.Exec(t, "INSERT INTO pairs VALUES "+strings.Join(rows, ", "))
	hasOneSkeleton := func(id uint16) bool {
		const names = "SELECT CONCAT(character_set_name, ') COLLATE `', collation_name, '`') FROM information_schema.collations WHERE id = "
		conversion := s.value(fmt.Sprint(names, id))
		return s.value("SELECT COUNT(*) FROM (SELECT 1 FROM pairs GROUP BY CONVERT(text USING "+conversion+" HAVING MIN(skeleton) <> MAX(skeleton)) d") == "0"
	}
	const roman = 239
	if hasOneSkeleton(roman) {
		t.Error("the check accepts a collation that equates I and J")
	}
	for _, id := range plainCollations {
		if !hasOneSkeleton(id) {
			t.Errorf("collation %d equates strings with different skeletons", id)
		}
	}
}
