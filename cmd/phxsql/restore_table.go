package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

// restoreTable holds the flags that restore a table or a database into a running cluster.
type restoreTable struct {
	table, database, into string
	to, user              string
	keepReferences        bool
	missingRows           bool // the user accepts that CDC tools miss the restored rows
	password              passwordSource
}

func (t *restoreTable) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&t.table, "table", "", "restore this table (schema.table) into a running cluster")
	f.StringVar(&t.database, "database", "", "restore this database into a running cluster, where it must be absent or empty")
	f.StringVar(&t.into, "into", "", "the name of the restored table (schema.table), or another name for the database")
	f.StringVar(&t.to, "host", "", "with --table or --database: the read-write port of any node (host or host:port)")
	f.StringVar(&t.user, "user", "", "with --table or --database: the account that creates the objects")
	f.BoolVar(&t.keepReferences, "keep-references", false,
		"with --database and --into: also restore the foreign keys, views and stored programs that use live databases")
	acceptFlag(cmd, &t.missingRows, "missing_rows", "with --table or --database, restore although CDC tools will not receive the rows")
	t.password.flags(cmd)
}

// tempDirName is the subdirectory of --dir that holds a temporary mysqld. To restore a single table
// or database, the backup is first restored into that mysqld. If an interrupted restore has left
// the subdirectory behind, the next restore reuses it.
const tempDirName = "phxsql-aside"

// given reports whether any flag for restoring a table or a database is set.
func (t *restoreTable) given() bool { return *t != restoreTable{} }

var tablePattern = regexp.MustCompile("^(`(?:[^`]|``)+`|[^`.]+)\\.(`(?:[^`]|``)+`|[^`.]+)$")

// parseTable parses a schema-qualified table name, with optional backtick quoting as in MySQL.
func parseTable(flag, text string) (table.Name, error) {
	m := tablePattern.FindStringSubmatch(text)
	if m == nil {
		return table.Name{}, hint.Usage(fmt.Sprintf("%s is %q, which is not a table name", flag, text),
			"use schema.table, or `a.b`.`c` if a name contains a dot")
	}
	return table.Name{Schema: unquoteName(m[1]), Name: unquoteName(m[2])}, nil
}

func unquoteName(text string) string {
	if len(text) > 2 && text[0] == '`' && text[len(text)-1] == '`' {
		return strings.ReplaceAll(text[1:len(text)-1], "``", "`")
	}
	return text
}

// partialRestore copies a table or a database from a restored server into a running cluster.
type partialRestore struct {
	restoreTarget
	// copy copies the data from the restored server, and returns a summary to print.
	copy func(context.Context, *mysqld.Server, func(restore.Progress)) (string, error)
}

type restoreTarget interface {
	AcceptMissingRows()
	Check(context.Context) error
	Close() error
}

