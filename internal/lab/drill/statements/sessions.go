package statements

import "fmt"

// maintenance returns table maintenance statements, which change no rows. MySQL writes most of them
// to the binary log.
func maintenance(t string) []string {
	return []string{
		"ANALYZE TABLE " + t, "ANALYZE LOCAL TABLE " + t, "OPTIMIZE TABLE " + t, "OPTIMIZE NO_WRITE_TO_BINLOG TABLE " + t,
		"REPAIR TABLE " + t, "CHECK TABLE " + t, "CHECKSUM TABLE " + t,
		"ANALYZE TABLE " + t + " UPDATE HISTOGRAM ON a, b WITH 8 BUCKETS", "ANALYZE TABLE " + t + " DROP HISTOGRAM ON a",
		"FLUSH TABLES " + t, "FLUSH TABLES " + t + " WITH READ LOCK",
		"FLUSH TABLES " + t + " FOR EXPORT", "SHOW CREATE TABLE " + t, "SHOW TABLE STATUS LIKE 'shared'",
	}
}

// flushes are administrative statements that monitoring tools and operators run on any server.
var flushes = []string{
	"FLUSH STATUS", "FLUSH TABLES", "FLUSH LOCAL TABLES", "FLUSH PRIVILEGES", "FLUSH LOGS", "FLUSH BINARY LOGS", "FLUSH ERROR LOGS",
	"FLUSH OPTIMIZER_COSTS", "FLUSH USER_RESOURCES",
	"FLUSH ENGINE LOGS", "FLUSH SLOW LOGS, GENERAL LOGS", "FLUSH TABLES WITH READ LOCK", "SHOW BINARY LOG STATUS",
	"SHOW REPLICA STATUS", "SHOW ENGINE INNODB STATUS", "SHOW PROCESSLIST",
	"RESET PERSIST", "PURGE BINARY LOGS BEFORE NOW()", "LOCK INSTANCE FOR BACKUP", "KILL CONNECTION_ID()",
}

// administration runs typical DBA statements on any port. Locks are held only briefly.
func administration(d *Generator) {
	t := d.pick("plain.shared", "plain.keyless", "plain.beats", "plain.nowhere", "letters.here")
	d.addSome(1+d.intN(5), maintenance(t)...)
	d.add("UNLOCK TABLES")
	d.addSome(1+d.intN(3), flushes...)
	d.add("UNLOCK TABLES", "UNLOCK INSTANCE")
}

// rows writes into the tables that all clients share.
func rows(d *Generator) {
	t := "plain." + d.pick("shared", "keyless")
	for range 2 + d.intN(6) {
		a := d.intN(50)
		d.add(d.pick(
			fmt.Sprintf("INSERT INTO %s (a, b, day) VALUES (%d, REPEAT('y', %d), CURDATE())", t, a, a),
			fmt.Sprintf("REPLACE INTO %s (id, a) VALUES (%d, 1)", t, a),
			fmt.Sprintf("INSERT INTO %s (id, a) VALUES (%d, 1) ON DUPLICATE KEY UPDATE a = a + 1", t, a),
			fmt.Sprintf("UPDATE %s SET a = a + 1, price = RAND() WHERE id < %d", t, a),
			fmt.Sprintf("DELETE FROM %s WHERE id %% 50 = %d", t, a), fmt.Sprintf("UPDATE %s SET b = UUID() LIMIT 3", t),
			fmt.Sprintf("INSERT IGNORE INTO %s (id, day) VALUES (%d, '2026-02-31')", t, a),
			fmt.Sprintf("UPDATE %s s JOIN plain.keyless k ON s.id = k.id SET s.a = k.a", t),
			fmt.Sprintf("INSERT INTO %s (a, b) SELECT a, b FROM plain.shared LIMIT %d", t, d.intN(9)),
			fmt.Sprintf("SELECT * FROM %s WHERE id = %d FOR UPDATE SKIP LOCKED", t, a), "TRUNCATE plain.keyless"))
	}
}

