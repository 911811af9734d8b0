package charset_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/harness/golden"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// serverSet describes a character set of the server.
type serverSet struct {
	name       string
	maxSize    int
	collations []string
}

// candidates holds, for each size, a query for the byte strings that could be codes.
// checkCharacters would find a code of another form.
var candidates = map[int]string{
	1: "SELECT b AS code FROM bytes",
	2: "SELECT CONCAT(x.b, y.b) AS code FROM bytes x, bytes y WHERE x.n >= 128",
	3: "SELECT CONCAT(0x8F, x.b, y.b) AS code FROM bytes x, bytes y",
	4: "WITH halves AS (SELECT DISTINCT CONCAT(x.b, y.b) AS b FROM bytes x, bytes y WHERE x.n BETWEEN 129 AND 254 AND y.n BETWEEN 48 AND 57) " +
		"SELECT CONCAT(x.b, y.b) AS code FROM halves x, halves y",
}

// The oracle is the server's CONVERT function, for every code of every character set that the
// server has. With -update, the test writes the tables, and passes at the next run.
func TestTablesEqualServer(t *testing.T) {
	testenv.OnlyFull(t)
	server := mysqltest.Start(t, mysqltest.Options{})
	server.DB.SetMaxOpenConns(1)
	server.Exec(t, "CREATE DATABASE d", "USE d", "SET max_error_count = 0",
		"CREATE TABLE bytes WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 255) SELECT n, CHAR(n) AS b FROM s")
	var index strings.Builder
	for _, s := range serverSets(t, server.DB) {
		fmt.Fprintln(&index, s.name, strings.Join(s.collations, " "))
		t.Run(s.name, func(t *testing.T) {
			var assigned []charset.Assignment
			if charset.HasTable(s.name) {
				assigned = assignments(t, server.DB, s)
				golden.CompareFile(t, "tables/"+s.name+".txt", charset.FormatTable(assigned))
			}
			set := charset.ByName(s.name)
			if set == nil {
				t.Fatal("the character set is unknown")
			}
			checkCollations(t, set, s)
			checkCodes(t, set, assigned)
			checkCharacters(t, server.DB, set)
		})
	}
	golden.CompareFile(t, "tables/collations.txt", index.String())
}

func eachRow(t *testing.T, db *sql.DB, query string, do func(), into ...any) {
	t.Helper()
	rows, err := db.Query(query)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			t.Fatal(err)
		}
		do()
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
}

func serverSets(t *testing.T, db *sql.DB) (all []serverSet) {
	var s serverSet
	var ids string
	eachRow(t, db, `SELECT character_set_name, maxlen, GROUP_CONCAT(id ORDER BY id) FROM information_schema.character_sets
		JOIN information_schema.collations USING (character_set_name) GROUP BY 1, 2 ORDER BY 1`, func() {
		s.collations = strings.Split(ids, ",")
		all = append(all, s)
	}, &s.name, &s.maxSize, &ids)
	return all
}

// assignments returns all codes that the server converts to one character.
func assignments(t *testing.T, db *sql.DB, s serverSet) (all []charset.Assignment) {
	var code, text string
	for size := 1; size <= s.maxSize; size++ {
		eachRow(t, db, "SELECT code, text FROM (SELECT code, CONVERT(CONVERT(code USING "+s.name+") USING utf8mb4) AS text FROM ("+candidates[size]+
			") c) converted WHERE CHAR_LENGTH(text) = 1", func() {
			if r, _ := utf8.DecodeRuneInString(text); r != '?' || code == "?" {
				all = append(all, charset.Assignment{Code: code, Character: r})
			}
		}, &code, &text)
	}
	slices.SortFunc(all, func(a, b charset.Assignment) int {
		return cmp.Or(len(a.Code)-len(b.Code), strings.Compare(a.Code, b.Code))
	})
	return all
}

