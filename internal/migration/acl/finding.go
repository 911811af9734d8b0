package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// Finding describes one reason why accounts do not work in the cluster as they do on the source,
// and lists the affected accounts.
type Finding struct {
	Name     string // a stable identifier
	What, Do string // the problem and its remedy
	// After is the advice to show once the cut-over is complete. Before the cut-over, the advice in
	// the field Do is shown instead.
	After    string
	Accounts []string
	// Blocks means that the cut-over is refused unless the user accepts the finding.
	Blocks bool
	// NeedsReplication means that the advice in Do applies only to an import that replicates.
	NeedsReplication bool
}

const (
	resetHint  = "phxsql account reset NAME --password-stdin"
	renameHint = "RENAME USER app@localhost TO app@'10.1.%', with the clients' addresses"
)

// findingKinds lists the findings in the order of their importance.
var findingKinds = []Finding{
	{
		Name: problem.PasswordNeeded, NeedsReplication: true, Blocks: true,
		What: "accounts whose authentication plugin the cluster's MySQL lacks; they stay locked until they get their password",
		Do: "while the import replicates, give each the password that it has on the source: " + resetHint +
			"; or, for mysql_native_password, use a cluster with MySQL 8.4",
		After: resetHint,
	},
	{
		Name: problem.UnmatchedHost, Blocks: true,
		What: "users who cannot log in to the cluster from other machines, because it matches those clients by IP address and not by host name or localhost",
		Do: "before the cut-over, create the account on the source for the clients' addresses too, " +
			"such as app@'10.1.%', with the same password and privileges",
		After: renameHint,
	},
	{
		Name: problem.AccountsDiffer, Blocks: true, What: "accounts that the cluster's server cannot make identical to the source's",
		Do: "change or drop them on the source", After: "compare SHOW GRANTS on both servers, and correct them in the cluster",
	},
	{
		Name: problem.PartialRevokes, Blocks: true,
		What:  "accounts with partial revokes, which a cluster does not support; they do not get those global privileges",
		Do:    "on the source, replace them with grants on the schemas that the accounts need",
		After: "grant the privileges on the schemas that the accounts need",
	},
	{
		Name: problem.SameName, NeedsReplication: true,
		What:  "accounts that the cluster already had; they keep the cluster's password, and the source's may not work after the cut-over",
		Do:    "if applications use the source's password, set it while the import replicates: " + resetHint,
		After: "if applications use the source's password: " + resetHint,
	},
	{
		Name: problem.OwnPrivileges, What: "accounts that the cluster already had, and that lack privileges which they have on the source",
		Do:    "drop or rename them in the cluster before the import, or grant the privileges after the cut-over",
		After: "grant the privileges in the cluster",
	},
	{
		Name: problem.LockedOnSource, What: "accounts that were locked on the source for the cut-over, and stay unlocked in the cluster",
		Do:    "no action is needed; if one must not be used at all, lock it in the cluster after the cut-over",
		After: "if one must not be used at all, lock it in the cluster",
	},
	{
		Name: problem.DormantGrants, What: "privileges on columns or routines that do not exist, which MySQL keeps but cannot grant",
		Do:    "no action is needed; if the object is created again after the cut-over, grant them again",
		After: "if the object is created again, grant them again",
	},
	{
		Name: problem.Root, NeedsReplication: true, What: "root can log in to the source from other hosts, but is not imported",
		Do:    "if applications use it, run while the import replicates: phxsql account reset root --password-stdin",
		After: "if applications use it: phxsql account reset root@% --password-stdin",
	},
	{
		Name: problem.Localhost, What: "accounts that no client on another machine can use: they need a local connection, a host name, or a new password",
		Do:    "if applications use them, create accounts on the source that have the clients' IP addresses and a valid password",
		After: "if applications use them: " + renameHint + ", and " + resetHint,
	},
}

