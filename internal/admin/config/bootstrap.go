package config

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Bootstrap configures automatic membership, in which the nodes create their cluster and replace
// lost members without an operator.
type Bootstrap struct {
	// Members lists the hosts of all members, separated by commas. All members must use the same
	// ports.
	Members string `toml:"members"`
	// Create, if false, keeps the nodes from creating a cluster, whatever the other keys say.
	Create bool `toml:"create"`
	// CreateUntil is a time in RFC 3339 format, until which the nodes create a cluster if none of the
	// hosts has data; see MayCreate.
	CreateUntil string `toml:"create_until"`
	// CreateSecret makes an empty node generate the cluster secret if its file is missing. All nodes
	// must share that file.
	CreateSecret bool `toml:"create_secret"`
	// ReportOutdated makes the node report a problem if Members differs from the hosts of the
	// cluster's actual members.
	ReportOutdated bool `toml:"report_outdated"`
	// User and PasswordFile define the first client account.
	User         string `toml:"user"`
	PasswordFile string `toml:"password_file"`
	// SQLFile runs once, as that account, in a cluster that is created empty.
	SQLFile string `toml:"sql_file"`
	// RestoreFrom is a backup target from which a new cluster gets its data.
	RestoreFrom    string `toml:"restore_from"`
	RestoreKeyFile string `toml:"restore_key_file"`
	// RestoreAt is the point in time to restore, in RFC 3339 format. Empty means the latest
	// possible time.
	RestoreAt      string `toml:"restore_at"`
	RestoreCluster string `toml:"restore_cluster"`
}

// Hosts returns the members as a list.
func (b Bootstrap) Hosts() []string { return SplitHosts(b.Members) }

// RestoreTime parses RestoreAt. It returns the zero time if RestoreAt is empty.
func (b Bootstrap) RestoreTime() (time.Time, error) {
	if b.RestoreAt == "" {
		return time.Time{}, nil
	}
	return time.Parse(time.RFC3339, b.RestoreAt)
}

// MayCreate reports whether the nodes may create a cluster at the given time. Reinstalled hosts look
// like new ones, so the permission must expire by itself. Only nodes that may generate their secret
// need no CreateUntil: they share one machine, and are meant to start over with empty volumes.
func (b Bootstrap) MayCreate(at time.Time) bool {
	if b.CreateUntil == "" {
		return b.Create && b.CreateSecret
	}
	until, err := time.Parse(time.RFC3339, b.CreateUntil)
	return b.Create && err == nil && !at.After(until)
}

// SplitHosts splits a list at commas and spaces.
func SplitHosts(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

var hostPattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}$`)

// CheckHosts validates a list of members.
func CheckHosts(hosts []string) error {
	if len(hosts) == 0 || len(hosts) > paxos.MaxMembers {
		return fmt.Errorf("%d hosts are listed, but 1 to %d are required", len(hosts), paxos.MaxMembers)
	}
	for i, h := range hosts {
		if !hostPattern.MatchString(h) && net.ParseIP(h) == nil {
			return fmt.Errorf("%q is not a host name or an IP address", h)
		}
		if slices.Contains(hosts[:i], h) {
			return fmt.Errorf("%s is listed twice", h)
		}
	}
	return nil
}

func (c *Config) checkBootstrap(k *checker) {
	b := c.Bootstrap
	if b.Members == "" {
		k.add(b.RestoreFrom == "", "bootstrap.restore_from", "requires bootstrap.members", "or use 'phxsql restore'")
		k.add(b.SQLFile == "", "bootstrap.sql_file", "requires bootstrap.members", "or run the file with the mysql client")
		return
	}
	k.fault("bootstrap.members", CheckHosts(b.Hosts()))
	k.add(c.Node.ID == 0, "node.id", "must not be set with bootstrap.members", "remove it; the node keeps its ID in the data directory")
	for key, addr := range map[string]string{"advertise.peer": c.Advertise.Peer, "advertise.admin": c.Advertise.Admin} {
		k.add(addr == "", key, "must not be set with bootstrap.members", "use advertise.host; all members listen on the same ports")
	}
	k.add(b.PasswordFile != "" || b.RestoreFrom != "" || !b.MayCreate(time.Now()),
		"bootstrap.password_file", "is required to create a cluster", "specify a file with the password of bootstrap.user")
	if b.RestoreFrom != "" {
		_, err := ParseTarget(b.RestoreFrom)
		k.fault("bootstrap.restore_from", err)
	}
	_, err := time.Parse(time.RFC3339, b.CreateUntil)
	k.add(err == nil || b.CreateUntil == "", "bootstrap.create_until",
		fmt.Sprintf("%q is not a time", b.CreateUntil), "use RFC 3339, such as 2026-12-18T10:42:07Z")
	_, err = b.RestoreTime()
	k.add(err == nil, "bootstrap.restore_at", fmt.Sprintf("%q is not a time", b.RestoreAt), "use RFC 3339, such as 2026-12-18T10:42:07Z")
}

// adoptListedName derives defaults for advertise.host and node.name from bootstrap.members. For
// example, if the machine's host name is db1 and the list contains db1.example.com, then
// advertise.host defaults to db1.example.com, and node.name to db1.
func (c *Config) adoptListedName() {
	machine, _ := os.Hostname() // an error is reported later, by Config.Advertised
	hosts := c.Bootstrap.Hosts()
	i := slices.Index(hosts, machine)
	if i < 0 {
		i = slices.IndexFunc(hosts, func(h string) bool { return firstLabel(h) == firstLabel(machine) })
	}
	if i >= 0 {
		c.Advertise.Host = cmp.Or(c.Advertise.Host, hosts[i])
	}
	if name := firstLabel(c.Advertise.Host); namePattern.MatchString(name) {
		c.Node.Name = cmp.Or(c.Node.Name, name)
	}
}

func firstLabel(host string) string {
	label, _, _ := strings.Cut(host, ".")
	return label
}
