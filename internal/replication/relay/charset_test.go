package relay

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// serverMade are statements as servers write them, with whether a server has made them.
var serverMade = []struct {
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
	{"CREATE TABLE `é` " + madeKey + "  `a` int DEFAULT NULL,\n  PRIMARY KEY (`my_row_id`)\n)", true},
	{"CREATE TABLE `é` (\n  `id` int NOT NULL,\n  PRIMARY KEY (`id`)\n) START TRANSACTION", true},
	{"CREATE TABLE é (id INT PRIMARY KEY)", false},
	{"CREATE TABLE `\xe9` " + madeKey + "  `a` int)", false},
	{"CREATE DATABASE `é`", false},
	{"CREATE", false}, {"é", false}, {"GRANT '", false}, {"ALTER USER 'é", false}, {"", false},
}

func queryOf(text string, client byte) []byte {
	status := []byte{0, 1, 2, 3, 4, statusCatalog, 3, 's', 't', 'd', statusCharset, client, 0, 45, 0, 8, 0}
	body := make([]byte, queryFixed)
	body[8] = 1
	binary.LittleEndian.PutUint16(body[11:], uint16(len(status)))
	body = append(append(append(body, status...), 'd', 0), text...)
	return binlog.AppendEvent(nil, binlog.Header{Type: binlog.Query}, body, 0)
}

// A statement that the server has made says UTF-8, whatever the client speaks, and
// nothing else of any event changes.
func TestMendCharactersOfServer(t *testing.T) {
	const latin1, gbk, utf8mb3 = 8, 28, 33
	for _, c := range serverMade {
		for _, client := range []byte{latin1, gbk, utf8mb3, wire.CharsetUTF8MB4} {
			before := queryOf(c.text, client)
			got := bytes.Clone(before)
			mendCharacters(got)
			want := before
			if c.want && (client == latin1 || client == gbk) {
				want = queryOf(c.text, wire.CharsetUTF8MB4)
			}
			if !bytes.Equal(got, want) || !binlog.Verify(got) {
				t.Errorf("%q from a client of collation %d: %x, want %x", c.text, client, got, want)
			}
		}
	}
	whole := queryOf(serverMade[0].text, latin1)
	for n := range whole { // what is cut or broken stays as it is
		cut := bytes.Clone(whole[:n])
		mendCharacters(cut)
		broken := bytes.Clone(whole)
		broken[n]++
		was := bytes.Clone(broken)
		mendCharacters(broken)
		if !bytes.Equal(cut, whole[:n]) || !bytes.Equal(broken, was) {
			t.Fatalf("changed: %x, %x", cut, broken)
		}
	}
}

// foreign are statements of a client with other characters than UTF-8; each @ is one that
// is not ASCII.
var foreign = []string{
	"CREATE DATABASE `d@`",
	"CREATE TABLE `d@`.`t@` (`c@` INT COMMENT '@', e ENUM('@', 'x') DEFAULT '@') COMMENT '@'",
	"CREATE TABLE `d@`.`k@` (`c@` INT PRIMARY KEY COMMENT '@')",
	"CREATE TABLE `d@`.`s@` AS SELECT 1 AS `a@`",
	"CREATE TABLE `d@`.`r@` (`i@` INT PRIMARY KEY COMMENT '@') AS SELECT 1 AS `i@`",
	"CREATE TABLE `d@`.`l@` LIKE `d@`.`t@`",
	"CREATE USER 'n@' IDENTIFIED BY 'p'",
	"ALTER USER 'n@' IDENTIFIED BY 'q' RETAIN CURRENT PASSWORD",
	"SET PASSWORD FOR 'n@' = 'r'",
	"ALTER USER 'n@' WITH MAX_USER_CONNECTIONS 3",
	"CREATE ROLE 'r@'",
	"GRANT 'r@' TO 'n@' WITH ADMIN OPTION",
	"ALTER USER 'n@' DEFAULT ROLE 'r@'",
	"GRANT SELECT (`c@`) ON `d@`.`t@` TO 'n@'",
	"GRANT UPDATE, DELETE ON *.* TO 'n@'",
	"REVOKE UPDATE ON *.* FROM 'n@'",
	"GRANT INSERT ON `d@`.* TO 'n@'",
	"CREATE USER 'g@' DEFAULT ROLE 'r@'",
	"RENAME USER 'g@' TO 'h@'",
	"CREATE USER 'g@'",
	"DROP USER 'h@'",
	"DROP ROLE 'r@'",
	"ALTER TABLE `d@`.`t@` ADD `n@` INT",
	"CREATE DEFINER = 'g@' VIEW `d@`.`v@` (`a@`, b) AS SELECT '@' AS c, 1",
	"CREATE VIEW `d@`.`w@` AS SELECT 1 AS c",
	"ALTER DEFINER = 'g@' VIEW `d@`.`v@` AS SELECT '@' AS `c@`",
	"CREATE DEFINER = 'g@' PROCEDURE `d@`.`p@`(`i@` INT, OUT o ENUM('@)', '(')) COMMENT '@''@' SQL SECURITY INVOKER SELECT '@'",
	"CREATE FUNCTION `d@`.`f@`() RETURNS VARCHAR(9) DETERMINISTIC COMMENT '@' RETURN '@'",
	"CREATE DEFINER = 'g@' EVENT `d@`.`e@` ON SCHEDULE EVERY 1 DAY COMMENT '@' DO SELECT '@'",
	"CREATE DEFINER = 'g@' TRIGGER `d@`.`x@` BEFORE INSERT ON `d@`.`t@` FOR EACH ROW SET NEW.`n@` = LENGTH('@')",
}

