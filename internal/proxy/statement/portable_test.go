package statement

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestQueriesThatCanRunOnFollowersAreRecognized(t *testing.T) {
	for _, text := range []string{
		"SELECT * FROM t", "table t", "(SELECT a FROM db.t) UNION (SELECT 1);", "/* FOR UPDATE */ SELECT 'into', t.update FROM `t`",
		"WITH c AS (SELECT a FROM t) SELECT COUNT(*), SUM(a) OVER (ORDER BY a) FROM c WHERE a IN (1, ?)",
		"WITH RECURSIVE c (n) AS (SELECT 1) SELECT UNIX_TIMESTAMP(a) FROM c JOIN t",
		"SELECT /*+ NO_INDEX(t) MAX_EXECUTION_TIME(9) */ a FROM (SELECT 1) d JOIN t USING (a)",
	} {
		if r, _ := ReadOf(text, sqltext.Mode{}); r == nil || !slices.Contains(r.Names, NameOf("t")) {
			t.Errorf("%s: got %v, want a query that names the table t", text, r)
		}
	}
}

func TestNewFunctionsAreKnownOnlyWhereTheServerHasThem(t *testing.T) {
	const text = "SELECT VECTOR_DIM(a), ST_SwapXY(b), FORMAT_BYTES(c) FROM t"
	for version, known := range map[int]bool{90704: true, 80402: false} {
		mode := sqltext.Mode{Version: version}
		if r, _ := ReadOf(text, mode); (r != nil) != known {
			t.Errorf("version %d: portable is %t, want %t", version, r != nil, known)
		}
		if r := RepetitionOf(sqltext.Token{}, sqltext.NewLexer(text, mode), ""); (r.Effects == 0 && len(r.OtherCalls) == 0) != known {
			t.Errorf("version %d: the repetition is %+v", version, r)
		}
	}
}

func TestConversionToSubqueryReplacesPlaceholders(t *testing.T) {
	got := AsSubquery("SELECT '?;' FROM t WHERE a=?OR b /* ? */ LIMIT ?; -- end", sqltext.Mode{})
	if want := "(SELECT '?;' FROM t WHERE a= 1 OR b /* ? */ LIMIT  1   -- end\n)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStatementsThatMustRunOnMasterAreRecognized(t *testing.T) {
	for reason, texts := range map[string][]string{
		"writes or locks": {"SELECT a FROM t FOR UPDATE", "SELECT a FROM t FOR SHARE", "SELECT a FROM t /*!80000 LOCK IN SHARE MODE */",
			"WITH c AS (SELECT 1 FROM t) DELETE FROM t", "SELECT a INTO OUTFILE 'f' FROM t", "SELECT a FROM t; DO 1", "INSERT u SELECT a FROM t"},
		"depends on the session": {"SELECT @a FROM t", "SELECT @@server_id FROM t", "SELECT LAST_INSERT_ID() FROM t", "SELECT CURRENT_USER FROM t",
			"SELECT GET_LOCK('a', 1) FROM t", "SELECT /*+ Set_Var(sort_buffer_size = 1M) */ a FROM t"},
		"depends on the server": {"SELECT NOW() FROM t", "SELECT UNIX_TIMESTAMP( ) FROM t", "SELECT a FROM t WHERE b < CURRENT_DATE",
			"SELECT * FROM `MySQL`.user", "SELECT a FROM t WHERE MATCH (b) AGAINST ('c')", "SELECT /*+ RESOURCE_GROUP(g) */ a FROM t"},
		"may call a stored function": {"SELECT f(a) FROM t", "SELECT db.abs(a) FROM t", "SELECT `abs`(a) FROM t"},
		"reads no table": {"SELECT 1", "SELECT 1 FROM DUAL", "SELECT * FROM (SELECT 1) d", "WITH c AS (SELECT 1) SELECT * FROM c",
			"WITH c (n) AS (SELECT 1) TABLE c", "SELECT * FROM JSON_TABLE('[1]', '$[*]' COLUMNS (n FOR ORDINALITY)) j"},
		"is incomplete": {"SELECT a FROM t WHERE b = 'c"},
	} {
		for _, text := range texts {
			if r, why := ReadOf(text, sqltext.Mode{}); r != nil || why == "" {
				t.Errorf("%s is accepted, although it %s", text, reason)
			}
		}
	}
}