func checkCollations(t *testing.T, set *charset.Set, s serverSet) {
	for _, text := range s.collations {
		n, _ := strconv.Atoi(text)
		id := uint16(n)
		if charset.ByCollation(id) != set || charset.IsUTF8(id) != strings.HasPrefix(s.name, "utf8") {
			t.Errorf("collation %d is not recognized", id)
		}
		if e := sqltext.EncodingOf(s.name); e != sqltext.OtherASCII && e != sqltext.EncodingOfCollation(id) {
			t.Errorf("collation %d is tokenized differently from its character set", id)
		}
	}
}

// checkCodes requires that exactly the assigned codes are decoded, and that their characters can be
// encoded.
func checkCodes(t *testing.T, set *charset.Set, assigned []charset.Assignment) {
	short := map[string]bool{}
	for _, a := range assigned {
		want := string(a.Character)
		if got, ok := set.Decode(a.Code); got != want || !ok {
			t.Fatalf("%X is decoded as %q, and by the server as %q", a.Code, got, want)
		}
		encoded, _ := set.Encode(want)
		if got, _ := set.Decode(encoded); got != want {
			t.Fatalf("%q is encoded as %X, which is %q", want, encoded, got)
		}
		if len(a.Code) > 2 {
			continue
		}
		short[a.Code] = true
		if len(a.Code) == 2 && strings.ContainsAny(a.Code[1:], "\\`'\"") && sqltext.EncodingOf(set.Name).Width(a.Code) != 2 {
			t.Fatalf("the lexer splits %X", a.Code)
		}
	}
	for n := 0; n <= 0xffff && assigned != nil; n++ {
		first, second := string([]byte{byte(n >> 8)}), string([]byte{byte(n)})
		want := short[first+second] || (short[first] && short[second])
		if _, ok := set.Decode(first + second); ok != want {
			t.Fatalf("%04X is valid: %v, and for the server: %v", n, ok, want)
		}
	}
}

// checkCharacters lets the server encode the Basic Multilingual Plane and two planes above it, and
// decode the result.
func checkCharacters(t *testing.T, db *sql.DB, set *charset.Set) {
	planes := "0"
	if _, ok := set.Encode("\U00010000"); ok || !charset.HasTable(set.Name) {
		planes = "0, 1, 16"
	}
	var want, code, back string
	name := strings.Replace(set.Name, "binary", "utf8mb4", 1)
	ascii := 0
	eachRow(t, db, "SELECT c, CAST(CONVERT(c USING "+name+") AS BINARY) AS code, CONVERT(CONVERT(c USING "+name+") USING utf8mb4) AS back "+
		"FROM (SELECT CONVERT(CONVERT(CONCAT(0x00, p.b, x.b, y.b) USING utf32) USING utf8mb4) AS c FROM bytes p, bytes x, bytes y "+
		"WHERE p.n IN ("+planes+") AND (p.n > 0 OR x.n NOT BETWEEN 216 AND 223)) characters HAVING HEX(back) <> '3F' OR HEX(c) = '3F'", func() {
		if got, ok := set.Decode(code); got != back || !ok {
			t.Fatalf("%X is decoded as %q, and by the server as %q", code, got, back)
		}
		if got, _ := set.Encode(want); !charset.HasTable(set.Name) && got != code {
			t.Fatalf("%q is encoded as %X, and by the server as %X", want, got, code)
		}
		if got, _ := set.Encode(want); len(want) == 1 && got == want {
			ascii++
		}
	}, &want, &code, &back)
	if set.ExtendsASCII() != (ascii == utf8.RuneSelf) {
		t.Errorf("ExtendsASCII is %v, and %d characters have their ASCII codes", set.ExtendsASCII(), ascii)
	}
}

// Windows-1252 leaves these five bytes unassigned, but they are common in UTF-8 that a client
// declares as latin1.
func TestReadTextAcceptsEveryByteOfLatin1(t *testing.T) {
	const latin1 = 8
	if got, ok := charset.ReadText([]byte("\x80\x81\x8d\x8f\x90\x9d"), latin1); got != "€\u0081\u008d\u008f\u0090\u009d" || !ok {
		t.Errorf("got %q, %v", got, ok)
	}
}
