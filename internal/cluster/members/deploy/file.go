package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// deployment is the contents of a deployment file. It names the files that hold secrets, and has none itself.
type deployment struct {
	Cluster         string         `toml:"cluster,omitempty"`
	Series          string         `toml:"series,omitempty"`
	Tarball         string         `toml:"tarball,omitempty"`
	SHA256          string         `toml:"sha256,omitempty"`
	User            *string        `toml:"user"`
	VirtualIP       string         `toml:"virtual_ip,omitempty"`
	BackupTarget    string         `toml:"backup_target,omitempty"`
	BackupPublicKey string         `toml:"backup_public_key,omitempty"`
	Credentials     string         `toml:"backup_credentials,omitempty"`
	Cert            string         `toml:"tls_cert,omitempty"`
	Key             string         `toml:"tls_key,omitempty"`
	ClientCA        string         `toml:"tls_client_ca,omitempty"`
	Program         string         `toml:"program,omitempty"`
	SSHConfig       string         `toml:"ssh_config,omitempty"`
	Config          map[string]any `toml:"config,omitempty"`
	Hosts           []hostEntry    `toml:"host,omitempty"`
}

type hostEntry struct {
	SSH     string         `toml:"ssh"`
	Address string         `toml:"address,omitempty"`
	Role    string         `toml:"role,omitempty"`
	Zone    string         `toml:"zone,omitempty"`
	Config  map[string]any `toml:"config,omitempty"`
}

// copied returns the fields for the keys of Options.Files.
func (d *deployment) copied() map[string]*string {
	return map[string]*string{host.CertKey: &d.Cert, host.PrivateKeyKey: &d.Key, host.ClientCAKey: &d.ClientCA, host.CredentialsKey: &d.Credentials}
}

// convertPaths applies a function to the relative paths of files on this machine.
func (d *deployment) convertPaths(convert func(string) string) {
	for _, path := range slices.AppendSeq([]*string{&d.Tarball, &d.Program, &d.SSHConfig}, maps.Values(d.copied())) {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = convert(*path)
		}
	}
}

// ReadFile adds the deployment file, if there is one, to the options, which take precedence. Their maps
// must not be nil.
func (o *Options) ReadFile() error {
	if o.File == "" {
		return nil
	}
	if o.Uninstall && len(o.Hosts) > 0 {
		return hint.Usage("--uninstall takes either hosts or --deployment", "")
	}
	o.given = o.clone()
	d, err := readDeployment(o.File)
	if err == nil {
		err = o.addHosts(d.Hosts)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", o.File, err)
	}
	o.fileCluster = d.Cluster
	o.fileModified = modificationTime(o.File)
	o.Program = cmp.Or(o.Program, d.Program)
	o.SSH.Config = cmp.Or(o.SSH.Config, d.SSHConfig)
	if !o.Uninstall {
		o.addDeployment(d)
	}
	return nil
}

// clone returns a copy that ReadFile does not change.
func (o *Options) clone() *Options {
	c := *o
	c.Zones = maps.Clone(o.Zones)
	c.Values = maps.Clone(o.Values)
	c.HostValues = maps.Clone(o.HostValues)
	c.Files = maps.Clone(o.Files)
	return &c
}

// commandLine returns the options without those of the deployment file.
func (o *Options) commandLine() *Options { return cmp.Or(o.given, o) }

func readDeployment(path string) (d deployment, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return d, err
	}
	meta, err := toml.Decode(text, &d)
	if err != nil {
		return d, hint.Add(err, `the syntax is TOML, in which text needs quotes: series = "9.7"`)
	}
	for _, key := range meta.Keys() {
		if key[len(key)-1] == "config" && meta.Type(key...) != "Hash" { // the decoder would ignore it
			return d, errors.New(key.String() + " is not a table")
		}
	}
	for _, key := range meta.Undecoded() {
		if !slices.Contains(key, "config") { // checkValues examines those
			return d, hint.Usage("unknown key "+key.String(), "see docs/deploy/deployment-file.md")
		}
	}
	if d.BackupPublicKey != "" && d.BackupPublicKey != config.NoKey {
		if _, err := config.ParsePublicKeys(d.BackupPublicKey); err != nil {
			return d, fmt.Errorf("backup_public_key: %w", err)
		}
	}
	d.convertPaths(func(relative string) string {
		if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(relative, "~/") {
			return filepath.Join(home, relative[1:])
		}
		return filepath.Join(filepath.Dir(path), relative)
	})
	return d, nil
}

// addHosts puts the file's hosts before those of the command line, one of which may replace one of them.
func (o *Options) addHosts(entries []hostEntry) error {
	var hosts []string
	for _, e := range entries {
		text := strings.TrimSuffix(e.SSH+"="+e.Address, "=")
		m, err := parseHost(text)
		if err != nil {
			return err
		}
		if m.name == o.Replace && len(o.Hosts) > 0 {
			continue
		}
		hosts = append(hosts, text)
		names := map[string]*[]string{voter: &o.voters, witness: &o.Witnesses, learner: &o.Learners}[cmp.Or(e.Role, voter)]
		if names == nil {
			return hint.Usage(fmt.Sprintf("the role of %s is %q", m.name, e.Role), "use voter, witness or learner")
		}
		if o.roleOf(m) == "" {
			*names = append(*names, m.name)
		}
		if _, given := o.Zones[m.name]; !given && e.Zone != "" {
			o.Zones[m.name] = e.Zone
		}
		values := o.notGiven(e.Config)
		maps.Copy(values, o.HostValues[m.name])
		o.HostValues[m.name] = values
	}
	o.Hosts = append(hosts, o.Hosts...)
	return nil
}

// notGiven returns the keys of a table that the command line does not set for all hosts.
func (o *Options) notGiven(table map[string]any) config.Values {
	text, _ := toml.Marshal(table) // a decoded table can be encoded, and decoded again
	values, _ := config.ValuesOf(text)
	maps.DeleteFunc(values, func(key, _ string) bool {
		_, given := o.Values[key]
		return given || o.Files[key] != ""
	})
	return values
}

func (o *Options) addDeployment(d deployment) {
	if o.Series+o.Tarball+o.Values[basedirKey] == "" && !o.UpdateMySQL {
		o.Series, o.Tarball = d.Series, d.Tarball
		o.SHA256 = cmp.Or(o.SHA256, d.SHA256)
	}
	if d.User != nil && !o.UserSet {
		o.User = *d.User
	}
	o.VirtualIP = cmp.Or(o.VirtualIP, d.VirtualIP)
	o.BackupTarget = cmp.Or(o.BackupTarget, d.BackupTarget)
	o.PublicKey = cmp.Or(o.PublicKey, d.BackupPublicKey)
	values := o.notGiven(d.Config)
	for key, path := range d.copied() {
		if _, given := o.Values[key]; !given && *path != "" {
			o.Files[key] = cmp.Or(o.Files[key], *path)
		}
	}
	maps.Copy(o.Values, values)
}
