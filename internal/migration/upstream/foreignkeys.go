package upstream

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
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
func (n *node) foreignKeysAfter(ctx context.Context, r *stream, limit time.Duration) (foreignKeys, error) {
	keys := foreignKeys{children: map[table.Name][]table.Name{}}
	if err := n.confirm(ctx, r.feed); err != nil {
		return keys, err
	}
	if err := n.awaitApplied(ctx, limit, r.voidedAt); err != nil {
		return keys, err
	}
	own, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return keys, err
	}
	defer end()
	if err := own.QueryRowContext(ctx, "SELECT @@lower_case_table_names <> 0").Scan(&keys.fold); err != nil {
		return keys, fmt.Errorf("read lower_case_table_names: %w", err)
	}
	all, err := catalog.ForeignKeys(ctx, own)
	for _, k := range all {
		parent := keys.name(k.Parent.Schema, k.Parent.Name)
		keys.children[parent] = append(keys.children[parent], keys.name(k.Child.Schema, k.Child.Name))
	}
	return keys, err
}

// Reading the parent tables may delay the import by parentsWait, at most once per parentsInterval.
const parentsWait, parentsInterval = time.Second, 10 * time.Second

// parentTables caches the foreign keys between two DDL statements.
type parentTables struct {
	known    *foreignKeys // nil if they must be read again
	nextRead time.Time
}

// mayBeParent reports whether a foreign key may refer to the table of a table map. Followers need
// to know that, but MySQL marks such a map only when it executes an SQL statement. A source that
// applies row events, as a replica or a member of a group does, logs them without the mark.
//
// In doubt, the result is true. That only prevents batches and the rewriting of tables without a
// key. Both need full metadata, so the foreign keys are not read for a source without it.
func (r *eventReader) mayBeParent(tableMap binlog.Event, schema, name string) bool {
	p := &r.parents
	if p.known == nil && !time.Now().Before(p.nextRead) {
		if rowevent.HasFullMetadata(tableMap) {
			if keys, err := r.foreignKeys(parentsWait); err == nil {
				p.known = &keys
			}
		}
		p.nextRead = time.Now().Add(parentsInterval)
	}
	return p.known == nil || r.txn.mayDefine() || len(p.known.children[p.known.name(schema, name)]) > 0
}

// mayDefine reports whether the transaction may change the definition of a table.
func (t *transaction) mayDefine() bool { return t.tx.Statements || t.replacement != "" }
