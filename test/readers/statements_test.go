package readers

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The scripts have the statements that the cluster extends, rewrites or supplements in its log. # is the number of
// the round. The model ignores DDL, so they empty a column or a table before they drop or rename it.

var schemaScript = []string{
	// Table maps with full metadata, which Canal compares with its own history of the schema.
	"CREATE TABLE keyed# (id INT PRIMARY KEY, version INT)",
	"INSERT INTO keyed# VALUES (1, 1)",
	"ALTER TABLE keyed# MODIFY id BIGINT",
	"UPDATE keyed# SET version = 2",
	"DELETE FROM keyed#",
	"ALTER TABLE keyed# ADD n INT AUTO_INCREMENT UNIQUE",
	"RENAME TABLE keyed# TO renamed#",
	"INSERT INTO renamed# (id, version) VALUES (2, 1)",

	// The master's session, in a private status variable.
	"CREATE TABLE copy# (PRIMARY KEY (id)) SELECT id, version FROM stock LIMIT 3",
	"CREATE INDEX by_version ON copy# (version)",
	"CREATE VIEW view# AS SELECT id FROM copy#",
	"DELETE FROM copy#",
	"TRUNCATE TABLE copy#",
	"DROP VIEW view#",
	"DROP TABLE copy#",

	// Table options after START TRANSACTION. A reader cannot ask for the definition of a table that is gone.
	"CREATE TABLE optioned# (PRIMARY KEY (id)) ENGINE=InnoDB SELECT id, version FROM stock LIMIT 3",
	"DELETE FROM optioned#",
	"DROP TABLE optioned#",

	// The time zone, on the BEGIN of a large transaction and of one with a generated column.
	"INSERT INTO items (version, text_0) VALUES (1, REPEAT('large ', 250000))",
	"DELETE FROM items WHERE LENGTH(text_0) > 1000",
	"CREATE TABLE dated# (id INT PRIMARY KEY, timestamp_0 TIMESTAMP NULL, date_0 DATE AS (DATE(timestamp_0)) STORED)",
	"INSERT INTO dated# (id, timestamp_0) VALUES (1, '2026-01-02 03:04:05')",

	// Rewritten DDL, and the master's own statements for counters and new keys.
	"CREATE TABLE counted# (id INT AUTO_INCREMENT PRIMARY KEY, version INT) ENGINE=MyISAM ROW_FORMAT=FIXED PAGE_CHECKSUM=1",
	"INSERT INTO counted# (version) VALUES (1), (1)",
	"ALTER TABLE counted# MODIFY id BIGINT NOT NULL AUTO_INCREMENT",
	"INSERT INTO counted# (version) VALUES (1)",
	"CREATE TABLE keyless# (id INT, version INT)",
	"INSERT INTO keyless# VALUES (1, 1), (2, 1)",
	"ALTER TABLE keyless# ADD new_key SERIAL PRIMARY KEY",
	"ALTER TABLE keyless# DROP new_key, ADD PRIMARY KEY (id)", // no event has the values of new_key
	"UPDATE keyless# SET version = 2",

	// Columns of a table that the load is changing.
	"ALTER TABLE stock ADD year_# YEAR AFTER id",
	"UPDATE stock SET year_# = 2026, version = version + 1 LIMIT 5",
	"UPDATE stock SET year_# = NULL, version = version + 1 WHERE year_# IS NOT NULL",
	"ALTER TABLE stock DROP year_#",

	// A new master enables and disables events with statements of its own.
	"CREATE EVENT enabled# ON SCHEDULE EVERY 1 DAY DO DO 1",
	"CREATE EVENT disabled# ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1",

	// Transactions without changes.
	"XA START 'empty#'", "XA END 'empty#'", "XA PREPARE 'empty#'", "XA COMMIT 'empty#'",
}

