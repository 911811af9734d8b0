package statements

import (
	"fmt"
	"slices"
)

// Passwords lists every password that the generated statements assign to an account.
var Passwords = []string{"", "Secret-1", "Secret-2", "Secret-3"}

// NonInnoDB is the name prefix of tables that are created with a storage engine other than InnoDB.
const NonInnoDB = "noninnodb"

// MemoryTable is the name of a MEMORY table, which loses its rows when the server restarts.
const MemoryTable = Schema + "." + NonInnoDB + "_cache"

// SourceSetup holds the statements to run after Setup on the source server of a migration. A
// cluster would reject some of them.
var SourceSetup = []string{
	"CREATE TABLE mysql.rds_heartbeat2 (id INT PRIMARY KEY, value BIGINT)",
	"CREATE TABLE " + Schema + "." + NonInnoDB + "_log (id INT AUTO_INCREMENT PRIMARY KEY, said VARCHAR(40)) ENGINE=MyISAM",
	"CREATE TABLE " + MemoryTable + " (id INT PRIMARY KEY, hits INT) ENGINE=MEMORY",
}

// sourceScenarios are scenarios that are typical of older servers and hosted services.
// NewSourceSession picks each of them twice as often as an ordinary scenario.
var sourceScenarios = []scenario{
	{"reserved words", reservedWords}, {"create select", createSelect}, {"other engines", otherEngines}, {"heartbeat", heartbeat},
	{"logins", logins}, {"defaults", defaults}, {"schedules", schedules},
}

// NewSourceSession is like NewSession, but for the source server of a migration, which may be as
// old as MySQL 5.7. The statements in Setup and SourceSetup must have run on that server.
func NewSourceSession(seed uint64, client, number int) Session {
	return newSession(seed, client, number, slices.Concat(writers, sourceScenarios, sourceScenarios), false)
}

