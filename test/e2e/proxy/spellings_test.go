package proxy

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// handledStatement is a statement that the proxy answers, rewrites or refuses.
type handledStatement struct {
	text   string   // $literal stands for a string with escaped quotes
	user   string   // the account that sends it, if not the administrator
	before []string // statements that precede each attempt
	effect string   // a query that shows what the statement has done
	logs   bool     // its result is the position in the binary log, which other attempts can advance
}

var handledStatements = []handledStatement{
	{text: "SHOW BINARY LOG STATUS", logs: true},
	{text: "SHOW MASTER STATUS", logs: true},
	{text: "SHOW BINARY LOGS", logs: true},
	{text: "SHOW BINLOG EVENTS LIMIT 1"},
	{text: "SHOW REPLICAS"},
	{text: "SHOW GRANTS FOR reloader"},
	{text: "SHOW VARIABLES LIKE 'server_uuid'"},
	{text: "SELECT $literal <> '', @@server_id, @@GLOBAL.server_uuid"},
	{text: "SELECT @@GLOBAL.port"},
	{text: "FLUSH LOCAL PRIVILEGES", user: "reloader"},
	{text: "FLUSH LOGS", user: "reloader"},
	{text: "TRUNCATE mysql.slow_log"},
	{text: "KILL 4000000000"},
	{text: "SET GLOBAL max_connect_errors = 12345"},
	{text: "UPDATE mysql.user SET max_questions = LENGTH($literal)"},
	{text: "CALL sys.execute_prepared_stmt('UPDATE mysql.user SET max_questions = 1')"},
	{text: "ALTER TABLE spelled.kept ADD c BIGINT DEFAULT (CONNECTION_ID()) COMMENT $literal"},
	{text: "SET max_error_count = 64"},
	{text: "GRANT RELOAD ON *.* TO grantee", before: []string{"DROP USER IF EXISTS grantee", "CREATE USER grantee"}, effect: "SHOW GRANTS FOR grantee"},
	{
		text:   "CREATE TABLE spelled.t (a INT COMMENT $literal) ENGINE = MyISAM",
		before: []string{"DROP TABLE IF EXISTS spelled.t"},
		effect: "SELECT engine FROM information_schema.tables WHERE table_schema = 'spelled' AND table_name = 't'",
	},
	{
		text:   "ALTER TABLE spelled.t ADD w INT COMMENT $literal, ADD id INT AUTO_INCREMENT PRIMARY KEY",
		before: []string{"DROP TABLE IF EXISTS spelled.t", "CREATE TABLE spelled.t (a INT)", "INSERT INTO spelled.t VALUES (3), (1), (2)"},
		effect: "SELECT id, a FROM spelled.t ORDER BY id",
	},
}

// escapedLiterals has a string for each SQL mode. Each one ends elsewhere when it is read in another mode.
var escapedLiterals = []struct{ sqlMode, literal, other string }{
	{"", `"in (\")"`, `DO 'a\'; --', "b\"; --"`},
	{"ANSI_QUOTES", `'in (\')'`, `DO (SELECT 1 AS "a\")`},
	{"NO_BACKSLASH_ESCAPES", `'in (\'`, `DO 'a\', "b\"`},
}

// spelling is a way to send a statement. The parameter other is a harmless statement with escaped quotes.
type spelling struct {
	name     string
	spell    func(text, other string, mode sqltext.Mode) []string // the last one gives the result
	prepared bool
	once     bool // to save time, only the follower gets it, in one SQL mode
}

func wrapped(name, before, after string) spelling {
	return spelling{name: name, spell: func(text, other string, _ sqltext.Mode) []string {
		return []string{strings.ReplaceAll(before, "$other", other) + text + strings.ReplaceAll(after, "$other", other)}
	}}
}