// charactersOfClients: what clients write whose characters are not UTF-8 is the same on a
// follower.
func charactersOfClients(t *testing.T, r *rig, follower *server) {
	db := r.master.conns(1)
	do := func(q string) {
		t.Helper()
		if _, err := db.Exec(q); err != nil {
			t.Fatalf("%q: %v", q, err)
		}
	}
	do("SET sql_generate_invisible_primary_key = ON")
	do("SET NAMES latin1")
	for _, c := range []string{"\xe9", "é"} { // the second one is what a client sends that does not know its own characters
		for _, q := range foreign {
			do(strings.ReplaceAll(q, "@", c))
		}
	}
	r.drain()
	follower.waitFor(r.journal.Executed())
	const odd = " WHERE LENGTH(user) <> CHAR_LENGTH(user)"
	for _, q := range []string{
		"SELECT GROUP_CONCAT(HEX(user), authentication_string, update_priv, delete_priv, max_user_connections ORDER BY user) FROM mysql.user" + odd,
		"SELECT GROUP_CONCAT(HEX(user), HEX(db), insert_priv ORDER BY user) FROM mysql.db" + odd,
		"SELECT GROUP_CONCAT(HEX(user), HEX(db), HEX(table_name), HEX(column_name) ORDER BY user) FROM mysql.columns_priv" + odd,
		"SELECT GROUP_CONCAT(HEX(table_schema), HEX(table_name), HEX(table_comment) ORDER BY table_schema, table_name) FROM information_schema.tables WHERE table_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(table_name), HEX(view_definition), definer, character_set_client ORDER BY table_name) FROM information_schema.views WHERE table_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(routine_name), HEX(routine_definition), HEX(routine_comment), definer, character_set_client ORDER BY routine_name) FROM information_schema.routines WHERE routine_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(parameter_name), HEX(dtd_identifier) ORDER BY specific_name, ordinal_position) FROM information_schema.parameters WHERE specific_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(event_name), HEX(event_definition), HEX(event_comment), definer, character_set_client ORDER BY event_name) FROM information_schema.events WHERE event_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(trigger_name), HEX(action_statement), definer, character_set_client ORDER BY trigger_name) FROM information_schema.triggers WHERE trigger_schema LIKE 'd_%'",
		"SELECT GROUP_CONCAT(HEX(column_name), HEX(column_comment), HEX(column_type), HEX(column_default) ORDER BY table_schema, table_name, column_name) FROM information_schema.columns WHERE table_schema LIKE 'd_%'",
	} {
		if a, b := r.master.one(q), follower.one(q); a != b || a == "" {
			t.Errorf("%s:\nmaster   %s\nfollower %s", q, a, b)
		}
	}
}

// What a server has made of a view or routine is put into the client's characters; the rest
// and the length stay.
func TestMendCharactersOfHead(t *testing.T) {
	const latin1, gbk, dec8 = 8, 28, 3
	for _, c := range []struct {
		client       byte
		before, want string
	}{
		{latin1, "CREATE ALGORITHM=UNDEFINED DEFINER=`ö`@`%` SQL SECURITY DEFINER VIEW `vé` AS SELECT '\xe9 AS '", "CREATE ALGORITHM=UNDEFINED DEFINER=`\xf6`@`%` SQL SECURITY DEFINER VIEW `v\xe9`   AS SELECT '\xe9 AS '"},
		{gbk, "CREATE DEFINER=`r`@`%` PROCEDURE `p中`(\xd6\xd0 INT)\n    COMMENT '中'\nSELECT '\xd6\xd0'", "CREATE DEFINER=`r`@`%` PROCEDURE `p\xd6\xd0` (\xd6\xd0 INT)\n    COMMENT '\xd6\xd0' \nSELECT '\xd6\xd0'"},
		{latin1, "CREATE DEFINER=`r`@`%` VIEW `中` AS SELECT 1", ""},
		{dec8, "CREATE DEFINER=`r`@`%` VIEW `é` AS SELECT 1", ""},
		{latin1, "CREATE DEFINER=`r`@`%` EVENT `\xe9` ON SCHEDULE EVERY 1 DAY DO SELECT 1", ""},
		{latin1, "CREATE VIEW `é", ""}, {latin1, "CREATE PROCEDURE `é`(", ""},
	} {
		if c.want == "" {
			c.want = c.before
		}
		got := queryOf(c.before, c.client)
		mendCharacters(got)
		if want := queryOf(c.want, c.client); !bytes.Equal(got, want) || !binlog.Verify(got) {
			t.Errorf("%q: %q, want %q", c.before, got, want)
		}
	}
}
