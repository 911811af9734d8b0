package importer

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// sourceAccount describes an account of the source server. It is stored as JSON in the Text field
// of an Object whose kind is kindAccount.
type sourceAccount struct {
	acl.Account
	Self bool // true if the import connects to the source with this account
}

// accounts reads the accounts of the source server that are copied with the objects.
func (o *Source) accounts(ctx context.Context, conn *sql.Conn, objects []Object) ([]Object, error) {
	accounts, self, err := readAccounts(ctx, conn)
	if err != nil {
		return nil, err
	}
	var all []Object
	for _, a := range o.selectAccounts(accounts, objects) {
		text, err := json.Marshal(sourceAccount{a, a.Name == self})
		if err != nil {
			return nil, fmt.Errorf("encode account %v: %w", a.Name, err)
		}
		all = append(all, Object{ID: accountID(a.Name), Text: string(text)})
	}
	return all, nil
}

// readAccounts returns all accounts of a server, and the name of the account that the session uses.
func readAccounts(ctx context.Context, conn *sql.Conn) (all []acl.Account, self acl.Name, err error) {
	var current, version string
	switch err = conn.QueryRowContext(ctx, "SELECT CURRENT_USER(), VERSION()").Scan(&current, &version); {
	case err != nil:
	case strings.Contains(version, "MariaDB"):
		all, err = acl.ReadMariaDB(ctx, conn)
	default:
		all, err = acl.Read(ctx, conn)
	}
	if err != nil {
		return nil, self, fmt.Errorf("read the source server's accounts: %w", err)
	}
	if i := strings.LastIndexByte(current, '@'); i >= 0 {
		self = acl.Name{User: current[:i], Host: current[i+1:]}
	}
	return all, self, nil
}

func accountID(n acl.Name) catalog.ID {
	return catalog.ID{Kind: kindAccount, Schema: n.Host, Name: n.User}
}

// Imported lists the accounts and scheduled events that the initial copy created in the cluster.
// The replication that follows the copy needs these lists.
type Imported struct {
	// ID identifies the import, and is used as acl.Job.ID. It is empty if the cluster has no Record
	// of an initial copy.
	ID       string
	Accounts map[acl.Name]bool
	// Events are keyed by schema and lowercase name.
	Events map[[2]string]bool
}

// ReadImported reads the record of the initial copy from a member's server.
func ReadImported(ctx context.Context, server acl.Queryer) (Imported, error) {
	im := Imported{Accounts: map[acl.Name]bool{}, Events: map[[2]string]bool{}}
	state, err := table.Strings(ctx, server, "SELECT v FROM "+RecordSchema+".state")
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) || (err == nil && len(state) == 0) {
		return im, nil
	}
	var r Record
	if err == nil {
		err = json.Unmarshal([]byte(state[0][0]), &r)
	}
	objects, listed := table.Strings(ctx, server, "SELECT kind, sch, name FROM "+RecordSchema+".objects WHERE kind IN (?, ?)",
		string(kindAccount), string(catalog.Event))
	if err := errors.Join(err, listed); err != nil {
		return im, fmt.Errorf("read the record of the import: %w", err)
	}
	im.ID = r.Source
	for _, o := range objects {
		if catalog.Kind(o[0]) == kindAccount {
			im.Accounts[acl.Name{User: o[2], Host: o[1]}] = true
		} else {
			im.Events[[2]string{o[1], strings.ToLower(o[2])}] = true
		}
	}
	return im, nil
}
