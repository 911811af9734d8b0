package undo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Each restore command replays a whole backup. The advice therefore names a database instead of
// more than maxTableRestores of its tables, and the cluster instead of more than maxRestores parts.
const (
	maxTableRestores = 4
	maxRestores      = 8
	maxIdentifier    = 64
)

// Backups describes the cluster's backups, as far as a restore command depends on them.
type Backups struct {
	// Target is empty if backups are off.
	Target, CredentialsFile string
	Encrypted               bool
	// Cluster is the cluster's ID, and Address is a read-write port.
	Cluster, Address string
	// Since is the earliest restorable point in time, or zero if that is unknown.
	Since time.Time
}

// scope is what a restore must cover to replace an undo.
type scope struct {
	// first is the first selected transaction, and at is its commit time, if known.
	first gtid.GTID
	at    time.Time

	tables    []table.Name
	databases []string
	cluster   bool // the changes are not confined to known databases
	// created lists the tables and databases that the selected transactions have created. A
	// database has an empty table name.
	created []table.Name
}

func (s *scope) addTables(names ...table.Name) {
	for _, name := range names {
		switch {
		case name.Schema == "mysql":
			s.cluster = true
		case !slices.Contains(s.created, name):
			s.tables = appendNew(s.tables, name)
		}
	}
}

func (s *scope) addDatabase(name string) {
	if !slices.Contains(s.created, table.Name{Schema: name}) {
		s.databases = appendNew(s.databases, name)
	}
}

// addStatement adds what a logged statement may have destroyed.
func (s *scope) addStatement(schema, text string) {
	d := ddl.ParseText(text, sqltext.Mode{})
	d.Resolve(schema, nil)
	nameOf := func(n ddl.Name) table.Name { return table.Name{Schema: n.Schema, Name: n.Name} }
	switch {
	case d.Unknown, d.Verb == ddl.NotDDL, d.Kind == ddl.Account, d.Kind == ddl.Global:
		s.cluster = true
	case d.Is(ddl.Create, ddl.Table, ddl.Database) && !d.Conditional:
		s.created = append(s.created, nameOf(d.Object()))
	case d.Verb == ddl.Create && d.Kind != ddl.View, d.Verb == ddl.Rename, d.Kind == ddl.Index:
	case d.Kind == ddl.Table:
		for _, n := range d.Objects {
			s.addTables(nameOf(n))
		}
		if d.Exchanged != (ddl.Name{}) {
			s.addTables(nameOf(d.Exchanged))
		}
	default:
		for _, n := range d.Objects {
			s.addDatabase(n.Schema)
		}
	}
	for _, r := range d.Renames {
		s.created = append(s.created, nameOf(r.New))
	}
}

// parts returns the tables and databases to restore. A database has an empty table name. The
// function exists reports whether the cluster has a table or database now.
func (s *scope) parts(exists func(table.Name) bool) []table.Name {
	var parts []table.Name
	for _, name := range s.databases {
		parts = append(parts, table.Name{Schema: name})
	}
	perDatabase := map[string]int{}
	for _, name := range s.tables {
		perDatabase[name.Schema]++
	}
	for _, name := range s.tables {
		database := table.Name{Schema: name.Schema}
		if slices.Contains(parts, database) || perDatabase[name.Schema] > maxTableRestores || !exists(database) {
			name = database
		}
		parts = appendNew(parts, name)
	}
	return parts
}

// advise returns the restore commands that bring back the state before the first selected
// transaction, or the reason why there are none.
func advise(s scope, b Backups, exists func(table.Name) bool) string {
	parts := s.parts(exists)
	switch {
	case len(parts) == 0 && !s.cluster:
		return "the statement has removed no data; revert it with the opposite statement"
	case b.Target == "":
		return "only a backup could restore the earlier state, and backups are off; see 'phxsql backup --help'"
	case !s.at.IsZero() && s.at.Before(b.Since):
		return "only a backup could restore the earlier state, and the earliest restorable point in time, " +
			b.Since.UTC().Format("2006-01-02 15:04:05 UTC") + ", is later; see 'phxsql backup list'"
	}
	command := "\n  " + b.restoreCommand(s.first)
	if s.cluster || len(parts) > maxRestores {
		return "restore the earlier state as a separate cluster (fill in the words in capitals):" + command + " --base-port 4306"
	}
	advice := "restore the earlier state beside the current data (fill in the words in capitals):"
	for _, name := range parts {
		into := name
		if exists(name) {
			into = nameBefore(name, s.first)
		}
		flag := "--table"
		if name.Name == "" {
			flag = "--database"
		}
		advice += fmt.Sprintf("%s %s %s --into %s --host %s --user USER --password-file PASSWORD_FILE",
			command, flag, argument(name), argument(into), display.ShellWord(b.Address))
	}
	return advice
}

// restoreCommand returns the part of a restore command that selects the backup and the point in time.
func (b Backups) restoreCommand(before gtid.GTID) string {
	command := "phxsql restore --from " + display.ShellWord(b.Target)
	if b.CredentialsFile != "" {
		command += " --credentials-file " + display.ShellWord(b.CredentialsFile)
	}
	command += " --cluster " + display.ShellWord(b.Cluster) + " --before " + before.String()
	if b.Encrypted {
		command += " --key-file KEY_FILE"
	}
	return command + " --dir NEW_DIRECTORY"
}

// nameBefore returns the name for a restored copy of a table or database, such as
// shop.orders_before_4711.
func nameBefore(name table.Name, g gtid.GTID) table.Name {
	last := &name.Name
	if name.Name == "" {
		last = &name.Schema
	}
	suffix := fmt.Sprintf("_before_%d", g.GNO)
	*last = fmt.Sprintf("%.*s%s", maxIdentifier-len(suffix), *last, suffix)
	return name
}

// argument returns the name of a table or database as an argument of 'phxsql restore' in a shell.
func argument(name table.Name) string {
	quote := func(part string) string {
		if strings.ContainsAny(part, ".`") {
			return sqltext.Name(part)
		}
		return part
	}
	if name.Name == "" {
		return display.ShellWord(quote(name.Schema))
	}
	return display.ShellWord(quote(name.Schema) + "." + quote(name.Name))
}

// restoreAdvice calls advise with the current state of the cluster.
func (u *undo) restoreAdvice(ctx context.Context, s scope) string {
	// After an error, assume that the name is in use. The restore then gets a new name, which is
	// right in either case.
	return advise(s, u.backups(ctx), func(name table.Name) bool {
		if name.Name == "" {
			collation, err := catalog.SchemaCollation(ctx, u.scratch, name.Schema)
			return err != nil || collation != ""
		}
		rows, err := table.Strings(ctx, u.scratch,
			"SELECT table_name FROM information_schema.tables WHERE table_schema = ? AND table_name = ?", name.Schema, name.Name)
		return err != nil || len(rows) > 0
	})
}
