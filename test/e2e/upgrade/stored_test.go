package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// storedRelease describes the files that a release has left in testdata/releases. See
// docs/internals/stored-releases.md.
type storedRelease struct {
	name string
	// minor is the second number of the version, or one of the constants for the builds before 1.0.
	minor int

	encrypted     bool
	noBackup      bool
	longRestore   bool // only the long suite restores the backup
	noCascade     bool // the foreign key has ON DELETE RESTRICT
	partialRevoke bool // an account has a partial revoke, which postpones the conversion of grants
}

// The builds before 1.0.
const (
	firstBuild = iota - 3
	secondBuild
	thirdBuild
)

var storedReleases = []storedRelease{
	{name: "108ec59", minor: firstBuild, noBackup: true},                   // the build has no backups
	{name: "a22f06f", minor: secondBuild, noBackup: true, noCascade: true}, // package recovery has an archive of this build
	{name: "2aca8ef9", minor: thirdBuild, partialRevoke: true},
	{name: "1.0", minor: 0},
	{name: "1.1", minor: 1, longRestore: true},
	{name: "1.2", minor: 2, longRestore: true},
	{name: "1.3", minor: 3, longRestore: true},
	{name: "1.4", minor: 4},
}

// The files of a stored release, beside those of the node.
const (
	backupDir    = "backup"
	backupKey    = "backup.key"
	sampleConfig = "sample.toml"
	keptToken    = "kept.token"
	revokedToken = "revoked.token"
)

const storedPassword = "the password of app"

func (r storedRelease) path() string { return filepath.Join("testdata", "releases", r.name+".tar.zst") }

func (r storedRelease) hasTokens() bool  { return r.minor >= secondBuild }
func (r storedRelease) hasRules() bool   { return r.minor >= 0 }
func (r storedRelease) hasWebhook() bool { return r.minor >= 3 }

// settings returns the cluster-wide settings that the generator has changed.
func (r storedRelease) settings() map[string]string {
	values := map[string]string{"log.keep": "48MiB", "flow.max_lag": "7s"}
	if r.minor >= thirdBuild {
		values["mysqld.wait_timeout"] = "4321"
	}
	return values
}

// newCluster returns a cluster of one node that has only a configuration file.
func (r storedRelease) newCluster(t *testing.T, program, extra string) (c *drill.Cluster, dir string) {
	t.Helper()
	dir = fixture.TempDir(t)
	c, err := drill.New(drill.Options{
		Dir: dir, Program: program, Nodes: 1, Encrypted: r.encrypted, SkipTimeZones: true, BufferPool: drill.SmallBufferPool, Extra: extra,
	})
	fixture.NoError(t, err)
	t.Cleanup(func() {
		c.Close()
		for _, line := range c.RecoveredPanics() {
			t.Error(line)
		}
	})
	c.Password = storedPassword
	return c, dir
}

// archiveTo sets the backup target in the environment, because a stored path would not exist later.
func archiveTo(c *drill.Cluster, dir string) {
	c.Env = []string{"PHXSQL_BACKUP_TARGET=" + filepath.Join(dir, backupDir)}
	c.Nodes[0].Env = c.Env
}

// unpack extracts the named files, or all files, into a directory.
func (r storedRelease) unpack(t *testing.T, dir string, names ...string) {
	t.Helper()
	packed, err := os.ReadFile(r.path())
	fixture.NoError(t, err)
	archive, err := zstd.NewReader(bytes.NewReader(packed))
	fixture.NoError(t, err)
	defer archive.Close()
	tar := exec.CommandContext(t.Context(), "tar", append([]string{"-xf", "-", "--no-same-owner", "-C", dir}, names...)...)
	tar.Stdin = archive
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", r.path(), err, out)
	}
}

