package queryevent

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func queryOf(text string, client byte) []byte {
	status := []byte{0, 1, 2, 3, 4, statusCatalog, 3, 's', 't', 'd', statusCharset, client, 0, 45, 0, 8, 0}
	body := make([]byte, queryFixed)
	body[8] = 1
	binary.LittleEndian.PutUint16(body[11:], uint16(len(status)))
	body = append(append(append(body, status...), 'd', 0), text...)
	return binlog.AppendEvent(nil, binlog.Header{Type: binlog.Query}, body, 0)
}

// For a server-generated statement, RepairCharset changes the character set that the query event
// declares to UTF-8. RepairCharset changes nothing else in the event, and leaves other events
// unchanged.
func TestQueryEventsOfServerGeneratedStatementsDeclareUTF8(t *testing.T) {
	const (
		latin1  = 8
		gbk     = 28
		utf8mb3 = 33
	)
	for _, c := range loggedStatements {
		for _, client := range []byte{latin1, gbk, utf8mb3, wire.CharsetUTF8MB4} {
			before := queryOf(c.text, client)
			got := bytes.Clone(before)
			RepairCharset(got)
			want := before
			if c.want && (client == latin1 || client == gbk) {
				want = queryOf(c.text, wire.CharsetUTF8MB4)
			}
			if !bytes.Equal(got, want) || !binlog.Verify(got) {
				t.Errorf("%q from a client of collation %d: %x, want %x", c.text, client, got, want)
			}
		}
	}
	whole := queryOf(loggedStatements[0].text, latin1)
	for n := range whole { // truncated or corrupt events are unchanged
		cut := bytes.Clone(whole[:n])
		RepairCharset(cut)
		broken := bytes.Clone(whole)
		broken[n]++
		was := bytes.Clone(broken)
		RepairCharset(broken)
		if !bytes.Equal(cut, whole[:n]) || !bytes.Equal(broken, was) {
			t.Fatalf("changed: %x, %x", cut, broken)
		}
	}
}

// The server-generated parts of a view or routine, such as the definer and the name, are converted
// to the client's character set. The rest of the text and its length are unchanged.
func TestDefinerAndObjectNameAreConvertedToClientCharset(t *testing.T) {
	const (
		latin1 = 8
		gbk    = 28
		dec8   = 3
	)
	for _, c := range []struct {
		client       byte
		before, want string
	}{
		{latin1, "CREATE ALGORITHM=UNDEFINED DEFINER=`ö`@`%` SQL SECURITY DEFINER VIEW `vé` AS SELECT '\xe9 AS '",
			"CREATE ALGORITHM=UNDEFINED DEFINER=`\xf6`@`%` SQL SECURITY DEFINER VIEW `v\xe9`   AS SELECT '\xe9 AS '"},
		{gbk, "CREATE DEFINER=`r`@`%` PROCEDURE `p中`(\xd6\xd0 INT)\n    COMMENT '中'\nSELECT '\xd6\xd0'",
			"CREATE DEFINER=`r`@`%` PROCEDURE `p\xd6\xd0` (\xd6\xd0 INT)\n    COMMENT '\xd6\xd0' \nSELECT '\xd6\xd0'"},
		{latin1, "CREATE DEFINER=`r`@`%` VIEW `中` AS SELECT 1", ""},
		{dec8, "CREATE DEFINER=`r`@`%` VIEW `é` AS SELECT 1", "CREATE DEFINER=`r`@`%` VIEW `\xe9`  AS SELECT 1"},
		{latin1, "CREATE DEFINER=`r`@`%` EVENT `\xe9` ON SCHEDULE EVERY 1 DAY DO SELECT 1", ""},
		{latin1, "CREATE VIEW `é", ""}, {latin1, "CREATE PROCEDURE `é`(", ""},
	} {
		if c.want == "" {
			c.want = c.before
		}
		got := queryOf(c.before, c.client)
		RepairCharset(got)
		if want := queryOf(c.want, c.client); !bytes.Equal(got, want) || !binlog.Verify(got) {
			t.Errorf("%q: %q, want %q", c.before, got, want)
		}
	}
}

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
	{"GRANT DELETE ON *.* TO 'é'@'%' AS 'admin'@'%' WITH ROLE NONE", true},
	{"GRANT PROXY ON 'é' TO 'u'", false},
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
	{"CREATE", false}, {"é", false}, {"GRANT '", false}, {"ALTER USER 'é", false}, {"", false},
}
