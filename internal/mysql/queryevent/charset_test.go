package queryevent

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These are the IDs of default collations.
const (
	dec8     = 3
	latin1   = 8
	swe7     = 10
	sjis     = 13
	gbk      = 28
	utf8mb3  = 33
	binaryID = 63
	gb18030  = 248
)

// These are status variables.
var (
	ofScheduler    = []byte{statusOptions, 0, 0x40, 0, 0}
	withoutEscapes = binary.LittleEndian.AppendUint64([]byte{statusSQLMode}, modeNoBackslashEscapes)
	withInvoker    = []byte("\x0b\x03中\x01%")
)

func queryOf(text string, client byte, status ...byte) []byte {
	status = slices.Concat(status, []byte{statusCatalog, 3, 's', 't', 'd', statusCharset, client, 0, client, 0, 8, 0})
	body := make([]byte, queryFixed)
	body[8] = 1
	binary.LittleEndian.PutUint16(body[11:], uint16(len(status)))
	body = append(append(append(body, status...), 'd', 0), text...)
	return binlog.AppendEvent(nil, binlog.Header{Type: binlog.Query}, body, 0)
}

// repaired returns the event that is replicated, and requires that the original is unchanged.
func repaired(t *testing.T, event []byte) []byte {
	t.Helper()
	original := bytes.Clone(event)
	got, err := RepairText(event)
	if err != nil || !bytes.Equal(event, original) {
		t.Fatalf("%q: %v", original, err)
	}
	if got == nil {
		return event
	}
	return got
}

func TestQueryEventsOfServerGeneratedStatementsDeclareUTF8(t *testing.T) {
	for _, c := range loggedStatements {
		for _, client := range []byte{latin1, gbk, utf8mb3, wire.CharsetUTF8MB4} {
			want := queryOf(c.text, client)
			if c.want && (client == latin1 || client == gbk) {
				want = queryOf(c.text, wire.CharsetUTF8MB4)
			}
			if got := repaired(t, queryOf(c.text, client)); !bytes.Equal(got, want) {
				t.Errorf("%q from a client of collation %d: %x, want %x", c.text, client, got, want)
			}
		}
	}
	whole := queryOf(loggedStatements[0].text, latin1)
	for n := range whole { // truncated or corrupt events are unchanged
		broken := bytes.Clone(whole)
		broken[n]++
		if !bytes.Equal(repaired(t, whole[:n]), whole[:n]) || !bytes.Equal(repaired(t, broken), broken) {
			t.Fatalf("changed with a fault at byte %d", n)
		}
	}
}

// A client can send the same text as the event scheduler, with other bytes for the same name.
func TestDropEventIsInUTF8OnlyFromScheduler(t *testing.T) {
	for _, c := range []struct {
		status       []byte
		before, want string // want is empty if the event is unchanged
	}{
		{ofScheduler, "DROP EVENT IF EXISTS`d`.`é`", "DROP EVENT IF EXISTS`d`.`é`"},
		{ofScheduler, "DROP EVENT IF EXISTSd.`é`", "DROP EVENT IF EXISTS d.`é`"},
		{ofScheduler, "DROP EVENT `d`.`é`", "DROP EVENT `d`.`é`"},
		{ofScheduler, "DROP EVENT IF EXISTS `d`.`é`", ""},
		{nil, "DROP EVENT IF EXISTS`d`.`é`", ""},
	} {
		before := queryOf(c.before, latin1, c.status...)
		want := before
		if c.want != "" {
			want = queryOf(c.want, wire.CharsetUTF8MB4, c.status...)
		}
		if got := repaired(t, before); !bytes.Equal(got, want) {
			t.Errorf("%q: %q, want %q", c.before, got, want)
		}
	}
}

const (
	viewHead    = "CREATE ALGORITHM=UNDEFINED DEFINER=`r`@`%` SQL SECURITY DEFINER VIEW "
	routineHead = "CREATE DEFINER=`r`@`%` FUNCTION "
)

