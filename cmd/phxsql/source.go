package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/migration/migrate"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// sourceFlags are the flags that specify the source server of a migration.
type sourceFlags struct {
	address  string // USER@HOST:PORT, optionally followed by further addresses
	password passwordSource
	tls, ca  string
}

// resolve returns the connection settings, including the password.
func (f *sourceFlags) resolve(ctx context.Context, io stdio) (s migrate.Source, err error) {
	at := strings.LastIndex(f.address, "@")
	if at <= 0 || at == len(f.address)-1 {
		return s, hint.Usage(fmt.Sprintf("--source is %q", f.address), "specify the source server: --source root@old-db:3306")
	}
	addrs := strings.Split(f.address[at+1:], ",")
	for i, a := range addrs {
		addrs[i] = api.WithPort(a, mysqlPort)
	}
	e := endpoint.Endpoint{Addrs: addrs, User: f.address[:at], TLS: endpoint.TLSMode(f.tls)}
	if f.ca != "" {
		if e.CA, err = textfile.Read(f.ca); err != nil {
			return s, fmt.Errorf("read --tls-ca: %w", err)
		}
		if _, err = pki.SignedBy([]byte(e.CA)); err != nil {
			return s, hint.Usage("--tls-ca "+f.ca+": "+err.Error(),
				"specify the ca.pem in the source server's data directory; 'phxsql ca' prints a cluster's")
		}
	}
	if e.Password, err = f.readPassword(ctx, io, e); err != nil {
		return s, err
	}
	return migrate.NewSource(e)
}

// readPassword returns the password from the flags, the environment or a prompt.
func (f *sourceFlags) readPassword(ctx context.Context, io stdio, e endpoint.Endpoint) (string, error) {
	if password, err := f.password.read(io.in); err != nil || password != "" {
		return password, err
	}
	if password, ok := os.LookupEnv(importer.PasswordVariable); ok {
		return password, nil
	}
	return askPassword(ctx, io, "password of "+e.User+" at "+e.Addrs[0]+": ")
}

// mysqlPort is the default port of a MySQL server.
const mysqlPort = "3306"
