package rowsafety

import (
	"context"

	objects "github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// ChangesSystemSchema reports whether an existing view or stored program can change the mysql
// schema. If it can, Session.CheckSystemSchema would refuse a statement that creates the object.
// The Queryer must be connected to the server that has the object.
func ChangesSystemSchema(ctx context.Context, q table.Queryer, o objects.Object) (bool, error) {
	s := Session{Schema: o.Schema, Mode: o.Mode(), Query: func(text string) ([][]string, error) {
		return table.Strings(ctx, q, text)
	}}
	refusal, err := s.CheckSystemSchema(syntax.OfScript(rewrite.ScriptOf(o.Text, s.Mode))...)
	return refusal != nil, err
}