// transactions begins and ends transactions in every possible way.
func transactions(d *Generator) {
	d.add(d.pick("START TRANSACTION", "BEGIN", "SET autocommit = 0", "START TRANSACTION WITH CONSISTENT SNAPSHOT",
		"START TRANSACTION READ ONLY", "SET TRANSACTION READ ONLY"))
	rows(d)
	if d.oneIn(2) {
		d.add("SAVEPOINT s")
		rows(d)
		d.add(d.pick("ROLLBACK TO SAVEPOINT s", "RELEASE SAVEPOINT s"))
	}
	if d.oneIn(3) {
		d.add("CREATE TEMPORARY TABLE IF NOT EXISTS plain.inside (a INT)", "INSERT INTO plain.inside VALUES (1)", "DROP TEMPORARY TABLE plain.inside")
	}
	d.add(d.pick("COMMIT", "COMMIT", "ROLLBACK", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN", "COMMIT RELEASE", "TRUNCATE plain.keyless",
		"CREATE TABLE IF NOT EXISTS plain.keyless (a INT)", "DO 1"))
}

// xa prepares an XA transaction, and commits it, rolls it back or leaves it prepared.
func xa(d *Generator) {
	x := "'" + d.name(Prepared) + "'" + d.pick("", ",'b'", ",'b',7")
	d.add("XA START " + x)
	rows(d)
	d.add("XA END "+x, d.pick("XA PREPARE "+x, "XA PREPARE "+x, "XA COMMIT "+x+" ONE PHASE"), "XA RECOVER", d.pick("XA COMMIT "+x, "XA ROLLBACK "+x, "DO 2"))
}

// locks acquires and releases named locks and table locks.
func locks(d *Generator) {
	l := d.pick("job", "deploy")
	d.add("SELECT GET_LOCK('"+l+"', 1)", "LOCK TABLES plain.shared "+d.pick("WRITE", "READ", "READ LOCAL")+", plain.keyless "+d.pick("WRITE", "READ"),
		"INSERT INTO plain.shared (a) VALUES (1)")
	if d.oneIn(2) {
		d.add("ALTER TABLE plain.shared COMMENT '"+l+"'", "ANALYZE TABLE plain.keyless")
	}
	d.add("UNLOCK TABLES", d.pick("SELECT RELEASE_LOCK('"+l+"')", "SELECT RELEASE_ALL_LOCKS()", "DO 3"))
}

// temporary creates temporary tables, some of which shadow permanent ones.
func temporary(d *Generator) {
	t := d.pick("plain.mine", "plain.shared", "plain.nowhere")
	d.add("CREATE TEMPORARY TABLE "+t+" "+d.pick("(id INT PRIMARY KEY, a INT, b TEXT)", "(a INT, b INT) ENGINE=MEMORY",
		"LIKE plain.keyless", "AS SELECT * FROM plain.keyless LIMIT 5", "(a INT, b INT) ENGINE=MyISAM"),
		"INSERT INTO "+t+" (a, b) VALUES (1, 2), (3, 4)")
	d.addSome(1+d.intN(4), append(maintenance(t), "ALTER TABLE "+t+" ADD c INT", "TRUNCATE "+t, "CREATE INDEX i ON "+t+" (a)",
		"INSERT INTO plain.beats (client) SELECT a FROM "+t, "ALTER TABLE "+t+" RENAME TO plain.other")...)
	d.add("UNLOCK TABLES", d.pick("DROP TEMPORARY TABLE "+t, "DROP TABLE IF EXISTS "+t+", plain.other",
		"DROP TEMPORARY TABLE IF EXISTS "+t+", plain.nowhere"))
	d.add("DROP TEMPORARY TABLE IF EXISTS " + t) // drop the temporary table, so that later statements refer to the permanent table
}

