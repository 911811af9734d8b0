package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill/statements"
)

// Parameters of the sql workload.
const (
	sqlPause = 60 * time.Millisecond // maximum time between two statements
	sqlLimit = 15 * time.Second      // timeout of one statement
)

// sqlLoad is a workload that sends generated SQL statements to every port. It ignores server
// errors, because the statements are allowed to fail. The requirement is that all members end up
// with the same data. sqlLoad does not check that itself; the drill compares the members after all
// workloads have stopped.
type sqlLoad struct {
	*clientGroup
	env Env
	log *statementLog

	mu                             sync.Mutex
	sessions                       int
	acknowledged, refused, unknown int
}

func startSQL(ctx context.Context, s Env) (Load, error) {
	if err := prepare(ctx, s.Target, statements.Setup...); err != nil {
		return nil, err
	}
	o := &sqlLoad{clientGroup: newClientGroup(ctx), env: s, log: newStatementLog(s.Dir)}
	for i, p := range s.Target.Ports() {
		for j, addr := range []string{p.RW, p.RO} {
			client, readOnly := 2*i+j, j == 1
			o.log.client(client, fmt.Sprintf("%s port of node %d", []string{"read-write", "read-only"}[j], p.Node))
			number := 0
			one := func(conn *sql.Conn) error {
				number++
				return o.session(conn, client, statements.NewSession(s.Seed, client, number-1, readOnly))
			}
			if err := o.client(s, addr, statements.Schema, sqlPause, one, multiStatements); err != nil {
				o.Stop()
				return nil, err
			}
		}
	}
	return o, nil
}

// multiStatements lets a client send several statements at once.
func multiStatements(c *mysql.Config) { c.MultiStatements = true }

// errSessionOver is returned when a generated session has ended, so that the client closes its
// connection.
var errSessionOver = errors.New("the session has ended")

// session runs the statements of a generated session. The connection is not reused afterward.
func (o *sqlLoad) session(conn *sql.Conn, client int, s statements.Session) error {
	o.mu.Lock()
	o.sessions++
	o.mu.Unlock()
	o.log.session(client, s.Scenarios)
	for _, step := range s.Steps {
		wait(o.ctx, rand.N(sqlPause))
		o.env.Pace.wait(o.ctx)
		if o.ctx.Err() != nil {
			return o.ctx.Err()
		}
		if outcome, err := o.step(conn, client, step); outcome == Unknown {
			return err
		}
	}
	return errSessionOver
}

func (o *sqlLoad) step(conn *sql.Conn, client int, s statements.Step) (Outcome, error) {
	ctx, cancel := context.WithTimeout(context.Background(), sqlLimit)
	defer cancel()
	begin := o.env.Rec.Now()
	err := execute(ctx, conn, s)
	outcome := classifyStatement(err)
	end := o.env.Rec.Now()
	if s.Commits {
		o.env.Rec.Write("sql", begin, end, outcome, s.Text, err)
	}
	o.log.add(client, begin, s, outcome, err)
	o.mu.Lock()
	defer o.mu.Unlock()
	switch outcome {
	case Acknowledged:
		o.acknowledged++
	case Refused:
		o.refused++
	default:
		o.unknown++
	}
	return outcome, err
}

func execute(ctx context.Context, conn *sql.Conn, s statements.Step) error {
	if s.Args == nil {
		_, err := conn.ExecContext(ctx, s.Text)
		return err
	}
	stmt, err := conn.PrepareContext(ctx, s.Text)
	if err != nil {
		return err
	}
	_, err = stmt.ExecContext(ctx, s.Args...)
	return errors.Join(err, stmt.Close())
}

// Stop stops the clients and writes their statements to files.
func (o *sqlLoad) Stop() {
	o.clientGroup.Stop()
	o.log.write()
}

// Evidence returns the statements that may have caused the given violations.
func (o *sqlLoad) Evidence(violations []string) []string { return o.log.relatedTo(violations) }

// Check only cleans up, before the drill compares the members. It rolls back prepared XA
// transactions and drops scheduled events. It also drops the schema statements.NonASCIISchema,
// whose objects cannot be compared: MySQL converts their non-ASCII names differently on each
// member. Despite the different names, the drop must remove those objects on all members.
func (o *sqlLoad) Check(ctx context.Context) (Finding, error) {
	o.mu.Lock()
	f := Finding{Load: "sql", Acked: o.acknowledged,
		Summary: fmt.Sprintf("%d sessions, %d statements acknowledged, %d refused, %d unknown", o.sessions, o.acknowledged, o.refused, o.unknown)}
	o.mu.Unlock()
	db, err := o.env.Target.Open(o.env.Target.Ports()[0].RW, "")
	if err != nil {
		return f, err
	}
	defer db.Close()
	left, err := query(ctx, db, "XA RECOVER")
	if err != nil {
		return f, fmt.Errorf("list prepared transactions: %w", err)
	}
	var cleanup []string
	for _, l := range left {
		if x, ok := preparedName(l); ok {
			cleanup = append(cleanup, "XA ROLLBACK "+x)
		}
	}
	events, err := query(ctx, db, "SELECT CONCAT('DROP EVENT `', event_schema, '`.`', event_name, '`') FROM information_schema.events WHERE event_schema = '"+
		statements.Schema+"'")
	if err != nil {
		return f, fmt.Errorf("list events: %w", err)
	}
	for _, q := range append(append(cleanup, events...), "DROP DATABASE "+statements.NonASCIISchema) {
		if _, err := db.ExecContext(ctx, q); err != nil {
			f.Violations = append(f.Violations, fmt.Sprintf("%s: %v", q, err))
		}
	}
	return f, nil
}

// preparedName extracts the XID from a row of XA RECOVER. It reports false unless this workload
// created the transaction.
func preparedName(line string) (string, bool) {
	var format, global, branch int
	var data string
	if _, err := fmt.Sscanf(line, "%d | %d | %d | %s", &format, &global, &branch, &data); err != nil || global > len(data) ||
		!strings.HasPrefix(data, statements.Prepared) {
		return "", false
	}
	return fmt.Sprintf("'%s','%s',%d", data[:global], data[global:], format), true
}
