package replicator

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/coalesce"
)

// Until the cut-over, each node relays the clients of its read-write port to the source. The source
// sees the node's address and the node's TLS, so the node must refuse a login that the source would
// not grant to the client itself. It reads the source's accounts for each login, because the
// cluster's copy of them can be outdated or incomplete.

const (
	// clientsIdleTime is how long a node keeps its connection to the source after a login.
	clientsIdleTime = 10 * time.Second
	// transportLifetime is how long a node remembers whether a source cluster requires TLS.
	transportLifetime = 2 * time.Second
)

// Clients implements proxy.Source. It is safe for concurrent use.
type Clients struct {
	// source returns the import's current connection parameters.
	source  func() (login, error)
	queries coalesce.Queries[string, sourceLogins]

	mu          sync.Mutex // guards the following fields
	creds       login
	pool        *source
	probed      time.Time
	requiresTLS bool
}

// Clients returns the rules for the clients that this node relays to the source.
func (f *Replicator) Clients() *Clients { return &f.clients }

// currentLogin returns the connection parameters of the import that is in progress.
func (f *Replicator) currentLogin() (login, error) {
	st, ok := f.state()
	if !ok {
		return login{}, errNotReplicating
	}
	return f.account.login(st)
}

// TLS returns the import's TLS configuration. If the import has none, a client with TLS still gets
// an encrypted connection.
func (c *Clients) TLS(secure bool) (*tls.Config, error) {
	creds, err := c.source()
	if err != nil {
		return nil, err
	}
	return creds.RelayTLS(secure)
}

// sourceLogins holds what decides the logins of one user name on the source.
type sourceLogins struct {
	accounts    []credential.Account
	nodeHost    string // this node's host, as the source sees it
	requiresTLS bool   // require_secure_transport
	cluster     bool   // the source is a PhxSQL cluster
	err         error
}

// Admit returns an error if relaying a login could grant more than the source grants the client.
func (c *Clients) Admit(ctx context.Context, l credential.RelayedLogin) error {
	creds, src, err := c.connect()
	if err != nil {
		return err
	}
	found := c.queries.Get(l.User, func() sourceLogins { return src.logins(ctx, l.User) })
	if found.err == nil && l.AddsTLS && found.cluster {
		found.requiresTLS, found.err = c.clusterRequiresTLS(ctx, creds)
	}
	if found.err != nil {
		return fmt.Errorf("read the source server's accounts: %w", found.err)
	}
	relayed, direct := l.Select(found.accounts, found.nodeHost)
	switch {
	case l.AddsTLS && found.requiresTLS:
		return &wire.Error{Code: wire.CodeSecureTransportRequired, State: "HY000",
			Message: "phxsql: the source server does not allow connections without TLS; connect with --ssl-mode=REQUIRED"}
	case len(relayed) == 0, slices.ContainsFunc(relayed, func(a credential.Account) bool { return !a.AdmitsTransport(!l.AddsTLS, false) }):
		return accessDenied(l)
	}
	same, err := src.areEquivalent(ctx, relayed, direct)
	if err == nil && !same {
		return accessDenied(l)
	}
	return err
}

// accessDenied does not tell an unauthenticated client which accounts exist.
func accessDenied(l credential.RelayedLogin) error {
	return &wire.Error{Code: wire.CodeAccessDenied, State: "28000", Message: fmt.Sprintf(
		"phxsql: Access denied for user '%.96s'@'%s'; this node forwards sessions to a source server, where the account must match both this address "+
			"and the node's (%s), and may require neither a client certificate nor TLS that the client does not use", l.User, l.Client, l.Node)}
}

// connect returns a pool of connections to the source, which holds none while it is idle.
func (c *Clients) connect() (login, *source, error) {
	creds, err := c.source()
	if err != nil {
		return creds, nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool != nil && creds.Equal(c.creds) {
		return creds, c.pool, nil
	}
	src, err := openSource(creds)
	if err != nil {
		return creds, nil, err
	}
	src.db.SetConnMaxIdleTime(clientsIdleTime)
	if c.pool != nil {
		c.pool.close()
	}
	c.creds, c.pool = creds, src
	c.probed = time.Time{}
	return creds, src, nil
}

// close closes the connection to the source.
func (c *Clients) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool != nil {
		c.pool.close()
		c.pool = nil
	}
}

// clusterRequiresTLS asks a source cluster, whose nodes enforce the requirement instead of mysqld.
func (c *Clients) clusterRequiresTLS(ctx context.Context, creds login) (bool, error) {
	c.mu.Lock()
	probed, requires := c.probed, c.requiresTLS
	c.mu.Unlock()
	if time.Since(probed) < transportLifetime {
		return requires, nil
	}
	began := time.Now()
	requires, err := creds.PortRequiresTLS(ctx)
	if err != nil {
		return false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed, c.requiresTLS = began, requires
	return requires, nil
}

// logins reads the accounts that a user name can log in to. The name is sent in hexadecimal,
// because it can be any bytes.
func (s *source) logins(ctx context.Context, user string) (found sourceLogins) {
	rows, err := table.Strings(ctx, s.db, fmt.Sprintf(`SELECT SQL_NO_CACHE user, host, ssl_type, USER(), @@GLOBAL.require_secure_transport, (%s)
		FROM mysql.user WHERE user = '' OR CAST(user AS BINARY) = X'%x' LIMIT 1000000`, isClusterQuery, user))
	for _, r := range rows {
		found.accounts = append(found.accounts, credential.Account{User: r[0], Anonymous: r[0] == "", Host: strings.ToLower(r[1]), SSLType: r[2]})
		found.nodeHost = strings.ToLower(r[3][strings.LastIndexByte(r[3], '@')+1:])
		found.requiresTLS, found.cluster = r[4] == "1", r[5] == "1"
	}
	found.err = err
	return found
}

// areEquivalent reports whether a client that may use the accounts in direct gains nothing by using
// those in relayed instead.
func (s *source) areEquivalent(ctx context.Context, relayed, direct []credential.Account) (bool, error) {
	if len(direct) == 0 {
		return false, nil
	}
	names := func(accounts []credential.Account) (all []acl.Name) {
		for _, a := range accounts {
			all = append(all, acl.Name{User: a.User, Host: a.Host})
		}
		return slices.Compact(all)
	}
	if slices.Equal(names(relayed), names(direct)) {
		return true, nil
	}
	accounts, err := acl.Read(ctx, s.db)
	return err == nil && acl.Equivalent(accounts, slices.Concat(names(relayed), names(direct))), err
}
