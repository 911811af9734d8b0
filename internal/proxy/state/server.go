package state

import (
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Conn runs the proxy's own commands in a session.
type Conn interface {
	// Do sends a command and returns its response. It returns an error only if the connection
	// fails.
	Do(payload []byte) (*protocol.Response, error)
}

// server wraps a Conn with methods that run SQL statements. The methods return an error response
// from the server as a *wire.Error.
type server struct {
	conn Conn
	caps uint32
}

// refused reports whether an error comes from the server, rather than from the connection.
func refused(err error) bool {
	_, ok := errors.AsType[*wire.Error](err)
	return ok
}

func (s server) do(payload []byte) (*protocol.Response, error) {
	r, err := s.conn.Do(payload)
	if err == nil && r.Err != nil {
		return nil, r.Err
	}
	return r, err
}

func (s server) command(code byte, argument string) error {
	_, err := s.do(append([]byte{code}, argument...))
	return err
}

func (s server) closeStatement(id uint32) error {
	_, err := s.do(protocol.WithStatementID([]byte{wire.ComStmtClose, 4: 0}, id))
	return err
}

func (s server) query(text string) (*protocol.Response, error) {
	return s.do(protocol.Query(text, s.caps))
}

func (s server) exec(statements ...string) error {
	for _, text := range statements {
		if _, err := s.query(text); err != nil {
			return err
		}
	}
	return nil
}

// SelectClause begins the proxy's own queries. Its hint overrides the session's max_execution_time.
const SelectClause = "SELECT /*+ MAX_EXECUTION_TIME(60000) */ "

// row evaluates the expressions in one SELECT, and returns the columns and values. A NULL value is
// returned as nil.
func (s server) row(expressions []string) ([]protocol.Column, [][]byte, error) {
	r, err := s.query(SelectClause + strings.Join(expressions, ", ") + " LIMIT 1")
	if err != nil {
		return nil, nil, err
	}
	if len(r.Rows) == 1 && len(r.Columns) == len(expressions) {
		if fields := protocol.Fields(r.Rows[0]); len(fields) == len(expressions) {
			return r.Columns, fields, nil
		}
	}
	return nil, nil, fmt.Errorf("read session state: unexpected result: %w", protocol.ErrProtocol)
}

// values evaluates the expressions and returns their values as UTF-8 text, regardless of the
// session's character sets. A NULL value is returned as "".
func (s server) values(expressions ...string) ([]string, error) {
	list := asBinary(expressions...)
	_, fields, err := s.row(list)
	for i, field := range fields {
		list[i] = string(field)
	}
	return list, err
}

// asBinary returns expressions for the UTF-8 bytes of the given ones.
func asBinary(expressions ...string) []string {
	list := make([]string, len(expressions))
	for i, e := range expressions {
		list[i] = "CAST(CONVERT(" + e + " USING utf8mb4) AS BINARY)"
	}
	return list
}
