package replicator

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// In MySQL 5.7, DROP TABLE a, b can fail in part: it drops a even if a foreign key prevents it from
// dropping b. The server logs the whole statement with an error code, and a 5.7 replica fails in
// the same way. Later releases drop either all of the tables or none of them. This package
// therefore rewrites the statement, so that it names only the tables that the source actually
// dropped.

// foreignKeysTimeout limits how long foreignKeysAfter waits for this node's server to apply the
// transactions that precede a partly failed DROP TABLE.
const foreignKeysTimeout = 10 * time.Minute

// effectOfDrop handles a DROP TABLE that partly failed on the source because of a foreign key. It
// rewrites the statement to name only the tables that were dropped, and reports false if no table
// was dropped. If the dropped tables cannot be determined, the statement keeps its error code,
// which pauses the import. Other statements are returned unchanged.
func (r *eventReader) effectOfDrop(q query) (effect query, changes bool, err error) {
	t := r.txn
	undecided := t.logGTID.GNO != 0 && !t.skip && t.replacement == ""
	dropsTables := q.ddl.Is(ddl.Drop, ddl.Table) && !q.ddl.Temporary && !q.ddl.Unknown
	// With a filter, it is impossible to tell which tables the source dropped. The foreign key that
	// prevented a drop may belong to an excluded table, which the cluster does not have.
	if queryevent.ErrorCode(q.event) != wire.CodeReferenced || !dropsTables || !undecided || !r.filter.Empty() {
		return q, true, nil
	}
	keys, err := r.foreignKeys()
	if err != nil {
		return q, false, err
	}
	var dropped []table.Name
	selected := make([]bool, len(q.ddl.Objects))
	for i, n := range q.ddl.Objects {
		parent := keys.name(n.Schema, n.Name)
		selected[i] = !slices.ContainsFunc(keys.children[parent], func(child table.Name) bool { return child != parent && !slices.Contains(dropped, child) })
		if selected[i] {
			dropped = append(dropped, parent)
		}
	}
	if len(dropped) == 0 || len(dropped) == len(selected) { // in the second case, no foreign key explains the error
		return q, len(dropped) > 0, nil
	}
	effect, _ = parseQuery(queryevent.WithText(q.event, ddl.WithObjects(q.Text, q.Mode, selected)))
	return effect, true, nil
}
