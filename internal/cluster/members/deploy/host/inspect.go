package host

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

// Facts describes what a host has of PhxSQL. The fields from ID on are zero without a configuration.
type Facts struct {
	Program     string // the path of the service's program, also if it is not installed yet
	Version     string // the program's version; empty if it is not installed
	Packaged    bool   // a package manager has installed the program
	Running     bool   // the service is running or starting
	UID         int    // the ID of the service user; 0 if there is none
	UsedUIDs    []int  // the IDs of all users
	BackupOwner int    // the ID of the user who owns the backups in a directory; 0 if there is none
	Installed   bool   // Uninstall has something to delete

	Clock time.Time // the host's time at the end of the inspection

	ID      paxos.NodeID
	Values  config.Values    // the keys of the configuration file
	Secret  string           // the fingerprint of the cluster secret, if the host has one
	HasData bool             // the node's log is not empty, so it is or was a member
	Size    int64            // the size of the MySQL data in bytes
	Joining *membership.Join // the node's unfinished request to join a cluster
	Series  string           // the MySQL series that setup has chosen for the node
	Engine  string           // the directory of the MySQL that the node would start, if that is a download
	DataDir string
	Copies  map[string]string // the Checksum of each file that deploy has copied, by its key
	State   State
	History History
	Status  *api.Status // nil unless the node has data and responds

	Modified               map[string]time.Time // the modification times of the configuration file and the copies, by path
	CertIssued, CertExpiry time.Time            // the validity of the certificate in proxy.tls_cert; zero if there is none

	// The following are set together with Status.
	RunningEngine   string                 // like Engine, for the running mysqld
	Settings        map[string]api.Setting // the cluster-wide keys
	SettingsChanges []api.SettingsChange   // their latest changes, oldest first
	Readers         api.ReaderList         // empty once all members have been upgraded
	Users           []string               // the names of the usable client accounts; nil if they are unknown
}

const (
	// defaultProgram is where the program is installed without a package.
	defaultProgram = "/usr/local/bin/phxsql"
	// statusWait is how long a running member may take to respond and to know a master.
	statusWait = 30 * time.Second
)

func (s *server) inspect(ctx context.Context, backups string, _ link.Streams) (f Facts, err error) {
	defer func() { f.Clock = time.Now() }()
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return f, hint.Add(errors.New("it does not run systemd"), "see 'Manual setup' in the installation page")
	}
	if f.Program, err = serviceProgram(ctx); err != nil {
		return f, err
	}
	f.Version = versionOf(ctx, f.Program)
	f.Packaged = f.Version != "" && (succeeds(ctx, "dpkg-query", "-S", f.Program) || succeeds(ctx, "rpm", "-qf", f.Program))
	f.readUsers(ctx)
	if filepath.IsAbs(backups) {
		f.BackupOwner = ownerOf(filepath.Join(backups, "clusters"))
	}
	f.Installed = f.UID != 0 || slices.ContainsFunc(append([]string{f.Program, config.PackagedFile}, setup.ServiceFiles...), exists)
	state := serviceProperty(ctx, "ActiveState")
	f.Running = state == "active" || state == "activating"
	c, err := config.Load(config.PackagedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	f.Size = sizeOf(filepath.Join(filepath.Dir(c.SocketPath()), "data"))
	if err := f.readNode(&c); err != nil || !f.HasData {
		return f, err
	}
	if c.Engine.Basedir == "" {
		f.Engine = nextEngine(ctx, f.Program)
	}
	if f.Running {
		f.Status = s.awaitMaster(ctx)
	}
	if f.Status == nil {
		return f, nil
	}
	err = s.askNode(ctx, &f)
	return f, err
}

func (s *server) askNode(ctx context.Context, f *Facts) error {
	for _, m := range f.Status.Members {
		if m.ID == f.ID && f.Engine != "" {
			f.RunningEngine = engineOf(m.Engine.PID)
		}
	}
	if _, ok := f.Status.CurrentMaster(); !ok || IsRemoved(f.Status) {
		return nil
	}
	c, err := s.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	if list, err := api.ListAccounts.Call(ctx, c); err == nil {
		f.Users = []string{}
		for _, a := range list.Accounts {
			if !a.Locked && a.User != "root" { // these exist before the first account
				f.Users = append(f.Users, a.User)
			}
		}
	}
	if f.Status.ClusterVersion < release.V5 {
		if f.Readers, err = api.ListReaders.Call(ctx, c); err != nil {
			return err
		}
	}
	history, err := api.GetSettingsHistory.Call(ctx, c)
	if err != nil {
		return err
	}
	f.SettingsChanges = history.Changes
	res, err := api.GetSettings.Call(ctx, c)
	f.Settings = map[string]api.Setting{}
	for _, setting := range res.Settings {
		f.Settings[setting.Key] = setting
	}
	return err
}

