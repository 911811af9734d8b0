package replicator

import (
	"context"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// foreignKeys holds the foreign keys of a server at one log position.
type foreignKeys struct {
	children map[table.Name][]table.Name // the referencing tables, by referenced table
	fold     bool                        // names are stored in lowercase
}

func (f foreignKeys) name(schema, name string) table.Name {
	if f.fold {
		schema, name = strings.ToLower(schema), strings.ToLower(name)
	}
	return table.Name{Schema: schema, Name: name}
}

// foreignKeysAfter returns the cluster's foreign keys as of the stream's current position. It first
// waits until this node's server has applied all transactions that the stream has added to the log.
func (n *node) foreignKeysAfter(ctx context.Context, r *stream) (foreignKeys, error) {
	if err := n.confirm(ctx, r.feed); err != nil {
		return foreignKeys{}, err
	}
	if err := n.awaitApplied(ctx, foreignKeysTimeout, r.voidedAt); err != nil {
		return foreignKeys{}, err
	}
	keys := foreignKeys{children: map[table.Name][]table.Name{}}
	own, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return keys, err
	}
	defer end()
	if err := own.QueryRowContext(ctx, "SELECT @@lower_case_table_names <> 0").Scan(&keys.fold); err != nil {
		return keys, fmt.Errorf("read lower_case_table_names: %w", err)
	}
	all, err := table.Loader(ctx, own).ForeignKeys()
	for _, k := range all {
		parent := keys.name(k.Parent.Schema, k.Parent.Name)
		keys.children[parent] = append(keys.children[parent], keys.name(k.Child.Schema, k.Child.Name))
	}
	return keys, err
}
