package agent

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy"
)

// addressesKey is the setting that lets mysqld see the real client addresses. New clusters enable
// it automatically. In a cluster that is older than the setting, all clients appear as localhost
// until an administrator enables it.
const addressesKey = "proxy.client_addresses"

// dial connects to mysqld on behalf of a client, and passes on the client's address. If the
// operating system does not allow passing the address, the client appears as localhost; see
// config.AccountHostsKey.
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
	logins := config.LoginsOf(c)
	p.SetRequireTLS(logins.RequireTLS)
	p.SetLoginTimeout(logins.Timeout)
	d.ports.SetPolicy(logins.TLS)
	p.RefuseClients(logins.Refusal)
	p.EnforceHosts(c.Proxy.AccountHosts == config.HostsEnforce)
	p.SetClientAddresses(c.Proxy.ClientAddresses)
}

// problems reports that mysqld does not see the addresses of clients.
func (d *frontend) problems(c config.Proxy, serves bool) []api.Problem {
	if d.addresses == nil || (!serves && !c.ClientAddresses) { // a new node does not have the cluster's settings yet
		return nil
	}
	p := hostState{passes: c.ClientAddresses, policy: c.AccountHosts, fault: d.addresses.Fault()}.problem()
	if p.Name == "" {
		return nil
	}
	return []api.Problem{p}
}

// hostState holds what decides whether the hosts of accounts are enforced.
type hostState struct {
	passes bool   // the value of addressesKey
	policy string // the value of config.AccountHostsKey
	fault  error  // why this system cannot pass addresses
}

// problem returns the zero value if there is nothing to report.
func (h hostState) problem() api.Problem {
	const (
		open   = "clients on other machines can log in to accounts at localhost"
		accept = "; or accept that all clients count as localhost: phxsql config set " + config.AccountHostsKey + " " + config.HostsIgnore
		enable = "'phxsql config set " + addressesKey + " true'"
	)
	if h.policy == config.HostsIgnore || (h.passes && h.fault == nil) {
		return api.Problem{}
	}
	p := api.Problem{
		Name:   problem.AccountHosts,
		Reason: fmt.Sprintf("this node cannot pass client addresses to mysqld (%v), so ", h.fault),
		Hint:   "use Linux 5.6 or later, and in a container the capability SYS_PTRACE" + accept,
	}
	switch {
	case h.fault == nil:
		p.Reason, p.Hint = addressesKey+" is false, so "+open, "run "+enable+accept
	case !h.passes:
		p.Reason += open
		p.Hint = "to refuse them, run 'phxsql config set " + config.AccountHostsKey + " " + config.HostsEnforce + "' and " + enable + accept
	case h.policy == config.HostsWarn:
		p.Name = problem.ClientAddresses
		p.Reason += open
	default:
		p.Reason += "clients on other machines can use only accounts for the host '%'"
	}
	return p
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