// load returns the stored node, unchanged and not yet started.
func (r storedRelease) load(t *testing.T) (c *drill.Cluster, dir string) {
	t.Helper()
	c, dir = r.newCluster(t, fixture.Program, "")
	r.unpack(t, dir)
	if !r.noBackup {
		archiveTo(c, dir)
	}
	var file struct{ Listen config.Addresses }
	_, err := toml.DecodeFile(c.Nodes[0].Config(), &file)
	fixture.NoError(t, err)
	c.Nodes[0].Addresses = file.Listen
	fixture.NoError(t, c.Reconnect())
	return c, dir
}

// webhookAddress returns the address of the stored webhook, which is on the node's loopback address.
func webhookAddress(n *drill.Node) string {
	host, _, _ := net.SplitHostPort(n.Peer)
	return net.JoinHostPort(host, "18309")
}

// serveWebhook counts the calls of the stored webhook. The node's addresses are the same in every
// run, so the listener also makes a concurrent run of the test wait until this one has ended.
func serveWebhook(t *testing.T, c *drill.Cluster) (calls *atomic.Int64) {
	t.Helper()
	var listener net.Listener
	fixture.NoError(t, drill.Eventually(fixture.Timeout(t, 10*time.Minute), func() (err error) {
		listener, err = net.Listen("tcp", webhookAddress(c.Nodes[0]))
		return err
	}))
	calls = new(atomic.Int64)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/hook" {
			calls.Add(1)
		}
	})}
	go server.Serve(listener) //nolint:errcheck // it ends with Close
	t.Cleanup(func() { fixture.NoError(t, errors.Join(c.Nodes[0].KillAll(), server.Close())) })
	return calls
}

// forEachStored runs a test for the releases that match.
func forEachStored(t *testing.T, match func(storedRelease) bool, test func(storedRelease, *testing.T)) {
	if !fixture.Engine.Version.AtLeast(9, 7) {
		t.Skip(testenv.OtherSuite + "the stored data needs MySQL 9.7")
	}
	for _, r := range storedReleases {
		if match(r) {
			t.Run(r.name, func(t *testing.T) { test(r, t) })
		}
	}
}

// This release starts with the files of a node that an earlier release has run, and that has crashed
// with unapplied entries in its log. The node has all data, accounts and settings, also after a restart.
func TestStoredNodesOpen(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	forEachStored(t, func(storedRelease) bool { return true }, storedRelease.testNode)
}

func (r storedRelease) testNode(t *testing.T) {
	ctx := fixture.Timeout(t, 15*time.Minute)
	c, dir := r.load(t)
	n := c.Nodes[0]
	calls := serveWebhook(t, c)
	if _, err := config.Load(filepath.Join(dir, sampleConfig)); err != nil {
		t.Errorf("the sample configuration: %v", err)
	}
	fixture.MustRun(t, ctx, c, "config", "check", n.Config())

	start(t, c)
	if files, _ := filepath.Glob(filepath.Join(n.DataDir, "passwords*")); len(files) > 0 {
		t.Errorf("the password cache remains in %v", files)
	}
	r.checkContent(t, c)
	r.checkRules(t, c)
	r.checkTokens(t, c, dir)
	if r.hasWebhook() {
		before := calls.Load()
		fixture.MustRun(t, ctx, c, "alert", "test")
		if calls.Load() == before {
			t.Error("the webhook was not called")
		}
	}
	r.followUpgradeSteps(t, c)
	r.checkWrites(t, c)
	awaitHealthyStatus(t, c)

	fixture.NoError(t, n.Stop(ctx))
	start(t, c)
	requireValue(t, c, rowsQuery, rowsAfterWrites)
	requireValue(t, c, nativeKeysQuery, "1")
	r.checkAccess(t, c)
	r.checkSettings(t, c)
	awaitHealthyStatus(t, c)
}

// This release checks and restores the backups of each earlier release. A part of the data is only in
// the archived log.
func TestStoredBackupsAreRestorable(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	forEachStored(t, func(r storedRelease) bool { return !r.noBackup }, storedRelease.testBackup)
}

