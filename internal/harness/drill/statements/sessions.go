package statements

import "fmt"

// maintenance are statements about a table that change no row. MySQL writes most of them into
// the binary log.
func maintenance(t string) []string {
	return []string{
		"ANALYZE TABLE " + t, "ANALYZE LOCAL TABLE " + t, "OPTIMIZE TABLE " + t, "OPTIMIZE NO_WRITE_TO_BINLOG TABLE " + t, "REPAIR TABLE " + t, "CHECK TABLE " + t, "CHECKSUM TABLE " + t,
		"ANALYZE TABLE " + t + " UPDATE HISTOGRAM ON a, b WITH 8 BUCKETS", "ANALYZE TABLE " + t + " DROP HISTOGRAM ON a", "FLUSH TABLES " + t, "FLUSH TABLES " + t + " WITH READ LOCK",
		"FLUSH TABLES " + t + " FOR EXPORT", "SHOW CREATE TABLE " + t, "SHOW TABLE STATUS LIKE 'shared'",
	}
}

// flushes are what monitoring, reports and habit run on any server.
var flushes = []string{
	"FLUSH STATUS", "FLUSH TABLES", "FLUSH LOCAL TABLES", "FLUSH PRIVILEGES", "FLUSH LOGS", "FLUSH BINARY LOGS", "FLUSH ERROR LOGS", "FLUSH OPTIMIZER_COSTS", "FLUSH USER_RESOURCES",
	"FLUSH ENGINE LOGS", "FLUSH SLOW LOGS, GENERAL LOGS", "FLUSH TABLES WITH READ LOCK", "SHOW BINARY LOG STATUS", "SHOW REPLICA STATUS", "SHOW ENGINE INNODB STATUS", "SHOW PROCESSLIST",
	"RESET PERSIST", "PURGE BINARY LOGS BEFORE NOW()", "LOCK INSTANCE FOR BACKUP", "KILL CONNECTION_ID()",
}

// upkeep is what a DBA does, on any port. Locks are held for a moment.
func upkeep(d *Draw) {
	t := d.one("plain.shared", "plain.keyless", "plain.beats", "plain.nowhere", "letters.here")
	d.some(1+d.below(5), maintenance(t)...)
	d.do("UNLOCK TABLES")
	d.some(1+d.below(3), flushes...)
	d.do("UNLOCK TABLES", "UNLOCK INSTANCE")
}

// rows writes into the tables that all clients share.
func rows(d *Draw) {
	t := "plain." + d.one("shared", "keyless")
	for range 2 + d.below(6) {
		a := d.below(50)
		d.do(d.one(
			fmt.Sprintf("INSERT INTO %s (a, b, day) VALUES (%d, REPEAT('y', %d), CURDATE())", t, a, a), fmt.Sprintf("REPLACE INTO %s (id, a) VALUES (%d, 1)", t, a),
			fmt.Sprintf("INSERT INTO %s (id, a) VALUES (%d, 1) ON DUPLICATE KEY UPDATE a = a + 1", t, a), fmt.Sprintf("UPDATE %s SET a = a + 1, price = RAND() WHERE id < %d", t, a),
			fmt.Sprintf("DELETE FROM %s WHERE id %% 50 = %d", t, a), fmt.Sprintf("UPDATE %s SET b = UUID() LIMIT 3", t), fmt.Sprintf("INSERT IGNORE INTO %s (id, day) VALUES (%d, '2026-02-31')", t, a),
			fmt.Sprintf("UPDATE %s s JOIN plain.keyless k ON s.id = k.id SET s.a = k.a", t), fmt.Sprintf("INSERT INTO %s (a, b) SELECT a, b FROM plain.shared LIMIT %d", t, d.below(9)),
			fmt.Sprintf("SELECT * FROM %s WHERE id = %d FOR UPDATE SKIP LOCKED", t, a), "TRUNCATE plain.keyless"))
	}
}

