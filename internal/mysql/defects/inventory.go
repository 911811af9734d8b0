package defects

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Inventory holds the definitions and accounts in which Find searches.
type Inventory struct {
	// Release is the release of the server that has them.
	Release     string
	Objects     []catalog.Object
	ForeignKeys []schema.ForeignKey
	Accounts    []Account
}

// Account is a MySQL account with its authentication plugin.
type Account struct {
	User, Host, Plugin string
	// PluginLoaded reports whether the account's own server has the plugin.
	PluginLoaded bool
}

func (a Account) String() string {
	return "account " + sqltext.Text(a.User) + "@" + sqltext.Text(a.Host)
}

// pluginLoaded is the SQL condition that the server has the plugin of a row of mysql.user.
const pluginLoaded = "CAST(plugin AS BINARY) IN (SELECT CAST(plugin_name AS BINARY) FROM information_schema.plugins WHERE plugin_status = 'ACTIVE')"

// Target is the server that is to hold an Inventory.
type Target struct {
	Release string
	// Variables are the server's global variables. An option that is missing here is taken to have
	// the value from Settings.
	Variables map[string]string
}

// Finding is an entry of the table, with what it affects.
type Finding struct {
	Defect
	// Affected names the objects and accounts, in sorted order.
	Affected []string
}

// Find returns the entries that would affect something of the inventory on the target. It omits
// the defects that the target's options avoid.
func (in *Inventory) Find(t Target) (findings []Finding) {
	for _, d := range Of(t.Release) {
		if d.find == nil || d.Setting.avoids(t) {
			continue
		}
		if affected := d.find(in, t); len(affected) > 0 {
			slices.Sort(affected)
			findings = append(findings, Finding{d, slices.Compact(affected)})
		}
	}
	return findings
}

// FindNew is like Find, but omits the entries that the inventory's own release has too.
func (in *Inventory) FindNew(t Target) []Finding {
	return slices.DeleteFunc(in.Find(t), func(f Finding) bool { return f.Affects(in.Release) })
}

// Notes returns the new entries of the target, with the objects that they affect only for some statements or data.
func (in *Inventory) Notes(t Target) (notes []Finding) {
	for _, d := range Of(t.Release) {
		if d.note == nil || d.Affects(in.Release) {
			continue
		}
		if affected := d.note(in, t); len(affected) > 0 {
			slices.Sort(affected)
			notes = append(notes, Finding{d, slices.Compact(affected)})
		}
	}
	return notes
}

func (s Setting) avoids(t Target) bool {
	value, known := t.Variables[s.Option]
	return s.Option != "" && (!known || strings.EqualFold(value, s.Value))
}

// ReadInventory reads the accounts of a server, and the definitions outside its system schemas.
func ReadInventory(ctx context.Context, s table.Session) (*Inventory, error) {
	version, err := table.Values[string](ctx, s, "SELECT VERSION()")
	if err != nil {
		return nil, fmt.Errorf("read the server's version: %w", err)
	}
	in := &Inventory{Release: version[0]}
	if in.Accounts, err = readAccounts(ctx, s); err != nil {
		return nil, err
	}
	if in.ForeignKeys, err = table.Loader(ctx, s).ForeignKeys(); err != nil {
		return nil, err
	}
	in.Objects, err = readObjects(ctx, s)
	return in, err
}

func readAccounts(ctx context.Context, s table.Session) ([]Account, error) {
	accounts, err := table.Collect(ctx, s, "SELECT user, host, plugin, "+pluginLoaded+" FROM mysql.user", nil,
		func(a *Account) []any { return []any{&a.User, &a.Host, &a.Plugin, &a.PluginLoaded} })
	if err != nil {
		return nil, fmt.Errorf("list accounts: %w", err)
	}
	return accounts, nil
}

func readObjects(ctx context.Context, s table.Session) ([]catalog.Object, error) {
	entries, err := catalog.List(ctx, s, catalog.Scope{Except: catalog.SystemSchemas}, catalog.Contents...)
	if err != nil {
		return nil, err
	}
	var objects []catalog.Object
	for _, e := range entries {
		o, err := catalog.Read(ctx, s, e.ID)
		switch {
		case catalog.IsDropped(err):
		case err == nil, errors.Is(err, table.ErrInexact), errors.Is(err, catalog.ErrUnrepresentable): // the text still shows all names and calls
			objects = append(objects, o)
		default:
			return nil, fmt.Errorf("read %v: %w", e.ID, err)
		}
	}
	return objects, nil
}