func (r storedRelease) testBackup(t *testing.T) {
	if r.longRestore {
		testenv.OnlyLong(t)
	}
	ctx := fixture.Timeout(t, 10*time.Minute)
	stored := t.TempDir()
	r.unpack(t, stored, backupDir, backupKey)
	source := []string{"--from", filepath.Join(stored, backupDir), "--key-file", filepath.Join(stored, backupKey)}
	c, _ := r.newCluster(t, fixture.Program, storedTimings)
	fixture.MustRun(t, ctx, c, append([]string{"backup", "check"}, source...)...)
	fixture.MustRun(t, ctx, c, append([]string{"restore", "--latest", "--config", c.Nodes[0].Config()}, source...)...)

	start(t, c)
	r.checkContent(t, c)
	requireValue(t, c, nativeKeysQuery, "1") // a restored cluster has no readers that depend on logged cascades
	r.removePartialRevoke(t, c)
	r.checkWrites(t, c)
	awaitHealthyStatus(t, c)
}

// start starts the only node, and waits until it serves.
func start(t *testing.T, c *drill.Cluster) {
	t.Helper()
	n := c.Nodes[0]
	fixture.NoError(t, n.Start())
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	err := drill.Eventually(ctx, func() error {
		if !n.Running() {
			cancel()
		}
		return c.Exec(ctx, "DO 1")
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, n.LogTail())
	}
}

func awaitHealthyStatus(t *testing.T, c *drill.Cluster) {
	t.Helper()
	testenv.EventuallyNil(t, "a healthy status", func() error {
		out, err := c.Run(t.Context(), "status", "--exit-code")
		if err != nil {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

// followUpgradeSteps does what the status asks of the operator of a cluster from before 1.1.
func (r storedRelease) followUpgradeSteps(t *testing.T, c *drill.Cluster) {
	t.Helper()
	r.removePartialRevoke(t, c)
	if r.minor >= 1 || r.noCascade {
		requireValue(t, c, nativeKeysQuery, "1")
		return
	}
	n := c.Nodes[0]
	requireValue(t, c, nativeKeysQuery, "0")
	fixture.AwaitProblem(t, "the master", fixture.ProblemsOf(n), "unsafe_cascades", "shop.parent")
	fixture.MustRun(t, t.Context(), c, "config", "set", "mysqld.innodb_native_foreign_keys", "ON")
	fixture.NoError(t, n.Stop(t.Context()))
	start(t, c)
	requireValue(t, c, nativeKeysQuery, "1")
}

func (r storedRelease) checkTokens(t *testing.T, c *drill.Cluster, dir string) {
	t.Helper()
	if !r.hasTokens() {
		return
	}
	with := func(token string, args ...string) []string {
		return append(args, "--addr", c.Nodes[0].Admin, "--token-file", filepath.Join(dir, token))
	}
	fixture.MustRun(t, t.Context(), c, with(keptToken, "status")...)
	fixture.CheckRefused(t, c, "viewer", with(keptToken, "config", "set", "log.keep", "64MiB")...)
	fixture.CheckRefused(t, c, "revoked", with(revokedToken, "status")...)
}

func (r storedRelease) checkSettings(t *testing.T, c *drill.Cluster) {
	t.Helper()
	var shown api.SettingsResult
	fixture.NoError(t, json.Unmarshal([]byte(fixture.MustRun(t, t.Context(), c, "config", "show", "-o", "json")), &shown))
	values := r.settings()
	values["proxy.account_hosts"] = "enforce"
	values["proxy.client_addresses"] = strconv.FormatBool(r.minor >= secondBuild)
	for key, want := range values {
		if option, ok := strings.CutPrefix(key, "mysqld."); ok {
			requireValue(t, c, "SELECT @@GLOBAL."+option, want)
		} else if !slices.ContainsFunc(shown.Settings, func(s api.Setting) bool { return s.Key == key && s.Value == want }) {
			t.Errorf("%s is not %s", key, want)
		}
	}
}
