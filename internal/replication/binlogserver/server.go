package binlogserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// Session is a client's session with mysqld. The client has sent a command and is waiting for the
// response.
type Session interface {
	io.Writer // writes packets to the client
	// Query runs an internal statement in the client's session; the client does not see the result.
	// Query returns a server error as a *wire.Error, and a NULL value as nil.
	Query(sql string) (columns []string, rows [][][]byte, err error)
	// Amend executes a statement and sends the result to the client, after passing the rows of its
	// one column through the edit function. If any row changes, the response carries the given warning.
	Amend(sql string, edit func([]string) []string, warning string) error
	// Forward sends the client's pending query to mysqld, with the given SQL in place of the
	// original text. The client then receives mysqld's response.
	Forward(sql string)
	// Stream tells the proxy that the response is a binary log dump, with which the session ends. It can close the connection
	// to mysqld, so no query may follow. It returns the ID under which this node lists the session.
	Stream() (id uint32, err error)
	// ReadWrite reports whether the client's queries go to the master.
	ReadWrite() bool
	// Capabilities returns the negotiated capability flags. Status returns the server status flags.
	Capabilities() uint32
	Status() uint16
	// Port returns the port to which the client connected.
	Port() uint16
	// Attribute returns one of the client's connection attributes, or "".
	Attribute(name string) string
}

// Options configures a Server.
type Options struct {
	Journal *journal.Journal
	// History is the log for readers. If it is nil, they get only that of the Journal.
	History History
	// ServerVersion returns the MySQL release for generated events.
	ServerVersion func() string
	// ServerID and ServerUUID identify the cluster to readers. They are the same on all members.
	ServerID   uint32
	ServerUUID func() gtid.UUID
	// Retention, if set, returns the period for which the log is retained if space allows.
	Retention func() time.Duration
	// MaxConnections, if set, returns the value of max_connections that clients see.
	MaxConnections func() int
	// Executed returns the transactions that queries through this node's read-only port see. MasterExecuted, if set, returns
	// those of the read-write port.
	Executed, MasterExecuted func(ctx context.Context) (*gtid.Set, error)
	// Follows, if set, reports whether this member receives the log's new entries. It may block until ctx ends.
	Follows func(ctx context.Context) bool
	// MayRead, if set, reports whether an account, given as user@host, has the privilege to read the binary log.
	MayRead func(ctx context.Context, account string) (bool, error)
	// OtherReaders, if set, lists the clients that read the log from the other members.
	OtherReaders func(ctx context.Context) []Reader
	// Agent is the user name of the agent's MySQL account. The log contains no statement that
	// creates this account.
	Agent string
	// CaughtUp returns the log position from which this member counts as up to date, or false if
	// that position is not known yet. This decides which error a reader gets if it is ahead of the
	// member's log: a retryable error while the member lags, and a fatal error otherwise.
	CaughtUp func() (paxos.Instance, bool)
	// Cascades, if set, makes the server refuse the streams that would lack rows; see cascadeGuard.
	Cascades CascadeRules
	// CountTools, if set, returns the result of CountToolsStatement.
	CountTools func() int
	// LastSeen, if set, returns the position at which a reader was last seen, and the name under which
	// that is recorded. It returns false if there is no such position.
	LastSeen func(Reader) (name string, at journal.Position, ok bool)
	// StreamEnding, if set, is called at the end of a stream, while Server.Readers still lists its
	// final position.
	StreamEnding func()
	// FormerSource, if set, returns the server that the cluster was migrated from, or nil if there
	// is no such server.
	FormerSource func() *FormerSource
	// Supersede, if set, records that a standby cluster is taking over from this cluster; see
	// SupersedeStatement.
	Supersede func(ctx context.Context) error
	// Standby, if set, receives the reports of standby clusters.
	Standby func(context.Context, StandbyReport) error
	// AwaitCompleteGTIDSet, if set, waits until the server's gtid_executed has none of the
	// temporary gaps that arise when a follower applies several transactions as one batch. It is
	// called before a binary log position is derived from gtid_executed, as for SHOW BINARY LOG
	// STATUS.
	AwaitCompleteGTIDSet func(ctx context.Context) error
	// CatchUpTimeout is how long a reader that is ahead of this member waits for the log to catch up.
	// Zero selects the default.
	CatchUpTimeout time.Duration
	Logger         *slog.Logger
}

// Server serves binary log readers. It is safe for concurrent use.
type Server struct {
	o       Options
	readers readers
}

// New returns a server.
func New(o Options) *Server {
	o.CatchUpTimeout = cmp.Or(o.CatchUpTimeout, defaultCatchUpTimeout)
	if o.History == nil {
		o.History = localHistory{o.Journal}
	}
	return &Server{o: o}
}

// Errors that end a dump. They are sent to the reader as MySQL errors.
var (
	errRequest  = errors.New("the dump request is malformed")
	errMidEvent = errors.New("the position is not the beginning of an event")
)

// refusal returns a MySQL error for the client.
// Replicas stop at CodeCannotSendBinlog, and try again after CodeUnknown. After CodeCannotPrepare, clients
// fall back to the text protocol.
func refusal(code uint16, state, format string, args ...any) *wire.Error {
	return &wire.Error{Code: code, State: state, Message: fmt.Sprintf(format, args...)}
}

