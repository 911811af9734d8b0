package proxy

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// fuzzedSessions has the seeds of FuzzStages. Each line is a command.
var fuzzedSessions = []string{
	"SELECT /*+ SET_VAR(time_zone = '+01:00') */ v, LAST_INSERT_ID(), FOUND_ROWS() FROM k WHERE id IN (?, 2) FOR UPDATE\nSHOW WARNINGS LIMIT 1, 2",
	"SET NAMES gbk, @a := 'x\\'', SESSION sql_mode = ANSI; SELECT \"v\" INTO @b FROM k LIMIT 1\nUSE `t`",
	"SET @s = 'DELETE FROM mysql.db'\nPREPARE p FROM @s\nEXECUTE p USING @s; DEALLOCATE PREPARE p",
	"CREATE TEMPORARY TABLE x (e ENUM('a'), f FLOAT DEFAULT -1.5) ENGINE = MyISAM SELECT * FROM k\nCREATE TABLE y LIKE x\nDROP TABLE x, y",
	"ALTER TABLE t.k ADD (n INT DEFAULT (CONNECTION_ID())), ADD FOREIGN KEY (n) REFERENCES k (id) ON DELETE CASCADE, RENAME TO l",
	"CREATE DEFINER = a@b PROCEDURE p(IN a INT) l: BEGIN IF a THEN KILL QUERY a; END IF; END l\nCALL t.p(@a)",
	"CREATE USER a IDENTIFIED WITH mysql_native_password BY 'x' REQUIRE ISSUER 'i'\nGRANT ALL, RELOAD ON *.* TO a\nFLUSH PRIVILEGES",
	"BEGIN\nINSERT INTO k SET v = ? ON DUPLICATE KEY UPDATE id = 1\nSAVEPOINT a; COMMIT AND CHAIN\nXA START 'a', 'b'",
	"LOCK TABLES k AS a READ LOCAL\nHANDLER k OPEN\nDO GET_LOCK('a', 0)\nUNLOCK TABLES",
	"/*!80000 SET GLOBAL max_connections = 5, PERSIST wait_timeout = DEFAULT */\nSHOW VARIABLES LIKE 'gtid%'\nSHOW CREATE TABLE k\nKILL 0",
	"WITH c AS (TABLE k) UPDATE k, mysql.user u SET u.user = ''\nLOAD DATA LOCAL INFILE 'f' INTO TABLE k (@a) SET v = @a",
}

// FuzzStages passes commands through the stages of a client's session and of a forwarded one, to a real server.
// Any panic stops a test program; see package panics. The account cannot change shared data.
func FuzzStages(f *testing.F) {
	master, s := masterNode(f, func(o *Options) {
		realMysqld(f).withTracking(f, o)
		o.Interceptor = Interceptors{Killer{}, Reloader{Execute: func(context.Context, string) error { return nil }}}
		o.SetGlobals = func(context.Context, GlobalChange) *wire.Error { return nil }
		o.OnCommand = func(CommandEvent) {}
	})
	master.SetLogging(Logging{Slow: true, Access: true, Writes: true})
	master.SetRules([]limit.Rule{{Name: "r", Statement: "select ...", Kind: "read", Refuse: true, CountOnly: true}})
	s.exec(f, "CREATE USER fuzz@localhost IDENTIFIED BY 'fuzz' PASSWORD REQUIRE CURRENT")
	s.exec(f, "GRANT SELECT, CREATE TEMPORARY TABLES ON t.* TO fuzz@localhost")
	f.Cleanup(func() { s.exec(f, "DROP USER fuzz@localhost") })
	var pools []*sql.DB
	for _, addr := range []string{master.rw, master.ro, trackingMember(f, s, master).rw} {
		db := openDB(f, addr, "fuzz", func(c *mysql.Config) { c.MultiStatements = true })
		db.SetMaxIdleConns(0)
		pools = append(pools, db)
	}
	for i, commands := range fuzzedSessions {
		f.Add(commands, uint8(i))
	}
	f.Fuzz(func(t *testing.T, commands string, port uint8) {
		master.TakeSamples(testLimit)
		conn, err := pools[int(port)%len(pools)].Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // a statement can wait for any time
		defer cancel()
		for text := range strings.SplitSeq(commands, "\n") {
			sendInAllForms(ctx, conn, text)
		}
	})
}

// sendInAllForms sends a text as a query, as a prepared statement, and cut off before each of its tokens. It ignores errors.
func sendInAllForms(ctx context.Context, conn *sql.Conn, text string) {
	conn.ExecContext(ctx, text)
	if prepared, err := conn.PrepareContext(ctx, text); err == nil {
		prepared.ExecContext(ctx, make([]any, strings.Count(text, "?"))...)
		prepared.Close()
	}
	for _, token := range sqltext.Head(text, sqltext.Mode{}, 50) {
		conn.ExecContext(ctx, text[:token.From])
	}
}
