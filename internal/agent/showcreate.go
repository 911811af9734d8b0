package agent

import (
	"context"
	"errors"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
)

// showCreate is the proxy.Interceptor that keeps a follower's hidden indexes out of SHOW CREATE
// TABLE, and therefore out of dumps; see sqladmin.SpatialIndexes.
type showCreate struct {
	master func() bool // a master has no hidden indexes
}

// Takes implements proxy.Interceptor.
func (s showCreate) Takes(command byte, argument []byte) bool {
	if command != wire.ComQuery || s.master() {
		return false
	}
	l := sqltext.NewLexer(string(argument), sqltext.Mode{})
	return l.Next().Is("show") && l.Next().Is("create") && l.Next().Is("table")
}

// Answer implements proxy.Interceptor. It leaves a text that may have several statements to the
// server.
func (showCreate) Answer(_ context.Context, x *proxy.Exchange) error {
	text := string(x.Argument)
	if strings.Contains(strings.TrimRight(text, "; \t\r\n"), ";") {
		x.Forward(text)
		return nil
	}
	err := x.Amend(text, sqladmin.Unhidden, sqladmin.UnhiddenWarning)
	if refused, ok := errors.AsType[*wire.Error](err); ok {
		_, err = x.Write(wire.AppendError(nil, 1, *refused))
	}
	return err
}
