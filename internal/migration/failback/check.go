package failback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxNamed is the number of objects that a notice names.
const maxNamed = 10

// CommittedBeyond returns the GTIDs that the server has executed, minus the given GTID set.
func (s *Server) CommittedBeyond(ctx context.Context, set string) (others string, err error) {
	if err := s.db.QueryRowContext(ctx, "SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, ?)", set).Scan(&others); err != nil {
		return "", fmt.Errorf("compare the source server's GTIDs with the cut-over: %w", err)
	}
	return strings.ReplaceAll(others, "\n", ""), nil
}

// CommittedAfter searches the server's own binary log for the first transaction after the given
// position. It returns that transaction's position as file:offset, or "" if there is none. It fails
// if the binary log no longer contains the given position.
func (s *Server) CommittedAfter(ctx context.Context, from Position) (first string, err error) {
	logs, err := table.Records[map[string]string](ctx, s.db, "SHOW BINARY LOGS")
	if err != nil {
		return "", fmt.Errorf("list the source server's binary logs: %w", err)
	}
	size := func(log map[string]string) uint64 {
		n, _ := strconv.ParseUint(log["file_size"], 10, 64)
		return n
	}
	start := slices.IndexFunc(logs, func(log map[string]string) bool { return log["log_name"] == from.File })
	if start < 0 || size(logs[start]) < from.Offset {
		return "", fmt.Errorf("the source server's binary log no longer contains %v", from)
	}
	for _, log := range logs[start:] {
		if from.File != log["log_name"] {
			from = Position{File: log["log_name"], Offset: 4}
		}
		if size(log) == from.Offset {
			continue
		}
		// Three events are enough: a binary log file begins with a Format_desc and a Previous_gtids
		// event, and the third event is the GTID event of its first transaction.
		events, err := table.Records[map[string]string](ctx, s.db, "SHOW BINLOG EVENTS IN ? FROM ? LIMIT 3", from.File, from.Offset)
		if err != nil {
			return "", fmt.Errorf("read the source server's binary log at %v: %w", from, err)
		}
		for _, e := range events {
			if !slices.Contains([]string{"Format_desc", "Previous_gtids", "Rotate", "Stop"}, e["event_type"]) {
				return from.File + ":" + e["pos"], nil
			}
		}
	}
	return "", nil
}

// ErrDiscards is returned if the server's options make it skip replicated changes without an error.
var ErrDiscards = errors.New("the source server can discard changes of the cluster")

// CheckAppliesAll returns ErrDiscards if the default replication channel has filters, or the server
// ignores errors of its applier.
func (s *Server) CheckAppliesAll(ctx context.Context) error {
	r, err := s.Replica(ctx)
	if err != nil {
		return err
	}
	variables, err := table.Strings(ctx, s.db, `SHOW GLOBAL VARIABLES WHERE value NOT IN ('', 'OFF', 'STRICT')
		AND variable_name IN ('replica_skip_errors', 'slave_skip_errors', 'replica_exec_mode', 'slave_exec_mode')`)
	if err != nil {
		return fmt.Errorf("read the replication options of the source server: %w", err)
	}
	options := r.filters
	for _, v := range variables {
		options = append(options, newTerms.Replace(v[0])+" = "+v[1])
	}
	slices.Sort(options)
	if len(options) == 0 {
		return nil
	}
	return hint.Add(fmt.Errorf("%w: %s", ErrDiscards, strings.Join(slices.Compact(options), ", ")),
		"remove these options there, also from the option file; if it has already replicated from the cluster with them, load a dump of the cluster into it")
}

// Differences returns a notice for each way in which the server silently stores data differently from
// the cluster.
func (s *Server) Differences(ctx context.Context) (notices []api.Problem, err error) {
	if s.version.Before(8, 0, 0) {
		notices = append(notices, api.Problem{
			Name:   problem.FailbackCollation,
			Reason: "MySQL 5.7 lacks utf8mb4_0900_ai_ci, so new tables and databases get utf8mb4_general_ci there, which compares and sorts differently",
			Hint:   remedy.Of(problem.FailbackCollation, remedy.English),
		})
	}
	columns, err := table.Values[string](ctx, s.db, `SELECT CONCAT_WS('.', table_schema, table_name, column_name) FROM information_schema.columns
		WHERE table_schema NOT IN (`+sqltext.TextList(catalog.SystemSchemas)+`) AND extra LIKE 'STORED GENERATED%' AND generation_expression LIKE '% / %'
		ORDER BY 1`)
	if err != nil {
		return nil, fmt.Errorf("list the source server's generated columns: %w", err)
	}
	if len(columns) > 0 {
		notices = append(notices, api.Problem{
			Name: problem.FailbackGenerated,
			Reason: "the source server computes these stored generated columns itself, and can round a division differently: " +
				display.List(columns, maxNamed),
			Hint: remedy.Of(problem.FailbackGenerated, remedy.English),
		})
	}
	return notices, nil
}

// definersQuery lists the views and stored programs whose definer does not exist.
const definersQuery = `SELECT DISTINCT CONCAT(o.name, ' (', o.definer, ')') FROM (
	SELECT CONCAT('trigger ', trigger_schema, '.', trigger_name) name, definer FROM information_schema.triggers
	UNION ALL SELECT CONCAT(LOWER(routine_type), ' ', routine_schema, '.', routine_name), definer FROM information_schema.routines
		WHERE security_type = 'DEFINER'
	UNION ALL SELECT CONCAT('view ', table_schema, '.', table_name), definer FROM information_schema.views WHERE security_type = 'DEFINER'
	UNION ALL SELECT CONCAT('event ', event_schema, '.', event_name), definer FROM information_schema.events) o
	WHERE BINARY o.definer NOT IN (SELECT BINARY CONCAT(user, '@', host) FROM mysql.user) ORDER BY 1`

// MissingDefiners returns a notice about the views and stored programs that fail on the server with
// error 1449. That happens to those that an account which only the cluster has, such as its first
// administrator, has created since the cut-over.
func (s *Server) MissingDefiners(ctx context.Context) []api.Problem {
	objects, err := table.Values[string](ctx, s.db, definersQuery)
	switch {
	case err != nil:
		return []api.Problem{{
			Name:   problem.FailbackDefinersUnchecked,
			Reason: "the definers of views and stored programs were not checked: " + err.Error(),
			Hint:   remedy.Of(problem.FailbackDefinersUnchecked, remedy.English),
		}}
	case len(objects) > 0:
		return []api.Problem{{
			Name:   problem.FailbackDefiners,
			Reason: "these objects fail on the source server with error 1449, because it lacks their definers: " + display.List(objects, maxNamed),
			Hint:   remedy.Of(problem.FailbackDefiners, remedy.English),
		}}
	}
	return nil
}