var definitions = []struct {
	client       byte
	status       []byte
	before, want string // want is empty if the event is unchanged
}{
	{latin1, nil, "CREATE ALGORITHM=UNDEFINED DEFINER=`ö`@`%` SQL SECURITY DEFINER VIEW `vé` AS SELECT '\xe9 AS '",
		"CREATE ALGORITHM=UNDEFINED DEFINER=`\xf6`@`%` SQL SECURITY DEFINER VIEW `v\xe9` AS SELECT '\xe9 AS '"},
	{latin1, nil, viewHead + "`Ã\u0081`(`Ñ\u008f`) AS SELECT 1", viewHead + "`Á`(`я`) AS SELECT 1"},
	{dec8, nil, viewHead + "`é` AS SELECT 1", viewHead + "`\xe9` AS SELECT 1"},
	{swe7, nil, viewHead + "`äé` AS SELECT 1", viewHead + "`{``` AS SELECT 1"},
	{gb18030, nil, viewHead + "`ñ` AS SELECT 1", viewHead + "`\x81\x30\x8a\x39` AS SELECT 1"},
	{gbk, nil, routineHead + "`p中`(\xd6\xd0 INT) RETURNS int\n    COMMENT '中'\nRETURN '\xd6\xd0'",
		routineHead + "`p\xd6\xd0`(\xd6\xd0 INT) RETURNS int\n    COMMENT '\xd6\xd0'\nRETURN '\xd6\xd0'"},
	{sjis, nil, routineHead + "`f`() RETURNS int\n    COMMENT '表\\\\'\nRETURN 1", routineHead + "`f`() RETURNS int\n    COMMENT '\x95\\\\\\'\nRETURN 1"},
	{latin1, nil, routineHead + "`f`() RETURNS int\n    LANGUAGE javascript\n    USING (`中`.`é` AS `ä`)\nAS $$'é$$",
		routineHead + "`f`() RETURNS int\n    LANGUAGE javascript\n    USING (`\xe9` AS `\xe4`)\nAS $$'\xe9$$"},
	{binaryID, nil, routineHead + "`é`() RETURNS enum('é','a') CHARSET latin1\nRETURN 1",
		routineHead + "`é`() RETURNS enum(x'e9','a') CHARSET latin1\nRETURN 1"},
	{latin1, withoutEscapes, routineHead + "`f`() RETURNS set('a\\\\') CHARSET latin1\n    COMMENT 'é\\n'\nRETURN 'a\\'",
		routineHead + "`f`() RETURNS set('a\\' ) CHARSET latin1\n    COMMENT '\xe9\n' \nRETURN 'a\\'"},
	{utf8mb3, withoutEscapes, "CREATE LIBRARY `l`\n    COMMENT 'a\\\\'\n    LANGUAGE js\nAS $$\\\\$$",
		"CREATE LIBRARY `l`\n    COMMENT 'a\\'\n    LANGUAGE js\nAS $$\\\\$$"},
	{binaryID, nil, routineHead + "`f`() RETURNS int\n    LANGUAGE js\nAS $$Ã©$$", routineHead + "`f`() RETURNS int\n    LANGUAGE js\nAS $$é$$"},
	{utf8mb3, nil, `CREATE USER 'u\''@'%' REQUIRE SUBJECT 'a\' COMMENT '\''`, `CREATE USER 'u\''@'%' REQUIRE SUBJECT 'a\\' COMMENT '\''`},
	{latin1, withInvoker, "CREATE DEFINER=`中`@`%` trigger \xe9 BEFORE", "CREATE DEFINER=CURRENT_USER trigger \xe9 BEFORE"},
	{latin1, nil, "ALTER ALGORITHM=MERGE DEFINER=`中`@`%` SQL SECURITY DEFINER VIEW `v` AS SELECT 1",
		"ALTER ALGORITHM=MERGE SQL SECURITY DEFINER VIEW `v` AS SELECT 1"},
	{latin1, nil, "CREATE DEFINER=`r`@`%` EVENT `\xe9` ON SCHEDULE EVERY 1 DAY DO SELECT 1", ""},
	{latin1, nil, viewHead + "`\xe9` AS SELECT 1", ""},
}

func TestGeneratedPartsOfDefinitionsAreConvertedToClientCharset(t *testing.T) {
	for _, c := range definitions {
		if c.want == "" {
			c.want = c.before
		}
		got, want := repaired(t, queryOf(c.before, c.client, c.status...)), queryOf(c.want, c.client, c.status...)
		RepairEscapes(got) // as a standby cluster does
		if !bytes.Equal(got, want) {
			t.Errorf("%q: %q, want %q", c.before, got, want)
		}
	}
}

