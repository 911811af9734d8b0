package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

// restoreTable says which table is brought into a running cluster, and by whom.
type restoreTable struct {
	table, into string
	to, user    string
	password    passwordSource
}

func (t *restoreTable) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&t.table, "table", "", "bring this table (schema.table) into a running cluster, instead of making a new cluster")
	f.StringVar(&t.into, "into", "", "with --table: its name there (schema.table), which is free")
	f.StringVar(&t.to, "to", "", "with --table: the read-write port of any node (host or host:port)")
	f.StringVar(&t.user, "user", "", "with --table: the account that makes the table")
	t.password.flags(cmd)
}

// asideName is the folder below --dir that holds everything for the time being. One that an
// interrupted restore has left is used again.
const asideName = "phxsql-aside"

// given reports whether any part of it is on the command line.
func (t *restoreTable) given() bool { return *t != restoreTable{} }

var tablePattern = regexp.MustCompile("^(`(?:[^`]|``)+`|[^`.]+)\\.(`(?:[^`]|``)+`|[^`.]+)$")

// parseTable reads the name of a table as MySQL takes it.
func parseTable(flag, text string) (restore.TableName, error) {
	m := tablePattern.FindStringSubmatch(text)
	if m == nil {
		return restore.TableName{}, &usageError{fmt.Sprintf("%s is %q, which names no table", flag, text), "write schema.table, and `a.b`.`c` if a name has a dot"}
	}
	for i, part := range m {
		if inner, ok := strings.CutPrefix(part, "`"); ok && i > 0 {
			m[i] = strings.ReplaceAll(strings.TrimSuffix(inner, "`"), "``", "`")
		}
	}
	return restore.TableName{Schema: m[1], Name: m[2]}, nil
}

// loader returns what makes the table, after it has tried whether it can; nil if no table is asked
// for.
func (o *restoreOptions) loader(ctx context.Context, io stdio) (*restore.TableLoader, error) {
	t := &o.table
	if !t.given() {
		return nil, nil
	}
	if t.table == "" || t.into == "" || t.to == "" || t.user == "" {
		return nil, &usageError{"a table needs --table, --into, --to and --user", "--table shop.orders --into shop.orders_old --to db1 --user ann --password-file FILE"}
	}
	if o.dir == "" {
		return nil, &usageError{"a table needs --dir", "name a folder with room for all data of the cluster; nothing is left there afterwards"}
	}
	if _, err := parseTable("--table", t.table); err != nil {
		return nil, err
	}
	into, err := parseTable("--into", t.into)
	if err != nil {
		return nil, err
	}
	c := mysql.NewConfig()
	c.User, c.Net, c.Addr, c.TLSConfig, c.Timeout = t.user, "tcp", t.to, "preferred", 10*time.Second
	if _, _, err := net.SplitHostPort(t.to); err != nil {
		c.Addr = net.JoinHostPort(strings.Trim(t.to, "[]"), "3306")
	}
	if c.Passwd, err = t.password.read(io.in); err != nil {
		return nil, err
	}
	l, err := restore.NewTableLoader(c, into)
	if err != nil {
		return nil, err
	}
	if err := l.Check(ctx); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	o.dir = filepath.Join(o.dir, asideName)
	return l, nil
}

// bring restores aside, and copies the table from there.
func (o *restoreOptions) bring(ctx context.Context, io stdio, options restore.Options, l *restore.TableLoader) error {
	table, err := parseTable("--table", o.table.table)
	if err != nil {
		return err
	}
	began, rows := time.Now(), int64(0)
	_, err = restore.Aside(ctx, options, func(ctx context.Context, s *mysqld.Server) (err error) {
		rows, err = l.Copy(ctx, s, table, options.Tell)
		return err
	})
	if gone := os.RemoveAll(o.dir); gone != nil {
		err = errors.Join(err, fmt.Errorf("remove what was restored aside: %w", gone))
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(io.out, "%s is %s as it was, with %d rows, in %v; it has no foreign keys and no triggers\n", o.table.into, o.table.table, rows, time.Since(began).Round(time.Second))
	return nil
}
