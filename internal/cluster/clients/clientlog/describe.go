package clientlog

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// maxFieldBytes limits each field that a client supplies, except for statements.
	maxFieldBytes = 512
	// commitWait is how long after a command's end its record waits for this node's log to have the commit.
	commitWait = 2 * time.Second
)

// describer turns the proxy's events into records. No record has the message of a statement's error, which
// can quote anything.
type describer struct {
	self paxos.NodeID
	// memberAt returns the member whose read-write port has an address.
	memberAt func(addr string) paxos.NodeID
	// gtids is called only by the writer of the access log.
	gtids func(context.Context, journal.Command) (*gtid.Set, error)
}

func field(s string) string { return strings.ToValidUTF8(display.Prefix(s, maxFieldBytes), "?") }

func statementField(s string) string {
	return strings.ToValidUTF8(display.Clip(s, logtext.MaxLength), "?")
}

func (d *describer) member(addr string) paxos.NodeID {
	if addr == "" {
		return d.self
	}
	return d.memberAt(addr)
}

func (d *describer) session(server string, connection uint32) string {
	if connection == 0 {
		return ""
	}
	return api.Session{Server: d.member(server), ID: connection}.Name()
}

var connectionEvents = map[proxy.ConnectionEventKind]string{proxy.LoggedIn: "login", proxy.LoginRefused: "refused", proxy.SessionEnded: "end"}

func (d *describer) connection(e *proxy.ConnectionEvent) []api.ClientRecord {
	r := api.ClientRecord{
		Time: e.At, Event: connectionEvents[e.Kind], Port: e.Port, Split: e.Split, User: field(e.User), Schema: field(e.Schema),
		TLS: &e.TLS, Plugin: field(e.Plugin), Session: d.session(e.Server, e.Connection),
		Connected: new(api.Seconds(e.Lasted)), Code: e.Code, Reason: field(e.Reason),
	}
	if e.Client.IsValid() {
		r.Client = e.Client.String()
	}
	return []api.ClientRecord{r}
}

// command returns the fields that all records of a command have, and its statements.
func (d *describer) command(e *proxy.CommandEvent) (api.ClientRecord, *sqltext.Script) {
	r := api.ClientRecord{
		Time: e.At, Port: e.Port, Split: e.Split, User: field(e.User), Schema: field(e.Schema), Session: d.session(e.Server, e.Connection),
		Outcome: api.OutcomeOK, Code: e.Response.Code,
	}
	if e.Client.IsValid() {
		r.Client = e.Client.String()
	}
	switch {
	case !e.Answered:
		r.Outcome = api.OutcomeUnknown
	case e.Denied():
		r.Outcome = api.OutcomeDenied
	case r.Code != 0:
		r.Outcome = api.OutcomeError
	}
	script := new(sqltext.Script)
	rewrite.Recognize(script, e.Text, e.Syntax)
	return r, script
}

func validityOf(r *api.ClientRecord) logtext.Validity {
	switch {
	case r.Outcome == api.OutcomeOK:
		return logtext.Valid
	case r.Code == wire.CodeSyntax:
		return logtext.Invalid
	case r.Code == 0, slices.Contains(aborts, r.Code):
		return logtext.Aborted
	}
	return logtext.Unproven
}

// aborts are the errors that commonly end a correct statement.
var aborts = []uint16{
	wire.CodeLockWaitTimeout, wire.CodeQueryTimeout,
	1062, // ER_DUP_ENTRY
	1114, // ER_RECORD_FILE_FULL
	1213, // ER_LOCK_DEADLOCK
	1226, // ER_USER_LIMIT_REACHED, from a rule
	1317, // ER_QUERY_INTERRUPTED
}

// slow returns one record for the whole command. It has no literal, because any can be a secret.
func (d *describer) slow(e *proxy.CommandEvent) []api.ClientRecord {
	r, script := d.command(e)
	r.Event, r.Seconds = api.RecordQuery, e.Took.Round(time.Microsecond).Seconds()
	if e.Code == wire.ComStmtPrepare {
		r.Event = api.RecordPrepare
	}
	r.RowsSent, r.RowsAffected = e.Response.RowsSent, e.Response.RowsAffected
	r.Server = paxos.NodeID(e.Follower)
	if e.Sent {
		r.Server = d.member(e.Server)
	}
	r.Normalized = statementField(logtext.ScriptWithoutValues(script, validityOf(&r)))
	r.NormalizedSummary = logtext.Summary(r.Normalized)
	return []api.ClientRecord{r}
}

