package proxy

import (
	"context"
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Reloader intercepts FLUSH PRIVILEGES. In MySQL, that statement requires the RELOAD privilege.
// When an account is granted RELOAD, the cluster gives it narrower privileges instead, which do not
// allow FLUSH PRIVILEGES. The node therefore executes the statement for these accounts, with its
// own account.
type Reloader struct {
	// Execute runs a statement on the master's server, with the node's own account.
	Execute func(ctx context.Context, statement string) error
}

// flushesPrivileges returns the FLUSH PRIVILEGES statements of a script.
func flushesPrivileges(script *sqltext.Script) (found []sqltext.Tokens) {
	for i := range script.Statements {
		if !script.Statements[i].Verb.Is("flush") {
			continue
		}
		t := script.Statements[i].Head(4)
		if at := t.SkipAny(1, "local", "no_write_to_binlog"); len(t) == at+1 && t.Is(at, "privileges") {
			found = append(found, t)
		}
	}
	return found
}

// Handles implements Interceptor.
func (Reloader) Handles(command byte, _ []byte, script *sqltext.Script) bool {
	return command == wire.ComQuery && len(flushesPrivileges(script)) > 0
}

// Answer implements Interceptor. In a multi-statement query, the node reloads the grant tables before the
// first statement. The order does not matter, because clients cannot change those tables directly.
func (r Reloader) Answer(ctx context.Context, x *Exchange) error {
	text, flushes := x.Script.Text, flushesPrivileges(x.Script)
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
	reload := "FLUSH LOCAL PRIVILEGES"
	if slices.ContainsFunc(flushes, func(t sqltext.Tokens) bool { return t.Is(1, "privileges") }) {
		reload = "FLUSH PRIVILEGES"
	}
	if err := r.Execute(ctx, reload); err != nil {
		_, err = x.Write(wire.AppendError(nil, 1, failure(wire.CodeUnknown, stateGeneral, "the grant tables were not reloaded: "+err.Error())))
		return err
	}
	// FLUSH PRIVILEGES causes an implicit commit, but the node has run the statement on its own
	// connection. To commit the client's transaction, run FLUSH USER_RESOURCES in the client's
	// session. This second FLUSH has no other effect, because FLUSH PRIVILEGES has just reset the
	// same resource counters.
	e := sqltext.Editor{Text: text}
	for _, t := range flushes {
		e.Replace(t[1:], "LOCAL USER_RESOURCES")
	}
	x.Forward(e.String())
	return nil
}