// preparePartialRestore sets up the restore of a table or a database: it validates the flags,
// checks the running cluster, and changes o.dir to the subdirectory tempDirName. It returns nil if
// the flags request the restore of a whole cluster.
func (o *restoreOptions) preparePartialRestore(ctx context.Context, io stdio) (*partialRestore, error) {
	t := &o.table
	if !t.given() {
		return nil, nil
	}
	if err := t.validate(o.dir); err != nil {
		return nil, err
	}
	open := t.tableRestore
	if t.database != "" {
		open = t.databaseRestore
	}
	r, err := open(io)
	if err != nil {
		return nil, err
	}
	if t.missingRows {
		r.AcceptMissingRows()
	}
	if err := r.Check(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	o.dir = filepath.Join(o.dir, tempDirName)
	return r, nil
}

func (t *restoreTable) validate(dir string) error {
	switch noAccount := t.to == "" || t.user == ""; {
	case t.database != "" && t.table != "":
		return hint.Usage("--table and --database cannot be combined", "use --table schema.table for one table")
	case t.keepReferences && t.database == "":
		return hint.Usage("--keep-references requires --database", "a single table is restored without foreign keys and triggers")
	case t.database != "" && noAccount:
		return hint.Usage("--database needs --host and --user", "--database shop --host db1 --user ann --password-file FILE")
	case t.database == "" && (t.table == "" || t.into == "" || noAccount):
		return hint.Usage("restoring a table requires --table, --into, --host and --user",
			"--table shop.orders --into shop.orders_old --host db1 --user ann --password-file FILE")
	case dir == "":
		return hint.Usage("restoring a database or a table requires --dir",
			"specify a directory with space for all data of the cluster; nothing is left there afterward")
	}
	return nil
}

func (t *restoreTable) account(io stdio) (*mysql.Config, error) {
	password, err := t.password.read(io.in)
	if err != nil {
		return nil, err
	}
	return endpoint.Endpoint{Addrs: []string{api.WithPort(t.to, mysqlPort)}, User: t.user, Password: password}.Config()
}

func (t *restoreTable) tableRestore(io stdio) (*partialRestore, error) {
	from, err := parseTable("--table", t.table)
	if err != nil {
		return nil, err
	}
	into, err := parseTable("--into", t.into)
	if err != nil {
		return nil, err
	}
	account, err := t.account(io)
	if err != nil {
		return nil, err
	}
	l, err := restore.NewTableLoader(account, into)
	return &partialRestore{l, func(ctx context.Context, s *mysqld.Server, tell func(restore.Progress)) (string, error) {
		rows, err := l.Copy(ctx, s, from, tell)
		return fmt.Sprintf("restored %s as %s, with %d rows; it has no foreign keys and no triggers", t.table, t.into, rows) + warningLines(l.Warnings), err
	}}, err
}

func (t *restoreTable) databaseRestore(io stdio) (*partialRestore, error) {
	from, into := unquoteName(t.database), unquoteName(cmp.Or(t.into, t.database))
	if slices.Contains([]string{"mysql", "sys", "information_schema", "performance_schema"}, from) {
		return nil, hint.Usage(from+" is a system database", "restore a whole cluster to recover accounts and privileges")
	}
	account, err := t.account(io)
	if err != nil {
		return nil, err
	}
	l, err := restore.NewDatabaseLoader(account, into)
	return &partialRestore{l, func(ctx context.Context, s *mysqld.Server, tell func(restore.Progress)) (string, error) {
		l.KeepReferences = t.keepReferences
		r, err := l.Copy(ctx, s, from, tell)
		summary := fmt.Sprintf("restored database %s (tables: %d, rows: %d, triggers: %d, routines: %d, views: %d)",
			into, r.Tables, r.Rows, r.Triggers, r.Routines, r.Views)
		if r.Libraries > 0 {
			summary += fmt.Sprintf("\nrestored libraries: %d", r.Libraries)
		}
		for _, event := range r.Events {
			summary += fmt.Sprintf("\nevent %q is disabled; start it with ALTER EVENT ... ENABLE", event)
		}
		return summary + warningLines(r.Warnings), err
	}}, err
}

func warningLines(warnings []string) string {
	return strings.Join(append([]string{""}, warnings...), "\nwarning: ")
}

// restorePartial restores the backup into a temporary server, and copies the table or database from
// there into the running cluster.
func (o *restoreOptions) restorePartial(ctx context.Context, io stdio, options restore.Options, r *partialRestore) error {
	began, summary := time.Now(), ""
	_, err := restore.IntoTemporaryServer(ctx, options, func(ctx context.Context, s *mysqld.Server) (err error) {
		summary, err = r.copy(ctx, s, options.OnProgress)
		return err
	})
	if removeErr := os.RemoveAll(o.dir); removeErr != nil {
		err = errors.Join(err, fmt.Errorf("remove the temporary server: %w", removeErr))
	}
	if err != nil {
		if _, warnings, found := strings.Cut(summary, "\n"); found { // the tables may have been restored
			fmt.Fprintln(io.err, warnings)
		}
		return err
	}
	fmt.Fprintf(io.out, "%s\nthe rows match the backup; finished in %v\n", summary, time.Since(began).Round(time.Second))
	if o.table.missingRows {
		fmt.Fprintln(io.err, "note: change data capture tools have seen the rows only under temporary names, and need a new snapshot of the restored tables")
	}
	return nil
}