var classEvents = map[logtext.Class]string{
	logtext.Other: api.RecordOther, logtext.Write: api.RecordWrite, logtext.DDL: api.RecordDDL,
	logtext.Account: api.RecordAccount, logtext.Unknown: api.RecordUnknown,
}

// access returns a record for each statement of the command that the access log is for.
func (d *describer) access(e *proxy.CommandEvent) (records []api.ClientRecord) {
	command, script := d.command(e)
	var known bool
	command.GTID, known = d.commits(e)
	afterSecret := false
	for i, r := range outcomes(command, script.Statements, e.Response.Results) {
		s := &script.Statements[i]
		class := logtext.ClassOf(s)
		if class > logtext.Write || (class == logtext.Write && e.Writes) || (r.Code != 0 && e.Denied()) {
			r.Event = classEvents[class]
			r.Statement = accessText(s, validityOf(&r), afterSecret)
			records = append(records, r)
		}
		afterSecret = afterSecret || (command.Outcome != api.OutcomeOK && logtext.MentionsSecret(s.Text()))
		if !s.Certain() && i+1 < len(script.Statements) { // what follows may be the rest of a string
			command.Event = api.RecordUnknown
			return append(records, command)
		}
	}
	switch {
	case e.Partial && len(records) > 0 && e.Syntax.MultiStatements: // any statements may follow
		command.Event = api.RecordUnknown
		return append(records, command)
	case len(records) > 0:
		return records
	case e.Partial:
		command.Event = api.RecordUnknown
	case e.Denied():
		command.Event = api.RecordOther
	case e.Writes && (command.GTID != "" || !known):
		command.Event = api.RecordCommit
	default:
		return nil
	}
	command.Statement = rowdata.Value(statementField(logtext.ScriptWithoutValues(script, validityOf(&command))))
	return append(records, command)
}

func accessText(s *sqltext.Statement, v logtext.Validity, afterSecret bool) rowdata.Value {
	if afterSecret && v != logtext.Valid { // it may be the rest of a password that has an unescaped quote
		v = logtext.Invalid
	}
	return rowdata.Value(statementField(logtext.WithNames(s, v)))
}

// outcomes yields a copy of a command's record for each statement that the server may have begun, with that
// statement's own outcome. The server stops at the first error, after the given number of results.
func outcomes(command api.ClientRecord, statements []sqltext.Statement, results int) iter.Seq2[int, api.ClientRecord] {
	failed, last := min(results, len(statements)-1), min(results, len(statements)-1)
	// A procedure has any number of results, so the statement that has failed can be an earlier one.
	call := slices.IndexFunc(statements, func(s sqltext.Statement) bool { return syntax.Begins(&s, "call", "execute") })
	if call >= 0 {
		failed = min(failed, call)
	}
	if command.Outcome == api.OutcomeOK || command.Outcome == api.OutcomeUnknown {
		failed, last = 0, len(statements)-1
	}
	return func(yield func(int, api.ClientRecord) bool) {
		for i := range last + 1 {
			r := command
			switch {
			case i < failed:
				r.Outcome, r.Code = api.OutcomeOK, 0
			case failed < last && r.Code != 0:
				r.Outcome = api.OutcomeUnknown
			}
			if !yield(i, r) {
				return
			}
		}
	}
}

// commits returns the GTID set that a command has committed.
func (d *describer) commits(e *proxy.CommandEvent) (gtids string, known bool) {
	span := e.Commits
	if span.IsEmpty() {
		return "", true
	}
	ctx, cancel := context.WithDeadline(context.Background(), e.At.Add(commitWait))
	defer cancel()
	set, err := d.gtids(ctx, journal.Command{
		Thread: e.Connection, Epoch: paxos.Instance(span.Epoch), After: paxos.Instance(span.After), Through: paxos.Instance(span.Through),
	})
	if err != nil {
		return "", false
	}
	return set.String(), true
}
