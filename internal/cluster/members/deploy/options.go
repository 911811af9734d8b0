// Package deploy implements 'phxsql deploy'. From one machine, it creates or restores a cluster on
// a list of hosts, changes its hosts, configuration and software, and uninstalls it.
//
// It keeps no state on that machine. Each run inspects the hosts, plans what differs, checks that plan
// on all hosts, and only then executes it. A run can therefore be interrupted at any point and repeated.
// Package link is its transport, and package host is the part that runs on the hosts.
//
// Invariants: no step deletes the data of a member unless Options.DeleteData names its host. A deployment
// file that was saved or applied never undoes a later change without a confirmation; see host.History.
package deploy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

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
	Hosts      []string // each is [USER@]HOST[=ADDRESS]
	Replace    string   // the member that the one new host replaces
	Remove     string   // the host or member to remove
	Upgrade    bool
	Uninstall  bool
	DeleteData []string // the hosts whose data may be deleted
	DryRun     bool
	Restore    host.Source // the backups from which to create the cluster, if From is set

	File string // the deployment file that ReadFile has added to the options
	Save string // the deployment file to write
	// Accepted holds codes that confirm an outdated file. Without the right one, Ask is called unless it is nil.
	Accepted []string
	Ask      func(prompt string) (string, error)

	given        *Options  // the options before ReadFile; see commandLine
	fileCluster  string    // the ID of the cluster that the file describes, if it has one
	fileModified time.Time // the modification time of the file

	// The following describe the nodes.
	Witnesses, Learners, voters []string                 // names of hosts
	Zones                       map[string]string        // by the name of the host
	Values                      config.Values            // keys of the configuration file; an empty value removes its key
	HostValues                  map[string]config.Values // like Values, by the name of the host
	Private                     bool                     // the nodes listen only on their addresses
	Files                       map[string]string        // local paths by configuration key; see fileFlags

	// The following describe MySQL.
	Series          string
	Tarball, SHA256 string
	UpdateMySQL     bool
	SaveMySQL       string // the file that receives the cluster's build

	// The following describe the cluster.
	User, Password string
	UserSet        bool // User is from the command line
	VirtualIP      string
	BackupTarget   string
	PublicKey      string   // a value for backup.public_key
	KeyPairs       []string // the public keys in the key file
	// CreateKey creates the key file, and returns its public key. It is nil unless that file is missing.
	CreateKey func() (string, error)

	SSH     link.SSH
	Program string    // the program for the hosts; by default, this one
	Package string    // a deb or rpm to install instead of Program
	Version string    // the version of both
	By      string    // the operator, for the members' action logs
	Out     io.Writer // receives the plan and the progress
}

// fileFlags maps the configuration keys whose files are copied to their options.
var fileFlags = map[string]string{
	host.CertKey: "--tls-cert", host.PrivateKeyKey: "--tls-key", host.ClientCAKey: "--tls-client-ca", host.CredentialsKey: "--credentials-file",
}

// In a value or the path of a file, these stand for the name and the address of each host.
const (
	hostPlaceholder    = "{host}"
	addressPlaceholder = "{address}"
)

const (
	basedirKey      = "engine.basedir"
	zoneKey         = "node.zone"
	backupTargetKey = "backup.target"
	publicKeyKey    = "backup.public_key"
)

// machine is one listed host.
type machine struct {
	destination string // the argument for ssh
	name        string // the destination without its user
	address     string // the name or IP address at which the other hosts reach it
	files       host.Files
	conn        *link.Conn
	hasAddress  bool          // the operator has given the address
	clockOffset time.Duration // how far its clock is ahead of this machine's
	host.Facts

	change host.Change // what the plan changes in its files, apart from setup
	mysql  hostEngine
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
	m := &machine{destination: destination, name: destination[strings.LastIndex(destination, "@")+1:], address: address, hasAddress: hasAddress}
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
	for _, name := range slices.Concat(o.Witnesses, o.Learners, o.DeleteData, slices.Sorted(maps.Keys(o.Zones)), slices.Sorted(maps.Keys(o.HostValues))) {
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
	hasKeyFile := len(o.KeyPairs) > 0 || o.CreateKey != nil
	hasPublicKey := o.commandLine().PublicKey != ""
	if _, err := config.ParsePublicKeys(o.PublicKey); hasPublicKey && err != nil {
		return fmt.Errorf("read --backup-public-key: %w", err)
	}
	for _, conflict := range []struct {
		found bool
		text  string
	}{
		{o.Tarball != "" && textOf(o.Values[basedirKey]) != "", "--tarball and --engine are mutually exclusive"},
		{o.SHA256 != "" && o.Tarball == "", "--sha256 requires --tarball"},
		{o.Remove != "" && o.Replace != "", "--remove-host and --replace are mutually exclusive"},
		{len(o.DeleteData) > 0 && o.Remove == "" && !o.Uninstall, "--delete-data requires --remove-host or --uninstall"},
		{hasPublicKey && o.BackupTarget == "", "--backup-public-key requires --backup-target"},
		{hasPublicKey && hasKeyFile && !o.restores(), "without --from, --backup-public-key and --key-file are mutually exclusive"},
		{hasKeyFile && o.BackupTarget == "" && !o.restores(), "--key-file requires --backup-target or --from"},
		{o.restores() && (o.UserSet || o.Password != ""), "a restored cluster has the accounts of its backups: omit --user and the password"},
		{(o.Files[host.CertKey] == "") != (o.Files[host.PrivateKeyKey] == ""), "--tls-cert and --tls-key must be used together"},
	} {
		if conflict.found {
			return hint.Usage(conflict.text, "")
		}
	}
	return api.CheckAccount(o.User, o.Password)
}

func (o *Options) restores() bool { return o.Restore.From != "" }

// roleOf returns the role that the options give to a host, or "" if they give none.
func (o *Options) roleOf(m *machine) string {
	switch {
	case slices.Contains(o.Witnesses, m.name):
		return witness
	case slices.Contains(o.Learners, m.name):
		return learner
	case slices.Contains(o.voters, m.name):
		return voter
	}
	return ""
}
