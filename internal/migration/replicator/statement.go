package replicator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// maxTokens limits how many tokens of a statement are parsed, which bounds memory use. All relevant
// object names occur within this limit.
const maxTokens = 1 << 17

// These are reasons for refusing a transaction.
const (
	statementFormat   = "the source logged the statement instead of the rows that it changes; set binlog_format to ROW in all sessions"
	insideTransaction = "the statement cannot be applied inside a transaction"
)

// query is a query event of the source.
type query struct {
	queryevent.Query
	event   []byte
	heading syntax.Heading
	ddl     ddl.Statement // the parsed statement; object names are in UTF-8 and qualified with a schema
	// inexact is the reason why the text would not make members store what the source has stored.
	inexact error
}

func parseQuery(event []byte) (query, bool) {
	parsed, ok := queryevent.Parse(event)
	return newQuery(parsed, event), ok
}

func newQuery(parsed queryevent.Query, event []byte) query {
	q := query{Query: parsed, event: event, heading: syntax.HeadingOf(parsed.Text, parsed.Mode)}
	if q.heading.IsDDL {
		q.ddl = ddl.ParseHead(q.Text, q.Mode, maxTokens)
		q.ddl.Resolve(q.Schema, q.ToUTF8)
	}
	return q
}

func (q query) outline() *syntax.Statement { return syntax.ParseUpTo(q.Text, q.Mode, maxTokens) }

// statement processes a query event.
func (r *eventReader) statement(h binlog.Header, head []byte) error {
	event, err := r.readWhole(h, head)
	if err != nil {
		return err
	}
	event, inexact := r.repair(event)
	q, ok := parseQuery(event)
	if !ok {
		return fmt.Errorf("read statement: %w", binlog.ErrMalformed)
	}
	q.inexact = inexact
	t := r.txn
	switch s := q.heading; {
	case !t.open && (s.Is("begin") || (s.Is("xa") && (s.Object == "start" || s.Object == "begin"))):
		t.open = true
		if s.Is("xa") {
			t.addChange() // keep even an empty XA transaction, because XA COMMIT needs its XA PREPARE
		}
	case t.open && s.Is("commit", "rollback", "savepoint", "release", "xa"):
		t.ended = s.Is("commit", "rollback") && s.Object != "to"
	default:
		t.ended = !t.open
		t.harmless = s.Is("flush") && !syntax.FlushesPrivileges(q.Text, q.Mode)
		if q, ok, err = r.effectOfDrop(q); err != nil || !ok {
			return err
		}
		if event = r.translate(q); event == nil {
			return nil
		}
		t.addChange()
		r.noteStatement(event)
		t.tx.Statements = true
		if q.storesRows() {
			d := q.ddl
			t.tableDDL = &d
		}
	}
	_, err = t.body.Write(event)
	return err
}

// repair corrects the text that the source has logged inexactly; see queryevent.RepairText. A
// cluster has already done that. If the repair fails, the event is returned unchanged.
func (r *eventReader) repair(event []byte) ([]byte, error) {
	if r.trusted {
		return event, nil
	}
	repaired, err := queryevent.RepairText(event)
	if repaired == nil {
		return event, err
	}
	return repaired, nil
}

// storesRows reports whether a DDL statement makes an earlier comparison of its table's rows
// obsolete. That is the case for CREATE TABLE and ALTER TABLE, which can compute stored values, and
// for RENAME TABLE, which can give rows a table name that has not been compared yet. A statement
// that cannot be parsed counts too.
func (q query) storesRows() bool {
	return q.ddl.Unknown || (q.ddl.Kind == ddl.Table && slices.Contains([]ddl.Verb{ddl.Create, ddl.Alter, ddl.Rename}, q.ddl.Verb))
}

// translate returns the event that members apply in place of a statement, or nil if they apply
// nothing.
func (r *eventReader) translate(q query) []byte {
	t := r.txn
	needsContext := t.context || (t.lastInsertID && q.mayReadLastInsertID())
	t.context, t.lastInsertID = false, false
	if q.heading.IsWrite() || q.heading.Is("call", "with", "select", "do") {
		r.dataStatement(q)
		return nil
	}
	event := r.definition(q)
	switch {
	case event == nil:
	case needsContext && t.replacement == "":
		t.refuse(q, "the statement depends on user variables or other session state")
	case !t.open, q.ddl.Is(ddl.Create, ddl.Table) && !q.ddl.Temporary: // CREATE TABLE ... SELECT is logged with its rows
	case q.ddl.Verb == ddl.Truncate:
		t.replaceBody(q, event, insideTransaction)
	default:
		t.refuse(q, insideTransaction)
	}
	return event
}

// mayReadLastInsertID reports whether a DDL statement may evaluate LAST_INSERT_ID(), directly or in a
// query. The bodies of views and stored programs are not evaluated when they are defined.
func (q query) mayReadLastInsertID() bool {
	if q.ddl.Kind != ddl.Event && q.ddl.Kind != ddl.Table {
		return q.ddl.Unknown
	}
	s := q.outline().WithoutBody()
	return s.Unknown || len(s.Blocks) > 0 || s.Mentions("select") || slices.ContainsFunc(s.Values(), func(value string) bool {
		value = strings.ToLower(value)
		return strings.HasSuffix(value, "last_insert_id") || strings.HasSuffix(value, "identity")
	})
}

