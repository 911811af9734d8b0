package proxy

import (
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestStatementsThatFollowersCannotApplyAreRefused(t *testing.T) {
	n, s := masterNode(t, nil)
	s.exec(t, "CREATE USER safety@localhost IDENTIFIED BY 'safety'")
	s.exec(t, "GRANT ALL ON *.* TO safety@localhost")
	defer s.exec(t, "DROP USER safety@localhost")
	defer s.exec(t, "DROP DATABASE IF EXISTS safety")
	const (
		cascades = "FOREIGN KEY (p) REFERENCES parent (id) ON UPDATE CASCADE ON DELETE CASCADE"
		parent   = "CREATE TABLE parent (id INT PRIMARY KEY, n INT)"
		keyed    = "CREATE TABLE child (id INT PRIMARY KEY, p INT, CONSTRAINT up " + cascades + ")"
		keyless  = "CREATE TABLE child (id INT, p INT, CONSTRAINT up " + cascades + ")"
		plain    = "CREATE TABLE child (id INT, p INT)"
		onUpdate = "CREATE TRIGGER g BEFORE UPDATE ON child FOR EACH ROW "
		onDelete = "CREATE TRIGGER g BEFORE DELETE ON child FOR EACH ROW "
		prune    = "DELETE FROM parent WHERE id = OLD.p"
		rekey    = "UPDATE parent SET n = 0, id = id + 1 WHERE id = OLD.p"
	)
	unlogged := !mysqltest.Engine(t).Version.AtLeast(9, 6)
	for _, c := range []struct {
		refused    bool // whether the last statement is refused
		statements []string
	}{
		{false, []string{keyless, onDelete + "UPDATE parent SET n = n - 1 WHERE id = OLD.p"}},
		{false, []string{keyless, onUpdate + "INSERT INTO parent VALUES (NEW.p, 1) ON DUPLICATE KEY UPDATE n = n + 1"}},
		{false, []string{keyless, onUpdate + "BEGIN SELECT id INTO @i FROM parent LIMIT 1 FOR UPDATE; SET NEW.id = REPLACE(1, 1, 2); END"}},
		{false, []string{keyless, onDelete + "DELETE o FROM other o JOIN parent ON o.id = parent.id"}},
		{false, []string{keyless, onDelete + "UPDATE other o, parent SET o.id = 1, parent.n = 2"}},
		{false, []string{keyless, "CREATE TRIGGER g AFTER DELETE ON child FOR EACH ROW " + prune}},
		{false, []string{keyless, "CREATE TRIGGER g BEFORE DELETE ON parent FOR EACH ROW DELETE FROM child WHERE p = OLD.id"}},
		{false, []string{keyless, onDelete + "BEGIN IF 1 THEN DO 1; END IF; END; DELETE FROM parent"}},
		{false, []string{"CREATE TABLE child (p INT, FOREIGN KEY (p) REFERENCES parent (id))", onDelete + prune}},
		{false, []string{"CREATE TABLE child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE SET NULL)", onDelete + prune}},
		{false, []string{keyless, "ALTER TABLE child DROP FOREIGN KEY up; " + onDelete + prune}},
		{unlogged, []string{keyed, onDelete + prune}},
		{unlogged, []string{keyed, onUpdate + rekey}},
		{unlogged, []string{keyed + "; " + onUpdate + rekey}},
		{unlogged, []string{keyed, "DELETE p, c FROM parent p LEFT JOIN child c ON c.p = p.id"}},
		{unlogged, []string{keyed, "UPDATE parent, child SET parent.id = 2, child.p = 2"}},
		{true, []string{keyless, "DELETE FROM parent, child USING parent JOIN child"}},
		{true, []string{keyed, "CREATE TABLE leaf (p INT, FOREIGN KEY (p) REFERENCES child (id) ON DELETE SET NULL)", "DELETE leaf, parent FROM leaf, parent"}},
		{false, []string{keyless, "DELETE parent FROM parent JOIN child", "DELETE child, other FROM child, other, parent",
			"UPDATE parent, child SET parent.n = 1, child.id = 2"}},
		{true, []string{keyed, onUpdate + prune}},
		{true, []string{"CREATE TABLE child (p INT PRIMARY KEY, " + cascades + ")", onUpdate + rekey}},
		{true, []string{keyless, onDelete + prune}},
		{true, []string{keyless, "/*!50003 CREATE*/ /*!50017 DEFINER=`root`@`localhost`*/ /*!50003 TRIGGER `g` BEFORE UPDATE ON `child` FOR EACH ROW " +
			rekey + " */"}},
		{true, []string{keyless, onDelete + "BEGIN DO 1; IF 1 THEN DELETE x FROM other JOIN safety.parent AS x USING (id); END IF; END"}},
		{true, []string{keyless, onDelete + "REPLACE parent VALUES (OLD.p, 0)"}},
		{true, []string{keyless + "; " + onDelete + prune}},
		{true, []string{plain, onDelete + prune, "SET sql_select_limit = 0, NAMES latin1, sql_mode = ANSI", "ALTER TABLE child ADD " + cascades}},
		{true, []string{keyless, onDelete + "CALL Prüne(OLD.p)", "CREATE PROCEDURE pruné(i INT) DELETE FROM parent WHERE id = i"}},
		{true, []string{keyless, onDelete + "CALL Prune(OLD.p)", "CREATE PROCEDURE prune(i INT) DELETE FROM parent WHERE id = i"}},
		{true, []string{keyless, "CREATE FUNCTION f() RETURNS INT DETERMINISTIC BEGIN DELETE FROM parent; RETURN 1; END", onDelete + "DO f()"}},
		{true, []string{keyless, onDelete + "INSERT INTO other VALUES (1)", "CREATE TRIGGER h AFTER INSERT ON other FOR EACH ROW DELETE FROM parent"}},
		{true, []string{keyless, onDelete + "UPDATE parent SET n = 1", "CREATE TRIGGER h BEFORE UPDATE ON parent FOR EACH ROW SET NEW.id = 5"}},
		{true, []string{keyless, "CREATE VIEW v AS SELECT * FROM parent", onDelete + "DELETE FROM v"}},
		{true, []string{keyless, onDelete + "UPDATE v SET k = 2", "CREATE VIEW v (k) AS SELECT id FROM parent"}},
		{true, []string{keyless, "CREATE VIEW v AS SELECT id AS k FROM parent", "CREATE VIEW w AS SELECT k FROM v", onDelete + "UPDATE w SET k = 2"}},
		{false, []string{keyless, "CREATE VIEW v AS SELECT n AS id FROM parent", onDelete + "UPDATE v SET id = 2", "RENAME TABLE child TO renamed"}},
		{true, []string{keyless, "CREATE VIEW v AS SELECT * FROM parent", "DELETE v, child FROM v JOIN child"}},
		{true, []string{keyless, "CREATE VIEW v (k) AS SELECT id FROM parent", "CREATE VIEW w AS TABLE child", "UPDATE v, w SET v.k = 2, w.id = 2"}},
		{false, []string{keyless, "CREATE VIEW v AS SELECT n AS id FROM parent", "UPDATE v, child SET v.id = 2, child.id = 2"}},
		{false, []string{keyless, "CREATE VIEW v AS SELECT n, p FROM parent JOIN child ON p = parent.id", "UPDATE v, other SET v.n = 2, other.id = 2"}},
		{true, []string{keyless, onDelete + "DELETE FROM other", "RENAME TABLE other TO former, parent TO other"}},
		{true, []string{keyless, onDelete + "DELETE FROM later", "ALTER TABLE parent RENAME later"}},
		{true, []string{plain, onDelete + prune, "ALTER TABLE child ADD (x INT, " + cascades + ")"}},
		{true, []string{keyless, onDelete + "DELETE FROM other",
			"ALTER TABLE parent ADD CONSTRAINT k FOREIGN KEY (n) REFERENCES other (id) ON DELETE CASCADE"}},
		{true, []string{"CREATE TABLE child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE SET NULL)", onDelete + prune,
			"ALTER TABLE child DROP PRIMARY KEY"}},
	} {
		s.exec(t, "DROP DATABASE IF EXISTS safety")
		s.exec(t, "CREATE DATABASE safety")
		db := openDB(t, n.rw, "safety", func(c *mysql.Config) { c.DBName, c.MultiStatements = "safety", true })
		db.SetMaxOpenConns(1)
		statements := append([]string{parent, "CREATE TABLE other (id INT PRIMARY KEY)"}, c.statements...)
		for i, q := range statements {
			_, err := db.Exec(q)
			if want := c.refused && i == len(statements)-1; want != (err != nil) ||
				(want && !(wire.HasCode(err, 1235) && strings.Contains(err.Error(), "followers"))) {
				t.Errorf("%q: %s: got %v, want a refusal: %v", c.statements, q, err, want)
			}
		}
		var message string
		_ = db.QueryRow("SHOW WARNINGS").Scan(new(string), new(int), &message) // there may be no row
		updates := strings.Contains(strings.TrimPrefix(strings.Join(c.statements, ";"), keyed), "UPDATE")
		if want := !c.refused && strings.HasPrefix(c.statements[0], keyed) && updates; want != strings.Contains(message, "external replicas stop") {
			t.Errorf("%q: got the warning %q, want one for readers: %v", c.statements, message, want)
		}
		_ = db.Close()
	}

	db := openDB(t, n.rw, "safety", func(c *mysql.Config) { c.DBName, c.MultiStatements = "safety", true })
	db.SetMaxOpenConns(1)
	for _, q := range []string{"SELECT 1 UNION SELECT 2 UNION SELECT 3", "CREATE PROCEDURE p() DO 1"} {
		if _, err := db.Exec(q); err != nil {
			t.Fatal(err)
		}
	}
	var found int
	if err := db.QueryRow("SELECT FOUND_ROWS()").Scan(&found); err != nil || found != 3 {
		t.Errorf("FOUND_ROWS() is %d after the check: %v", found, err)
	}
}
