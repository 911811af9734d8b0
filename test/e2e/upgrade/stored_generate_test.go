package upgrade

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var storeName = flag.String("store", "", "store the files that the program -previous writes, as this entry of storedReleases")

// storedTimings keep a node serving on a busy machine.
const storedTimings = "[consensus]\nlease = \"2s\"\n[health]\nstall_limit = \"30s\"\n"

// TestStoreRelease is the generator of testdata/releases; see 'make store-release'.
func TestStoreRelease(t *testing.T) {
	testenv.OnlyFull(t)
	if *storeName == "" {
		t.Skip(testenv.OtherSuite + "'make store-release' runs this generator")
	}
	i := slices.IndexFunc(storedReleases, func(r storedRelease) bool { return r.name == *storeName })
	if i < 0 {
		t.Fatalf("add %s to storedReleases first", *storeName)
	}
	r := storedReleases[i]
	c, dir := r.create(t)
	n := c.Nodes[0]
	fixture.NoError(t, c.Exec(t.Context(), r.earlyStatements()...))
	r.configure(t, c, dir)
	r.awaitBackup(t, c)

	// mysqld's files are put back to this moment, as if a power failure had lost all its later writes.
	data := filepath.Join(fixture.MysqldDir(n), "data")
	earlier := filepath.Join(t.TempDir(), "data")
	fixture.NoError(t, n.PauseServer())
	run(t, exec.Command("cp", "-a", data, earlier))
	fixture.NoError(t, n.ResumeServer())

	fixture.NoError(t, c.Exec(t.Context(), r.lateStatements()...))
	requireValue(t, c, rowsQuery, storedRows)
	if r.minor > firstBuild { // the first build accepts a grant on a pattern, but ignores it
		r.checkAccess(t, c) // also fills the password cache
	}
	r.awaitBackup(t, c)
	fixture.NoError(t, n.KillAll())
	fixture.NoError(t, os.RemoveAll(data))
	fixture.NoError(t, os.Rename(earlier, data))
	fixture.NoError(t, os.Remove(n.Log()))
	run(t, exec.Command("sed", "-i", "/^basedir/d", n.Config()))
	r.pack(t, dir)
}

// create starts a new cluster of one voter. It uses only commands and SQL, which every release has.
func (r storedRelease) create(t *testing.T) (c *drill.Cluster, dir string) {
	t.Helper()
	// The copies keep the paths of this machine out of the node's files.
	programs := fixture.TempDir(t)
	program := filepath.Join(programs, "phxsql")
	run(t, exec.Command("cp", "-L", *previousRelease, program))
	tree := install.TreeOf(fixture.Engine.Basedir)
	if tree == "" {
		t.Fatal("the generator needs the MySQL that 'phxsql engine fetch' downloads; remove mysqld from PATH")
	}
	run(t, exec.Command("cp", "-a", tree+"/.", filepath.Join(programs, "mysql")))
	basedir := filepath.Join(programs, "mysql", strings.TrimPrefix(fixture.Engine.Basedir, tree))

	extra := fmt.Sprintf("basedir = %q\n[engine.options]\ninnodb_redo_log_capacity = \"8M\"\n%s", basedir, storedTimings)
	if r.minor < 0 {
		extra = "performance_schema = false\n" + extra
	}
	c, dir = r.newCluster(t, program, extra)
	serveWebhook(t, c)
	n := c.Nodes[0]
	fixture.NoError(t, n.Start())
	testenv.EventuallyNil(t, "the new cluster", func() error {
		if !n.Running() {
			t.Fatal(n.LogTail())
		}
		return launch.Init(t.Context(), program, []launch.Node{n.Node}, c.User, c.Password)
	})
	testenv.EventuallyNil(t, "the first login", func() error { return c.Exec(t.Context(), "DO 1") })
	return c, dir
}

// configure stores settings, rules, tokens and a webhook, and restarts the node with backups.
func (r storedRelease) configure(t *testing.T, c *drill.Cluster, dir string) {
	t.Helper()
	phxsql := func(args ...string) string { return fixture.MustRun(t, t.Context(), c, args...) }
	save := func(name, text string) {
		fixture.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	save(sampleConfig, phxsql("config", "sample"))
	for key, value := range r.settings() {
		phxsql("config", "set", key, value)
	}
	if r.encrypted {
		phxsql("config", "set", "encryption.accept_shared_volume", "true")
		phxsql("encryption", "rotate")
	}
	if r.hasRules() {
		phxsql("rule", "add", "search", "--statement", refusedByRule, "--refuse")
	}
	if r.minor >= 1 {
		phxsql("rule", "add", "writes", "--kind", "write", "--rate", "5000")
	}
	if r.hasTokens() {
		access := "--access=viewer"
		if r.minor < 1 {
			access = "--role=look"
		}
		save(keptToken, phxsql("token", "create", access, "--name", "kept"))
		save(revokedToken, phxsql("token", "create", access, "--name", "leaked"))
		phxsql("token", "revoke", regexp.MustCompile(`(?m)^(\S+).*leaked`).FindStringSubmatch(phxsql("token", "list"))[1])
	}
	if r.hasWebhook() {
		set := exec.Command(*previousRelease, "alert", "set", "webhook")
		set.Env = append(os.Environ(), "PHXSQL_CONFIG="+dir)
		fixture.RunWithInput(t, set, "http://"+webhookAddress(c.Nodes[0])+"/hook\n")
	}
	if !r.noBackup {
		public := regexp.MustCompile(`age1\w+`).FindString(phxsql("backup", "key", filepath.Join(dir, backupKey)))
		text, err := os.ReadFile(c.Nodes[0].Config())
		fixture.NoError(t, err)
		save(filepath.Base(c.Nodes[0].Config()), fmt.Sprintf("%s[backup]\npublic_key = %q\nverify = \"0s\"\n", text, public))
		fixture.NoError(t, os.Mkdir(filepath.Join(dir, backupDir), 0o700))
		archiveTo(c, dir)
	}
	fixture.NoError(t, c.Nodes[0].Stop(t.Context()))
	start(t, c)
}

// awaitBackup waits until the present moment can be restored.
func (r storedRelease) awaitBackup(t *testing.T, c *drill.Cluster) {
	t.Helper()
	if !r.noBackup {
		(&fixture.Backup{Cluster: c, At: time.Now()}).Await(t)
	}
}

func (r storedRelease) pack(t *testing.T, dir string) {
	t.Helper()
	home, err := os.UserHomeDir()
	fixture.NoError(t, err)
	if out, _ := exec.Command("grep", "-rlF", "-D", "skip", home+"/", dir).Output(); len(out) > 0 { // grep fails if it finds nothing
		t.Fatalf("these files name the home directory:\n%s", out)
	}
	entries, err := os.ReadDir(dir)
	fixture.NoError(t, err)
	args := []string{"-cf", r.path(), "-I", "zstd -12 --long=27", "--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-C", dir}
	for _, e := range entries {
		args = append(args, e.Name())
	}
	fixture.NoError(t, os.MkdirAll(filepath.Dir(r.path()), 0o755))
	run(t, exec.Command("tar", args...))
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
