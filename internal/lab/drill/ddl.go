package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	mysql "github.com/go-sql-driver/mysql"
)

// Parameters of the ddl workload.
const (
	ddlSchema = "storm"
	ddlPause  = 200 * time.Millisecond
	ddlLimit  = 15 * time.Second // timeout of one statement
)

// ddl is a workload that creates, alters and drops schema objects, accounts and grants, one
// statement at a time. Its Check method verifies only which tables exist, according to the
// acknowledged CREATE TABLE and DROP TABLE statements. The other objects are left to
// Cluster.Compare, which compares the complete final state of the members.
type ddl struct {
	*clientGroup
	env   Env
	round int

	mu                             sync.Mutex
	kept, dropped                  []string // tables that must exist, and tables that must not, according to acknowledged statements
	acknowledged, refused, unknown int
}

func startDDL(ctx context.Context, s Env) (Load, error) {
	if err := prepare(ctx, s.Target, "CREATE DATABASE IF NOT EXISTS "+ddlSchema); err != nil {
		return nil, err
	}
	d := &ddl{clientGroup: newClientGroup(ctx), env: s}
	// Use only one client, on the first node's port, so that the table names and the statement
	// order are deterministic.
	return d, d.client(s, s.Target.Ports()[0].RW, ddlSchema, ddlPause, d.runRound)
}

// createTableStep is the index of the CREATE TABLE statement in the result of ddl.steps.
const createTableStep = 1

// steps returns the statements of round n. Each round creates and changes its own set of objects.
func (d *ddl) steps(n int) []string {
	t := fmt.Sprintf("t%d", n)
	u := fmt.Sprintf("'storm%d'@'%%'", n)
	other := fmt.Sprintf("%s%d", ddlSchema, n)
	return []string{
		// The table does not exist yet, so this DROP normally does nothing. But if a member applied
		// it after the following CREATE TABLE, the table would be missing there. The DROP thus
		// reveals statements that are applied out of order.
		"DROP TABLE IF EXISTS " + t,
		"CREATE TABLE " + t + " (id INT AUTO_INCREMENT PRIMARY KEY, a INT, b VARCHAR(40) DEFAULT 'x')",
		"INSERT INTO " + t + " (a) VALUES (1), (2), (3)",
		"CREATE USER " + u + " IDENTIFIED BY 'storm'",
		"GRANT SELECT, INSERT ON storm." + t + " TO " + u,
		"ALTER TABLE " + t + " ADD COLUMN c INT NOT NULL DEFAULT 7, ALGORITHM=INSTANT",
		"CREATE PROCEDURE p" + fmt.Sprint(n) + "(x INT) INSERT INTO " + t + " (a) VALUES (x)",
		"GRANT EXECUTE ON PROCEDURE storm.p" + fmt.Sprint(n) + " TO " + u,
		"CALL p" + fmt.Sprint(n) + "(4)",
		"ALTER TABLE " + t + " ADD INDEX by_a (a), ALGORITHM=INPLACE",
		"CREATE VIEW v" + fmt.Sprint(n) + " AS SELECT a, c FROM " + t,
		"CREATE TRIGGER g" + fmt.Sprint(n) + " BEFORE INSERT ON " + t + " FOR EACH ROW SET NEW.c = NEW.a + 1",
		"INSERT INTO " + t + " (a) VALUES (5)",
		"ALTER TABLE " + t + " MODIFY b TEXT, ALGORITHM=COPY",
		"CREATE ROLE r" + fmt.Sprint(n),
		"GRANT UPDATE ON storm.* TO r" + fmt.Sprint(n),
		"GRANT r" + fmt.Sprint(n) + " TO " + u,
		"SET DEFAULT ROLE r" + fmt.Sprint(n) + " TO " + u,
		"GRANT SELECT, XA_RECOVER_ADMIN ON *.* TO " + u,
		"GRANT SELECT ON `sto%`.* TO " + u,
		"CREATE TABLE c" + fmt.Sprint(n) + " AS SELECT * FROM " + t,
		"REVOKE INSERT ON storm." + t + " FROM " + u,
		"TRUNCATE TABLE c" + fmt.Sprint(n),
		"RENAME TABLE c" + fmt.Sprint(n) + " TO e" + fmt.Sprint(n),
		"ALTER USER " + u + " ACCOUNT LOCK",
		// The next four statements leave a grant on a routine that no longer exists, because DROP
		// DATABASE does not revoke the grants on the database's routines.
		"CREATE DATABASE " + other,
		"CREATE PROCEDURE " + other + ".p() SELECT 1",
		"GRANT EXECUTE ON PROCEDURE " + other + ".p TO " + u,
		"DROP DATABASE " + other,
		"DROP TABLE e" + fmt.Sprint(n),
	}
}

