package syntax_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/outlinetest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// grammar has the alternatives of each symbol. The first alternative ends the recursion. In an
// alternative, <x> is a symbol, {x|y} a choice, $t a table that is read, $u and $v are the tables
// of a write, and $a is a new alias. Each table has one row, and every condition is true.
var grammar = map[string][]string{
	"statement": {
		"<query> {|FOR UPDATE|LOCK IN SHARE MODE|FOR SHARE SKIP LOCKED}", "<write>", "<write>",
		"DO <value> , <value>", "SET @x = <value> , @from := <value>",
	},
	"write": {
		"INSERT {|LOW_PRIORITY} {|IGNORE} {|INTO} $u {|( id , a )} {VALUES|VALUE} ( 2 , <value> ) {|, ( 3 , <value> )}",
		"INSERT INTO $u {VALUES ( 1 , <value> )|SET id = 1 , a = <value>} {|AS n|AS n ( x , y )} ON DUPLICATE KEY UPDATE a = <value> , id = 1",
		"{INSERT IGNORE|REPLACE} $u ( id ) {<query>|( <query> )}",
		"INSERT $u ( id ) SELECT 1 FROM $t $a JOIN $t $a ON DUPLICATE KEY UPDATE $u . a = <value>",
		"{|<with>} UPDATE {|IGNORE} $u {|AS x} SET a = <value> {|WHERE <true>} {|ORDER BY <value> + 0} {|LIMIT 1}",
		"UPDATE $u x {,|JOIN|STRAIGHT_JOIN|NATURAL LEFT JOIN} $v {|AS} y {|, <from>} SET {x|y} . a = <value> {|, y . a = 1} {|WHERE <true>}",
		"UPDATE ( $u JOIN ( $v AS y ) ON <true> ) SET {$u|y} . a = <value>",
		"{|<with>} DELETE {|QUICK} {|IGNORE} FROM $u {|x|AS x} {|WHERE <true>} {|LIMIT 1}",
		"DELETE {x|y . *|x , y} FROM $u x JOIN $v y {USING ( id )|ON <true>} {|, <from>} {|WHERE <true>}",
		"DELETE FROM {$u|$u . * , y|y} USING <from> , $u , $v y {|WHERE <true>}",
	},
	"with": {"WITH c AS ( SELECT 1 )", "WITH {|RECURSIVE} c ( x ) AS ( <query> ) , d AS ( SELECT x FROM c )"},
	"query": {
		"<block>", "<block>", "<block> {UNION|UNION DISTINCT|INTERSECT ALL} {<block>|( <query> )}", "( <query> ) {|LIMIT 1|UNION <block>}",
		"( WITH {t1|t2|`select`} ( id ) AS ( <query> ) SELECT 1 FROM {t1|t2|`select`|other . t1} {|WHERE <true>} )", "VALUES ROW ( 1 )",
	},
	"block": {
		"SELECT 1 FROM $t",
		"SELECT {|DISTINCT|STRAIGHT_JOIN} 1 FROM <from> {|WHERE <true>} {|GROUP BY 1 {|HAVING <true>}} {|WINDOW w AS ( )}",
		"SELECT 1 + 0 * <value> {|AS end|until} {|FROM DUAL|FROM <from>}",
	},
	"from": {
		"$t $a", "$t {|AS} $a {|USE INDEX ( )|IGNORE KEY FOR ORDER BY ( PRIMARY )|FORCE INDEX FOR JOIN ( PRIMARY )}",
		"<from> {,|CROSS JOIN} <from>", "( <from> ) {INNER|LEFT OUTER|RIGHT|} JOIN ( <from> ) ON <true>", "( <query> ) {|AS} $a ( x )",
		"( ( <query> ) $a ( x ) , <from> )", "$t $a , LATERAL ( <query> ) $a ( x )", "[ OJ $t $a LEFT OUTER JOIN $t $a ON <true> ]",
		"JSON_TABLE ( '1' , '$' COLUMNS ( n FOR ORDINALITY ) ) $a",
	},
	"true": {"TRUE", "<value> >= 0", "EXISTS ( <query> )", "1 {IN|= ANY|= SOME} ( <query> )", "<true> {AND|OR} ( <true> )", "LEFT ( <value> , 1 ) = 1"},
	"value": {
		"1", "( <query> )", "( ( <query> ) + 0 )", "CASE WHEN <true> THEN <value> ELSE 1 END", "COALESCE ( <value> , @select )",
		"TRIM( LEADING 'x' FROM <value> )", "SUBSTRING( <value> FROM 1 FOR <value> )", "CAST( <value> AS CHAR ( 9 ) CHARACTER SET latin1 )",
		"REPLACE ( INSERT ( <value> , 9 , 1 , 'from t9' ) , 'a' , 'b' )", "( SELECT GROUP_CONCAT( ( <query> ) ORDER BY 1 SEPARATOR ',' ) )",
		"[ x <value> ]", "( SELECT NTH_VALUE ( 1 , 1 ) FROM FIRST OVER ( ) FROM $t )",
	},
}

