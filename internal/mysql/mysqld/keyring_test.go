package mysqld

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// withKeyring returns a variant of the MySQL installation that has a keyring manifest next to
// mysqld. Each server's data directory configures its own key file.
func withKeyring(t *testing.T, in install.Install) install.Install {
	t.Helper()
	if !in.Private() {
		t.Skip("needs a fetched engine: the test cannot add a keyring to an installed one")
	}
	root := t.TempDir()
	link := func(name string) {
		t.Helper()
		if err := os.Symlink(filepath.Join(in.Root, name), filepath.Join(root, name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{"usr/sbin", "usr/lib/mysql/plugin"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	libs, err := filepath.Glob(filepath.Join(in.Root, "usr/lib/*-linux-gnu"))
	if err != nil {
		t.Fatal(err)
	}
	plugins, err := filepath.Glob(filepath.Join(in.Root, "usr/lib/mysql/plugin/*.so"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range append(libs, plugins...) {
		name, _ := filepath.Rel(in.Root, f)
		link(name)
	}
	link("usr/share")
	link("usr/sbin/mysqld")
	write(t, filepath.Join(root, "usr/sbin/mysqld.my"), `{"read_local_manifest": true}`)
	write(t, filepath.Join(root, "usr/lib/mysql/plugin/component_keyring_file.cnf"), `{"read_local_config": true}`)
	in.Root = root
	in.Basedir = filepath.Join(root, "usr")
	in.Server = filepath.Join(root, "usr/sbin/mysqld")
	return in
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func startWithKeyring(t *testing.T, id uint32) *Server {
	t.Helper()
	cfg := testConfig(t)
	cfg.ServerID, cfg.Install = id, withKeyring(t, cfg.Install)
	s := openServer(t, cfg)
	write(t, filepath.Join(cfg.path(dataName), "mysqld.my"), `{"components": "file://component_keyring_file"}`)
	write(t, filepath.Join(cfg.path(dataName), "component_keyring_file.cnf"), fmt.Sprintf(`{"path": %q, "read_only": false}`, cfg.path("keyring")))
	sqltest.Start(t, s)
	return s
}

// mysqld starts without its keyring or its key file, and fails only the statements on encrypted tables.
func TestStartNoticesMissingKey(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startWithKeyring(t, 7)
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", s.PID())); string(name) != "mysqld\n" {
		t.Errorf("the process of a downloaded server has the name %q: %v", name, err)
	}
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d DEFAULT ENCRYPTION = 'Y'")
	sqltest.Exec(t, s, "CREATE TABLE d.plain (id INT PRIMARY KEY) ENCRYPTION = 'N'")
	sqltest.Exec(t, s, "CREATE TABLE d.secret (id INT PRIMARY KEY)")
	restart := func() string {
		t.Helper()
		if err := s.Shutdown(sqltest.Context(t)); err != nil {
			t.Fatal(err)
		}
		sqltest.Start(t, s)
		if name := s.Keyring.Unreadable(); name != nil {
			return name.String()
		}
		return ""
	}
	for _, file := range []string{filepath.Join(s.cfg.path(dataName), "mysqld.my"), s.cfg.path("keyring")} {
		if err := os.Rename(file, file+".away"); err != nil {
			t.Fatal(err)
		}
		if got := restart(); got != "d.secret" {
			t.Errorf("without %s, the unreadable table is %q", filepath.Base(file), got)
		}
		hasKeyring := filepath.Base(file) == "keyring" // mysqld has created an empty key file
		if err := s.Options.CheckKeyring(sqltest.Context(t), map[string]string{"innodb_redo_log_encrypt": "ON"}); (err == nil) != hasKeyring {
			t.Errorf("without %s, the check of redo log encryption returned %v", filepath.Base(file), err)
		}
		if err := s.Options.CheckKeyring(sqltest.Context(t), map[string]string{"innodb_undo_log_encrypt": "OFF"}); err != nil {
			t.Error(err)
		}
		if err := os.Rename(file+".away", file); err != nil {
			t.Fatal(err)
		}
	}
	if got := restart(); got != "" {
		t.Errorf("with the keyring, %s is unreadable", got)
	}
}

// The donor sends the keys of encrypted tables only over TLS, so the recipient must retry the clone
// with TLS. The recipient must also find its keyring when it starts on the cloned data.
func TestEncryptedTablesAreCopied(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	donor, other := startWithKeyring(t, 7), startWithKeyring(t, 8)
	sqltest.SetWritable(t, donor, true)
	sqltest.Exec(t, donor, "CREATE DATABASE d")
	sqltest.Exec(t, donor, "CREATE TABLE d.t (id INT PRIMARY KEY) ENCRYPTION = 'Y'")
	sqltest.Exec(t, donor, "INSERT INTO d.t VALUES (1), (2), (3)")
	if err := donor.Agents.AllowCopies(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	if err := donor.Clones.PrepareDonor(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	var throttled atomic.Int64
	err := donor.Clones.CloneLocal(sqltest.Context(t), filepath.Join(t.TempDir(), "clone"), Throttle{Wait: func(n int) { throttled.Add(int64(n)) }})
	if err != nil || throttled.Load() < 10<<20 {
		t.Errorf("a local clone has throttled %d bytes: %v", throttled.Load(), err)
	}
	at := Donor{Host: "127.0.0.1", Port: sqltest.ListenTCP(t, donor), Password: donor.Clones.Password(), Bytes: 64 << 20}
	if err := other.Clones.Fetch(sqltest.Context(t), at); err != nil {
		t.Fatal(err)
	}
	if err := other.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := other.Clones.Adopt(sqltest.Context(t), false); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, other)
	if n := sqltest.Scan[int](t, other, "SELECT COUNT(*) FROM d.t"); n != 3 {
		t.Errorf("the copy has %d rows", n)
	}
	keyless := openServer(t, testConfig(t))
	sqltest.Start(t, keyless)
	err = keyless.Clones.Fetch(sqltest.Context(t), at)
	keyless.Keyring.NoteClone(err)
	if !keyless.Keyring.Blocks() {
		t.Errorf("a clone without a keyring would be repeated after: %v", err)
	}
}
