package continuity

// committedCase is a statement whose response a failover loses. In its texts, # stands for the name of a new table
// with the definition committedTable.
type committedCase struct {
	before      string // statements of the same session
	text        string
	args        []any
	changedRows bool // the session does not set CLIENT_FOUND_ROWS
	source      responseSource
	newCommits  int // the transactions that the new master commits for it, including one that it leaves open
}

// responseSource says how the client gets its response after the failover.
type responseSource int

const (
	rebuilt   responseSource = iota // from the log, without running a statement
	continued                       // from the log for the committed statement, and from the new master for those after it
	repeated                        // from the new master, which runs the committed statement again
)

const (
	committedTable = "CREATE TABLE # (id BIGINT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9) UNIQUE, v INT); " +
		"INSERT # VALUES (1, 'a', 0), (2, 'b', 0), (3, 'c', 0)"
	// withTriggers makes each write to the table change another, and set LAST_INSERT_ID() in both ways.
	withTriggers = "CREATE TABLE #_log (id INT AUTO_INCREMENT PRIMARY KEY, v INT) AUTO_INCREMENT = 50; " +
		"CREATE TRIGGER #_i AFTER INSERT ON # FOR EACH ROW INSERT #_log (v) VALUES (LAST_INSERT_ID(70)); " +
		"CREATE TRIGGER #_u AFTER UPDATE ON # FOR EACH ROW INSERT #_log (v) VALUES (LAST_INSERT_ID(70))"
	withCopy   = "CREATE TABLE #_b (PRIMARY KEY (id)) SELECT * FROM #"
	withoutIDs = "ALTER TABLE # MODIFY id BIGINT"
)

var committedCases = []committedCase{
	{text: "LOAD DATA LOCAL INFILE 'Reader::names' INTO TABLE # (name)"},
	{text: "CALL #_add(?)", args: []any{5}, before: "CREATE PROCEDURE #_add(n INT) INSERT # (v) VALUES (n), (n)"},
	{text: "CALL #_move", before: "CREATE PROCEDURE #_move() BEGIN START TRANSACTION;\nUPDATE # SET v = 1;\nDELETE FROM #;\nCOMMIT;\nEND"},
	{text: "UPDATE # SET v = 1 WHERE id = 1"},
	{text: "UPDATE # SET v = ? WHERE (name = ? AND v < 5)", args: []any{1, "A"}},
	{text: "UPDATE # SET v = 1 WHERE id IN (1, 2)", before: withoutIDs},
	{text: "UPDATE # SET v = 1 ORDER BY id LIMIT 2", before: withTriggers},
	{text: "DELETE FROM # WHERE id > 1"},
	{text: "INSERT # (id) VALUES (8)", before: withTriggers},
	{text: "INSERT # (id, v) VALUES (?, 1), (DEFAULT, 2)", args: []any{nil}},
	{text: "INSERT # (v) VALUES (1), (2)", before: withTriggers + "; CREATE TRIGGER #_b BEFORE INSERT ON # FOR EACH ROW SET NEW.v = 3"},
	{text: "DELETE FROM #; -- end"},
	{text: "SELECT COUNT(*) FROM #; INSERT # (v) VALUES (1); /* end */"},
	{text: "INSERT # (v) SELECT 1 UNION SELECT 2"},
	{text: "INSERT IGNORE # (name) VALUES ('a'), ('x'), ('b')"},
	{text: "INSERT # (name) VALUES ('b') ON DUPLICATE KEY UPDATE v = 1"},
	{text: "INSERT # (id) VALUES (1), (7) ON DUPLICATE KEY UPDATE v = 1", before: withoutIDs},
	{text: "REPLACE # VALUES (1, 'b', 5)"},
	{text: "REPLACE # (name) VALUES ('b')"},
	{text: "INSERT # VALUES (9, 'x', 1), (?, 'y', 2)", args: []any{7}},
	{text: "INSERT # (id) VALUES ('20'), (0), (NULL), (10)"},
	{text: "EXECUTE step USING @id", before: "SET @id = 2; PREPARE step FROM 'UPDATE # SET v = 1 WHERE id = ?'"},
	{text: "DELETE a, b FROM # a JOIN #_b b USING (id) WHERE id > 1", before: withCopy},
	{text: "UPDATE #_b b, # a SET a.v = b.id - 1, b.v = 1 WHERE a.id = b.id", before: withCopy, changedRows: true},
	{text: "COMMIT; BEGIN", before: "BEGIN; DELETE FROM #", source: continued},
	{text: "UPDATE # SET v = 1; SELECT * FROM #; COMMIT; BEGIN; DELETE FROM # WHERE v = 1", before: "BEGIN", source: continued, newCommits: 1},
	{text: "INSERT # (v) VALUES (1); DELETE FROM #", source: continued, newCommits: 1},
	{text: "ALTER TABLE # ADD w INT; UPDATE # SET w = 1", source: continued, newCommits: 1},
	{text: "ALTER TABLE # ADD due DATE"},
	{text: "CREATE INDEX by_v ON # (v)", before: "SET autocommit = 0; SELECT * FROM #"},
	{text: "ALTER TABLE # ADD w INT", before: "SET autocommit = 0; UPDATE # SET v = v + 1", source: continued, newCommits: 1},
	{text: "EXECUTE step", before: "PREPARE step FROM 'ALTER TABLE # DROP v'"},
	{text: "DROP TABLE IF EXISTS #, #_missing"},
	{text: "CREATE TABLE #_copy (PRIMARY KEY (id)) SELECT * FROM #"},
	{text: "CREATE TRIGGER #_d BEFORE DELETE ON # FOR EACH ROW BEGIN DO 1; DO 2; END"},
	{text: "CREATE DATABASE IF NOT EXISTS #"},
	{text: "ANALYZE TABLE #", source: repeated, newCommits: 1},
	{text: "SET PASSWORD FOR # = 'secret'", before: "CREATE USER #; BEGIN"}, // the last, because it blocks privilege checks
}