// findings lists the accounts that do not work in the cluster as they do on the source, grouped by
// cause. The parameter failed holds the statements that could not be applied.
func (r *Reconciler) findings(j *Job, t *target, failed []step) []Finding {
	accounts := map[string][]string{problem.DormantGrants: t.dormant, problem.LockedOnSource: t.unlocked}
	reachable := map[string]bool{}
	for _, a := range j.Source {
		reachable[a.User] = reachable[a.User] || (!a.Locked && t.matchesClients(a.Host))
	}
	for i := range j.Source {
		a := &j.Source[i]
		for _, name := range r.classify(j, t, a, reachable[a.User]) {
			text := a.String()
			if name == problem.PasswordNeeded {
				text += " (" + a.Plugin + ")"
			}
			accounts[name] = append(accounts[name], text)
		}
	}
	for _, s := range failed {
		accounts[problem.AccountsDiffer] = append(accounts[problem.AccountsDiffer], fmt.Sprintf("%v: %v", s.account, r.refused[s.text]))
	}
	var all []Finding
	for _, f := range findingKinds {
		if f.Accounts = slices.Compact(accounts[f.Name]); len(f.Accounts) > 0 {
			all = append(all, f)
		}
	}
	return all
}

// classify returns the names of the findings that apply to the source account a. The parameter
// reachable is true if clients can log in to the cluster with a's user name, through an account
// with any host.
func (r *Reconciler) classify(j *Job, t *target, a *Account, reachable bool) (names []string) {
	have := t.accounts[a.Name]
	managed := j.manages(a, have)
	same := have != nil && (have.Credentials == a.Credentials || have.convertedFrom(a) || (a.verifiable() && a.Hash == "" && have.Hash == ""))
	if !managed && have != nil && !a.root() && !j.Replicated && t.lacks(have, a) {
		names = append(names, problem.OwnPrivileges)
	}
	if managed && len(t.restrictions(a)) > 0 {
		names = append(names, problem.PartialRevokes)
	}
	_, _, usable := r.credentials(j, t, a)
	switch socket := a.Plugin == "auth_socket"; {
	case a.Locked, a.Plugin == "mysql_no_login", a.Plugin == "":
	case !managed && same && !have.Locked:
	case !managed && a.root():
		if !a.local() {
			names = append(names, problem.Root)
		}
	case !managed:
		names = append(names, problem.SameName)
	case !t.matchesClients(a.Host) && !reachable && !socket && !a.Expired && a.User != "":
		names = append(names, problem.UnmatchedHost)
	case !t.matchesClients(a.Host), !usable && (socket || a.Expired):
		names = append(names, problem.Localhost)
	case !usable && a.Name != j.Self:
		names = append(names, problem.PasswordNeeded)
	case a.Host == "localhost": // other machines can use a localhost account only while proxy.client_addresses is false
		names = append(names, problem.Localhost)
	}
	return names
}

// lacks reports whether a cluster account lacks any privilege of the corresponding source account.
func (t *target) lacks(have, source *Account) bool {
	return slices.ContainsFunc(t.translate(source), func(g Grant) bool {
		withOption := g
		withOption.Grantable = true
		return g.Level != PartialRevoke && !have.has(g) && !have.has(withOption) && !have.HasGlobal(g.Privilege)
	})
}

// matchesClients reports whether an account's host value can match any client of the cluster.
func (t *target) matchesClients(host string) bool {
	if t.localhost {
		return host == "" || credential.Like("localhost", host)
	}
	return strings.Contains(host, ":") || strings.Trim(host, "0123456789.%_/") == ""
}

// Forwarded returns a finding about accounts that cannot log in through the cluster's read-write
// port before the cut-over. Until then, that port forwards connections to the source. The source
// sees a member's address instead of the client's, so it may reject an account that is restricted
// to certain hosts. The last argument lists the members' addresses, and is empty if they are
// unknown.
func Forwarded(source []Account, members []string) []Finding {
	f := Finding{
		Name: "address_bound",
		What: "accounts that are restricted to client addresses; " +
			"until the cut-over, the source sees a member's address for clients of the cluster's read-write port",
		Do: "before such clients use the cluster's port, create the account on the source for the members' addresses too, " +
			"with the same password hash, options and privileges",
	}
	if len(members) == 0 {
		members = []string{"unknown"}
	} else {
		f.Do += ": " + strings.Join(slices.Compact(slices.Sorted(slices.Values(members))), ", ")
	}
	for _, a := range source {
		rejected := func(member string) bool {
			return !slices.ContainsFunc(source, func(b Account) bool {
				return b.User == a.User && b.Credentials == a.Credentials && !b.Locked && credential.HostMatches(member, b.Host)
			})
		}
		if !a.Locked && a.Host != "localhost" && a.Host != "%" && !a.root() && slices.ContainsFunc(members, rejected) {
			f.Accounts = append(f.Accounts, a.String())
		}
	}
	if len(f.Accounts) == 0 {
		return nil
	}
	return []Finding{f}
}
