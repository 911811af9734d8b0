package textdiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// These are error codes of MySQL.
const (
	errSyntax       = 1064
	errUnknownTable = 1109
	errNoSuchTable  = 1146
	errNotSupported = 1235
)

// undeliverable lists the errors for a statement that cannot be prepared, or cannot be in a
// procedure.
var undeliverable = []uint16{1295, 1303, 1314, 1357, 1576}

// sendDirectly is the hint with which the cluster refuses to prepare a statement, as MySQL 8.4 does
// with error 1295.
const sendDirectly = "send the statement without preparing it"

// errorCode returns the code of a server's error, and 0 for nil or any other error.
func errorCode(err error) uint16 {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return e.Number
	}
	return 0
}

// refusal returns the message with which the cluster has refused a statement, or "".
func refusal(err error) string {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok && e.Number == errNotSupported && strings.HasPrefix(e.Message, "phxsql: ") {
		return e.Message
	}
	return ""
}

// session is a script's pair of connections, one to the cluster and one to the stock server.
type session struct {
	*Script
	cluster, stock *sql.Conn
	// author is a second pair of connections with the same settings, and account is the name of its
	// account.
	author     *session
	account    string
	procedures int
}

// both sends a statement to the cluster and, unless the cluster refuses it, to the stock server.
// The first result is the error that the client has got. The second reports that the two have
// answered differently, or that a connection has failed.
func (s *session) both(ctx context.Context, text string, prepare bool) (answer, err error) {
	send := func(conn *sql.Conn) error {
		if !prepare {
			_, err := conn.ExecContext(ctx, text)
			return err
		}
		statement, err := conn.PrepareContext(ctx, text)
		if err != nil {
			return err
		}
		defer statement.Close()
		_, err = statement.ExecContext(ctx)
		return err
	}
	if answer = send(s.cluster); refusal(answer) != "" {
		return answer, nil
	}
	want := send(s.stock)
	if code := errorCode(want); code != errorCode(answer) || (code == 0 && (want != nil || answer != nil)) {
		return answer, fmt.Errorf("%v: %q: the cluster answers %q, and the stock server %q", s.Script, text, fmt.Sprint(answer), fmt.Sprint(want))
	}
	return answer, nil
}

// send sends a statement in the given way, or directly if MySQL does not allow that way. It has the
// results of both.
func (s *session) send(ctx context.Context, text string, way delivery) (answer, err error) {
	switch way {
	case direct, prepared:
		answer, err = s.both(ctx, text, way == prepared)
	case inProcedure:
		answer, err = s.call(ctx, text)
	case dynamic:
		if answer, err = s.both(ctx, fmt.Sprintf("SET @text = _%s 0x%x", s.charset, text), false); answer == nil && err == nil {
			answer, err = s.call(ctx, "BEGIN PREPARE s FROM @text; EXECUTE s; END")
		}
	}
	if err == nil && way != direct && (slices.Contains(undeliverable, errorCode(answer)) || strings.Contains(refusal(answer), sendDirectly)) {
		return s.both(ctx, text, false)
	}
	return answer, err
}

// call runs a body as a procedure. Another session of the script creates it, so that no transaction
// is committed.
func (s *session) call(ctx context.Context, body string) (answer, err error) {
	s.procedures++
	name := fmt.Sprintf("wrapper%d()", s.procedures)
	create := "CREATE DEFINER = " + s.account + " PROCEDURE " + name + " SQL SECURITY INVOKER " + body
	if answer, err = s.author.both(ctx, create, false); answer != nil || err != nil {
		return answer, err
	}
	return s.both(ctx, "CALL "+name, false)
}
