package importer

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mariadb"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// A MariaDB server can be copied, but the cluster cannot replicate from it. Its definitions,
// accounts and settings are translated when they are read, so the rest of the import can treat them
// as if they came from MySQL.

// dialect holds the SQL that differs between MySQL and MariaDB.
type dialect struct {
	settings []string // see sourceSettings
	identity string   // an expression that distinguishes the server from others
}

var mariaDBDialect = dialect{
	settings: []string{
		table.Settings + ", sql_quote_show_create = 1, collation_connection = utf8mb4_bin, autocommit = 1, max_statement_time = 0, wait_timeout = 86400" +
			", net_write_timeout = 900, idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0, system_versioning_asof = DEFAULT",
		"SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
	},
	identity: "CONCAT_WS(':', @@GLOBAL.hostname, @@GLOBAL.port, @@GLOBAL.datadir)",
}

func (o *Source) dialect() dialect {
	if o.Version.MariaDB {
		return mariaDBDialect
	}
	return dialect{sourceSettings, "@@GLOBAL.server_uuid"}
}

// id identifies the source server in the Record of an import. It is the server_uuid. MariaDB has no
// server_uuid, so the ID of a MariaDB server is a hash of its host name, port and data directory.
func (o *Source) id() string {
	v := o.variables
	if o.Version.MariaDB {
		return fmt.Sprintf("mariadb-%.12x", sha256.Sum256([]byte(v["hostname"]+":"+v["port"]+":"+v["datadir"])))
	}
	return o.variables["server_uuid"]
}

// readOnlyMariaDB reports whether the source is a MariaDB server that had read_only on when the
// import connected. After copying from it, the import verifies that its data has not changed; see
// copier.confirm.
func (o *Source) readOnlyMariaDB() bool { return o.Version.MariaDB && isReadOnly(o.variables) }

// isReadOnly interprets the variable read_only, which has several levels since MariaDB 12.0.
func isReadOnly(variables map[string]string) bool {
	return cmp.Or(variables["read_only"], "OFF") != "OFF"
}

// unsupportedMariaDB returns the finding that rules out an import from a MariaDB server, or nil.
func (o *Source) unsupportedMariaDB(copyOnly bool) *Finding {
	switch {
	case !o.Version.MariaDB:
	case o.Version.Before(10, 5, 0):
		return &Finding{Name: "too_old", Severity: Blocker, What: "the source server is MariaDB " + o.Version.String() + "; an import needs 10.5 or later",
			Do: "upgrade it first; or stop writes and load a dump: mariadb-dump SOURCE | mysql CLUSTER"}
	case !copyOnly:
		return &Finding{Name: "mariadb", Severity: Blocker, What: "a cluster cannot replicate from MariaDB, whose binary log MySQL cannot apply",
			Do: "stop writes with SET GLOBAL read_only = ON on the source server, and import with --copy-only"}
	}
	return nil
}

// Supports returns an error if the source server cannot be imported in the given mode (with or
// without replication). Unlike a finding, this error cannot be overridden by the operator.
func (o *Source) Supports(copyOnly bool) error {
	if f := o.unsupportedMariaDB(copyOnly); f != nil {
		return hint.Add(errors.New(f.What), f.Do)
	}
	return nil
}

// fromMariaDB translates a definition of the source server.
func (o *Source) fromMariaDB(d Object) (_ Object, changes []mariadb.Change) {
	// If a definition names no collation, MariaDB's default collation applies. That default is
	// utf8mb4_general_ci, unless character_set_collations (MariaDB 11.2 and later) changes it.
	general := !strings.Contains(o.variables["character_set_collations"], "utf8mb4=")
	if general {
		d.Text = rewrite.ExplicitCollation(d.Text, d.Mode())
	}
	switch d.Kind {
	case catalog.Schema:
		d.Text, changes = mariadb.Schema(d.Text)
	case catalog.Table:
		d.Text, changes = mariadb.Table(d.Text)
	default:
		var p mariadb.Program
		p, changes = mariadb.Program{Text: d.Text, Mode: d.Mode(), SQLMode: d.SQLMode, Collation: d.Collation, SchemaCollation: d.SchemaCollation}.Translate()
		d.Text = p.Text
		d.SQLMode = p.SQLMode
		d.Collation = p.Collation
		d.SchemaCollation = p.SchemaCollation
	}
	if general && rewrite.ConvertsToUTF8MB4(d.Text, d.Mode()) && d.Kind != catalog.Table {
		changes = append(changes, mariadb.Change{
			Kind: mariadb.Collation, Lossless: true, Detail: "a conversion to utf8mb4 gives utf8mb4_0900_ai_ci, not utf8mb4_general_ci",
		})
	}
	return d, changes
}
