package operations

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// likeSources are definitions from which applications create temporary tables.
var likeSources = []string{
	"(id INT PRIMARY KEY)",
	"(id SERIAL, owner INT, FOREIGN KEY (owner) REFERENCES source0 (id), CONSTRAINT positive CHECK (owner > 0)) AUTO_INCREMENT = 77 COMMENT 'why?'",
	"(f FLOAT DEFAULT 1.23456789, z FLOAT(7, 2) NOT NULL DEFAULT 0, t TIMESTAMP(3) DEFAULT '2020-01-01', `a``b` BIT(3) DEFAULT b'101', KEY (f DESC))",
	"(e ENUM('é', 'it''s') CHARSET latin1, b VARBINARY(4) DEFAULT 0xff00, s VARCHAR(9) DEFAULT '😀\\\\', u INT AS (LENGTH(s)) STORED INVISIBLE, " +
		"KEY ((u + 1)), d DATE DEFAULT (CURDATE())) COLLATE utf8mb4_bin ROW_FORMAT = COMPACT",
}

func TestConversionIsPreviewedAndKeepsStatementsWorking(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease, Encrypted: true})
	ctx := fixture.Timeout(t, 5*time.Minute)
	session := openSession(t, ctx, c)
	fixture.NoError(t, table.Exec(ctx, session, "CREATE DATABASE shop", "USE shop"))
	var plainCopies []string
	for i, definition := range likeSources {
		fixture.NoError(t, table.Exec(ctx, session, "CREATE TABLE "+sourceName(i)+definition+" ENCRYPTION = 'N'"))
		plainCopies = append(plainCopies, temporaryCopies(t, ctx, session, sourceName(i))...)
	}
	fixture.NoError(t, table.Exec(ctx, session,
		"CREATE TABLE mixed (ts TIMESTAMP, h INT AS (HOUR(ts)) STORED) ENCRYPTION = 'N'", "INSERT INTO mixed (ts) VALUES (NOW())",
		"SET time_zone = '+13:45'", "INSERT INTO mixed (ts) VALUES (NOW())", "SET time_zone = DEFAULT",
		"CREATE PROCEDURE stage() CREATE TEMPORARY TABLE staged LIKE source0", "INSERT INTO source0 VALUES (1)",
		"ANALYZE TABLE source0 UPDATE HISTOGRAM ON id", "ANALYZE TABLE mixed UPDATE HISTOGRAM ON ts",
		"ALTER TABLE mixed ADD answer CHAR(1) DEFAULT '?'", "CREATE TEMPORARY TABLE inexact LIKE mixed"))

	preview := fixture.MustRun(t, ctx, c, "encryption", "convert", "--dry-run")
	if strings.Contains(preview, "`copy`") {
		t.Errorf("the preview lists a statement that the proxy rewrites:\n%s", preview)
	}
	for _, want := range []string{
		"5 tables", "available: node1", "procedure shop.stage", "table shop.mixed: an encrypted", "statement ANALYZE TABLE `mixed`", "`inexact` LIKE `mixed`",
	} {
		if !strings.Contains(preview, want) {
			t.Errorf("the preview lacks %q:\n%s", want, preview)
		}
	}
	fixture.CheckRefused(t, c, "lost_features", convertArgs...)
	out, err := c.Run(ctx, "encryption", "convert", "--accept", "blocked_writes,lost_features")
	if err == nil || strings.Count(err.Error(), "encrypted in") != len(likeSources) || !strings.Contains(err.Error(), "computes `h` again") {
		t.Fatalf("%v\n%s", err, out)
	}
	for i := range likeSources {
		for _, got := range temporaryCopies(t, ctx, session, sourceName(i)) {
			if got != plainCopies[0] {
				t.Errorf("got %s\nwant %s", got, plainCopies[0])
			}
			plainCopies = plainCopies[1:]
		}
	}
	checkLikeNeedsSelect(t, ctx, c, session)
	checkObstaclesHaveRemedies(t, ctx, c, session)
}

