package replicator

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
)

// protected maps each database name to the objects that the cluster had in that database before the
// import. The source's transactions must not change these objects. An empty list protects the whole
// database.
type protected map[string][]string

func (p protected) has(schema, name string) bool {
	names, ok := p[schema]
	_, found := slices.BinarySearch(names, name)
	return found || (ok && len(names) == 0)
}

// protectedAtStart lists the objects in the cluster that replication from the source must not
// change, because the initial copy did not create them. If there was no initial copy, all data is
// considered to come from the source, and nothing is protected. It refuses a cluster that has rows
// of its own, which clients may have written since the pre-migration check.
func (n *node) protectedAtStart(ctx context.Context) (protected, error) {
	own, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	inUse, err := importer.DatabasesInUse(ctx, own)
	if err != nil {
		return nil, err
	}
	if len(inUse) > 0 {
		return nil, api.Refused(importer.ClusterInUse,
			"the cluster has databases of its own, whose clients it would send to the source server: "+strings.Join(inUse, ", "),
			"'phxsql import abort --remove' removes the copy; then "+importer.InUseHint)
	}
	p, err := importer.NotImported(ctx, own)
	for schema := range p {
		slices.Sort(p[schema])
	}
	return protected(p).shortened(), err
}

// shortened shrinks the list of protected objects so that the list fits into a setting. For the
// databases with the most objects, it omits the object names and protects the whole database
// instead.
func (p protected) shortened() protected {
	const maxNames = 400
	for {
		total, largest := 0, ""
		for schema, names := range p {
			total += len(names)
			if len(names) > len(p[largest]) {
				largest = schema
			}
		}
		if total <= maxNames {
			return p
		}
		p[largest] = nil
	}
}

// protect keeps replication from changing objects that the cluster had before the import. If
// schema.name is one of these objects, it refuses the current transaction, which pauses the import.
// An empty name stands for the whole database.
func (r *eventReader) protect(q query, schema, name string) {
	if r.filter.IgnoreCase {
		schema, name = strings.ToLower(schema), strings.ToLower(name)
	}
	if _, some := r.protected[schema]; (some && name == "") || r.protected.has(schema, name) {
		r.txn.refuse(q, "it would change data that the cluster had before the import: "+strings.TrimSuffix(schema+"."+name, "."))
	}
}
