package agent

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy"
)

// addressesKey is the setting that lets mysqld see the real client addresses. New clusters enable
// it automatically. In a cluster that is older than the setting, all clients appear as localhost
// until an administrator enables it.
const addressesKey = "proxy.client_addresses"

// dial connects to mysqld on behalf of a client, and passes on the client's address. If the
// operating system does not allow passing the address, the client appears as localhost, and the
// node's status reports a problem.
func (d *frontend) dial(ctx context.Context, client netip.AddrPort, loops *socket.Loops) (net.Conn, error) {
	if d.addresses.Fault() == nil {
		return d.addresses.Dial(client, loops)
	}
	var n net.Dialer
	return n.DialContext(ctx, "unix", d.db.Socket())
}

// applySettings applies changed settings to the client ports.
func (d *frontend) applySettings(p *proxy.Proxy, c *config.Config) {
	d.passAddresses.Store(c.Proxy.ClientAddresses)
	p.SetRequireTLS(requiresTLS(c))
	p.SetClientAddresses(c.Proxy.ClientAddresses)
}

// requiresTLS reports whether clients without TLS are refused, because either proxy.require_tls or
// mysqld's require_secure_transport is set.
func requiresTLS(c *config.Config) bool {
	_, required := mysqld.SplitSecureTransport(c.Engine.Options)
	return c.Proxy.RequireTLS || required
}

// problems reports a problem if proxy.client_addresses is enabled, but the addresses cannot be
// passed to mysqld.
func (d *frontend) problems() []api.Problem {
	if d.addresses == nil || !d.passAddresses.Load() || d.addresses.Fault() == nil {
		return nil
	}
	return []api.Problem{{
		Name:   problem.ClientAddresses,
		Reason: "this node cannot pass client addresses to mysqld: " + d.addresses.Fault().Error() + "; all clients appear as 'user'@'localhost'",
		Hint:   "allow the node to use the system calls seccomp and pidfd_getfd (in a container: the capability SYS_PTRACE), then restart it",
	}}
}

// mayBeMember reports whether a client's IP address could belong to another member of the cluster.
// It performs no lookup.
func (d *frontend) mayBeMember(a netip.Addr) bool {
	return a.IsLoopback() || d.peers.HasIP(a)
}

// checkAccounts refuses to enable proxy.client_addresses if that would lock out existing accounts.
func (d *frontend) checkAccounts(ctx context.Context, set map[string]string) error {
	if set[addressesKey] != "true" || d.passAddresses.Load() || d.db == nil {
		return nil
	}
	out, err := d.db.Accounts.LocalhostAccounts(ctx)
	if err != nil {
		return fmt.Errorf("find localhost accounts: %w", err)
	}
	if len(out) == 0 {
		return nil
	}
	return api.Refused("accounts_locked_out",
		"these accounts would become unusable for clients on other machines: "+strings.Join(out, ", "),
		"change each account's host to that of its clients (RENAME USER 'a'@'localhost' TO 'a'@'10.%'), or drop or lock it; then retry")
}