// checkObstaclesHaveRemedies converts tables that MySQL refuses to copy, and applies the remedies that the command gives.
func checkObstaclesHaveRemedies(t *testing.T, ctx context.Context, c *drill.Cluster, session *sql.Conn) {
	fixture.NoError(t, table.Exec(ctx, session, "DROP TABLE mixed",
		"CREATE PROCEDURE nightly() BEGIN CREATE TABLE work (id INT); CREATE TEMPORARY TABLE staged LIKE work; END",
		"CREATE TABLE documents (FTS_DOC_ID BIGINT UNSIGNED NOT NULL PRIMARY KEY, body TEXT, FULLTEXT words (body)) ENCRYPTION = 'N'",
		"INSERT INTO documents VALUES (1, 'first')", "INSERT INTO documents VALUES (60000, 'second')",
		"INSERT INTO documents VALUES (120000, 'third')", "DELETE FROM documents WHERE FTS_DOC_ID = 60000",
		"CREATE TABLE stopwords (value VARCHAR(30))", "SET innodb_ft_user_stopword_table = 'shop/stopwords'",
		"CREATE TABLE notes (id INT PRIMARY KEY, body TEXT, FULLTEXT (body)) ENCRYPTION = 'N'", "SET innodb_ft_user_stopword_table = DEFAULT",
		"CREATE DATABASE archive", "CREATE TABLE archive.orders (id INT PRIMARY KEY) ENCRYPTION = 'N'", "ALTER DATABASE archive READ ONLY = 1"))
	convert := []string{"encryption", "convert", "--accept", "blocked_writes,lost_features"}
	_, err := c.Run(ctx, convert...)
	for _, want := range []string{
		"procedure shop.nightly", "table shop.notes: full-text searches can change", "refused: its database is read-only",
		"READ ONLY = 0", "drop the FULLTEXT indexes",
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the output lacks %q: %v", want, err)
		}
	}
	fixture.NoError(t, table.Exec(ctx, session, "ALTER DATABASE archive READ ONLY = 0", "ALTER TABLE documents DROP INDEX words"))
	fixture.MustRun(t, ctx, c, convert...)
	fixture.NoError(t, table.Exec(ctx, session, "ALTER TABLE documents ADD FULLTEXT words (body)"))
	fixture.NoError(t, fixture.CheckValue(c, c.Nodes[0], "SELECT FTS_DOC_ID FROM shop.documents WHERE MATCH (body) AGAINST ('third')", "120000"))
}

func checkLikeNeedsSelect(t *testing.T, ctx context.Context, c *drill.Cluster, admin *sql.Conn) {
	fixture.NoError(t, table.Exec(ctx, admin, "CREATE USER loader IDENTIFIED BY 'secret'", "GRANT INSERT, CREATE TEMPORARY TABLES ON shop.* TO loader"))
	db, err := c.Open(c.Nodes[0].RW, "shop", func(cfg *mysql.Config) { cfg.User, cfg.Passwd = "loader", "secret" })
	fixture.NoError(t, err)
	defer db.Close()
	if _, err := db.ExecContext(ctx, "CREATE TEMPORARY TABLE copy LIKE source0"); err == nil || !strings.Contains(err.Error(), "SELECT command denied") {
		t.Errorf("LIKE without the SELECT privilege: %v", err)
	}
}

func sourceName(i int) string { return "source" + strconv.Itoa(i) }

// openSession connects to the read-write port, with several statements in a query.
func openSession(t *testing.T, ctx context.Context, c *drill.Cluster) *sql.Conn {
	db, err := c.Open(c.Nodes[0].RW, "", func(cfg *mysql.Config) { cfg.MultiStatements = true })
	fixture.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	session, err := db.Conn(ctx)
	fixture.NoError(t, err)
	t.Cleanup(func() { _ = session.Close() })
	return session
}

// temporaryCopies runs CREATE TEMPORARY TABLE ... LIKE in each way that a client can send it, and describes the results.
func temporaryCopies(t *testing.T, ctx context.Context, session *sql.Conn, source string) (shown []string) {
	create := "CREATE TEMPORARY TABLE IF NOT EXISTS copy LIKE " + source
	prepared, err := session.PrepareContext(ctx, create)
	fixture.NoError(t, err)
	defer prepared.Close()
	for _, statements := range [][]string{
		nil,
		{create},
		{"DROP TEMPORARY TABLE IF EXISTS copy; CREATE TEMPORARY TABLE shop.copy (LIKE `shop`." + source + "); DO 1"},
		{"SET @s = '" + create + "'", "PREPARE p FROM @s", "EXECUTE p"},
		{"SET @s = '" + create + "'; PREPARE q FROM @s; EXECUTE q"},
	} {
		if statements == nil {
			_, err = prepared.ExecContext(ctx)
		} else {
			err = table.Exec(ctx, session, statements...)
		}
		if err != nil {
			t.Fatalf("%s, as %q: %v", create, statements, err)
		}
		rows, err := table.Strings(ctx, session, "SHOW CREATE TABLE copy")
		fixture.NoError(t, err)
		if source == sourceName(2) {
			fixture.NoError(t, table.Exec(ctx, session, "INSERT INTO copy () VALUES ()"))
			exact, err := table.Strings(ctx, session, "SELECT f + 0e0 FROM copy")
			fixture.NoError(t, err)
			rows = append(rows, exact...)
		}
		shown = append(shown, fmt.Sprint(rows))
		fixture.NoError(t, table.Exec(ctx, session, "DROP TEMPORARY TABLE copy"))
	}
	return shown
}
