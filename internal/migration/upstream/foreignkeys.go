package upstream

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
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
func (n *node) foreignKeysAfter(ctx context.Context, r *stream) (foreignKeys, error) {
	if err := n.confirm(ctx, r.feed); err != nil {
		return foreignKeys{}, err
	}
	if err := n.awaitApplied(ctx, foreignKeysTimeout, r.voidedAt); err != nil {
		return foreignKeys{}, err
	}
	return n.readForeignKeys(ctx)
}

func (n *node) readForeignKeys(ctx context.Context) (foreignKeys, error) {
	keys := foreignKeys{children: map[table.Name][]table.Name{}}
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

const (
	// parentsRetry is the shortest interval between two attempts to read the parent tables. The
	// interval is at least parentsCost times the duration of the last attempt.
	parentsRetry, parentsCost = 100 * time.Millisecond, 20
	parentsTimeout            = time.Minute
)

// parentTables caches the foreign keys between two DDL statements.
type parentTables struct {
	// read returns the foreign keys if this node's server has executed the GTID set. It does not wait
	// for that. It is nil if the events do not enter the log.
	read     func(after *gtid.Set) (foreignKeys, error)
	after    *gtid.Set    // includes the last transaction that may have added a foreign key
	known    *foreignKeys // nil if they must be read again
	nextRead time.Time
}

// forget must be called for each transaction that may add a foreign key or rename a table.
func (p *parentTables) forget(g gtid.GTID) {
	p.known, p.after = nil, &gtid.Set{}
	p.after.Add(g)
}

// foreignKeysIfExecuted implements parentTables.read.
func (n *node) foreignKeysIfExecuted(ctx context.Context, after *gtid.Set) (foreignKeys, error) {
	ctx, cancel := context.WithTimeout(ctx, parentsTimeout)
	defer cancel()
	if executed, err := n.o.Server.Executed(ctx); err != nil || !executed.ContainsSet(after) {
		return foreignKeys{}, errors.Join(errNotApplied, err)
	}
	return n.readForeignKeys(ctx)
}

// mayBeParent reports whether a foreign key may refer to the table of a table map. Followers need
// to know that, but MySQL marks such a map only when it executes an SQL statement. A source that
// applies row events, as a replica or a member of a group does, logs them without the mark.
//
// In doubt, the result is true. That only prevents batches and the rewriting of tables without a
// key. Both need full metadata, so the foreign keys are not read for a source without it.
func (r *eventReader) mayBeParent(tableMap binlog.Event, schema, name string) bool {
	p := &r.parents
	if now := time.Now(); p.known == nil && p.read != nil && !now.Before(p.nextRead) {
		if rowevent.HasFullMetadata(tableMap) {
			if keys, err := p.read(p.after); err == nil {
				p.known = &keys
			}
		}
		p.nextRead = now.Add(max(parentsRetry, parentsCost*time.Since(now)))
	}
	return p.known == nil || r.txn.mayAddParents() || len(p.known.children[p.known.name(schema, name)]) > 0
}

// mayAddParents reports whether the transaction may add a foreign key or rename a table.
func (t *transaction) mayAddParents() bool { return t.tableDDL != nil || t.replacement != "" }