// reservedWords uses unquoted identifiers that are reserved words in later MySQL releases.
func reservedWords(d *Generator) {
	word := func() string {
		return d.pick("rank", "groups", "system", "window", "row", "rows", "lead", "function", "empty", "of", "over", "cube", "manual",
			"parallel", "qualify", "tablesample", "library", "external")
	}
	t := d.name("t")
	v := d.name("v")
	p := d.name("p")
	a := word()
	b := word()
	d.addf("DROP TABLE IF EXISTS %s", t)
	d.addf("CREATE TABLE %s (id INT PRIMARY KEY, %s INT DEFAULT 3, KEY %s (%s))", t, a, word(), a)
	d.addf("INSERT INTO %s (id, %s) VALUES (1, 2), (2, NULL)", t, a)
	d.addSome(2+d.intN(4),
		fmt.Sprintf("ALTER TABLE %s ADD %s VARCHAR(9) AFTER %s", t, b, a), fmt.Sprintf("CREATE INDEX %s ON %s (id, %s)", word(), t, a),
		fmt.Sprintf("ALTER TABLE %s MODIFY %s BIGINT", t, a), fmt.Sprintf("CREATE OR REPLACE VIEW %s AS SELECT id, %s FROM %s", v, a, t),
		fmt.Sprintf("CREATE PROCEDURE %s() UPDATE %s SET %s = %s + 1", p, t, a, a),
		fmt.Sprintf("CREATE TRIGGER g%s BEFORE UPDATE ON %s FOR EACH ROW SET NEW.%s = OLD.%s + 2", t, t, a, a),
		fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (id INT PRIMARY KEY)", b), "DROP TABLE IF EXISTS "+b)
	d.addf("UPDATE %s SET id = id + 10", t)
}

// createSelect creates tables from queries, with and without rows.
func createSelect(d *Generator) {
	from, t := d.table("t"), d.name("t")
	d.addf("DROP TABLE IF EXISTS %s", t)
	d.addf("CREATE TABLE %s%s %s", d.pick("", "IF NOT EXISTS "), t, d.pick("AS SELECT * FROM "+from, "(PRIMARY KEY (id)) SELECT id, doc FROM "+from,
		"SELECT * FROM "+from+" WHERE 0", "(n INT AUTO_INCREMENT PRIMARY KEY) SELECT a, UUID() AS u FROM "+from, "ENGINE=MyISAM SELECT a, b FROM "+from))
	d.drop(from)
}

// otherEngines writes to non-transactional tables, also inside transactions.
func otherEngines(d *Generator) {
	t := d.name(NonInnoDB)
	d.addf("DROP TABLE IF EXISTS %s", t)
	d.addf("CREATE TABLE %s (a INT NOT NULL, b VARCHAR(60) NOT NULL) %s", t,
		d.pick("ENGINE=MyISAM", "ENGINE=MyISAM ROW_FORMAT=FIXED", "ENGINE=MyISAM PACK_KEYS=1 DELAY_KEY_WRITE=1", "ENGINE=CSV"))
	d.addf("INSERT INTO %s VALUES (1, 'one'), (2, 'two'), (2, 'two')", t)
	d.addf("INSERT INTO %s VALUES (%d, 1) ON DUPLICATE KEY UPDATE hits = hits + 1", MemoryTable, d.intN(5))
	d.add("BEGIN", "INSERT INTO shared (a) VALUES (77)", "INSERT INTO "+NonInnoDB+"_log (said) VALUES ('inside')", d.pick("COMMIT", "ROLLBACK"))
	d.addSome(1+d.intN(3), "DELETE FROM "+t+" WHERE a = 2 LIMIT 1", "REPAIR TABLE "+t, "OPTIMIZE TABLE "+t,
		"ALTER TABLE "+t+" ENGINE=InnoDB", "ALTER TABLE "+t+" ADD c INT NOT NULL", "TRUNCATE "+t)
	d.drop(t)
}

// heartbeat imitates hosted services, which write to their own table in the mysql schema with
// statement-based logging.
func heartbeat(d *Generator) {
	d.add("SET SESSION binlog_format = STATEMENT")
	d.addf("INSERT INTO mysql.rds_heartbeat2 (id, value) VALUES (1, %d) ON DUPLICATE KEY UPDATE value = value + 1", d.intN(1000))
	d.add("SET SESSION binlog_format = ROW")
}

// logins manages accounts with statements that MySQL 5.7 also accepts.
func logins(d *Generator) {
	name := d.name(Accounts + "app")
	u := "'" + name + "'@'" + d.pick("%", "%", "127.%", "10.1.%") + "'"
	d.add("DROP USER IF EXISTS "+u, "CREATE USER "+u+" IDENTIFIED "+d.pick("", "", "WITH mysql_native_password ")+"BY 'Secret-1'")
	d.addSome(2+d.intN(5), "GRANT SELECT, INSERT, UPDATE, DELETE ON plain.* TO "+u, "GRANT ALL ON letters.* TO "+u,
		"GRANT SELECT (a), UPDATE (b) ON plain.shared TO "+u,
		"GRANT SELECT ON plain.keyless TO "+u+" WITH GRANT OPTION", "GRANT PROCESS, REPLICATION CLIENT ON *.* TO "+u, "REVOKE INSERT ON plain.* FROM "+u,
		"GRANT SELECT ON letters.here TO "+u+" IDENTIFIED BY 'Secret-2'", "ALTER USER "+u+" IDENTIFIED BY 'Secret-2'",
		"SET PASSWORD FOR "+u+" = PASSWORD('Secret-3')",
		"ALTER USER "+u+" WITH MAX_USER_CONNECTIONS 40", "ALTER USER "+u+" ACCOUNT "+d.pick("LOCK", "UNLOCK"), "FLUSH PRIVILEGES")
	if d.oneIn(3) {
		d.add(d.pick("DROP USER "+u, "RENAME USER "+u+" TO '"+name+"x'@'%'"))
	}
}

// defaults generates tables with problematic column defaults: values that SHOW CREATE TABLE prints
// inexactly, and defaults that differ between MySQL releases.
func defaults(d *Generator) {
	t := d.name("t")
	columns := []string{
		"raw BINARY(3) DEFAULT x'ff00fe'", "bytes VARBINARY(9) DEFAULT x'80275c'", "mood VARCHAR(9) CHARACTER SET utf8mb4 DEFAULT '👍é'",
		"old VARCHAR(9) CHARACTER SET utf8 DEFAULT 'ж'",
		"flags BIT(9) DEFAULT b'100000001'", "ratio FLOAT DEFAULT 0.1", "zero DATETIME DEFAULT '0000-00-00 00:00:00'", "stamp TIMESTAMP",
		"later TIMESTAMP(3) NULL", "wide INT(4) ZEROFILL DEFAULT 7",
		"choice ENUM('é','b') CHARACTER SET latin1 DEFAULT 'é'", "words VARCHAR(20) CHARACTER SET utf8mb4", "note TEXT COMMENT 'it''s \\\\ é'",
	}
	d.add("SET NAMES utf8mb4", "SET sql_mode = ''", "DROP TABLE IF EXISTS "+t)
	d.addf("CREATE TABLE %s (id INT PRIMARY KEY, doc JSON, %s)%s", t, d.list(", ", columns...),
		d.pick("", " CHARSET=utf8", " CHARSET=utf8mb4", " CHARSET=latin1"))
	d.addf("INSERT INTO %s (id, doc) VALUES (1, JSON_OBJECT('price', 19.90, 'day', DATE'2026-01-02')), (2, '[1.0, 1e2]')", t)
	d.addf("ALTER TABLE %s ADD %s", t, "added_"+d.pick(columns...))
}

// schedules creates scheduled events in every state.
func schedules(d *Generator) {
	e := d.name("e")
	d.add("DROP EVENT IF EXISTS "+e, "CREATE EVENT "+e+" ON SCHEDULE "+d.pick("EVERY 1 HOUR STARTS '2036-01-01'",
		"AT '2036-01-02 03:04:05'", "EVERY '1:30' HOUR_MINUTE STARTS '2036-01-01' ENDS '2037-01-01'")+
		d.pick("", " DISABLE", " DISABLE ON SLAVE")+" DO DELETE FROM plain.happened")
	d.addSome(d.intN(3), "ALTER EVENT "+e+" DISABLE", "ALTER EVENT "+e+" ENABLE", "ALTER EVENT "+e+" COMMENT 'changed'",
		"ALTER EVENT "+e+" RENAME TO x"+e, "SET GLOBAL event_scheduler = ON")
}
