package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mariadb"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// confirm performs the final checks of a copy from a MariaDB server. The last argument holds the
// definitions that were copied. The cluster cannot replicate from MariaDB, so any write on the
// source after the copy began would be lost. If the source is read-only, confirm therefore verifies
// that no such write has occurred. It compares the data instead of binary log positions, because
// the binary log may be disabled or incomplete.
func (c *copier) confirm(ctx context.Context, copied []Object) error {
	if len(c.creator.failed) > 0 && !c.o.LeaveOut {
		return rejected(c.creator.failed, rejectedObjectsHint)
	}
	if err := c.compareStructures(ctx); err != nil {
		return err
	}
	c.o.OnMessage("not compared: column defaults, the expressions of generated columns and checks, and the bodies of views and stored programs; " +
		"they were translated from MariaDB, so test them with the applications")
	if !c.source.readOnlyMariaDB() {
		c.o.OnMessage("the source server accepts writes: this copy is a snapshot, and lacks everything that was written after it began")
		return nil
	}
	c.o.OnMessage("comparing the copy with a new snapshot of the source server")
	changed, err := c.changedSince(ctx, copied)
	if err != nil {
		return lostIfTransient(err)
	}
	if len(changed) > 0 {
		return hint.Add(errors.New("the source server was changed during the copy: "+strings.Join(changed, ", ")),
			"stop the writers that read_only does not stop, then run the same command again; it copies only what differs")
	}
	now, err := variablesOf(ctx, c.source.db)
	if err != nil {
		return lostIfTransient(err)
	}
	if !isReadOnly(now) {
		return hint.Add(errors.New("the source server is no longer read-only, so the copy may lack writes"),
			"SET GLOBAL read_only = ON there, and add read_only = ON to its option file; then run the same command again")
	}
	c.o.OnMessage("the copy has all rows, objects and accounts of the source server. " +
		"Nothing that is written there from now on reaches the cluster: shut it down, " +
		"because read_only does not stop administrators, and a restart turns it off unless it is in the option file")
	return nil
}

// changedSince returns the objects, accounts and tables that now differ between the source server and
// the cluster.
func (c *copier) changedSince(ctx context.Context, copied []Object) (changed []string, err error) {
	s, err := c.source.snapshot(ctx, c.o.Workers+1)
	if err != nil {
		return nil, err
	}
	defer s.close()
	now, err := c.source.definitions(ctx)
	if err != nil {
		return nil, err
	}
	sums := map[catalog.ID]string{}
	for _, o := range copied {
		sums[o.ID] = checksum(o)
	}
	for _, o := range now {
		if sums[o.ID] != checksum(o) {
			changed = append(changed, describeID(o.ID))
		}
		delete(sums, o.ID)
	}
	for id := range sums {
		changed = append(changed, describeID(id))
	}
	if len(changed) == 0 {
		changed, err = c.changedRows(ctx, s)
	}
	slices.Sort(changed)
	return changed, err
}

func describeID(id catalog.ID) string {
	if id.Kind == kindAccount {
		return "account " + id.Name + "@" + id.Schema
	}
	return id.String()
}

// changedRows returns the tables whose rows in the cluster differ from those in the source's
// snapshot s. The snapshot's readers work in parallel, each on a different table.
func (c *copier) changedRows(ctx context.Context, s *snapshot) (changed []string, err error) {
	queue, differing := make(chan catalog.TableStatus, len(c.tables)), make(chan string, len(c.tables))
	for _, t := range c.tables {
		queue <- t
	}
	close(queue)
	err = s.each(func(from *Reader) error {
		to := c.to.session(fmt.Sprint("comparison ", slices.Index(s.readers, from)))
		defer to.Close()
		for status := range queue {
			t, err := describe(ctx, from, status.Table)
			if err != nil {
				return &snapshotLostError{err}
			}
			t.size = chunkRows(status.RowLength, maxChunkRows)
			same := true
			err = t.split(ctx, from, func(part task) error {
				return to.Retry(ctx, "compare rows of "+t.String(), func(conn *sql.Conn) error {
					return from.use(ctx, t.Table, func(ctx context.Context) error {
						matches, _, err := part.chunkMatches(ctx, from.Conn, conn)
						same = same && (matches || err != nil)
						return err
					})
				})
			})
			if err != nil {
				return err
			}
			if !same {
				differing <- "rows of " + t.String()
			}
		}
		return nil
	})
	close(differing)
	for name := range differing {
		changed = append(changed, name)
	}
	return changed, err
}

