package importer

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// ofServers is the condition of accounts that servers have for themselves, root among them: in a
// cluster it is a definer that nobody logs in with.
const ofServers = `(user IN ('root', 'mysql.sys', 'mysql.session', 'mysql.infoschema', 'debian-sys-maint', 'rdsadmin') OR user LIKE 'phxsql\\_%')`

// accounts reads all accounts that people and programs have, with what they are granted.
func (o *Old) accounts(ctx context.Context, conn *sql.Conn) ([]Object, error) {
	rows, err := list(ctx, conn, "SELECT user, host FROM mysql.user WHERE NOT "+ofServers+" ORDER BY user, host")
	if err != nil {
		return nil, fmt.Errorf("list the old server's accounts: %w", err)
	}
	var all []Object
	for _, r := range rows {
		a := Object{Kind: KindAccount, Name: r[0], Schema: r[1]}
		text, err := list(ctx, conn, "SHOW CREATE USER "+a.account())
		if err != nil || len(text) != 1 {
			return nil, fmt.Errorf("read %v of the old server: %w", a, err)
		}
		a.Text = text[0][0]
		grants, err := list(ctx, conn, "SHOW GRANTS FOR "+a.account())
		if err != nil {
			return nil, fmt.Errorf("read the grants of %v of the old server: %w", a, err)
		}
		for _, g := range grants {
			if !strings.HasPrefix(g[0], "GRANT USAGE ON *.* ") {
				a.Grants = append(a.Grants, withoutPassword(g[0]))
			}
		}
		all = append(all, a)
	}
	return all, nil
}

// account is the name as statements have it.
func (o Object) account() string { return sqltext.Text(o.Name) + "@" + sqltext.Text(o.Schema) }

var identified = regexp.MustCompile(` IDENTIFIED BY PASSWORD( '[^']*'| <secret>)?`)

// withoutPassword leaves out of a grant what the account's definition says.
func withoutPassword(grant string) string { return identified.ReplaceAllString(grant, "") }

// login is how an account proves who it is.
var login = regexp.MustCompile(`(?s) IDENTIFIED WITH '([^']*)'( AS (?:'(?:[^'\\]|''|\\.)*'|0x[0-9A-Fa-f]*))?`)

// plugin is the method by which an account logs in.
func (o Object) plugin() string {
	if m := login.FindStringSubmatch(o.Text); m != nil {
		return m[1]
	}
	return ""
}

// locked is the statement for an account that the cluster cannot let in as the old server does: it
// keeps its grants, and gets a password later.
func (o Object) locked() string {
	text := login.ReplaceAllLiteralString(o.Text, "")
	if strings.Contains(text, " ACCOUNT UNLOCK") {
		return strings.Replace(text, " ACCOUNT UNLOCK", " ACCOUNT LOCK", 1)
	}
	return text
}