var (
	longComment = "/* " + strings.Repeat("x;", 2560) + " */"
	plain       = wrapped("plain", "", "")
	spellings   = []spelling{
		wrapped("leading comments", "-- a;\n\t/* b */ ", " ;"),
		wrapped("long leading comment", longComment, ""),
		wrapped("long trailing comment", "", " "+longComment),
		wrapped("executable comment", "/*!80000 ", " */"),
		wrapped("after a statement", "$other; ", ""),
		wrapped("before a statement", "", "; $other"),
		wrapped("after a change of mode", "SET sql_mode = CONCAT(@@sql_mode); ", ""),
		{name: "prepared", spell: plain.spell, prepared: true},
		{name: "PREPARE", spell: func(text, _ string, mode sqltext.Mode) []string {
			return []string{"PREPARE s FROM " + mode.Text(text), "EXECUTE s"}
		}},
		{name: "PREPARE from a variable", once: true, spell: func(text, _ string, mode sqltext.Mode) []string {
			return []string{"SET @q = " + mode.Text(text), "PREPARE s FROM @q", "EXECUTE s"}
		}},
		{name: "computed in the same query", spell: func(text, _ string, mode sqltext.Mode) []string {
			head, tail := mode.Text(text[:3]), mode.Text(text[3:])
			return []string{"SET @head = " + head, "SET @tail = " + tail + "; SET @q = CONCAT(@head, @tail); PREPARE s FROM @q; EXECUTE s"}
		}},
		{name: "after a query of a table", spell: wrapped("", "SELECT a FROM spelled.kept; ", "").spell, once: true},
		{name: "16 MiB", once: true, spell: func(text, _ string, _ sqltext.Mode) []string { return []string{text + packetComment()} }},
		{name: "PREPARE in another database", spell: func(text, _ string, mode sqltext.Mode) []string {
			return []string{"USE spelled", "PREPARE s FROM " + mode.Text(strings.ReplaceAll(text, "spelled.", "")), "USE sys", "EXECUTE s"}
		}},
		{name: "under LOCK TABLES", spell: func(text, _ string, _ sqltext.Mode) []string {
			if !strings.HasPrefix(text, "ALTER TABLE spelled.t ") {
				return []string{text}
			}
			return []string{"LOCK TABLES spelled.t WRITE; " + text + "; UNLOCK TABLES"}
		}},
	}
)

// packetComment returns a comment that fills a whole packet.
func packetComment() string { return " /*" + strings.Repeat(" ", wire.MaxPayload) + "*/ " }

// spellingRun sends statements through one node in one SQL mode.
type spellingRun struct {
	t                       *testing.T
	ctx                     context.Context
	admin                   *sql.DB
	users                   map[string]*sql.DB
	sqlMode, literal, other string
	uuid                    string // of the master's mysqld
}

// The spelling of a statement, and the node that it comes through, must not change its outcome, except to
// a refusal with a remedy. No spelling may cause a failover.
func TestSpellingDoesNotChangeOutcome(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 8*time.Minute)
	master := fixture.Master(t, c, ctx)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE spelled", "CREATE TABLE spelled.kept (a INT PRIMARY KEY)",
		"CREATE USER reloader IDENTIFIED BY 'x'", "GRANT RELOAD, SELECT ON *.* TO reloader"))
	for _, n := range []*drill.Node{master, fixture.OtherNode(c, master)} {
		admin := fixture.OpenAs(t, n.RW, c.User, c.Password)
		users := map[string]*sql.DB{"": admin, "reloader": fixture.OpenAs(t, n.RW, "reloader", "x")}
		checkNestingLimit(t, ctx, admin)
		for _, m := range escapedLiterals {
			t.Run(fmt.Sprintf("master=%t,sql_mode=%s", n == master, m.sqlMode), func(t *testing.T) {
				r := spellingRun{t: t, ctx: ctx, admin: admin, users: users, sqlMode: m.sqlMode, literal: m.literal, other: m.other}
				r.uuid = r.serverUUID()
				for _, s := range handledStatements {
					r.compare(s, n == master)
				}
			})
		}
	}
	t.Run("indirect", func(t *testing.T) { checkIndirectStatements(t, ctx, c, fixture.OtherNode(c, master)) })
	fixture.AwaitEqualData(t, c, ctx)
}