func TestUnconvertibleDefinitionIsAnError(t *testing.T) {
	const unknown = 17
	for _, event := range [][]byte{
		queryOf(viewHead+"`中` AS SELECT 1", latin1),
		queryOf(viewHead+"`é` AS SELECT 1", unknown),
		queryOf(viewHead+"`乣``` AS SELECT 1", gbk), // the second byte is a backtick
		queryOf(routineHead+"`f`() RETURNS int\n    COMMENT '中'\nRETURN 1", latin1),
		queryOf("CREATE DEFINER=`中`@`h` EVENT e ON SCHEDULE EVERY 1 DAY DO SELECT 1", latin1, withInvoker...),
	} {
		if _, err := RepairText(event); !errors.Is(err, ErrUnconvertible) {
			t.Errorf("%q: %v", event, err)
		}
	}
}

func FuzzRepairText(f *testing.F) {
	for _, c := range loggedStatements {
		f.Add(c.text, byte(gbk), false)
	}
	for _, c := range definitions {
		f.Add(c.before, c.client, true)
	}
	f.Fuzz(func(t *testing.T, text string, client byte, literal bool) {
		status := ofScheduler
		if literal {
			status = withoutEscapes
		}
		event := queryOf(text, client, status...)
		got, _ := RepairText(event)
		if got != nil && (!binlog.Verify(got) || (strings.HasPrefix(text, "SAVEPOINT") && len(got) != len(event))) {
			t.Errorf("%q becomes %q", event, got)
		}
		RepairEscapes(event)
	})
}

const generatedKeyColumn = "(\n  `my_row_id` bigint unsigned NOT NULL AUTO_INCREMENT /*!80023 INVISIBLE */,\n"

// loggedStatements are sample statements as they appear in the binary log. Each has a flag that
// tells whether the server generated the text.
var loggedStatements = []struct {
	text string
	want bool
}{
	{"CREATE USER 'é'@'%' IDENTIFIED WITH 'caching_sha2_password' AS '\\'é' COMMENT '\xe9'", true},
	{"CREATE USER IF NOT EXISTS 'é'@'%' IDENTIFIED WITH 'caching_sha2_password' DEFAULT ROLE 'r'@'%'", true},
	{"ALTER USER 'é'@'%' IDENTIFIED WITH 'caching_sha2_password' AS '\\'x'", true},
	{"ALTER USER IF EXISTS 'u'@'%' COMMENT '\xe9'", true},
	{"ALTER USER IF EXISTS 'é'@'%' DEFAULT ROLE NONE", false},
	{"alter user é default role all", false},
	{"GRANT SELECT (`é`), INSERT ON `d`.`t` TO 'é'@'%'", true},
	{"GRANT SELECT (`c) 歿`), INSERT ON `d`.`a) 歿` TO 'g`)'@'%'", true}, // in GBK, a character would include a backtick
	{"GRANT DELETE ON *.* TO 'é'@'%' AS 'admin'@'%' WITH ROLE NONE", true},
	{"ALTER USER 'é'@'%' COMMENT '\\\xd6\\\xd0 default role'", true},
	{"ALTER USER CURRENT_USER() DEFAULT ROLE 'é'", false},
	{"GRANT PROXY ON 'é'@'%' TO 'u'@'%'", true},
	{"SAVEPOINT `保存点`", true},
	{"ROLLBACK TO `é`", true},
	{"CREATE LIBRARY `l`\n    LANGUAGE javascript\nAS $$é$$", true},
	{"CREATE TABLE `é` (\n  `a` text DEFAULT (_gbk'\xd6\xd0')\n) START TRANSACTION", true},
	{"GRANT 'é' TO 'u' WITH ADMIN OPTION", false},
	{"GRANT 'on', é TO u", false},
	{"GRANT SELECT ON *.* TO '\xe9'", false},
	{"CREATE ROLE 'é'", false},
	{"DROP USER 'é'", false},
	{"REVOKE SELECT ON *.* FROM 'é'", false},
	{"CREATE TABLE `é` " + generatedKeyColumn + "  `a` int DEFAULT NULL,\n  PRIMARY KEY (`my_row_id`)\n)", true},
	{"CREATE TABLE `é` (\n  `id` int NOT NULL,\n  PRIMARY KEY (`id`)\n) START TRANSACTION", true},
	{"CREATE TABLE é (id INT PRIMARY KEY)", false},
	{"CREATE TABLE `\xe9` " + generatedKeyColumn + "  `a` int)", false},
	{"CREATE DATABASE `é`", false},
	{"CREATE", false}, {"é", false}, {"GRANT '", false}, {"ALTER USER '\xe9", false}, {"", false},
}
