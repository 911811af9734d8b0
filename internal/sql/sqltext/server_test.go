package sqltext_test

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"testing"
	"unicode"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// fragments are pieces of SQL text that the test concatenates at random, whether or not the result
// is valid.
var fragments = []string{
	"'", `"`, "''", `""`, `\`, `\\`, "`", " ", "\n", "\r", "\t", "\x00", "\x7f", "n", "Z", "0", "%", "_", ";", "$$",
	"#", "--", "-- ", "/*", "*/", "/*!", "*", "/", "\x81", "\xa0", "\xa1", "\xbf", "\xe0", "\xfa", "\xfe", "\xff", "\xe0\\", "\x81\x30\x81\x30", "中",
}

var brackets = [][2]string{
	{"'", "'"}, {"'", "'"}, {`"`, `"`}, {"/*", "*/"}, {"/*+", "*/"}, {"#", "\n"}, {"--", "\n"}, {"-- ", "\n"},
	{"/*!'", "'*/"}, {"/*!50000'", "'*/"}, {"/*!99999'", "'*/"}, {"/*!050000 '", "'*/"}, {"/*!100000 '", "'*/"}, {"/*! /*", "*/ 'a' */"},
}

func generate(rng *rand.Rand) string {
	text := "SELECT HEX(''"
	for range 1 + rng.IntN(3) {
		b := brackets[rng.IntN(len(brackets))]
		text += " " + b[0]
		for range rng.IntN(5) {
			text += fragments[rng.IntN(len(fragments))]
		}
		text += b[1]
	}
	return text + " ) x"
}

// predict uses the lexer to compute the value that the server should return for a generated query.
// It makes a prediction only if the query's argument consists solely of adjacent string literals,
// which the server concatenates.
func predict(text string, mode sqltext.Mode) (value string, valid, predicted bool) {
	l := sqltext.NewLexer(text, mode)
	s := l.Take(len(text))
	if l.Unterminated() || !s.Match(len(s)-2, ")", "x") {
		return "", false, true
	}
	for _, t := range s[3 : len(s)-2] {
		if t.Kind != sqltext.String || t.Text[0] == '$' {
			return "", false, !t.Is("*", "/", "-", "%")
		}
		value += t.Value()
	}
	return fmt.Sprintf("%X", value), true, true
}

func TestLexerAgreesWithServer(t *testing.T) {
	testenv.OnlyFull(t)
	server, rng := mysqltest.Start(t, mysqltest.Options{}), rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	server.DB.SetMaxOpenConns(1)
	var version string
	if err := server.DB.QueryRow("SELECT VERSION()").Scan(&version); err != nil {
		t.Fatal(err)
	}
	checkCollations(t, server.DB)
	checkSpaces(t, server.DB)
	for _, charset := range []string{"utf8mb4", "latin1", "gbk", "gb18030", "big5", "sjis", "cp932", "euckr", "ujis"} {
		for _, sqlMode := range []string{"", "ANSI", "NO_BACKSLASH_ESCAPES"} {
			t.Run(charset+"/"+sqlMode, func(t *testing.T) {
				server.Exec(t, "SET NAMES "+charset+", sql_mode = '"+sqlMode+"'")
				compare(t, server.DB, rng, sqltext.Mode{Encoding: sqltext.EncodingOf(charset), Version: sqltext.ParseVersion(version)}.WithSQLMode(sqlMode))
			})
		}
	}
}

func compare(t *testing.T, db *sql.DB, rng *rand.Rand, mode sqltext.Mode) {
	queries, values := 1000, 0
	if testenv.Long() {
		queries = 20000
	}
	for range queries {
		text := generate(rng)
		want, valid, predicted := predict(text, mode)
		var got string
		err := db.QueryRow(text).Scan(&got)
		switch {
		case !predicted:
		case valid != (err == nil) || got != want:
			t.Fatalf("%q: the server returns %q, %v; the lexer predicts %q, valid %v", text, got, err, want, valid)
		case valid:
			values++
		}
	}
	if values < queries/4 {
		t.Errorf("only %d of %d queries are valid", values, queries)
	}
}

// checkSpaces compares the bytes that separate words in each character set.
func checkSpaces(t *testing.T, db *sql.DB) {
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer reconnect.Discard(conn)
	charsets, err := table.Strings(t.Context(), conn, "SELECT character_set_name FROM information_schema.character_sets WHERE maxlen = 1")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range charsets {
		if err := table.Exec(t.Context(), conn, "SET NAMES '"+row[0]+"'"); err != nil {
			t.Fatal(err)
		}
		for c := 0x80; c <= 0xff; c++ {
			text := "DO" + string([]byte{byte(c)}) + "1"
			_, rejected := conn.ExecContext(t.Context(), text)
			if tokens := sqltext.Tokenize(text, sqltext.Mode{Encoding: sqltext.EncodingOf(row[0])}); (len(tokens) == 2) != (rejected == nil) {
				t.Errorf("%s: byte %#x gives %d tokens, and the server returns %v", row[0], c, len(tokens), rejected)
			}
		}
	}
}

func checkCollations(t *testing.T, db *sql.DB) {
	rows, err := db.Query("SELECT id, character_set_name FROM information_schema.collations")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		var id uint16
		var charset string
		if err := rows.Scan(&id, &charset); err != nil {
			t.Fatal(err)
		}
		if got, want := sqltext.EncodingOfCollation(id), sqltext.EncodingOf(charset); max(got, sqltext.OtherASCII) != max(want, sqltext.OtherASCII) {
			t.Errorf("collation %d of %s has encoding %d, want %d", id, charset, got, want)
		}
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
}

// FoldRoutineName must give the same result for letters that the server treats as equal in routine
// names. For the common Latin, Cyrillic and East Asian letters, it must also keep apart the letters
// that the server distinguishes.
func TestRoutineNameComparisonAgreesWithServer(t *testing.T) {
	s := mysqltest.Start(t, mysqltest.Options{})
	var collation string
	if err := s.DB.QueryRowContext(t.Context(), "SELECT COLLATION(routine_name) FROM information_schema.routines LIMIT 1").Scan(&collation); err != nil {
		t.Fatal(err)
	}
	var letters []rune
	for r := range rune(0x10000) {
		if unicode.IsLetter(r) {
			letters = append(letters, r)
		}
	}
	var weights []byte
	query := "SELECT WEIGHT_STRING(CONVERT(? USING utf8mb3) COLLATE " + collation + ")"
	if err := s.DB.QueryRowContext(t.Context(), query, string(letters)).Scan(&weights); err != nil || len(weights) != 2*len(letters) {
		t.Fatalf("%d bytes for %d letters: %v", len(weights), len(letters), err)
	}
	byWeight, byFolded := map[string]string{}, map[string]string{}
	for i, r := range letters {
		weight, folded := string(weights[2*i:][:2]), sqltext.FoldRoutineName(string(r))
		if other, ok := byWeight[weight]; ok && other != folded {
			t.Errorf("%c becomes %s, but equals %s", r, folded, other)
		}
		if other, ok := byFolded[folded]; ok && other != weight && (r < 0x200 || (r >= 0x400 && r < 0x460) || (r >= 0x3040 && r < 0xa000)) {
			t.Errorf("%c becomes %s, but differs from it", r, folded)
		}
		byWeight[weight] = folded
		if _, ok := byFolded[folded]; !ok {
			byFolded[folded] = weight
		}
	}
}
