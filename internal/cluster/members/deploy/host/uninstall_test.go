package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func createFiles(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, nil, 0o600))
	}
}

// filesIn returns the files and links below a directory, in lexical order.
func filesIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	return names
}

func expectFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	if got := filesIn(t, dir); !slices.Equal(got, want) {
		t.Errorf("the remaining files are %q, want %q", got, want)
	}
}

// stoppedNode creates the files of node 1 in the subdirectories data, logs and staging of a temporary directory.
func stoppedNode(t *testing.T) (c *config.Config, root string) {
	c, root = new(config.Config), t.TempDir()
	c.Node.ID = 1
	c.Node.DataDir = filepath.Join(root, "data")
	c.Node.LogDir = filepath.Join(root, "logs")
	c.Backup.StagingDir = filepath.Join(root, "staging")
	must(t, os.Mkdir(c.Node.LogDir, 0o700))
	must(t, datadir.Claim(c.Node.DataDir, c.Node.ID))
	must(t, datadir.PlaceLog(c.Node.DataDir, c.Node.LogDir, nil))
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: datadir.LogDir(c.Node.DataDir), SegmentSize: 1 << 20})
	must(t, err)
	_, err = log.Append(wal.Record{Group: datadir.LogGroup, Kind: wal.KindEntry, Index: 1})
	must(t, err)
	_, err = log.Sync()
	must(t, err)
	must(t, log.Close())
	createFiles(t, c.Node.DataDir, "mysqld/data/ibdata1", "mysqld/lock", "journal.json")
	createFiles(t, config.StagingDirOf(c), "trial/node.json")
	return c, root
}

// pretendRunning takes the lock that a running node holds.
func pretendRunning(t *testing.T, c *config.Config) {
	lock, err := vfs.OS{}.Lock(filepath.Join(c.Node.DataDir, "mysqld/lock"))
	must(t, err)
	t.Cleanup(func() { must(t, lock.Close()) })
}

func TestOnlyFilesOfNodeAreDeleted(t *testing.T) {
	c, root := stoppedNode(t)
	createFiles(t, c.Node.DataDir, "slow.log", "slow.log.12", "journal.json.tmp", "trust.json.tmp", "node.key.new")
	foreign := []string{
		"data/.ssh/authorized_keys", "data/dump.sql", "data/mysqld.tmp/ibdata1", "data/notes.json", "data/notes.json.tmp",
		"elsewhere/log/messages", "logs/phxsql-log-OTHER/segment", "staging/2-00000000/copy",
	}
	createFiles(t, root, foreign...)
	for _, link := range []string{"repaired", ".former"} {
		must(t, os.Symlink(filepath.Join(root, "elsewhere"), filepath.Join(c.Node.DataDir, link)))
	}
	for range 2 {
		must(t, deleteData(c))
		expectFiles(t, root, foreign...)
	}
}

func TestLogOfFormerNodeIDIsDeleted(t *testing.T) {
	c, root := stoppedNode(t)
	must(t, datadir.Discard(c.Node.DataDir))
	_, err := datadir.Settle(c.Node.DataDir)
	must(t, err)
	must(t, datadir.Claim(c.Node.DataDir, c.Node.ID))
	must(t, deleteData(c))
	expectFiles(t, root)
}

func TestDataIsDeletedAfterLossOfLogDisk(t *testing.T) {
	c, root := stoppedNode(t)
	must(t, os.RemoveAll(c.Node.LogDir))
	must(t, deleteData(c))
	expectFiles(t, root)
}

func TestDataIsKeptUnlessItsNodeIsOwnAndStopped(t *testing.T) {
	for _, test := range []struct {
		name    string
		change  func(*testing.T, *config.Config)
		refusal string
	}{
		{"running", pretendRunning, "still running"},
		{"unclaimed", func(t *testing.T, c *config.Config) { must(t, os.Remove(filepath.Join(c.Node.DataDir, "node.json"))) }, ""},
		{"of another program", func(t *testing.T, c *config.Config) { createFiles(t, c.Node.DataDir, "node.json") }, "not written by phxsql"},
		{"of another node", func(_ *testing.T, c *config.Config) { c.Node.ID = 2 }, "belongs to node 1"},
		{"of another node whose log is not mounted", func(t *testing.T, c *config.Config) {
			c.Node.ID = 2
			must(t, os.RemoveAll(c.Node.LogDir))
		}, "is missing"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, root := stoppedNode(t)
			test.change(t, c)
			before := filesIn(t, root)
			err := deleteData(c)
			if (err == nil) != (test.refusal == "") || (err != nil && !strings.Contains(err.Error(), test.refusal)) {
				t.Errorf("got %v, want %q", err, test.refusal)
			}
			expectFiles(t, root, before...)
		})
	}
}

func TestOnlyEmptyDirectoriesAreRemoved(t *testing.T) {
	const noUser = -2
	root := t.TempDir()
	outer, used := filepath.Join(root, "outer"), filepath.Join(root, "used")
	inner := filepath.Join(outer, "inner")
	must(t, os.MkdirAll(inner, 0o700))
	createFiles(t, used, "dump.sql", "lost+found/1")
	var output strings.Builder
	if removeDirs(&output, noUser, []string{outer, used, inner, used}) || output.String() != "kept "+used+"/dump.sql\n" {
		t.Errorf("the remaining file was reported as %q", &output)
	}
	if _, err := os.Stat(outer); err == nil {
		t.Error("an empty directory remains")
	}
	expectFiles(t, used, "dump.sql", "lost+found/1")
}

func TestPartialRestoreIsDiscardedUnlessItRuns(t *testing.T) {
	c, root := stoppedNode(t)
	must(t, datadir.BeginRestore(c.Node.DataDir))
	createFiles(t, c.Node.DataDir, "dump.sql")
	t.Run("running", func(t *testing.T) {
		pretendRunning(t, c)
		before := filesIn(t, root)
		if discardPartialRestore(c) == nil {
			t.Error("a running restore was discarded")
		}
		expectFiles(t, root, before...)
	})
	must(t, discardPartialRestore(c))
	expectFiles(t, c.Node.DataDir, "dump.sql", "journal.json", "node.json")
	expectFiles(t, c.Node.LogDir)
}
