package rowsafety

import (
	"context"

	objects "github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// ChangesSystemSchema reports whether Session.CheckSystemSchema would refuse the definition of an
// existing view or stored program. It queries the server that has the object.
func ChangesSystemSchema(ctx context.Context, q table.Queryer, o objects.Object) (bool, error) {
	s := Session{Schema: o.Schema, Mode: o.Mode(), Query: func(text string) ([][]string, error) {
		return table.Strings(ctx, q, text)
	}}
	refusal, err := s.CheckSystemSchema(o.Text)
	return refusal != nil, err
}
