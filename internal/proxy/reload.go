package proxy

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Reloader intercepts FLUSH PRIVILEGES. In MySQL, that statement requires the RELOAD privilege.
// When an account is granted RELOAD, the cluster gives it narrower privileges instead, which do not
// allow FLUSH PRIVILEGES. The node therefore executes the statement for these accounts, with its
// own account.
type Reloader struct {
	// Execute runs a statement on the master's server, with the node's own account.
	Execute func(ctx context.Context, statement string) error
}

// parseFlushPrivileges returns the words between FLUSH and PRIVILEGES, if a text is that statement.
func parseFlushPrivileges(text []byte) (modifier string, ok bool) {
	const shortest, longest = len("FLUSH PRIVILEGES"), 255
	if len(text) < shortest || len(text) > longest || !strings.ContainsRune("fF/-# \t\r\n", rune(text[0])) {
		return "", false
	}
	t := sqltext.Head(string(text), sqltext.Mode{}, 5)
	if t.Is(len(t)-1, ";") {
		t = t[:len(t)-1]
	}
	if len(t) == 3 && t.Is(1, "local", "no_write_to_binlog") {
		modifier = "LOCAL "
	} else if len(t) != 2 {
		return "", false
	}
	return modifier, t.Is(0, "flush") && t.Is(len(t)-1, "privileges")
}

// Handles implements Interceptor.
func (Reloader) Handles(command byte, argument []byte) bool {
	if command != wire.ComQuery {
		return false
	}
	_, ok := parseFlushPrivileges(argument)
	return ok
}

// Answer implements Interceptor.
func (r Reloader) Answer(ctx context.Context, x *Exchange) error {
	text := string(x.Argument)
	if !x.s.port.rw {
		x.Forward(text)
		return nil
	}
	_, grants, err := x.Query("SHOW GRANTS")
	if _, refused := errors.AsType[*wire.Error](err); err != nil && !refused {
		return err
	}
	var privileges []string
	for _, row := range grants {
		privileges = append(privileges, rewrite.GlobalPrivileges(string(row[0]))...)
	}
	if slices.Contains(privileges, "FLUSH_PRIVILEGES") || !slices.Contains(rewrite.OriginalPrivileges(privileges), "RELOAD") {
		x.Forward(text)
		return nil
	}
	modifier, _ := parseFlushPrivileges(x.Argument)
	if err := r.Execute(ctx, "FLUSH "+modifier+"PRIVILEGES"); err != nil {
		_, err = x.Write(wire.AppendError(nil, 1, failure(codeUnknown, stateGeneral, "the grant tables were not reloaded: "+err.Error())))
		return err
	}
	// FLUSH PRIVILEGES causes an implicit commit, but the node has run the statement on its own
	// connection. To commit the client's transaction, run FLUSH USER_RESOURCES in the client's
	// session. This second FLUSH has no other effect, because FLUSH PRIVILEGES has just reset the
	// same resource counters.
	x.Forward("FLUSH LOCAL USER_RESOURCES")
	return nil
}
