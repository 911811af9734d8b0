package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Source.attempt needs a gap in the source's commits that lasts for several network round trips. A
// batch is the same proof as one multi-statement query, which each reader sends for itself. The gap
// then only has to last while the server executes these statements, however distant the server is.

// batchStep is a statement of a batch. Except for startSnapshot, each returns a result set.
type batchStep struct {
	statement string
	// quiet reports whether the rows show no transaction in progress. It is nil for the other steps.
	quiet func(rows []map[string]string) bool
}

// planBatch returns the steps of a batch, or nil if only Source.attempt works with the server: a
// member of a cluster answers for its binary log in the proxy, and a replica's appliers own GTIDs
// while they wait.
func (o *Source) planBatch(ctx context.Context, control *session) ([]batchStep, error) {
	others, err := table.Strings(ctx, control, "SELECT user FROM mysql.user WHERE user = '"+sqladmin.AgentUser+"'")
	if err == nil && len(others) == 0 {
		others, err = table.Strings(ctx, control, "SELECT id FROM information_schema.processlist WHERE user = 'system user'")
	}
	if len(others) > 0 || wire.HasCode(err, denied...) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("examine the source server for a snapshot: %w", err)
	}
	isZero := func(rows []map[string]string) bool { return len(rows) == 1 && rows[0]["value"] == "0" }
	steps := []batchStep{{statement: o.binlogStatusStatement()}, {"SELECT LENGTH(@@GLOBAL.gtid_owned) AS value", isZero}}
	var gtidsOnly bool
	if err := control.QueryRowContext(ctx, ownersQuery).Scan(&gtidsOnly, new(int)); err != nil {
		return nil, fmt.Errorf("examine the source server for a snapshot: %w", err)
	}
	if !gtidsOnly {
		steps = append(steps, batchStep{anonymousQuery, isZero})
	}
	steps = append(steps, batchStep{statement: startSnapshot})
	if prepared, err := table.Strings(ctx, control, "XA RECOVER"); len(prepared) > 0 {
		return nil, nil // Source.attempt reports them
	} else if err == nil {
		steps = append(steps, batchStep{"XA RECOVER", func(rows []map[string]string) bool { return len(rows) == 0 }})
	} else if !mayNotListXA(err) {
		return nil, err
	}
	return append(steps, steps[0]), nil
}

// runBatch starts the transaction of one reader, and returns its position if that is proved.
func (o *Source) runBatch(ctx context.Context, r *Reader, steps []batchStep) (at Position, proved bool, err error) {
	var statements []string
	for _, step := range steps {
		statements = append(statements, step.statement)
	}
	results, err := table.ResultSets(ctx, r, strings.Join(statements, "; "))
	if err != nil {
		return at, false, fmt.Errorf("start a snapshot of the source server: %w", err)
	}
	steps = slices.DeleteFunc(slices.Clone(steps), func(step batchStep) bool { return step.statement == startSnapshot })
	if len(results) != len(steps) || len(results[0]) != 1 || len(results[len(steps)-1]) != 1 {
		return at, false, fmt.Errorf("start a snapshot of the source server: %d result sets, or no position in them", len(results))
	}
	for i, step := range steps {
		if step.quiet != nil && !step.quiet(results[i]) {
			return at, false, nil
		}
	}
	before, err := o.parsePosition(results[0][0])
	if err != nil {
		return at, false, err
	}
	at, err = o.parsePosition(results[len(steps)-1][0])
	return at, at == before, err
}

// attemptBatches lets all readers run a batch. It keeps the largest group of readers that have
// proved the same position, or returns errBusy if that group has fewer than s.least readers.
func (o *Source) attemptBatches(ctx context.Context, s *snapshot) error {
	var mu sync.Mutex
	groups := map[Position][]*Reader{}
	err := s.each(func(r *Reader) error {
		at, proved, err := o.runBatch(ctx, r, s.batch)
		if proved {
			mu.Lock()
			defer mu.Unlock()
			groups[at] = append(groups[at], r)
		}
		return err
	})
	if err != nil {
		return err
	}
	var largest []*Reader
	for at, group := range groups {
		if len(group) > len(largest) {
			s.at, largest = at, group
		}
	}
	if len(largest) < s.least {
		return errBusy
	}
	for _, r := range s.readers {
		if !slices.Contains(largest, r) {
			reconnect.Discard(r.Conn)
		}
	}
	s.readers = largest
	return nil
}
