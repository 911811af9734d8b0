package proxy

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// helpInterceptor responds to statements that begin with HELP, with a query result.
type helpInterceptor struct{}

func (helpInterceptor) Handles(command byte, argument []byte, _ *sqltext.Script) bool {
	return command == wire.ComQuery && strings.HasPrefix(string(argument), "HELP")
}

func (helpInterceptor) Answer(_ context.Context, x *Exchange) error {
	if string(x.Argument) == "HELP YOURSELF" {
		x.Forward("DO 1")
		return nil
	}
	columns, rows, err := x.Query("SELECT " + string(x.Argument))
	var refused *wire.Error
	switch {
	case errors.As(err, &refused):
		_, err = x.Write(wire.AppendError(nil, 1, *refused))
	case err == nil:
		_, err = x.Write(wire.AppendPacket(nil, 1, []byte(strings.Join(columns, ",")+"="+string(rows[0][0]))))
	}
	return err
}

// The server does not see an intercepted command, only the queries that the interceptor runs. The
// client receives all responses in order.
func TestInterceptorRespondsInPlaceOfServer(t *testing.T) {
	n, f := fakeMaster(t, func(o *Options) { o.Interceptor = helpInterceptor{} })
	client, server := f.logIn(t, n.rw)
	// Pipeline four commands. The interceptor responds to the two HELP commands, and the server to
	// the two SELECT statements.
	write(t, client, concat(command(wire.ComQuery, "SELECT 1"), command(wire.ComQuery, "HELP ME"), command(wire.ComQuery, "HELP"),
		command(wire.ComQuery, "SELECT 2")))
	expect := func(want string) {
		t.Helper()
		if _, p := readPacket(t, server); string(p[1:]) != want {
			t.Fatalf("the server is asked %q, want %q", p, want)
		}
	}
	answer := func(want string) {
		t.Helper()
		if _, p := readPacket(t, client); !strings.Contains(string(p), want) {
			t.Fatalf("the client gets %q, want %q", p, want)
		}
	}
	expect("SELECT 1")
	write(t, server, okPacket(1, 0))
	answer("\x00")
	expect("SELECT HELP ME")
	write(t, server, concat(wire.AppendPacket(nil, 1, []byte{1}), columnPacket(2)))
	write(t, server, concat(wire.AppendPacket(nil, 3, []byte("\x05value")), endPacket(4, 0)))
	answer("v=value")
	expect("SELECT HELP")
	write(t, server, wire.AppendError(nil, 1, wire.Error{Code: 1064, State: "42000", Message: "no help"}))
	answer("no help")
	expect("SELECT 2")
	write(t, server, okPacket(1, 0))
	answer("\x00")
	write(t, client, command(wire.ComQuery, "HELP YOURSELF"))
	expect("DO 1")
	write(t, server, okPacket(1, 0))
	answer("\x00")
}
