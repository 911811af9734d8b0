package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// migrated is the scope of a migration: all schemas except the system schemas and RecordSchema.
// systemSchemas lists these exceptions for use in a query.
var (
	migrated      = catalog.Scope{Except: append([]string{"ndbinfo", RecordSchema}, catalog.SystemSchemas...)}
	systemSchemas = sqltext.TextList(migrated.Except)
)

// IsSystemSchema reports whether a schema is local to each server, and is therefore never migrated.
func IsSystemSchema(name string) bool { return slices.Contains(migrated.Except, name) }

// Source is the source server of a migration.
type Source struct {
	db      *sql.DB
	config  *mysql.Config
	address string
	Version Version
	// variables are the server's global variables.
	variables map[string]string
	// Filter selects what is checked, copied and compared. Set it with Select.
	Filter filter.Filter
	// Beside is the data that already lives in the cluster, or nil; see ReadResidents.
	Beside *Residents
}

// Select restricts the migration to the objects that a filter selects. Letter case in names is
// ignored if the source server ignores it.
func (o *Source) Select(f filter.Filter) {
	f.IgnoreCase = o.number("lower_case_table_names") != 0
	o.Filter = f
}

// OpenSource connects to the source server.
func OpenSource(ctx context.Context, c *mysql.Config) (*Source, error) {
	c = c.Clone()
	c.MaxAllowedPacket = 0     // use the server's value
	c.InterpolateParams = true // avoid prepared statements, so that rows arrive as text, which can be forwarded unchanged
	c.ParseTime = false
	c.MultiStatements = true // see batchStep
	db, err := endpoint.Open(c)
	if err != nil {
		return nil, err
	}
	o := &Source{db: db, config: c, address: c.Addr}
	if err := o.readServerInfo(ctx); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// Close closes all connections.
func (o *Source) Close() error { return o.db.Close() }

func (o *Source) readServerInfo(ctx context.Context) error {
	var text string
	if err := o.db.QueryRowContext(ctx, "SELECT VERSION()").Scan(&text); err != nil {
		return hint.Add(fmt.Errorf("connect to the source server at %s: %w", o.address, err), loginHint(err))
	}
	var err error
	if o.Version, err = ParseVersion(text); err != nil {
		return err
	}
	o.variables, err = variablesOf(ctx, o.db)
	return err
}

func loginHint(err error) string {
	if wire.HasCode(err, wire.CodeAccessDenied) {
		return "the password comes from --password-file, from $" + PasswordVariable + ", or from a prompt"
	}
	if endpoint.HasOtherCA(err) {
		return endpoint.OtherCAHint
	}
	return "specify it as --source USER@HOST:PORT; this machine and all members must reach it"
}

// PasswordVariable is the environment variable that may hold the source account's password.
const PasswordVariable = "PHXSQL_IMPORT_PASSWORD"

func variablesOf(ctx context.Context, db table.Queryer) (map[string]string, error) {
	rows, err := table.Strings(ctx, db, "SHOW GLOBAL VARIABLES")
	if err != nil {
		return nil, fmt.Errorf("read the server's variables: %w", err)
	}
	all := make(map[string]string, len(rows))
	for _, r := range rows {
		all[strings.ToLower(r[0])] = r[1]
	}
	return all, nil
}

// denied lists the MySQL errors that indicate a missing privilege.
var denied = []uint16{wire.CodeDatabaseAccessDenied, wire.CodeAccessDenied, wire.CodeTableAccessDenied, wire.CodePrivilegeNeeded}

func (o *Source) on(variable string) bool {
	v := o.variables[variable]
	return v == "ON" || v == "1"
}

func (o *Source) number(variable string) int64 {
	n, _ := strconv.ParseInt(o.variables[variable], 10, 64) // 0 if the version lacks the variable
	return n
}

// executed returns the server's gtid_executed as of OpenSource, or "" if GTIDs are off.
func (o *Source) executed() string {
	if o.variables["gtid_mode"] != "ON" {
		return ""
	}
	return strings.ReplaceAll(o.variables["gtid_executed"], "\n", "")
}

// hasExecuted reports whether a GTID set is non-empty and the server has executed all of it.
func (o *Source) hasExecuted(set string) bool {
	want, err := gtid.ParseSet(set)
	if err != nil || want.Empty() {
		return false
	}
	there, err := gtid.ParseSet(o.executed())
	return err == nil && there.ContainsSet(want)
}

// Position is a point in the binary log of the source server. A copy that was made at a Position
// contains all transactions before that point.
type Position struct {
	// GTIDs is the set of transactions before the position. It is empty if the server does not use
	// GTIDs.
	GTIDs string `json:"gtids,omitempty"`
	// File and Offset are empty if the server has no binary log, or is a MariaDB server.
	File   string `json:"file,omitempty"`
	Offset uint64 `json:"offset,omitempty"`
}

// binlogStatus returns the result of SHOW BINARY LOG STATUS, or of its equivalent in older versions.
func (o *Source) binlogStatus(ctx context.Context, conn *sql.Conn) (map[string]string, error) {
	return table.FirstRecord(ctx, conn, o.binlogStatusStatement())
}

func (o *Source) binlogStatusStatement() string {
	if o.Version.Before(8, 2, 0) {
		return "SHOW MASTER STATUS"
	}
	return "SHOW BINARY LOG STATUS"
}

// position reads the current binary log position. The server must have one; see hasPositions.
func (o *Source) position(ctx context.Context, conn *sql.Conn) (Position, error) {
	row, err := o.binlogStatus(ctx, conn)
	if err != nil || row == nil {
		return Position{}, fmt.Errorf("read the position of the source server's binary log: %w", errors.Join(err, errNoRow(row)))
	}
	return o.parsePosition(row)
}

// parsePosition converts the result of binlogStatus.
func (o *Source) parsePosition(row map[string]string) (p Position, err error) {
	p.File = row["file"]
	if p.Offset, err = strconv.ParseUint(row["position"], 10, 64); err != nil {
		return p, fmt.Errorf("read the position of the source server's binary log: %w", err)
	}
	if o.variables["gtid_mode"] == "ON" {
		p.GTIDs = strings.ReplaceAll(row["executed_gtid_set"], "\n", "")
	}
	return p, nil
}

func errNoRow(row map[string]string) error {
	if row == nil {
		return errors.New("the result is empty")
	}
	return nil
}