// emptiesMemoryTable matches what MySQL 5.7 logs for each MEMORY table after a restart.
var emptiesMemoryTable = regexp.MustCompile("^DELETE FROM (`(?:[^`]|``)+`\\.`(?:[^`]|``)+`)$")

// dataStatement processes DML in statement format, which members do not apply.
func (r *eventReader) dataStatement(q query) {
	if r.selection(q).changesOnlyExcluded() { // omit a statement that changes only an excluded table, such as a hosted service's heartbeat table
		return
	}
	if m := emptiesMemoryTable.FindStringSubmatch(q.Text); m != nil {
		r.txn.tx.Statements = true
		r.txn.replaceBody(q, queryevent.WithUTF8Text(q.event, "TRUNCATE TABLE "+m[1]), statementFormat)
		r.txn.addChange()
		return
	}
	r.txn.refuse(q, statementFormat)
}

func (r *eventReader) selection(q query) selection {
	return selection{
		query: q, filter: r.filter,
		named: func(n ddl.Name) {
			r.protect(q, n.Schema, n.Name)
			r.txn.named = append(r.txn.named, schema.PatternOf(n))
		},
	}
}

var droppable = []ddl.Kind{ddl.Table, ddl.View, ddl.Procedure, ddl.Function, ddl.Library, ddl.Trigger, ddl.Event, ddl.Database}

// definition rewrites a DDL statement of the source into an event that members can apply. It
// returns nil if the statement must not be replicated.
func (r *eventReader) definition(q query) []byte {
	t := r.txn
	if t.replacement != "" {
		text, _ := rewrite.FromExternalSource(q.Schema, t.replacement, q.Mode)
		return queryevent.WithUTF8Text(q.event, text)
	}
	text, keep, err := r.selection(q).definition()
	if err != nil {
		t.refuse(q, err.Error())
	}
	if !keep {
		t.harmless = true
		return nil
	}
	failed := queryevent.ErrorCode(q.event)
	if q.ddl.Is(ddl.Drop, droppable...) && (!r.trusted || !r.filter.Empty()) {
		// Make the DROP tolerate missing objects. The cluster may lack an object because it was
		// excluded by the filter, left out of the copy or skipped. The source may have lacked the
		// object too; MySQL 5.7 then logs the DROP with an error code.
		if failed == wire.CodeBadTable || failed == wire.CodeWrongObject {
			failed = 0
		}
		text = ddl.WithIfExists(text, q.Mode)
	}
	text, why := r.rewrite(q, text)
	switch {
	case why == rewrite.ReasonNoEffect:
		return nil
	case why != "":
		t.omitted = [2]string{q.display(), why}
		return nil
	case q.inexact != nil:
		t.refuse(q, q.inexact.Error())
	case failed != 0:
		t.refuse(q, fmt.Sprintf("the statement failed on the source with error %d after it had partially taken effect", failed))
	case r.version < rewrite.NewUTF8MB4Default && q.ddl.Kind != ddl.Table && rewrite.ConvertsToUTF8MB4(q.Text, q.Mode):
		t.refuse(q, "the statement converts to utf8mb4, whose default collation has changed; add COLLATE utf8mb4_general_ci where that matters")
	}
	event := queryevent.WithText(q.event, text)
	if r.trusted {
		queryevent.RepairEscapes(event)
	}
	// Allow zero dates: for CREATE TABLE ... SELECT, MySQL 5.7 logs zero dates as column defaults, even if the
	// logged sql_mode forbids them.
	if q.ddl.Is(ddl.Create, ddl.Table) {
		event = queryevent.WithZeroDatesAllowed(event)
	}
	return event
}

// rewrite adapts a statement to the members' servers. If the members must omit the statement, the
// second result gives the reason.
func (r *eventReader) rewrite(q query, text string) (instead, why string) {
	if r.trusted {
		return text, rewrite.StandbySkipReason(text, q.Mode)
	}
	return rewrite.FromExternalSource(q.Schema, rewrite.FromOlderVersion(text, q.Mode, r.version), q.Mode)
}

// credentials matches the part of a statement that may contain a password. It matches IDENTIFIED
// and PASSWORD anywhere, even where they are not keywords, because redacting too much is harmless.
// Tokenizing would be unreliable, because the server logs account statements with its own quoting,
// regardless of the event's SQL mode.
var credentials = regexp.MustCompile(`(?is)(IDENTIFIED|PASSWORD).*`)

// display returns the statement for an operator: in UTF-8, and without credentials.
func (q query) display() string {
	text := strings.TrimSpace(q.ToUTF8(q.Text))
	if q.heading.ChangesAccounts() || q.heading.Object == "server" {
		return credentials.ReplaceAllString(text, "$1 ...")
	}
	return text
}
