package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/migration/migrate"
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

// resolve returns the connection settings, including the password. The parameter flag names the
// command-line flag that holds the address, such as --from.
func (f *sourceFlags) resolve(ctx context.Context, io stdio, flag string) (s migrate.Source, err error) {
	at := strings.LastIndex(f.address, "@")
	if at <= 0 || at == len(f.address)-1 {
		return s, hint.Usage(fmt.Sprintf("%s is %q", flag, f.address), "specify the source server: "+flag+" root@old-db:3306")
	}
	addrs := strings.Split(f.address[at+1:], ",")
	for i, a := range addrs {
		addrs[i] = withMySQLPort(a)
	}
	c := mysqlConfig(f.address[:at], addrs[0], f.tls)
	s = migrate.NewSource(c, addrs[1:])
	if f.ca != "" {
		if s.CA, err = textfile.Read(f.ca); err != nil {
			return s, fmt.Errorf("read --tls-ca: %w", err)
		}
		c.TLSConfig = ""
		if c.TLS, err = pki.SignedBy([]byte(s.CA)); err != nil {
			return s, hint.Usage("--tls-ca "+f.ca+": "+err.Error(),
				"specify the ca.pem in the source server's data directory; a cluster's is in mysqld/data of each node")
		}
	}
	if c.Passwd, err = f.password.read(io.in); err != nil || c.Passwd != "" {
		return s, err
	}
	if text, ok := os.LookupEnv(importer.PasswordVariable); ok {
		c.Passwd = text
		return s, nil
	}
	c.Passwd, err = askPassword(ctx, io, "password of "+c.User+" at "+c.Addr+": ")
	return s, err
}

// mysqlConfig returns the settings for a connection to a MySQL server, without the password.
func mysqlConfig(user, addr, tlsMode string) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Net, c.Addr, c.TLSConfig, c.Timeout = user, "tcp", addr, tlsMode, 10*time.Second
	return c
}

// withMySQLPort adds the default port of MySQL to an address that has none.
func withMySQLPort(addr string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), "3306")
}
