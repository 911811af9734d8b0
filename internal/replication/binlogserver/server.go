package binlogserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Session is a client's session with the server, in which a command waits for its answer.
type Session interface {
	io.Writer // to the client, in packets
	// Query has the server carry out a statement in the session. What it refuses is a
	// *wire.Error. NULL reads as nil.
	Query(sql string) (columns []string, rows [][][]byte, err error)
	// Amend responds with the server's result of a statement, whose values pass through edit. If that
	// changes one, the statement has the given warning.
	Amend(sql string, edit func(string) string, warning string) error
	// Stream says that the answer has no end of its own.
	Stream()
	// Capabilities are those that client and server have agreed on, and Status is the server's.
	Capabilities() uint32
	Status() uint16
	// Port is the one that the client has come to.
	Port() uint16
}

// Options are what a Server needs.
type Options struct {
	Journal *journal.Journal
	// ServerVersion and ServerID stand in the events that are made here.
	ServerVersion string
	ServerID      uint32
	// Agent is the account of the agent at its server, without the host. It is in no log.
	Agent string
	// CaughtUp returns the instance that the journal must have followed before a reader can be
	// told that it is ahead of the log, and false when that is not known yet.
	CaughtUp func() (paxos.Instance, bool)
	// FormerSource returns the server that the cluster was migrated from, or nil. It may be nil.
	FormerSource func() *FormerSource
	// SettleGTIDs, if set, precedes a query of the server's GTID set.
	SettleGTIDs func(ctx context.Context) error
	// Patience is how long a reader that is ahead of this member's log waits for it; 0 is the default.
	Patience time.Duration
	Logger   *slog.Logger
}

// Server answers readers of the binary log. It is safe for concurrent use.
type Server struct {
	o       Options
	readers readers
}

// New returns a server.
func New(o Options) *Server {
	if o.Patience == 0 {
		o.Patience = patience
	}
	return &Server{o: o}
}

// Errors that end a dump, with what the reader is told in place of an error of this program.
var (
	errRequest = errors.New("the request for a dump cannot be read")
	errBetween = errors.New("the position is not the beginning of an event")
)

// refusal is an error that the client is told.
func refusal(code uint16, state, format string, args ...any) *wire.Error {
	return &wire.Error{Code: code, State: state, Message: fmt.Sprintf(format, args...)}
}

// Codes of errors, as the server has them.
const (
	codeFatal      = 1236 // ER_SOURCE_FATAL_ERROR_READING_BINLOG: replicas stop
	codeAgain      = 1105 // ER_UNKNOWN_ERROR: replicas try again
	codeDenied     = 1227 // ER_SPECIFIC_ACCESS_DENIED_ERROR
	codeSyntax     = 1064 // ER_PARSE_ERROR
	codeShow       = 1220 // ER_ERROR_WHEN_EXECUTING_COMMAND
	codeNoPrepared = 1295 // ER_UNSUPPORTED_PS: clients send the statement as text then

	stateGeneral = "HY000"
	stateDenied  = "42000"
)

// fatal is a refusal at which a replica stops.
func fatal(format string, args ...any) *wire.Error {
	return refusal(codeFatal, stateGeneral, format, args...)
}

// Takes reports whether a command is answered here: its first byte, and the beginning of what is
// behind it.
func (s *Server) Takes(command byte, argument []byte) bool {
	switch command {
	case wire.ComBinlogDump, wire.ComBinlogDumpGTID, wire.ComRegisterReplica:
		return true
	case wire.ComQuery, wire.ComStmtPrepare:
		return mayBeStatement(argument) && s.takesStatement(parseStatement(string(argument)), command)
	}
	return false
}

// takesStatement leaves to the server what it answers as well: the rights of an account and its own
// variable, in a prepared statement or among others.
func (s *Server) takesStatement(st statement, command byte) bool {
	switch st.kind {
	case statementOther:
		return false
	case statementGrants:
		return command == wire.ComQuery && st.alone()
	case statementPurged, statementPort, statementCutover, statementSnapshot:
		return command == wire.ComQuery && len(st.rest) == 0
	case statementServerID, statementGTIDMode:
		return command == wire.ComQuery && len(st.rest) == 0 && s.formerSource() != nil
	}
	return true
}

// Answer answers a command that Takes has named. An error other than a refusal ends the session.
func (s *Server) Answer(ctx context.Context, x Session, command byte, argument []byte) error {
	err := s.answer(ctx, x, command, argument)
	var refused *wire.Error
	if !errors.As(err, &refused) {
		return err
	}
	seq := byte(1)
	var begun *begunError
	if errors.As(err, &begun) {
		seq = begun.seq
	}
	_, err = x.Write(wire.AppendError(nil, seq, *refused))
	return err
}

func (s *Server) answer(ctx context.Context, x Session, command byte, argument []byte) error {
	switch command {
	case wire.ComRegisterReplica:
		if err := mayRead(x); err != nil {
			return err
		}
		return writeOK(x)
	case wire.ComStmtPrepare:
		return refusal(codeNoPrepared, stateGeneral, "This command is not supported in the prepared statement protocol yet")
	case wire.ComQuery:
		return s.statement(ctx, x, string(argument))
	}
	r, err := parseRequest(command, argument)
	if err != nil {
		return fatal("%v", err)
	}
	return s.dump(ctx, x, r)
}

// readPrivilege is what GRANT REPLICATION SLAVE gives to clients; see package rewrite. The server
// does not let them read its own binary log with it.
const readPrivilege = "GROUP_REPLICATION_STREAM"

// mayRead asks the server whether the session may read the binary log.
func mayRead(x Session) error {
	_, grants, err := x.Query("SHOW GRANTS")
	if err != nil {
		return err
	}
	for _, row := range grants {
		privileges, _, all := strings.Cut(string(row[0]), " ON *.* TO ")
		if !all || strings.ContainsAny(privileges, "`'\"") { // a role, or privileges on less
			continue
		}
		for p := range strings.SplitSeq(strings.TrimPrefix(privileges, "GRANT "), ",") {
			switch strings.TrimSpace(p) {
			case readPrivilege, "REPLICATION SLAVE", "ALL PRIVILEGES":
				return nil
			}
		}
	}
	return refusal(codeDenied, stateDenied, "Access denied; you need (at least one of) the REPLICATION SLAVE privilege(s) for this operation")
}