// prepared uses prepared statements, both in the binary protocol and in SQL, and multi-statement
// queries.
func prepared(d *Generator) {
	t := "plain." + d.pick("shared", "keyless")
	for range 1 + d.intN(3) {
		d.steps = append(d.steps,
			Step{Text: "INSERT INTO " + t + " (a, b, day) VALUES (?, ?, ?)", Args: []any{d.intN(50), d.pick("plain", "it's", "täglich", ""), "2026-07-01"}},
			Step{Text: "UPDATE " + t + " SET a = a + ? WHERE id = ?", Args: []any{d.intN(9), d.intN(50)}},
			Step{Text: d.pick("ANALYZE TABLE "+t, "CREATE TABLE IF NOT EXISTS plain.byp (a INT)", "DROP TABLE IF EXISTS plain.byp",
				"FLUSH STATUS", "SELECT * FROM "+t+" LIMIT ?, 3")},
		)
		if last := &d.steps[len(d.steps)-1]; last.Text[0] == 'S' {
			last.Args = []any{d.intN(4)}
		} else {
			last.Args = []any{}
		}
	}
	d.add("PREPARE s FROM '"+d.pick("INSERT INTO "+t+" (a) VALUES (?)", "DELETE FROM "+t+" WHERE id = ?", "DO SLEEP(? * 0)")+"'",
		fmt.Sprintf("SET @a = %d", d.intN(50)), "EXECUTE s USING @a", "DEALLOCATE PREPARE s")
	d.add("INSERT INTO "+t+" (a) VALUES (5); UPDATE "+t+" SET a = 6 WHERE a = 5 LIMIT 1; SELECT 7; "+d.pick("DO 8", "FLUSH STATUS",
		"NONSENSE", "ANALYZE TABLE "+t)+"; DELETE FROM "+t+" WHERE a = 6 LIMIT 1",
		"BEGIN; INSERT INTO "+t+" (a) VALUES (9); "+d.pick("COMMIT", "ROLLBACK"))
}

// writes generates write statements for a session on a read-only port. Most of them are expected to
// be rejected.
func writes(d *Generator) {
	d.addSome(2+d.intN(4), "CREATE TABLE plain.nowhere (a INT)", "INSERT INTO plain.shared (a) VALUES (1)",
		"DROP TABLE IF EXISTS plain.nowhere", "CREATE DATABASE IF NOT EXISTS plain",
		"DROP EVENT IF EXISTS plain.nowhere", "CREATE USER IF NOT EXISTS plainro", "SET PASSWORD FOR plainro = 'x'",
		"ALTER TABLE plain.shared COMMENT ''", "DROP PREPARE s", "XA START 'plainro'", "XA END 'plainro'", "XA PREPARE 'plainro'",
		"XA ROLLBACK 'plainro'", "START TRANSACTION READ WRITE", "TRUNCATE plain.keyless", "SET ROLE NONE",
		"DROP TEMPORARY TABLE IF EXISTS plain.nowhere", "CREATE TEMPORARY TABLE plain.ours AS SELECT * FROM plain.shared",
		"DROP FUNCTION IF EXISTS nowhere", "DROP PROCEDURE IF EXISTS plain.nowhere", "DROP VIEW IF EXISTS plain.nowhere",
		"GRANT SELECT ON plain.* TO plainro", "SET GLOBAL super_read_only = 0",
		"CREATE TABLE IF NOT EXISTS plain.shared (a INT)", "DROP DATABASE IF EXISTS nowhere", "COMMIT", "SET sql_log_bin = 0")
	d.add("ROLLBACK")
}

// writers holds the scenarios for sessions on read-write ports, and readers holds the scenarios for
// sessions on read-only ports.
var (
	writers = []scenario{
		{"evaluated", evaluated}, {"numbered", autoIncrementAdded}, {"altered", altered}, {"strange", unusualTables}, {"partitions", partitions},
		{"foreign keys", foreignKeys}, {"renamed", renamed},
		{"stored", storedObjects}, {"events", events}, {"letters", nonASCIINames}, {"accounts", accounts}, {"upkeep", administration}, {"rows", rows},
		{"transactions", transactions}, {"xa", xa},
		{"locks", locks}, {"temporary", temporary}, {"prepared", prepared},
	}
	readers = []scenario{{"upkeep", administration}, {"upkeep", administration}, {"temporary", temporary}, {"locks", locks},
		{"writes", writes}, {"prepared", prepared}}
)