// structureQueries describe the structure of a table. Each result row describes one part of the
// table, such as a column, an index or a foreign key.
var structureQueries = []string{
	`SELECT 'column', column_name, data_type, column_type, COALESCE(collation_name, ''), IF(is_nullable = 'YES', 'NULL', 'NOT NULL'),
		CONCAT_WS(' ', IF(extra LIKE '%auto_increment%', 'AUTO_INCREMENT', NULL), IF(extra LIKE '%INVISIBLE%', 'INVISIBLE', NULL),
			IF(extra LIKE '%on update%', 'ON UPDATE', NULL), IF(extra LIKE '%VIRTUAL%', 'VIRTUAL', NULL), IF(extra LIKE '%STORED%', 'STORED', NULL))
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ?`,
	`SELECT 'index', index_name, seq_in_index, column_name, IF(non_unique, '', 'UNIQUE'),
		IF(index_type IN ('FULLTEXT', 'SPATIAL'), index_type, sub_part), IF(collation = 'D', 'DESC', '')
		FROM information_schema.statistics WHERE table_schema = ? AND table_name = ?`,
	`SELECT 'foreign key', constraint_name, ordinal_position, column_name, referenced_table_schema, referenced_table_name, referenced_column_name
		FROM information_schema.key_column_usage WHERE table_schema = ? AND table_name = ? AND referenced_table_name IS NOT NULL`,
}

// mariaDBOnlyTypeParts matches the parts of a column type that only MariaDB prints: display widths
// and comments.
var mariaDBOnlyTypeParts = regexp.MustCompile(`(int|year)\(\d+\)| ?/\*.*\*/`)

// structure describes the columns, indexes and foreign keys of a table. The descriptions are
// normalized, so that a table in MariaDB and its translation in MySQL give the same result.
func structure(ctx context.Context, server table.Queryer, name table.Name) (parts []string, err error) {
	columns := map[string]bool{}
	for _, query := range structureQueries {
		rows, err := table.Strings(ctx, server, query, name.Schema, name.Name)
		if err != nil {
			return nil, fmt.Errorf("read the structure of %v: %w", name, err)
		}
		for _, r := range rows {
			switch {
			case r[0] == "column":
				columns[r[1]] = true
				r[3], r[4] = comparableType(r[2], r[3], r[4])
				r[2] = ""
			case r[0] == "index" && !columns[r[3]]: // the hidden column of a system-versioned table
				continue
			}
			parts = append(parts, strings.ToLower(strings.Join(strings.Fields(strings.Join(r, " ")), " ")))
		}
	}
	return parts, nil
}

// comparableType normalizes the type and the collation of a column, so that they can be compared
// between MariaDB and MySQL.
func comparableType(dataType, columnType, collation string) (string, string) {
	switch text := mariadb.TextType(dataType); {
	case text != "":
		return text, mariadb.TextCollation
	case dataType == "enum", dataType == "set": // the servers print members differently; the row checksums cover them
		columnType = dataType
	case dataType == "geomcollection":
		columnType = "geometrycollection"
	}
	if collation == "binary" { // MySQL shows none
		collation = ""
	}
	collation, _ = mariadb.ClosestCollation(strings.Replace(collation, "utf8_", "utf8mb3_", 1))
	return mariaDBOnlyTypeParts.ReplaceAllString(columnType, "$1"), collation
}

// compareStructures checks that the tables in the cluster have the same structure as on the MariaDB
// server. A successful CREATE TABLE does not prove that, because MySQL adjusts some definitions and
// only issues a warning.
func (c *copier) compareStructures(ctx context.Context) error {
	var differ []string
	for _, t := range c.tables {
		want, err := structure(ctx, c.source.db, t.Table)
		if err != nil {
			return lostIfTransient(err)
		}
		var got []string
		err = c.main.Retry(ctx, "verify the definition of "+t.Table.String(), func(conn *sql.Conn) (err error) {
			got, err = structure(ctx, conn, t.Table)
			return err
		})
		if err != nil {
			return err
		}
		only := func(server string, parts, others []string) {
			for _, part := range parts {
				if !slices.Contains(others, part) {
					differ = append(differ, fmt.Sprintf("%v: only %s has %s", t.Table, server, part))
				}
			}
		}
		only("the source server", want, got)
		only("the cluster", got, want)
	}
	if len(differ) > 0 {
		return hint.Add(errors.New("the cluster has created tables differently:\n  "+strings.Join(differ, "\n  ")), rejectedTablesHint)
	}
	return nil
}
