package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// TableLoader restores one table into a running cluster, as an ordinary client. The table appears
// only when it is complete and verified. An existing table is never changed.
type TableLoader struct {
	*staging
	into table.Name
	// Warnings is set by Copy. It describes what was adapted, and which existing objects use the table.
	Warnings []string
}

// NewTableLoader returns a loader that uses the given account. It does not connect yet.
func NewTableLoader(cluster *mysql.Config, into table.Name) (*TableLoader, error) {
	s, err := newStaging(cluster, into)
	if err != nil {
		return nil, err
	}
	return &TableLoader{staging: s, into: into}, nil
}

// Check returns an error if a table with the target name exists, or if the account lacks
// privileges. It lets the caller fail before the restore begins.
func (l *TableLoader) Check(ctx context.Context) error {
	defer l.session.Close() // close the session, which would otherwise stay idle for a long time
	if err := l.session.Open(ctx, 0); err != nil {
		return err
	}
	switch collation, err := catalog.SchemaCollation(ctx, l.session.Conn, l.into.Schema); {
	case err != nil:
		return err
	case collation == "":
		return hint.Add(fmt.Errorf("the cluster has no schema %s, or the account has no privileges on it", l.into.Schema),
			"CREATE DATABASE "+sqltext.Name(l.into.Schema))
	}
	switch status, err := catalog.StatusOf(ctx, l.session.Conn, l.into); {
	case err != nil:
		return err
	case status.Exists():
		return l.nameTaken()
	}
	return l.probe(ctx)
}

func (l *TableLoader) nameTaken() error {
	return hint.Add(fmt.Errorf("the cluster already has a table %v", l.into), "it was not changed; choose another name")
}

// Copy copies a table from a restored server, without its foreign keys and triggers, and returns
// the number of rows. If it fails, it removes what it has created.
func (l *TableLoader) Copy(ctx context.Context, server *mysqld.Server, from table.Name, onProgress func(Progress)) (int64, error) {
	source, err := openSource(ctx, server)
	if err != nil {
		return 0, err
	}
	defer source.close()
	t, err := source.describe(ctx, from)
	if err != nil {
		return 0, err
	}
	t.staged, t.final = l.name(0), l.into
	if t.create, err = source.standaloneDefinition(ctx, t); err != nil {
		return 0, err
	}
	if err = l.load(ctx, source, []*tableCopy{t}, onProgress); err == nil {
		err = l.publish(ctx, []*tableCopy{t})
	}
	if wire.HasCode(err, wire.CodeTableExists) {
		err = l.nameTaken()
	}
	if err == nil {
		err = l.session.Retry(ctx, "examine the restored table", func(*sql.Conn) error {
			connections, err := l.connections(ctx, l.into)
			l.Warnings = slices.Concat(t.warnings, connections)
			return err
		})
	}
	return t.copied, errors.Join(err, l.cleanUp(ctx, l.remove))
}
