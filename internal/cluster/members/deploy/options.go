// Package deploy implements 'phxsql deploy'. From one machine, it creates a cluster on a list of
// hosts, adds or replaces hosts, and upgrades PhxSQL.
//
// It keeps no state. Each run inspects the hosts, plans what is missing, checks that plan on all
// hosts, and only then executes it. A run can therefore be interrupted at any point and repeated.
// Package link is its transport, and package host is the part that runs on the hosts.
//
// Invariant: no step deletes or changes the data or the configuration file of a member.
package deploy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// Options are the arguments and flags of 'phxsql deploy'.
type Options struct {
	Hosts   []string // each is [USER@]HOST[=ADDRESS]
	Replace string   // the member that the one new host replaces
	Upgrade bool
	DryRun  bool

	// The following describe the nodes on new hosts.
	Witnesses, Learners []string          // names of hosts
	Zones               map[string]string // by the name of the host
	Values              config.Values     // keys of the configuration file
	Files               map[string]string // local paths by configuration key; see copiedFiles
	Series              string
	Tarball             string

	// The following describe the cluster.
	User, Password string
	VirtualIP      string
	BackupTarget   string
	// BackupKey returns the public key for backups. It creates the key pair if NewBackupKey is set.
	BackupKey    func() (string, error)
	NewBackupKey bool

	SSH     link.SSH
	Program string // the program for the hosts
	Package string // a deb or rpm to install instead of Program
	Version string // the version of both
	// HostArguments makes Program call host.Serve.
	HostArguments string
	By            string    // the operator, for the members' action logs
	Out           io.Writer // receives the plan and the progress
}

// copiedFiles maps the configuration keys that name files to their options, and to their names on a
// host.
var copiedFiles = map[string]struct{ flag, name string }{
	"proxy.tls_cert":          {"--tls-cert", "tls-cert.pem"},
	"proxy.tls_key":           {"--tls-key", "tls-key.pem"},
	"proxy.tls_client_ca":     {"--tls-client-ca", "tls-client-ca.pem"},
	"backup.credentials_file": {"--backup-credentials", "backup-credentials"},
}

// hostPlaceholder stands for the name of each host in the path of a file.
const hostPlaceholder = "{host}"

// machine is one listed host.
type machine struct {
	destination string // the argument for ssh
	name        string // the destination without its user
	address     string // the name or IP address at which the other hosts reach it
	files       host.Files
	conn        *link.Conn
	host.Facts
}

// parseHosts reads the list of hosts, and looks up their addresses in the SSH configuration.
func (o *Options) parseHosts(ctx context.Context) ([]*machine, error) {
	if len(o.Hosts) == 0 || len(o.Hosts) > paxos.MaxMembers {
		return nil, hint.Usage(fmt.Sprintf("%d hosts are specified, but 1 to %d are required", len(o.Hosts), paxos.MaxMembers),
			"for example: phxsql deploy db1 db2 db3")
	}
	var machines []*machine
	for _, text := range o.Hosts {
		m, err := parseHost(text)
		if err == nil && m.address == "" {
			m.address, err = o.SSH.HostName(ctx, m.destination)
		}
		if err != nil {
			return nil, err
		}
		if ip := net.ParseIP(m.address); m.address == "localhost" || ip.IsLoopback() {
			return nil, hint.Usage(fmt.Sprintf("the other hosts cannot reach %s at %s", m.name, m.address), "write "+m.destination+"=ADDRESS")
		}
		if slices.ContainsFunc(machines, func(other *machine) bool { return other.name == m.name || other.address == m.address }) {
			return nil, hint.Usage(m.name+" is listed twice", "list each machine once")
		}
		machines = append(machines, m)
	}
	return machines, o.checkNames(machines)
}

func parseHost(text string) (*machine, error) {
	destination, address, hasAddress := strings.Cut(text, "=")
	m := &machine{destination: destination, name: destination[strings.LastIndex(destination, "@")+1:], address: address}
	if !isHost(m.name) || (hasAddress && !isHost(address)) || strings.HasPrefix(text, "-") {
		return nil, hint.Usage(fmt.Sprintf("%q is not a host", text),
			"write [USER@]HOST[=ADDRESS], separate hosts with spaces, and put SSH ports in the SSH configuration")
	}
	return m, nil
}

func isHost(text string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyz0123456789.-_"
	return net.ParseIP(text) != nil || (text != "" && text[0] != '-' && strings.Trim(strings.ToLower(text), allowed) == "")
}

// checkNames refuses an option for a host that is not listed.
func (o *Options) checkNames(machines []*machine) error {
	for _, name := range slices.Concat(o.Witnesses, o.Learners, slices.Sorted(maps.Keys(o.Zones))) {
		if !slices.ContainsFunc(machines, func(m *machine) bool { return m.name == name }) {
			return hint.Usage(fmt.Sprintf("an option names the host %q, which is not listed", name), "write its name as in the list of hosts")
		}
		if slices.Contains(o.Witnesses, name) && slices.Contains(o.Learners, name) {
			return hint.Usage(name+" is both a witness and a learner", "")
		}
	}
	return nil
}

// check validates the options that do not depend on the hosts.
func (o *Options) check() error {
	if o.Series != "" && install.Series(o.Series) != o.Series {
		return hint.Usage(fmt.Sprintf("--series is %q", o.Series), "specify a series such as 8.4 or 9.7")
	}
	if o.Tarball != "" && o.Values["engine.basedir"] != "" {
		return hint.Usage("--tarball and --engine are mutually exclusive", "")
	}
	if err := api.CheckAccount(o.User, o.Password); err != nil {
		return err
	}
	values := config.Values{"node.id": "1"}
	maps.Copy(values, o.nodeValues())
	values.Put("proxy.virtual_ip", o.VirtualIP)
	if o.BackupTarget != "" {
		values.Put("backup.target", o.BackupTarget)
		values.Put("backup.public_key", "none") // the real key may not exist yet
	}
	return checkValues(values)
}

func checkValues(values config.Values) error {
	text, err := config.SetKeys("", values)
	if err == nil {
		_, err = config.Parse([]byte(text))
	}
	return err
}

// nodeValues returns the keys that the options set on every new host.
func (o *Options) nodeValues() config.Values {
	values := config.Values{}
	maps.Copy(values, o.Values)
	for key := range o.Files {
		values.Put(key, host.FilePath(copiedFiles[key].name))
	}
	return values
}

// roleOf returns the role that the options give to a host, or "" if they give none.
func (o *Options) roleOf(m *machine) string {
	switch {
	case slices.Contains(o.Witnesses, m.name):
		return witness
	case slices.Contains(o.Learners, m.name):
		return "learner"
	}
	return ""
}

// needs returns what the cluster-wide options require of a host with a role.
func (o *Options) needs(role string) (n host.Needs) {
	if role == witness {
		return n
	}
	n.VirtualIP, _ = netip.ParseAddr(o.VirtualIP) // check has refused anything but an address or nothing
	if strings.HasPrefix(o.BackupTarget, "/") {
		n.Backups = o.BackupTarget
	}
	return n
}
