package sessiondiff

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// Executions counts how often servers have executed the queries of sessions. The key is a query's digest text.
// MySQL 8.4 does not count prepared statements.
type Executions map[string]Execution

// Execution is an entry of Executions.
type Execution struct {
	Count int
	// Unusable is at least the number of executions with an error or a warning.
	Unusable int
}

const executionsQuery = `SELECT digest_text, count_star, sum_errors + sum_warnings FROM performance_schema.events_statements_summary_by_digest
	WHERE digest_text RLIKE '^(EXECUTE )?(SELECT|WITH|TABLE|[(]) ' AND digest_text NOT LIKE '%performance_schema%'`

// ResetExecutions sets the servers' counters to zero.
func ResetExecutions(ctx context.Context, servers ...*sql.DB) error {
	for _, db := range servers {
		if err := execAll(ctx, db, "TRUNCATE performance_schema.events_statements_summary_by_digest"); err != nil {
			return err
		}
	}
	return nil
}

// CountExecutions returns the sums of the servers' counters. They must run with the Performance Schema.
func CountExecutions(ctx context.Context, servers ...*sql.DB) (Executions, error) {
	all := Executions{}
	for _, db := range servers {
		if err := all.add(ctx, db); err != nil {
			return nil, fmt.Errorf("count executions: %w", err)
		}
	}
	return all, nil
}

func (e Executions) add(ctx context.Context, db *sql.DB) error {
	rows, err := db.QueryContext(ctx, executionsQuery)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var text string
		var count, unusable int
		if err := rows.Scan(&text, &count, &unusable); err != nil {
			return err
		}
		e[text] = Execution{e[text].Count + count, e[text].Unusable + unusable}
	}
	return rows.Err()
}

// Repetitions compares the executions of the same sessions on a cluster and on the stock server.
type Repetitions struct {
	// OnFollowers is the number of executions on followers. Explained is the number of additional executions that
	// are due to an error or a warning on a follower, and Unexplained is the number of the others.
	OnFollowers, Explained, Unexplained int
	Queries                             []string // those with unexplained executions
}

// FindRepetitions checks that the cluster has executed each query as often as the stock server has, unless it has
// failed or raised a warning on a follower. It ignores the cluster's own queries, which the stock server has not seen.
// Repetitions above the limit of exception.RepeatedSplitQuery count as unexplained.
func FindRepetitions(stock, master, followers Executions) (r Repetitions) {
	for _, text := range slices.Sorted(maps.Keys(followers)) {
		f, once := followers[text], stock[text].Count
		if once == 0 {
			continue
		}
		additional := min(max(f.Count+master[text].Count-once, 0), f.Count)
		r.OnFollowers += f.Count
		r.Explained += min(additional, f.Unusable)
		if additional > f.Unusable {
			r.Unexplained += additional - f.Unusable
			r.Queries = append(r.Queries, fmt.Sprintf("%d on the master and %d on followers, instead of %d: %s", master[text].Count, f.Count, once, text))
		}
	}
	if limit := exception.RepeatedSplitQuery.Limit(r.OnFollowers); r.Explained > limit {
		r.Queries = append(r.Queries, fmt.Sprintf("exception %s occurs %d times; the limit is %d", exception.RepeatedSplitQuery, r.Explained, limit))
		r.Unexplained += r.Explained - limit
		r.Explained = limit
	}
	return r
}