var (
	readTables    = []string{"t1", "t2", "`select`", "other . t1", "other.from", "`other`.`x y`", "end", "first", "größe"}
	writtenTables = []string{"w1", "`update`", "other.w2", "`other` . `set`"}

	choice = regexp.MustCompile(`\{[^{}]*\}`)
	word   = regexp.MustCompile(`'[^']*'|` + "\\S*`[^`]*`\\S*" + `|\S+`)
)

type generator struct {
	rng     *rand.Rand
	aliases int
	written [2]string
}

func (g *generator) pick(choices ...string) string { return choices[g.rng.IntN(len(choices))] }

func (g *generator) statement() string {
	order := g.rng.Perm(len(writtenTables))
	g.written = [2]string{writtenTables[order[0]], writtenTables[order[1]]}
	return g.expand("statement", 2+g.rng.IntN(5))
}

func (g *generator) expand(symbol string, depth int) string {
	template := grammar[symbol][0]
	if depth > 0 {
		template = g.pick(grammar[symbol]...)
	}
	for choice.MatchString(template) {
		template = choice.ReplaceAllStringFunc(template, func(c string) string { return g.pick(strings.Split(c[1:len(c)-1], "|")...) })
	}
	var b strings.Builder
	for _, w := range word.FindAllString(template, -1) {
		b.WriteString(g.pick(" ", " ", " ", " ", "\n", " /* FROM t8, */ ", " -- JOIN t7\n", " /*!999999 , t6 */ "))
		switch {
		case len(w) > 2 && w[0] == '<':
			w = g.expand(w[1:len(w)-1], depth-1)
		case w == "$t":
			w = g.pick(readTables...)
		case w == "$u", w == "$v":
			w = g.written[w[1]-'u']
		case w == "$a":
			g.aliases++
			w = fmt.Sprint("a", g.aliases)
		case w == "[", w == "]":
			w = string(w[0] + '{' - '[')
		case w == strings.ToUpper(w):
			w = g.pick(w, strings.ToLower(w))
		}
		b.WriteString(w)
	}
	return b.String()
}

// The server shows the tables that it opens in its table cache, and the changes through triggers.
func TestOutlinesOfGeneratedStatementsAgreeWithServer(t *testing.T) {
	o := outlinetest.Start(t)
	exec := func(text string) {
		t.Helper()
		if _, err := o.DB.Exec(text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	exec("CREATE DATABASE other")
	for i, name := range slices.Concat(writtenTables, readTables) {
		exec("CREATE TABLE " + name + " (id INT PRIMARY KEY, a INT) SELECT 1 AS id, 1 AS a")
		schema, table, _ := sqltext.Tokenize(name, o.Mode).QualifiedName(0)
		schema = cmp.Or(schema, outlinetest.Schema)
		for _, event := range []string{"insert", "update", "delete"} {
			if i < len(writtenTables) {
				exec(fmt.Sprintf("CREATE TRIGGER %s.%s%d BEFORE %[2]s ON %[4]s FOR EACH ROW SET @log = CONCAT(@log, '%[2]s %[1]s.%[5]s,')",
					schema, event, i, name, table))
			}
		}
	}
	g, count := generator{rng: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))}, 600
	if testenv.Long() {
		count = 20_000
	}
	unmatched := 0
	for range count {
		text, accepted := g.statement(), o.Accepted
		if difference := o.Check(text); difference != "" {
			t.Fatalf("%s\n%s", difference, text)
		}
		if s := syntax.ParseText(text, o.Mode); o.Accepted > accepted && s.IsWrite() {
			exec("BEGIN")
			exec("SET @log = ''")
			exec(text)
			var log string
			if err := o.DB.QueryRow("SELECT @log").Scan(&log); err != nil {
				t.Fatal(err)
			}
			exec("ROLLBACK")
			fired := slices.Compact(slices.Sorted(strings.FieldsFuncSeq(log, func(r rune) bool { return r == ',' })))
			if len(fired) == 0 { // the server finds no row for a few conditions with INTERSECT ALL
				unmatched++
			} else if want := changesOf(s); !slices.Equal(fired, want) {
				t.Fatalf("the outline has the changes %q, and the server makes %q\n%s", want, fired, text)
			}
		}
	}
	t.Logf("%d accepted, %d compared, %d unmatched", o.Accepted, o.Compared, unmatched)
	if o.Accepted < count*9/10 || unmatched > count/200 {
		t.Errorf("of %d statements, the server has accepted %d, and %d writes have changed nothing", count, o.Accepted, unmatched)
	}
}

func changesOf(s *syntax.Statement) (changes []string) {
	for table := range s.AllTables(syntax.Changes) {
		for role, event := range map[syntax.Role]string{syntax.Inserts: "insert", syntax.Updates: "update", syntax.Deletes: "delete"} {
			if table.Role&role != 0 {
				changes = append(changes, event+" "+cmp.Or(table.Schema, outlinetest.Schema)+"."+table.Name.Name)
			}
		}
	}
	slices.Sort(changes)
	return changes
}