// checkNestingLimit sends a statement at the limit and beyond it, as a query and as a prepared
// statement.
func checkNestingLimit(t *testing.T, ctx context.Context, db *sql.DB) {
	for depth, refused := range map[int]bool{syntax.MaxDepth: false, syntax.MaxDepth + 1: true} {
		text := "UPDATE spelled.kept SET a = 1 WHERE ')' = " + strings.Repeat("(", depth) + "'('" + strings.Repeat(")", depth)
		_, queryErr := db.ExecContext(ctx, text)
		prepared, prepareErr := db.PrepareContext(ctx, text)
		if prepareErr == nil {
			fixture.NoError(t, prepared.Close())
		}
		for _, err := range []error{queryErr, prepareErr} {
			if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "levels of parentheses")) {
				t.Errorf("%d levels of parentheses: %v", depth, err)
			}
		}
	}
}

func (r *spellingRun) compare(s handledStatement, onMaster bool) {
	want, _ := r.send(s, plain)
	for _, how := range spellings {
		if how.once && (onMaster || r.sqlMode != "") {
			continue
		}
		if s.logs {
			want, _ = r.send(s, plain)
		}
		got, err := r.send(s, how)
		if r.serverUUID() != r.uuid { // a refused commit restarts mysqld, and another member takes over
			r.t.Fatalf("%s (%s, sql_mode %q) has caused a failover: %v", s.text, how.name, r.sqlMode, err)
		}
		if got != want && !isRefusalWithRemedy(err) {
			r.t.Errorf("%s (%s, sql_mode %q, on the master: %t):\n got %s %v\nwant %s", s.text, how.name, r.sqlMode, onMaster, got, err, want)
		}
	}
}

// serverUUID reads mysqld's UUID. With CONNECTION_ID(), the proxy does not replace it with the cluster's.
func (r *spellingRun) serverUUID() string {
	rows, err := table.Strings(r.ctx, r.admin, "SELECT @@server_uuid, CONNECTION_ID()")
	if err != nil {
		return err.Error()
	}
	return rows[0][0]
}

var remedy = regexp.MustCompile(`hint: |; (send|run) `)

// isRefusalWithRemedy accepts the proxy's refusals, and MySQL's for a statement that it cannot prepare.
func isRefusalWithRemedy(err error) bool {
	const cannotPrepare = 1295
	if wire.HasCode(err, cannotPrepare) {
		return true
	}
	return wire.IsServerError(err) && strings.Contains(err.Error(), "phxsql: ") &&
		remedy.MatchString(err.Error())
}

// send returns the outcome of a statement in a new session: its rows or its error code, and its effect.
func (r *spellingRun) send(s handledStatement, how spelling) (outcome string, err error) {
	fixture.NoError(r.t, table.Exec(r.ctx, r.admin, s.before...))
	conn, err := r.users[s.user].Conn(r.ctx)
	fixture.NoError(r.t, err)
	defer reconnect.Discard(conn)
	fixture.NoError(r.t, table.Exec(r.ctx, conn, "SET sql_mode = '"+r.sqlMode+"'"))
	texts := how.spell(strings.ReplaceAll(s.text, "$literal", r.literal), r.other, sqltext.Mode{}.WithSQLMode(r.sqlMode))
	for _, text := range texts {
		if outcome, err = r.query(conn, text, how.prepared); err != nil {
			code, _, _ := strings.Cut(err.Error(), ":")
			return code, err
		}
	}
	if s.effect != "" {
		rows, err := table.Strings(r.ctx, r.admin, s.effect)
		fixture.NoError(r.t, err)
		outcome += fmt.Sprint(rows)
	}
	return outcome, nil
}

// query returns the rows of all results of a text.
func (r *spellingRun) query(conn *sql.Conn, text string, prepared bool) (string, error) {
	run := func() (*sql.Rows, error) { return conn.QueryContext(r.ctx, text) }
	if prepared {
		statement, err := conn.PrepareContext(r.ctx, text)
		if err != nil {
			return "", err
		}
		defer statement.Close()
		run = func() (*sql.Rows, error) { return statement.QueryContext(r.ctx) }
	}
	rows, err := run()
	if err != nil {
		return "", err
	}
	defer rows.Close()
	var all []sql.NullString
	for more := true; more; more = rows.NextResultSet() {
		for rows.Next() {
			columns, _ := rows.Columns()
			values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
			for i := range values {
				into[i] = &values[i]
			}
			fixture.NoError(r.t, rows.Scan(into...))
			all = append(all, values...)
		}
	}
	return fmt.Sprint(all), rows.Err()
}
