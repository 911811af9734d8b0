package importer

import (
	"context"
	"database/sql"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
)

// Finish is called when the cluster has taken over: events run here now, and the record of the
// import is removed. It may be repeated. Without a record there is nothing to do.
func Finish(ctx context.Context, c *Cluster) error {
	r, err := c.ReadRecord(ctx)
	if err != nil || r == nil {
		return err
	}
	err = mysqld.EnableEvents(ctx, c.db, func(schema, name string) bool { return slices.Contains(r.Events, schema+"."+name) })
	if err != nil {
		return err
	}
	s := c.session("0")
	defer s.Close()
	return forgetAll(ctx, s)
}

func forgetAll(ctx context.Context, s *reconnect.Session) error {
	return s.Persist(ctx, "remove the record of the import", func(conn *sql.Conn) error {
		_, err := conn.ExecContext(ctx, place{kind: KindSchema, name: recordSchema}.drop())
		return err
	})
}

// Remove removes everything that an import has made in the cluster, and its record.
func Remove(ctx context.Context, c *Cluster) (removed int, err error) {
	r, err := c.ReadRecord(ctx)
	if err != nil || r == nil {
		return 0, err
	}
	s := c.session("0")
	defer s.Close()
	m := &maker{to: s, record: r}
	all := slices.Collect(maps.Keys(r.made))
	if err := m.removeAll(ctx, all); err != nil {
		return 0, err
	}
	return len(all), forgetAll(ctx, s)
}