// undo returns the statements that drop the objects created in round n. Only even-numbered rounds
// run these statements, so the objects of the other rounds remain.
func (d *ddl) undo(n int) []string {
	return []string{
		fmt.Sprintf("DROP VIEW v%d", n), fmt.Sprintf("DROP PROCEDURE p%d", n), fmt.Sprintf("DROP TRIGGER g%d", n),
		fmt.Sprintf("DROP ROLE r%d", n), fmt.Sprintf("DROP USER 'storm%d'@'%%'", n), fmt.Sprintf("DROP TABLE t%d", n),
	}
}

// runRound runs one round of DDL statements (see steps). A rejected statement is not a failure of
// the drill: it may need an object from an earlier statement whose outcome was unknown.
func (d *ddl) runRound(conn *sql.Conn) error {
	d.round++
	steps := d.steps(d.round)
	if d.round%2 == 0 {
		steps = append(steps, d.undo(d.round)...)
	}
	table := fmt.Sprintf("t%d", d.round)
	for i, q := range steps {
		d.env.Pace.wait(d.ctx)
		o, err := d.statement(conn, q)
		d.mu.Lock()
		switch {
		case o == Acknowledged && i == createTableStep:
			d.kept = append(d.kept, table)
		case i == len(steps)-1 && d.round%2 == 0 && len(d.kept) > 0 && d.kept[len(d.kept)-1] == table && o != Refused:
			d.kept = d.kept[:len(d.kept)-1] // DROP TABLE was sent, so the table may no longer exist
			if o == Acknowledged {
				d.dropped = append(d.dropped, table)
			}
		}
		d.mu.Unlock()
		if o == Unknown {
			return err
		}
		if d.ctx.Err() != nil {
			return nil //nolint:nilerr // the load is over
		}
	}
	return nil
}

func (d *ddl) statement(conn *sql.Conn, q string) (Outcome, error) {
	ctx, cancel := context.WithTimeout(context.Background(), ddlLimit)
	defer cancel()
	begin := d.env.Rec.Now()
	_, err := conn.ExecContext(ctx, q)
	o := classifyStatement(err)
	d.env.Rec.Write("ddl", begin, d.env.Rec.Now(), o, q, err)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch o {
	case Acknowledged:
		d.acknowledged++
	case Refused:
		d.refused++
	default:
		d.unknown++
	}
	return o, err
}

// classifyStatement returns the outcome of a statement that can fail for many reasons, such as a
// missing table. It is like the function Classify, but treats a server error as Refused where
// Classify would return Unknown. The exceptions are ER_SERVER_SHUTDOWN and ER_QUERY_INTERRUPTED,
// whose outcome remains Unknown.
func classifyStatement(err error) Outcome {
	o := Classify(err)
	var serverErr *mysql.MySQLError
	if o == Unknown && errors.As(err, &serverErr) && serverErr.Number != codeShutdown && serverErr.Number != codeInterrupted {
		return Refused
	}
	return o
}

// If a statement fails with one of these server error codes, it may still have taken effect.
const (
	codeShutdown     = 1053
	codeUnknownError = 1105
	codeInterrupted  = 1317
)

// Check verifies that each table exists if its last acknowledged statement was CREATE, and is
// absent if that statement was DROP.
func (d *ddl) Check(ctx context.Context) (Finding, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := Finding{Load: "ddl", Acked: d.acknowledged,
		Summary: fmt.Sprintf("%d statements acknowledged, %d refused, %d unknown", d.acknowledged, d.refused, d.unknown)}
	for _, p := range d.env.Target.Ports() {
		db, err := d.env.Target.Open(p.RO, "")
		if err != nil {
			return f, err
		}
		names, err := query(ctx, db, "SELECT table_name FROM information_schema.tables WHERE table_schema = '"+ddlSchema+"'")
		db.Close()
		if err != nil {
			return f, fmt.Errorf("read tables of node %d: %w", p.Node, err)
		}
		present := map[string]bool{}
		for _, n := range names {
			present[n] = true
		}
		for _, t := range d.kept {
			if !present[t] {
				f.Violations = append(f.Violations, fmt.Sprintf("node %d: table %s was created but does not exist", p.Node, t))
			}
		}
		for _, t := range d.dropped {
			if present[t] {
				f.Violations = append(f.Violations, fmt.Sprintf("node %d: table %s was dropped but still exists", p.Node, t))
			}
		}
	}
	return f, nil
}