// readUsers lists the local users. If that fails, useradd reports a conflict later.
func (f *Facts) readUsers(ctx context.Context) {
	name := serviceUser(ctx)
	text, _ := os.ReadFile("/etc/passwd")
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(line, ":")
		if len(fields) < 3 {
			continue
		}
		uid, _ := strconv.Atoi(fields[2])
		f.UsedUIDs = append(f.UsedUIDs, uid)
		if fields[0] == name {
			f.UID = uid
		}
	}
}

func (f *Facts) readNode(c *config.Config) error {
	if c.Bootstrap.Members != "" {
		return hint.Add(errors.New("its node has automatic membership (bootstrap.members)"), "see the page on automatic membership")
	}
	f.ID = c.Node.ID
	f.Series = c.Series()
	f.DataDir = c.Node.DataDir
	f.readFiles(c)
	text, err := os.ReadFile(config.PackagedFile)
	if err == nil {
		f.Values, err = config.ValuesOf(text)
	}
	if err == nil {
		f.State, err = readState()
	}
	if err == nil {
		f.History, err = readHistory()
	}
	if err != nil {
		return err
	}
	if identity.HasSecret(c.Cluster.SecretFile) {
		secret, err := identity.LoadSecret(c.Cluster.SecretFile)
		if err != nil {
			return err
		}
		f.Secret = secret.Fingerprint()
	}
	pending, err := membership.ReadPendingJoin(c.Node.DataDir)
	if err != nil {
		return err
	}
	if join, ok := pending.Get(); ok {
		f.Joining = &join
	}
	blank, err := datadir.Blank(c.Node.DataDir)
	f.HasData = !blank && !datadir.Restoring(c.Node.DataDir)
	return err
}

// readFiles describes the configuration file, the copies and the certificate. It skips those that are missing.
func (f *Facts) readFiles(c *config.Config) {
	paths := []string{config.PackagedFile}
	f.Copies = map[string]string{}
	for key := range copiedNames {
		if data, err := os.ReadFile(CopyPath(key)); err == nil {
			f.Copies[key] = Checksum(data)
			paths = append(paths, CopyPath(key))
		}
	}
	f.Modified = map[string]time.Time{}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			f.Modified[path] = info.ModTime()
		}
	}
	if pair, err := tls.LoadX509KeyPair(c.Proxy.TLSCert, c.Proxy.TLSKey); err == nil {
		f.CertIssued = pair.Leaf.NotBefore
		f.CertExpiry = pair.Leaf.NotAfter
	}
}

// execStart finds the program and its arguments in the property ExecStart of a service.
var execStart = regexp.MustCompile(`path=(\S+) ; argv\[\]=(.*?) ;`)

// serviceProgram returns the program of the service, or the path that it will have.
func serviceProgram(ctx context.Context) (string, error) {
	m := execStart.FindStringSubmatch(serviceProperty(ctx, "ExecStart"))
	switch {
	case m == nil:
		return defaultProgram, nil
	case !strings.HasSuffix(m[2], " server --config "+config.PackagedFile):
		return "", hint.Add(fmt.Errorf("its service runs %q", m[2]), "deploy manages only nodes with the configuration "+config.PackagedFile)
	}
	return m[1], nil
}

// serviceProperty returns a property of the systemd service, which is empty if there is no service.
func serviceProperty(ctx context.Context, name string) string {
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property", name, "phxsql").Output()
	return strings.TrimSpace(string(out))
}

func serviceUser(ctx context.Context) string {
	return cmp.Or(serviceProperty(ctx, "User"), setup.DefaultUser)
}

// versionOf returns the version of a program, or "" if it does not run.
func versionOf(ctx context.Context, program string) string {
	out, _ := exec.CommandContext(ctx, program, "version").Output()
	if words := strings.Fields(string(out)); len(words) > 1 {
		return words[1]
	}
	return ""
}

func succeeds(ctx context.Context, name string, args ...string) bool {
	return exec.CommandContext(ctx, name, args...).Run() == nil
}

// sizeOf returns the size of the files in a directory, other than binary logs, which a new member
// does not receive. It skips those that it cannot read.
func sizeOf(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || strings.HasPrefix(d.Name(), "binlog.") {
			return nil //nolint:nilerr // the server creates and deletes files meanwhile
		}
		if info, err := d.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}