// transactions end in every way that there is.
func transactions(d *Draw) {
	d.do(d.one("START TRANSACTION", "BEGIN", "SET autocommit = 0", "START TRANSACTION WITH CONSISTENT SNAPSHOT", "START TRANSACTION READ ONLY", "SET TRANSACTION READ ONLY"))
	rows(d)
	if d.chance(2) {
		d.do("SAVEPOINT s")
		rows(d)
		d.do(d.one("ROLLBACK TO SAVEPOINT s", "RELEASE SAVEPOINT s"))
	}
	if d.chance(3) {
		d.do("CREATE TEMPORARY TABLE IF NOT EXISTS plain.inside (a INT)", "INSERT INTO plain.inside VALUES (1)", "DROP TEMPORARY TABLE plain.inside")
	}
	d.do(d.one("COMMIT", "COMMIT", "ROLLBACK", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN", "COMMIT RELEASE", "TRUNCATE plain.keyless", "CREATE TABLE IF NOT EXISTS plain.keyless (a INT)", "DO 1"))
}

// xa prepares a transaction, and decides about it or leaves it.
func xa(d *Draw) {
	x := "'" + d.name(Prepared) + "'" + d.one("", ",'b'", ",'b',7")
	d.do("XA START " + x)
	rows(d)
	d.do("XA END "+x, d.one("XA PREPARE "+x, "XA PREPARE "+x, "XA COMMIT "+x+" ONE PHASE"), "XA RECOVER", d.one("XA COMMIT "+x, "XA ROLLBACK "+x, "DO 2"))
}

// locks takes locks of every kind and gives them back.
func locks(d *Draw) {
	l := d.one("job", "deploy")
	d.do("SELECT GET_LOCK('"+l+"', 1)", "LOCK TABLES plain.shared "+d.one("WRITE", "READ", "READ LOCAL")+", plain.keyless "+d.one("WRITE", "READ"),
		"INSERT INTO plain.shared (a) VALUES (1)")
	if d.chance(2) {
		d.do("ALTER TABLE plain.shared COMMENT '"+l+"'", "ANALYZE TABLE plain.keyless")
	}
	d.do("UNLOCK TABLES", d.one("SELECT RELEASE_LOCK('"+l+"')", "SELECT RELEASE_ALL_LOCKS()", "DO 3"))
}

// temporary makes tables of the session, some of them with the names of others.
func temporary(d *Draw) {
	t := d.one("plain.mine", "plain.shared", "plain.nowhere")
	d.do("CREATE TEMPORARY TABLE "+t+" "+d.one("(id INT PRIMARY KEY, a INT, b TEXT)", "(a INT, b INT) ENGINE=MEMORY", "LIKE plain.keyless", "AS SELECT * FROM plain.keyless LIMIT 5", "(a INT, b INT) ENGINE=MyISAM"),
		"INSERT INTO "+t+" (a, b) VALUES (1, 2), (3, 4)")
	d.some(1+d.below(4), append(maintenance(t), "ALTER TABLE "+t+" ADD c INT", "TRUNCATE "+t, "CREATE INDEX i ON "+t+" (a)", "INSERT INTO plain.beats (client) SELECT a FROM "+t, "ALTER TABLE "+t+" RENAME TO plain.other")...)
	d.do("UNLOCK TABLES", d.one("DROP TEMPORARY TABLE "+t, "DROP TABLE IF EXISTS "+t+", plain.other", "DROP TEMPORARY TABLE IF EXISTS "+t+", plain.nowhere"))
	d.do("DROP TEMPORARY TABLE IF EXISTS " + t) // whatever comes next means the tables of all
}

// prepared uses statements of the binary protocol and of SQL, and several at once.
func prepared(d *Draw) {
	t := "plain." + d.one("shared", "keyless")
	for range 1 + d.below(3) {
		d.steps = append(d.steps,
			Step{Text: "INSERT INTO " + t + " (a, b, day) VALUES (?, ?, ?)", Args: []any{d.below(50), d.one("plain", "it's", "täglich", ""), "2026-07-01"}},
			Step{Text: "UPDATE " + t + " SET a = a + ? WHERE id = ?", Args: []any{d.below(9), d.below(50)}},
			Step{Text: d.one("ANALYZE TABLE "+t, "CREATE TABLE IF NOT EXISTS plain.byp (a INT)", "DROP TABLE IF EXISTS plain.byp", "FLUSH STATUS", "SELECT * FROM "+t+" LIMIT ?, 3")},
		)
		if last := &d.steps[len(d.steps)-1]; last.Text[0] == 'S' {
			last.Args = []any{d.below(4)}
		} else {
			last.Args = []any{}
		}
	}
	d.do("PREPARE s FROM '"+d.one("INSERT INTO "+t+" (a) VALUES (?)", "DELETE FROM "+t+" WHERE id = ?", "DO SLEEP(? * 0)")+"'", fmt.Sprintf("SET @a = %d", d.below(50)), "EXECUTE s USING @a", "DEALLOCATE PREPARE s")
	d.do("INSERT INTO "+t+" (a) VALUES (5); UPDATE "+t+" SET a = 6 WHERE a = 5 LIMIT 1; SELECT 7; "+d.one("DO 8", "FLUSH STATUS", "NONSENSE", "ANALYZE TABLE "+t)+"; DELETE FROM "+t+" WHERE a = 6 LIMIT 1",
		"BEGIN; INSERT INTO "+t+" (a) VALUES (9); "+d.one("COMMIT", "ROLLBACK"))
}

// writes are for followers, which refuse most of them.
func writes(d *Draw) {
	d.some(2+d.below(4), "CREATE TABLE plain.nowhere (a INT)", "INSERT INTO plain.shared (a) VALUES (1)", "DROP TABLE IF EXISTS plain.nowhere", "CREATE DATABASE IF NOT EXISTS plain",
		"DROP EVENT IF EXISTS plain.nowhere", "CREATE USER IF NOT EXISTS plainro", "SET PASSWORD FOR plainro = 'x'", "ALTER TABLE plain.shared COMMENT ''", "DROP PREPARE s", "XA START 'plainro'", "XA END 'plainro'", "XA PREPARE 'plainro'",
		"XA ROLLBACK 'plainro'", "START TRANSACTION READ WRITE", "TRUNCATE plain.keyless", "SET ROLE NONE", "DROP TEMPORARY TABLE IF EXISTS plain.nowhere", "CREATE TEMPORARY TABLE plain.ours AS SELECT * FROM plain.shared",
		"DROP FUNCTION IF EXISTS nowhere", "DROP PROCEDURE IF EXISTS plain.nowhere", "DROP VIEW IF EXISTS plain.nowhere", "GRANT SELECT ON plain.* TO plainro", "SET GLOBAL super_read_only = 0",
		"CREATE TABLE IF NOT EXISTS plain.shared (a INT)", "DROP DATABASE IF EXISTS nowhere", "COMMIT", "SET sql_log_bin = 0")
	d.do("ROLLBACK")
}

// writers and readers are the scenes of sessions on read-write and on read-only ports.
var (
	writers = []scene{
		{"evaluated", evaluated}, {"numbered", numbered}, {"altered", altered}, {"strange", strange}, {"partitions", partitions}, {"foreign keys", foreignKeys}, {"renamed", renamed},
		{"stored", stored}, {"events", events}, {"letters", letters}, {"accounts", accounts}, {"upkeep", upkeep}, {"rows", rows}, {"transactions", transactions}, {"xa", xa},
		{"locks", locks}, {"temporary", temporary}, {"prepared", prepared},
	}
	readers = []scene{{"upkeep", upkeep}, {"upkeep", upkeep}, {"temporary", temporary}, {"locks", locks}, {"writes", writes}, {"prepared", prepared}}
)
