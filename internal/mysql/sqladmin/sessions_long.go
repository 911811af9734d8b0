package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const (
	// A write is large if it has changed largeWriteRows, or has locked ten times as many for its changes.
	largeWriteRows = 10_000
	// largeWriteAge is the age below which a write is still cheap to repeat.
	largeWriteAge = 2 * time.Second
	// abandonedAfter is the silence after which a transaction is not expected to end by itself.
	abandonedAfter = 10 * time.Second
	// blockedAfter is the wait for a lock after which a scheduled event is not expected to end by itself.
	blockedAfter = 2 * time.Second
)

// Origin says who has begun a LongOperation.
type Origin string

// The origins of long operations.
const (
	OfClient Origin = "client"
	OfEvent  Origin = "event"
	OfAgent  Origin = "agent"
)

// LongOperation is a large write, the rollback of such a statement, DDL that can rebuild a table, or a run of a
// scheduled event.
type LongOperation struct {
	Connection uint32
	Origin     Origin
	User, Host string
	Event      string // the event's schema and name, if the Performance Schema shows them
	Verb       string // the statement's first word; empty between two statements
	Seconds    int64
	Rows       int64 // those that a large write has changed, or has yet to roll back
	RollsBack  bool
	Blocked    bool // it is a scheduled event without a large write, and has waited long for a lock
}

// isEventSession selects the runs of scheduled events. A client has the same command while it logs in, but its host
// includes a port.
const isEventSession = "(command = 'Connect' AND " + isLoggedInClient + " AND CAST(host AS CHAR) NOT REGEXP '[^:]:[0-9]+$')"

// workQuery returns the sessions that may be in a long operation. It omits the rollback of a whole transaction, which
// neither delays a demotion nor has work to lose.
const workQuery = `SELECT id, IF(` + isEventSession + `, 'event', IF(` + IsAgentSession + `, 'agent', 'client')), user, COALESCE(host, ''),
		COALESCE(LEFT(info, ?), ''), time, command = 'Killed', COALESCE(` + WaitsForLock + ` OR state = 'User lock', FALSE)
	FROM information_schema.processlist
	WHERE ` + isEventSession + ` OR (` + isLoggedInClient + ` AND (LEFT(info, 8) <> 'rollback' OR (command = 'Sleep' AND time < ?)))
	ORDER BY id`

// LongOperations returns the work that takes long to repeat or to roll back, or that nobody would repeat. It reads
// SHOW ENGINE INNODB STATUS, because another program that polls INNODB_TRX keeps that table from being refreshed.
func (s *Sessions) LongOperations(ctx context.Context) (list []LongOperation, err error) {
	status, err := s.innodbStatus(ctx)
	if err != nil {
		return nil, err
	}
	transactions := activeTransactions(status)
	err = s.QueryRows(ctx, "list long operations", workQuery, []any{logtext.MaxLength, abandonedAfter.Seconds()}, func(row *sql.Rows) error {
		var o LongOperation
		var text string
		var waits bool
		if err := row.Scan(&o.Connection, &o.Origin, &o.User, &o.Host, &text, &o.Seconds, &o.RollsBack, &waits); err != nil {
			return err
		}
		if t := transactions[o.Connection]; t.isLarge() {
			o.Rows, o.Seconds = t.changed, max(o.Seconds, t.seconds)
			o.RollsBack = o.RollsBack || t.rollsBack
		} else if o.Origin == OfEvent {
			o.Blocked = (waits || t.waits) && o.Seconds >= int64(blockedAfter.Seconds())
		}
		if o.Rows > 0 || o.Origin != OfClient || ddl.ParseText(text, sqltext.Mode{}).MayRebuild() {
			o.Verb = strings.ToUpper(syntax.HeadingOf(text, sqltext.Mode{}).Verb)
			list = append(list, o)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return list, s.nameEvents(ctx, list)
}

// nameEvents sets LongOperation.Event.
func (s *Sessions) nameEvents(ctx context.Context, list []LongOperation) error {
	if !slices.ContainsFunc(list, func(o LongOperation) bool { return o.Origin == OfEvent }) {
		return nil
	}
	rows, err := table.Strings(ctx, s.db, `SELECT processlist_id, CONCAT(object_schema, '.', object_name)
		FROM performance_schema.events_statements_current JOIN performance_schema.threads USING (thread_id) WHERE object_type = 'EVENT'`)
	if err != nil {
		return fmt.Errorf("name running events: %w", err)
	}
	names := map[string]string{}
	for _, row := range rows {
		names[row[0]] = row[1]
	}
	for i := range list {
		list[i].Event = names[fmt.Sprint(list[i].Connection)]
	}
	return nil
}

// activeTransaction is what the InnoDB status shows of a transaction.
type activeTransaction struct {
	seconds, locked, changed int64
	waits, rollsBack         bool
}

func (t activeTransaction) isLarge() bool {
	return t.seconds >= int64(largeWriteAge.Seconds()) && (t.changed >= largeWriteRows || (t.changed > 0 && t.locked >= 10*largeWriteRows))
}

var describedTransaction = regexp.MustCompile(`(?m)^---TRANSACTION \d+, ACTIVE (?:\(PREPARED\) )?(\d+) sec.*\n(?:mysql tables in use.*\n)?` +
	`([A-Z ]*)\d+ lock struct\(s\), heap size \d+, (\d+) row lock\(s\).*?(?:undo log entries (\d+))?\nMySQL thread id (\d+),`)

// activeTransactions parses the InnoDB status. The text of a statement can imitate the description of another
// connection, so a large transaction is never replaced. A status that is too long lacks the newest transactions.
func activeTransactions(status string) map[uint32]activeTransaction {
	number := func(digits string) int64 {
		n, _ := strconv.ParseInt(digits, 10, 64) // 0 for a transaction without changes
		return n
	}
	all := map[uint32]activeTransaction{}
	for _, m := range describedTransaction.FindAllStringSubmatch(status, -1) {
		if id := uint32(number(m[5])); !all[id].isLarge() {
			all[id] = activeTransaction{
				seconds: number(m[1]), locked: number(m[3]), changed: number(m[4]), waits: m[2] == "LOCK WAIT ", rollsBack: m[2] == "ROLLING BACK ",
			}
		}
	}
	return all
}

// RollingBack returns the killed clients whose statements have not ended yet, except those that are committing.
func (s *Sessions) RollingBack(ctx context.Context) ([]uint32, error) {
	return s.ClientsWhere(ctx, "command = 'Killed' AND info IS NOT NULL AND COALESCE(state, '') NOT LIKE 'waiting for %'")
}
