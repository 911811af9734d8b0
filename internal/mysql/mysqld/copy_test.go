package mysqld

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A server clones a donor through the donor's socket. The server keeps running on its own data
// until Adopt installs the clone. The replaced data is moved aside, not deleted.
func TestCloneReplacesData(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	donor := startServer(t, testConfig(t))
	sqltest.SetWritable(t, donor, true)
	sqltest.Exec(t, donor, "CREATE DATABASE d")
	sqltest.Exec(t, donor, "CREATE TABLE d.t (id INT PRIMARY KEY)")
	sqltest.Exec(t, donor, "INSERT INTO d.t VALUES (1), (2), (3)")
	if err := donor.Clones.PrepareDonor(sqltest.Context(t)); err == nil {
		t.Error("the clone account is unlocked before AllowCopies")
	}
	if err := donor.Agents.AllowCopies(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	if err := donor.Binlog.SetReadOnly(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	size, err := donor.Data.Size()
	if err != nil || size < 10<<20 {
		t.Fatalf("the donor has %d bytes, %v", size, err)
	}
	cfg := testConfig(t)
	cfg.ServerID = 8
	other := startServer(t, cfg)
	if err := donor.Clones.PrepareDonor(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	at := Donor{Host: "127.0.0.1", Port: sqltest.ListenTCP(t, donor), Password: donor.Clones.Password(), Bytes: 1 << 60}
	if err := other.Clones.Fetch(sqltest.Context(t), at); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a copy larger than the disk: %v", err)
	}
	at.Bytes = size
	if err := other.Clones.Fetch(sqltest.Context(t), at); err != nil {
		t.Fatal(err)
	}
	if !other.Clones.Ready() || other.Clones.Size() < 10<<20 {
		t.Errorf("the copy has %d bytes", other.Clones.Size())
	}
	if err := other.Clones.Adopt(sqltest.Context(t), false); !errors.Is(err, ErrRunning) {
		t.Errorf("a copy under a running server: %v", err)
	}
	if err := other.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := other.Clones.Adopt(sqltest.Context(t), false); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, other)
	if got, want := sqltest.Executed(t, other), sqltest.Executed(t, donor); got != want || want == "" {
		t.Errorf("the copy has executed %q, the donor %q", got, want)
	}
	if n := sqltest.Scan[int](t, other, "SELECT COUNT(*) FROM d.t"); n != 3 {
		t.Errorf("the copy has %d rows", n)
	}
	if a, b := sqltest.Scan[string](t, other, "SELECT @@server_uuid"), sqltest.Scan[string](t, donor, "SELECT @@server_uuid"); a == b {
		t.Error("the copy has the donor's identity")
	}
	if _, _, there := other.Data.Replaced(); !there || !other.Data.Unverified() {
		t.Error("the old data is gone, or the clone is already verified")
	}
	if err := other.Data.MarkVerified(); err != nil {
		t.Error(err)
	}
	if _, _, there := other.Data.Replaced(); there || other.Data.Unverified() {
		t.Error("the old data remains, or the clone is still unverified")
	}
}

// A crash at any step of replacing the data with a clone leaves exactly one valid data directory.
func TestInterruptedCloneLeavesOneValidDataDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		have []string // existing directories; each gets a file with its original name
		want string   // the directory that must become the data directory
	}{
		"unfinished":        {[]string{"data", "data.copy-"}, "data"},
		"complete":          {[]string{"data", "data.copy"}, "data"},
		"between":           {[]string{"data.old", "data.copy"}, "data.copy"},
		"copy lost":         {[]string{"data.old", "data.copy-"}, "data.old"},
		"copy gone":         {[]string{"data.old"}, "data.old"},
		"diverged":          {[]string{"data.old", "data.old/" + keepName}, ""},
		"diverged, between": {[]string{"data.old", "data.old/" + keepName, "data.copy"}, "data.copy"},
		"adopted":           {[]string{"data", "data.old"}, "data"},
		"nothing at all":    {nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{Dir: t.TempDir()}
			for _, d := range c.have {
				unfinished := d == "data.copy-"
				if unfinished {
					d = "data.copy"
				}
				path := filepath.Join(cfg.Dir, d)
				if err := errors.Join(os.Mkdir(path, 0o750), os.WriteFile(filepath.Join(path, "whose"), []byte(d), 0o640)); err != nil {
					t.Fatal(err)
				}
				if !unfinished {
					if err := os.WriteFile(filepath.Join(path, markerName), []byte("{}"), 0o640); err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := cfg.recoverCopy(); err != nil {
				t.Fatal(err)
			}
			if got, _ := os.ReadFile(filepath.Join(cfg.Dir, dataName, "whose")); string(got) != c.want {
				t.Errorf("the data directory comes from %q, want %q", got, c.want)
			}
			if _, err := os.Stat(cfg.path(dataCopyName)); err == nil {
				t.Error("a copy is left")
			}
		})
	}
}

func TestDataSizeOmitsOnlyBinaryLogs(t *testing.T) {
	c := Config{Dir: t.TempDir()}
	for name, size := range map[string]int{"ibdata1": 1, "shop/binlog.ibd": 10, "binlog.000001": 100} {
		path := filepath.Join(c.path(dataName), name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, make([]byte, size), 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	if size, err := (&Data{c}).Size(); err != nil || size != 11 {
		t.Errorf("got %d bytes, %v; want 11", size, err)
	}
}

// After a clone, ca.pem must stay readable by system users other than the one that runs the server.
func TestCloneKeepsCertificateFilePermissions(t *testing.T) {
	c, to := Config{Dir: t.TempDir()}, t.TempDir()
	if err := os.Mkdir(c.path(dataName), 0o700); err != nil {
		t.Fatal(err)
	}
	modes := map[string]os.FileMode{"ca.pem": 0o644, "server-key.pem": 0o600}
	for name, mode := range modes {
		if err := os.WriteFile(filepath.Join(c.path(dataName), name), []byte(name), mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.copyKeys(to); err != nil {
		t.Fatal(err)
	}
	for name, mode := range modes {
		if st, err := os.Stat(filepath.Join(to, name)); err != nil || st.Mode().Perm() != mode {
			t.Errorf("%s: %v, %v; want %v", name, st, err, mode)
		}
	}
}

// Ready reports whether a complete clone exists that Adopt can install.
func (c *Clones) Ready() bool { return c.cfg.copyComplete() }
