package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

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
	// recorded holds the TLS settings of an earlier import, which apply if no flag overrides them.
	recorded *api.SourceTLS
	// standby means that the connection must outlast renewals of the source's certificates.
	standby bool
}

// tlsFlags adds --tls and --tls-ca to a command.
func (f *sourceFlags) tlsFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.tls, "tls", "",
		"TLS `mode` for the source server: true (verified by the system's CAs), skip-verify or false (default: required, with a pinned certificate)")
	cmd.Flags().StringVar(&f.ca, "tls-ca", "", "file with the CA of the source server's certificate; any other server is refused")
}

// security returns the TLS settings that the flags select.
func (f *sourceFlags) security() (s api.SourceTLS, err error) {
	if err := endpoint.TLSMode(f.tls).Check(); err != nil {
		return s, hint.Usage(err.Error(), "omit --tls to require TLS, or use --tls false for a source without TLS")
	}
	s.TLS = f.tls
	switch {
	case f.ca != "":
		if s.CA, err = textfile.Read(f.ca); err != nil {
			return s, fmt.Errorf("read --tls-ca: %w", err)
		}
		if _, err = pki.SignedBy([]byte(s.CA)); err != nil {
			return s, hint.Usage("--tls-ca "+f.ca+": "+err.Error(),
				"specify the ca.pem in the source server's data directory; 'phxsql ca' prints a cluster's")
		}
	case f.tls == "" && f.recorded != nil:
		s = *f.recorded
	}
	return s, nil
}

// resolve returns the connection settings, including the password. By default, it connects to the
// source to pin its certificate.
func (f *sourceFlags) resolve(ctx context.Context, io stdio) (s migrate.Source, err error) {
	at := strings.LastIndex(f.address, "@")
	if at <= 0 || at == len(f.address)-1 {
		return s, hint.Usage(fmt.Sprintf("--source is %q", f.address), "specify the source server: --source root@old-db:3306")
	}
	addrs := strings.Split(f.address[at+1:], ",")
	for i, a := range addrs {
		addrs[i] = api.WithPort(a, mysqlPort)
	}
	security, err := f.security()
	if err != nil {
		return s, err
	}
	e := endpoint.Endpoint{Addrs: addrs, User: f.address[:at], TLS: endpoint.TLSMode(security.TLS), CA: security.CA, Pins: security.Pins}
	if e.NeedsPins() {
		if e.Pins, err = f.pin(ctx, e); err != nil {
			return s, err
		}
		renderSecurity(io.err, &api.SourceTLS{Pins: e.Pins})
	}
	if e.Password, err = f.readPassword(ctx, io, e); err != nil {
		return s, err
	}
	return migrate.NewSource(e)
}

// pin returns the pins for the certificates that the source presents.
func (f *sourceFlags) pin(ctx context.Context, e endpoint.Endpoint) (string, error) {
	pins, err := e.Probe(ctx)
	switch {
	case endpoint.LacksTLS(err):
		return "", hint.Add(err, "enable TLS on the source server; or add --tls false, which sends its rows in plain text")
	case err != nil:
		return "", hint.Add(err, "specify the source server as --source USER@HOST:PORT; this machine and all members must reach it")
	case slices.ContainsFunc(pins, pki.Pin.IsTransient), (f.standby || len(e.Addrs) > 1) && slices.ContainsFunc(pins, pki.Pin.LacksCA):
		return "", hint.Add(errors.New("the source does not present its CA, so a renewal of its certificates would stop the replication"),
			"add --tls-ca FILE; 'phxsql ca' prints a cluster's own CA")
	}
	return pins.Encode(), nil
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
