package importer

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// While a cluster replicates, its read-write ports lead to the source server. The clients of data
// that lives in the cluster would then fail, or read and write an outdated copy on the source.

const (
	// ClusterInUse is the name of the finding, and of the API error, that refuses replication into
	// a cluster with data of its own. It cannot be accepted.
	ClusterInUse = "cluster_in_use"
	// InUseHint is the remedy for ClusterInUse.
	InUseHint = "stop the application that moves, and copy its databases with --copy-only --include DB; " +
		"or import into a new cluster; or drop these databases if nothing uses them"
)

// DatabasesInUse returns the databases in which a table that the initial copy did not create has
// rows. The result is empty if there is no record of a copy.
func DatabasesInUse(ctx context.Context, server table.Queryer) ([]string, error) {
	created, err := readCreated(ctx, server)
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the record of the import: %w", err)
	}
	return databasesInUse(ctx, server, created, nil)
}

// databasesInUse returns the databases with a table that no import has created, and that has rows
// or is in onSource.
func databasesInUse(ctx context.Context, cluster table.Queryer, created map[catalog.ID]string, onSource map[catalog.ID]bool) ([]string, error) {
	tables, err := catalog.List(ctx, cluster, migrated, catalog.Table)
	if err != nil {
		return nil, fmt.Errorf("examine the cluster: %w", err)
	}
	var databases []string
	for _, t := range tables {
		if _, imported := created[t.ID]; imported || isScratch(t.Schema) || slices.Contains(databases, t.Schema) {
			continue
		}
		rows, err := table.Strings(ctx, cluster, "SELECT 1 FROM "+t.Qualified().Quoted()+" LIMIT 1")
		if err != nil && !catalog.IsDropped(err) {
			return nil, fmt.Errorf("look for rows of %v in the cluster: %w", t.ID, err)
		}
		if len(rows) > 0 || onSource[t.ID] {
			databases = append(databases, t.Schema)
		}
	}
	return databases, nil
}

// Residents describes the data that lives in a cluster before an import.
type Residents struct {
	// Databases have tables that are in use.
	Databases []string
	accounts  []acl.Name // those that no unfinished import has created
}

// ReadResidents returns what lives in the cluster, or nil if the cluster has no data of its own. An
// empty table counts only if the source server has a table of that name, as it does after an
// earlier import: that table would accept the writes of the cluster's clients.
func ReadResidents(ctx context.Context, source *Source, to *Cluster) (*Residents, error) {
	record, err := to.ReadRecord(ctx)
	if err != nil {
		return nil, err
	}
	if record == nil {
		record = &Record{}
	}
	tables, err := catalog.List(ctx, source.db, migrated, catalog.Table)
	if err != nil {
		return nil, fmt.Errorf("examine the source server: %w", err)
	}
	onSource := map[catalog.ID]bool{}
	for _, t := range tables {
		onSource[t.ID] = true
	}
	databases, err := databasesInUse(ctx, to.db, record.created, onSource)
	if err != nil || len(databases) == 0 {
		return nil, err
	}
	live := &Residents{Databases: databases}
	accounts, err := table.Strings(ctx, to.db, "SELECT user, host FROM mysql.user")
	if err != nil {
		return nil, fmt.Errorf("read the cluster's accounts: %w", err)
	}
	for _, a := range accounts {
		name := acl.Name{User: a[0], Host: a[1]}
		if _, imported := record.created[accountID(name)]; !imported {
			live.accounts = append(live.accounts, name)
		}
	}
	return live, nil
}

// accountsOf selects the accounts that belong to the given schemas and their contents.
func (r *Residents) accountsOf(objects []Object) acl.Selection {
	selection := acl.Selection{Existing: r.accounts}
	for _, o := range objects {
		if o.Kind == catalog.Schema {
			selection.Schemas = append(selection.Schemas, o.Name)
		} else if name, ok := ddl.Definer(o.Text, o.Mode()); ok {
			selection.Definers = append(selection.Definers, acl.Name(name))
		}
	}
	return selection
}

// selectAccounts returns the accounts that are copied with the objects.
func (o *Source) selectAccounts(all []acl.Account, objects []Object) []acl.Account {
	if o.Beside != nil {
		all, _, _ = o.Beside.accountsOf(objects).Split(all)
	}
	return all
}
