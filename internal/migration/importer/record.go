package importer

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// RecordSchema is the schema in the cluster that holds the Record until the import ends.
const RecordSchema = sqladmin.ImportSchema

// Record is the state of an import, stored in the cluster.
type Record struct {
	// Source is the source server's UUID, and Address is the address that the import connected to.
	Source  string `json:"source"`
	Address string `json:"address"`
	// InitialGTIDs is the source's GTID set when the copy began. An interrupted copy can resume
	// from any server that has executed this set, such as another member of a source cluster.
	InitialGTIDs string `json:"had,omitempty"`
	// PriorCutover is the time of the cluster's latest cut-over when the copy began. As long as that
	// cut-over is the latest, this import has had none.
	PriorCutover time.Time `json:"prior_cutover,omitzero"`
	// Position is set when the copy is complete.
	Position *Position `json:"position,omitempty"`
	// Events lists the scheduled events to enable in the cluster when a copy-only import (one
	// without replication) ends; see Options.RunEvents.
	Events []string `json:"events,omitempty"`
	// Kept lists the cluster's own objects: those that existed when the copy completed, but that
	// the import did not create. After an abort, Adopt assumes that any other unknown object was
	// created by replicated DDL. Kept is nil if the copy is not complete, if Adopt has been called,
	// or if an earlier release wrote the record.
	Kept []string `json:"kept"`
	// The field created maps each object that the import has created to the checksum of its
	// definition. The checksum is "" if the definition is unknown.
	created map[catalog.ID]string
}

// ReadRecord returns the record of an import, nil if there is none.
func (c *Cluster) ReadRecord(ctx context.Context) (*Record, error) { return readRecord(ctx, c.db) }

func readRecord(ctx context.Context, server table.Queryer) (*Record, error) {
	state, err := table.Strings(ctx, server, "SELECT v FROM "+RecordSchema+".state")
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) || (err == nil && len(state) == 0) {
		return nil, nil
	}
	r := &Record{}
	if err == nil {
		err = json.Unmarshal([]byte(state[0][0]), r)
	}
	if err == nil {
		r.created, err = readCreated(ctx, server)
	}
	if err != nil {
		return nil, fmt.Errorf("read the record of the import: %w", err)
	}
	return r, nil
}

// readCreated reads the stored value of Record.created.
func readCreated(ctx context.Context, server table.Queryer) (map[catalog.ID]string, error) {
	rows, err := table.Strings(ctx, server, "SELECT kind, sch, name, sum FROM "+RecordSchema+".objects")
	created := map[catalog.ID]string{}
	for _, o := range rows {
		created[catalog.ID{Kind: catalog.Kind(o[0]), Schema: o[1], Name: o[2]}] = o[3]
	}
	return created, err
}

// recordTables are the statements that create the schema and tables for the record. Object names in
// these tables are case-sensitive.
var recordTables = []string{
	"CREATE DATABASE IF NOT EXISTS " + RecordSchema,
	"CREATE TABLE IF NOT EXISTS " + RecordSchema +
		".objects (kind VARCHAR(16), sch VARCHAR(255), name VARCHAR(255), sum VARCHAR(64) NOT NULL, PRIMARY KEY (kind, sch, name)) COLLATE utf8mb4_bin",
	"CREATE TABLE IF NOT EXISTS " + RecordSchema + ".state (id INT PRIMARY KEY, v LONGTEXT NOT NULL) COLLATE utf8mb4_bin",
}

// write stores the record in the cluster, except for the field r.created.
func (r *Record) write(ctx context.Context, s *reconnect.Session) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the record of the import: %w", err)
	}
	return s.Retry(ctx, "record the import", func(conn *sql.Conn) error {
		if err := table.Exec(ctx, conn, recordTables...); err != nil {
			return err
		}
		_, err := conn.ExecContext(ctx, "REPLACE INTO "+RecordSchema+".state VALUES (1, ?)", string(text))
		return err
	})
}

// put stores the checksum of an object.
func (r *Record) put(ctx context.Context, conn *sql.Conn, p catalog.ID, sum string) error {
	_, err := conn.ExecContext(ctx, "REPLACE INTO "+RecordSchema+".objects VALUES (?, ?, ?, ?)", string(p.Kind), p.Schema, p.Name, sum)
	if err == nil {
		r.created[p] = sum
	}
	return err
}

// forget removes an object from the record.
func (r *Record) forget(ctx context.Context, conn *sql.Conn, p catalog.ID) error {
	_, err := conn.ExecContext(ctx, "DELETE FROM "+RecordSchema+".objects WHERE kind = ? AND sch = ? AND name = ?", string(p.Kind), p.Schema, p.Name)
	if err == nil {
		delete(r.created, p)
	}
	return err
}

// dropStatement returns the statement that removes an object or an account.
func dropStatement(p catalog.ID) string {
	if p.Kind == kindAccount {
		return "DROP USER IF EXISTS " + sqltext.Text(p.Name) + "@" + sqltext.Text(p.Schema)
	}
	return p.Drop()
}

// foreign lists the objects in the cluster that no import has created. The first result holds those
// whose names also exist on the source server. The second result holds the others.
func (r *Record) foreign(ctx context.Context, cluster table.Queryer, source []Object) (taken, others []string, err error) {
	wanted := map[catalog.ID]bool{}
	for _, o := range source {
		wanted[o.ID] = true
	}
	places, err := listObjects(ctx, cluster, func(schema, _ string) bool { return !isScratch(schema) })
	for _, p := range places {
		switch _, imported := r.created[p]; {
		case imported:
		case wanted[p]:
			taken = append(taken, p.String())
		default:
			others = append(others, p.String())
		}
	}
	return taken, others, err
}

// NotImported lists the objects on a member's server that the initial copy did not create, by
// schema. The result is empty if there is no record of a copy.
func NotImported(ctx context.Context, server table.Queryer) (map[string][]string, error) {
	created, err := readCreated(ctx, server)
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the record of the import: %w", err)
	}
	places, err := listObjects(ctx, server, func(schema, _ string) bool { return !isScratch(schema) })
	others := map[string][]string{}
	for _, p := range places {
		if _, imported := created[p]; !imported {
			others[p.Schema] = append(others[p.Schema], p.Name)
		}
	}
	return others, err
}