var accountScript = []string{
	"CREATE USER user# IDENTIFIED BY 'First-secret-1'",
	"ALTER USER user# IDENTIFIED BY 'Second-secret-2'",
	"GRANT REPLICATION SLAVE ON *.* TO user#",
	"GRANT RELOAD ON *.* TO user#",
	"REVOKE REPLICATION SLAVE ON *.* FROM user#",
	"REVOKE RELOAD ON *.* FROM user#",
	"GRANT RELOAD, REPLICATION SLAVE, BACKUP_ADMIN ON *.* TO user#",
	"REVOKE RELOAD, REPLICATION SLAVE ON *.* FROM user#",
	"GRANT BACKUP_ADMIN ON *.* TO user#",
	"GRANT ALL ON *.* TO user#",
	"REVOKE ALL ON *.* FROM user#",
	"GRANT SELECT ON " + database + ".* TO user#",
	"DROP USER user#",
}

// cascadeScript needs a master that logs the rows which foreign keys change. The cluster corrects these events.
var cascadeScript = []string{
	"CREATE TABLE ring (id INT PRIMARY KEY, next INT, FOREIGN KEY (next) REFERENCES ring (id) ON DELETE CASCADE)",
	"INSERT INTO ring VALUES (1, NULL), (2, 1), (3, 2)",
	"UPDATE ring SET next = 3 WHERE id = 1",
	"DELETE FROM ring WHERE id = 1",
	"CREATE TABLE parent (id INT PRIMARY KEY, version INT)",
	"CREATE TABLE child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE)",
	"INSERT INTO parent VALUES (1, 1), (2, 1)",
	"INSERT INTO child VALUES (1, 1), (2, 1), (3, 2)",
	"DELETE p, c FROM parent p JOIN child c ON c.parent = p.id WHERE c.id = 1",
	"REPLACE INTO parent VALUES (2, 2)",
}

// execute runs a script in one session.
func (r *run) execute(script ...string) {
	statements := []string{"USE " + database}
	for _, statement := range script {
		statements = append(statements, strings.ReplaceAll(statement, "#", strconv.Itoa(r.rounds)))
	}
	r.load.paused.Lock()
	defer r.load.paused.Unlock()
	fixture.NoError(r.T, r.cluster.Exec(fixture.Timeout(r, patience), statements...))
}

// changeDefinitions runs one round of DDL and account changes.
func (r *run) changeDefinitions() {
	r.rounds++
	r.Logf("round %d of DDL and account changes", r.rounds)
	r.execute(schemaScript...)
	r.execute(accountScript...)
	fixture.MySQLClient(r.T, r.Context(), r.cluster, r.follower().RO, "FLUSH STATUS") // another empty transaction
	r.catchUp()
}

// operate runs the commands that write to the log.
func (r *run) operate() {
	r.Log("commands that write to the log")
	r.execute(cascadeScript...)
	r.command("account", "reset", "rescue", "--admin")
	r.command("account", "reset", "rescue")
	r.command("account", "rotate")
	r.undo()
	r.restoreTable()
	r.command("check-consistency")
	r.catchUp()
}

var firstGTID = regexp.MustCompile(`(?m)^[0-9a-f-]{36}:\d+`)

func (r *run) undo() {
	r.execute("CREATE TABLE mistakes "+itemColumns(), insertItem(r.rand, "mistakes"))
	since := time.Now().Format(time.RFC3339Nano)
	r.execute("DELETE FROM mistakes")
	var gtid string
	testenv.Eventually(r, "the mistake in the log", func() bool {
		gtid = firstGTID.FindString(r.command("log", "find", "--table", database+".mistakes", "--since", since))
		return gtid != ""
	})
	r.command("undo", gtid, "--yes")
}

// restoreTable restores into another database, because a restore renames a table that has rows.
func (r *run) restoreTable() {
	backup := fixture.EnableBackups(r.T, r.cluster, r.TempDir())
	backup.At = time.Now()
	backup.Await(r.T)
	dir := fixture.TempDir(r)
	passwordFile := filepath.Join(dir, "password")
	fixture.NoError(r.T, os.WriteFile(passwordFile, []byte(r.cluster.Password), 0o600))
	r.execute("CREATE DATABASE restored")
	r.command("restore", "--from", backup.Target, "--key-file", backup.Key, "--latest", "--dir", filepath.Join(dir, "aside"),
		"--table", database+".items", "--into", "restored.items", "--accept", "missing_rows",
		"--host", r.master().RW, "--user", r.cluster.User, "--password-file", passwordFile)
}
