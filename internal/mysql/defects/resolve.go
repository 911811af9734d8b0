package defects

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Unresolved asks a server to open each table, to resolve each view and to load each stored
// program, without executing any. It returns the server's errors by object, and the accounts whose
// authentication plugin the server lacks. A comparison of the results from two releases shows
// incompatibilities that the table does not know.
func Unresolved(ctx context.Context, session *sql.Conn) (map[string]string, error) {
	failures, err := accountsWithoutPlugin(ctx, session)
	if err != nil {
		return nil, err
	}
	entries, err := catalog.List(ctx, session, catalog.Scope{Except: catalog.SystemSchemas}, catalog.Contents...)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		switch err := resolve(ctx, session, e.ID); {
		case err == nil, catalog.IsDropped(err):
		case wire.IsServerError(err), errors.As(err, new(viewError)):
			failures[e.ID.String()] = err.Error()
		default:
			return nil, fmt.Errorf("resolve %v: %w", e.ID, err)
		}
	}
	return failures, nil
}

func resolve(ctx context.Context, session *sql.Conn, id catalog.ID) (err error) {
	name := id.Qualified().Quoted()
	switch id.Kind {
	case catalog.Table:
		_, err = table.Strings(ctx, session, "SELECT 1 FROM "+name+" LIMIT 0")
	case catalog.View:
		err = checkView(ctx, session, name)
	default:
		_, err = table.ShowCreate(ctx, session, string(id.Kind)+" "+name)
	}
	return err
}

// viewError is the message with which CHECK TABLE has rejected a view.
type viewError string

func (e viewError) Error() string { return string(e) }

// checkView uses CHECK TABLE, because a query could run the view's stored functions, and preparing
// one does not check the arguments of loadable functions such as MD5().
func checkView(ctx context.Context, session *sql.Conn, name string) error {
	messages, err := table.Records[map[string]string](ctx, session, "CHECK TABLE "+name+" FOR UPGRADE")
	for _, m := range messages {
		if strings.EqualFold(m["msg_type"], "error") {
			return viewError(m["msg_text"])
		}
	}
	return err
}

// accountsWithoutPlugin omits RemovedPlugin, whose accounts the table reports.
func accountsWithoutPlugin(ctx context.Context, session *sql.Conn) (map[string]string, error) {
	accounts, err := readAccounts(ctx, session)
	if err != nil {
		return nil, err
	}
	failures := map[string]string{}
	for _, a := range accounts {
		if !a.PluginLoaded && a.Plugin != RemovedPlugin {
			failures[a.String()] = "the plugin " + a.Plugin + " is not loaded"
		}
	}
	return failures, nil
}