// MySQL error codes.
const (
	stateGeneral = "HY000"
	stateDenied  = "42000"
)

// fatal returns an error that stops a replica.
func fatal(format string, args ...any) *wire.Error {
	return refusal(wire.CodeCannotSendBinlog, stateGeneral, format, args...)
}

// Handles reports whether this package handles a command, given its command byte and its statements.
func (s *Server) Handles(command byte, _ []byte, script *sqltext.Script) bool {
	switch command {
	case wire.ComBinlogDump, wire.ComBinlogDumpGTID, wire.ComRegisterReplica:
		return true
	case wire.ComQuery, wire.ComStmtPrepare:
		if s.taken(script, command).kind != statementOther || readsPositionIndirectly(script) {
			return true
		}
		q := parseVariableQuery(script)
		return q.refusal != nil || (command == wire.ComQuery && len(q.names) > 0)
	}
	return false
}

// taken returns the first statement of a script that this package, rather than mysqld, must answer. SHOW
// GRANTS counts only as a query of its own; the proxy edits mysqld's response to its other forms.
func (s *Server) taken(script *sqltext.Script, command byte) statement {
	for i := range script.Statements {
		st := parseStatement(&script.Statements[i])
		takes := true
		switch st.kind {
		case statementOther:
			takes = false
		case statementGrants:
			takes = command == wire.ComQuery && len(script.Statements) == 1
		case statementPort, statementCutover, statementSnapshot:
			takes = len(st.rest) == 0
		case statementSupersede:
			takes = len(st.rest) == 0 && s.o.Supersede != nil
		case statementStandby:
			takes = s.o.Standby != nil
		case statementCountTools:
			takes = len(st.rest) == 0 && s.o.CountTools != nil
		case statementGTIDMode:
			takes = len(st.rest) == 0 && s.formerSource() != nil
		}
		if takes {
			return st
		}
	}
	return statement{}
}

// errPrepared refuses to prepare a statement that this package answers.
var errPrepared = refusal(wire.CodeCannotPrepare, stateGeneral,
	"This command is not supported in the prepared statement protocol yet (phxsql: send it as text)")

// Answer handles a command that Handles accepted. It sends MySQL errors to the client, and returns
// other errors, which end the session.
func (s *Server) Answer(ctx context.Context, x Session, command byte, argument []byte, script *sqltext.Script) error {
	err := s.answer(ctx, x, command, argument, script)
	var refused *wire.Error
	if !errors.As(err, &refused) {
		return err
	}
	seq := byte(1)
	if begun, ok := errors.AsType[*midResponseError](err); ok {
		seq = begun.seq
	}
	_, err = x.Write(wire.AppendError(nil, seq, *refused))
	return err
}

func (s *Server) answer(ctx context.Context, x Session, command byte, argument []byte, script *sqltext.Script) error {
	switch command {
	case wire.ComRegisterReplica:
		if err := mayRead(x); err != nil {
			return err
		}
		return writeOK(x)
	case wire.ComQuery, wire.ComStmtPrepare:
		switch st := s.taken(script, command); {
		case readsPositionIndirectly(script):
			return errIndirect
		case st.kind == statementOther:
			return s.variables(x, script)
		case command == wire.ComStmtPrepare:
			return errPrepared
		case len(script.Statements) > 1:
			return refusal(wire.CodeSyntax, stateDenied,
				"phxsql: a multi-statement query cannot read the state of the binary log (hint: send that statement as a query of its own)")
		default:
			return s.statement(ctx, x, st, script.Text)
		}
	}
	r, err := parseRequest(command, argument)
	if err != nil {
		return fatal("%v", err)
	}
	return s.dump(ctx, x, r)
}

// mayRead returns an error if the session's account lacks the privilege to read the binary log.
func mayRead(x Session) error { return queryOf(x).mayRead() }

// query runs a statement in a client's session, and returns its rows.
type query func(sql string) (rows [][][]byte, err error)

func queryOf(x Session) query {
	return func(sql string) ([][][]byte, error) {
		_, rows, err := x.Query(sql)
		return rows, err
	}
}

func (run query) mayRead() error { return run.needs("REPLICATION SLAVE", rewrite.ReadPrivilege) }

// needs returns an error unless the account has one of the global privileges. The error names the first.
func (run query) needs(anyOf ...string) error {
	grants, err := run("SHOW GRANTS")
	if err != nil {
		return err
	}
	for _, row := range grants {
		privileges, _, all := strings.Cut(string(row[0]), " ON *.* TO ")
		if !all || strings.ContainsAny(privileges, "`'\"") { // skip lines that grant a role or a non-global privilege
			continue
		}
		for p := range strings.SplitSeq(strings.TrimPrefix(privileges, "GRANT "), ",") {
			if p = strings.TrimSpace(p); p == "ALL PRIVILEGES" || slices.Contains(anyOf, p) {
				return nil
			}
		}
	}
	return refusal(wire.CodePrivilegeNeeded, stateDenied, "Access denied; you need (at least one of) the %s privilege(s) for this operation", anyOf[0])
}
