package diagnostics

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// explainTimeout limits how long Explain runs, and therefore how long it holds metadata locks.
const explainTimeout = 3 * time.Second

// Plan is the result of EXPLAIN FORMAT=TRADITIONAL.
type Plan struct {
	Rows []PlanRow
	// AsSelect is set if the plan is that of the SELECT that finds the rows of an UPDATE or a DELETE.
	AsSelect bool
}

// PlanRow has the columns of EXPLAIN, with zero values for NULL.
type PlanRow struct {
	SelectType, Table, Partitions, Type, PossibleKeys, Key, Ref string

	Rows     uint64
	Filtered float64
	Extra    string
}

// Explain returns the query plan of a sampled client statement, without executing any part of that
// statement. The optimizer may read only index statistics, the ends of index ranges, and single
// rows by a unique key, and must lock no row. If Explain cannot guarantee this for a statement, it
// returns an error of the type Unexplainable. Errors of other types can contain the statement's
// text, including its literals.
//
// The statement is untrusted text, and a plain EXPLAIN can execute its subqueries and functions.
// Explain therefore never sends the client's text for execution. It checks the statement's tokens,
// builds a SELECT from them, and verifies that this SELECT uses only base tables.
func (s Queries) Explain(ctx context.Context, x Sample) (plan Plan, err error) {
	query, converted, err := selectOf(x)
	if err != nil {
		return plan, err
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	conn, end, err := s.Session(ctx)
	if err != nil {
		return plan, err
	}
	defer end()
	var id, unfinished uint64
	err = table.Inspect(ctx, conn, "SELECT CONNECTION_ID(), COUNT(*) FROM information_schema.processlist "+
		"WHERE command = 'Killed' AND user = SUBSTRING_INDEX(CURRENT_USER(), '@', 1) AND info LIKE 'EXPLAIN %'", nil,
		func(row *sql.Rows) error { return row.Scan(&id, &unfinished) })
	if err != nil {
		return plan, fmt.Errorf("open session: %w", err)
	}
	if unfinished > 0 {
		return plan, Unexplainable("an earlier EXPLAIN has not ended yet")
	}
	rows, err := explainOn(ctx, conn, x, query)
	switch {
	case err == nil:
		return Plan{rows, converted}, nil
	case sqladmin.IsLockTimeout(err):
		return plan, Unexplainable("another session holds or awaits a metadata lock on one of its tables")
	case ctx.Err() != nil: // the optimizer does not notice that its client has disconnected
		if err := s.End(context.WithoutCancel(ctx), id); err != nil {
			return plan, err
		}
		return plan, Unexplainable(fmt.Sprintf("the optimizer has not finished within %v", explainTimeout))
	}
	return plan, err
}

func explainOn(ctx context.Context, conn *sql.Conn, x Sample, query string) ([]PlanRow, error) {
	err := table.Exec(ctx, conn, "USE "+OwnSchema, "SET NAMES utf8mb4",
		"SET SESSION optimizer_switch = DEFAULT, sql_mode = '', lock_wait_timeout = 1, transaction_isolation = 'READ-COMMITTED'", "START TRANSACTION READ ONLY")
	if err != nil {
		return nil, err
	}
	// Verify that this session parses the sample statement as the client's session did, by
	// computing the digest again and comparing it with the recorded one. In a multi-statement
	// query, the digest includes the semicolon that follows the statement.
	var same bool
	var switches string
	err = conn.QueryRowContext(ctx, "SELECT STATEMENT_DIGEST(?) = ?, @@optimizer_switch", x.Text, x.Digest).Scan(&same, &switches)
	if (err == nil && !same) || wire.HasCode(err, wire.CodeDigestParse, wire.CodeDigestParseUndisclosed) {
		return nil, errMisread
	} else if err != nil {
		return nil, fmt.Errorf("compute the digest: %w", err)
	}
	classic, _ := ClassicOptimizer(switches) // the session ends after this EXPLAIN
	if err := table.Exec(ctx, conn, classic...); err != nil {
		return nil, err
	}
	explain := ExplainAsTable
	if x.Schema != "" {
		explain += "FOR SCHEMA " + sqltext.Name(x.Schema) + " "
	}
	if err := lockBaseTables(ctx, conn, explain, query); err != nil {
		return nil, err
	}
	var rows []PlanRow
	err = table.Each(ctx, conn, explain+query, nil, func(row *sql.Rows) error {
		var text [8]sql.NullString
		var count sql.Null[uint64]
		var filtered sql.NullFloat64
		err := row.Scan(new(any), &text[0], &text[1], &text[2], &text[3], &text[4], &text[5], new(any), &text[6], &count, &filtered, &text[7])
		rows = append(rows, PlanRow{
			SelectType: text[0].String, Table: text[1].String, Partitions: text[2].String, Type: text[3].String, PossibleKeys: text[4].String,
			Key: text[5].String, Ref: text[6].String, Rows: count.V, Filtered: filtered.Float64, Extra: text[7].String,
		})
		return err
	})
	if len(classic) > 0 && len(rows) > 0 {
		rows[0].Extra = strings.TrimPrefix(rows[0].Extra+"; "+classicPlan, "; ")
	}
	return rows, err
}

// classicPlan is added to a plan that the server need not use.
const classicPlan = "Plan of the classic optimizer, while the server uses the hypergraph optimizer"

// lockBaseTables acquires the metadata locks that a query needs, without evaluating the query. The
// locks are held until the transaction ends, so no table can be replaced with a view.
// lockBaseTables fails unless all locked objects are InnoDB tables outside the system schemas.
//
// To do so, it runs EXPLAIN on "SELECT ... USE INDEX (none) UNION ALL (query)". The server first
// locks all tables, views and stored functions of that statement, and then resolves the query
// blocks in order. The first block fails because of its invalid index hint. The given query is thus
// never resolved, but its locks remain.
func lockBaseTables(ctx context.Context, conn *sql.Conn, explain, query string) error {
	const first = "setup_actors"
	_, err := conn.ExecContext(ctx, explain+"SELECT 1 FROM performance_schema."+first+" USE INDEX (none) UNION ALL ("+query+")")
	if err == nil {
		return Unexplainable("this server has accepted an invalid index hint")
	} else if !wire.HasCode(err, wire.CodeNoSuchKey) {
		return err
	}
	type object struct{ kind, schema, name string }
	locked, err := table.Collect(ctx, conn, `SELECT object_type, object_schema, object_name FROM performance_schema.metadata_locks
		WHERE owner_thread_id = PS_CURRENT_THREAD_ID() AND object_type IN ('TABLE', 'FUNCTION', 'PROCEDURE')`, nil,
		func(o *object) []any { return []any{&o.kind, &o.schema, &o.name} })
	if err != nil {
		return fmt.Errorf("list the tables of a statement: %w", err)
	}
	instrumented := false
	for _, o := range locked {
		if o.kind != "TABLE" {
			return Unexplainable("it uses a stored function, which EXPLAIN might execute")
		}
		if o.schema == "performance_schema" && (o.name == first || o.name == "metadata_locks") {
			instrumented = instrumented || o.name == first
			continue
		}
		var engine string
		err := conn.QueryRowContext(ctx, "SELECT COALESCE(engine, '') FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
			o.schema, o.name).Scan(&engine)
		name := (table.Name{Schema: o.schema, Name: o.name}).Quoted()
		switch {
		case err != nil:
			return fmt.Errorf("read the type of %s: %w", name, err)
		case engine == "":
			return Unexplainable("it uses the view " + name + ", which EXPLAIN might execute")
		case engine != "InnoDB" || o.schema == "mysql" || o.schema == "sys":
			return Unexplainable("it uses " + name + ", which is not an InnoDB table of the application")
		}
	}
	if !instrumented {
		return Unexplainable("the Performance Schema does not show metadata locks")
	}
	return nil
}
