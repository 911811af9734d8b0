package sqladmin

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// LacksKey reports whether a table exists and has neither a primary key nor a unique key on NOT NULL columns.
func (i *Inspector) LacksKey(ctx context.Context, name table.Name) (lacks bool, err error) {
	err = i.db.QueryRowContext(ctx, `SELECT COALESCE(MAX(column_key = 'PRI') = 0, FALSE) FROM information_schema.columns
		WHERE table_schema = ? AND table_name = ?`, name.Schema, name.Name).Scan(&lacks)
	return lacks, err
}

// SearchesSpatial reports whether a table has no key, and a replica's applier would search a
// SPATIAL index to find the table's rows.
func (i *Inspector) SearchesSpatial(ctx context.Context, name table.Name) (bool, error) {
	indexes, err := SearchedSpatial(ctx, i.db, name)
	return len(indexes) > 0, err
}

// LocksRows reports whether a connection holds exclusive record locks in a table. UPDATE and DELETE
// take such locks, but INSERT does not.
func (i *Inspector) LocksRows(ctx context.Context, connection uint32, name table.Name) (locks bool, err error) {
	err = i.db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM performance_schema.data_locks WHERE thread_id = PS_THREAD_ID(?)
		AND object_schema = ? AND object_name = ? AND lock_type = 'RECORD' AND lock_mode IN ('X', 'X,REC_NOT_GAP'))`,
		connection, name.Schema, name.Name).Scan(&locks)
	return locks, err
}

// MayHavePrepared reports whether a prepared XA transaction might have written to a table. A
// transaction that has written to a table holds a SHARED_WRITE metadata lock on it, but the server
// does not show which of these locks belong to prepared transactions. The caller therefore passes,
// as the last argument, the number of SHARED_WRITE locks whose owners it knows. The result is true
// if the table has more locks than that, and at least one XA transaction is prepared.
func (i *Inspector) MayHavePrepared(ctx context.Context, name table.Name, known int) (bool, error) {
	prepared, err := table.Records[map[string]string](ctx, i.db, "XA RECOVER")
	if err != nil || len(prepared) == 0 {
		return false, err
	}
	var writers int
	err = i.db.QueryRowContext(ctx, `SELECT COUNT(*) FROM performance_schema.metadata_locks WHERE object_type = 'TABLE'
		AND object_schema = ? AND object_name = ? AND lock_type = 'SHARED_WRITE' AND lock_status = 'GRANTED'`, name.Schema, name.Name).Scan(&writers)
	return writers > known, err
}
