package mysqld

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// If the server cannot start on its data, that data is set aside and replaced with a new data
// directory. The original data is kept until the new data is verified, even if the new data has to
// be replaced too. If the server cannot start on a new directory either, nothing is replaced.
func TestDamagedDataIsSetAside(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	s := startServer(t, cfg)
	if err := s.SetAside(sqltest.Context(t)); err == nil {
		t.Error("data were set aside under a running server")
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	data := s.cfg.path(dataName)
	system := filepath.Join(data, "ibdata1")
	if err := os.WriteFile(system, bytes.Repeat([]byte{0x5a}, 12<<20), 0o640); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(sqltest.Context(t)); err == nil {
		t.Fatal("a server runs on damaged data")
	}

	good := s.Options.cfg.Options
	s.Options.cfg.Options = map[string]string{"no_such_option": "1"}
	if err := s.SetAside(sqltest.Context(t)); err == nil {
		t.Error("data was set aside for a configuration error")
	}
	if _, err := os.Stat(system); err != nil {
		t.Errorf("the data are gone: %v", err)
	}
	s.Options.cfg.Options = good

	if err := s.SetAside(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	if !s.Data.Unverified() || sqltest.Executed(t, s) != "" {
		t.Errorf("the new data hold %q, unproved %v", sqltest.Executed(t, s), s.Data.Unverified())
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := s.SetAside(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if _, there := s.Data.Rejected(); there {
		t.Error("unverified data was kept without keep")
	}
	copyTemplate := func(ctx context.Context) error { return mysqltest.Template{}.Copy(ctx, s.cfg.path(dataNewName)) }
	if err := s.cfg.makeFresh(sqltest.Context(t), copyTemplate, true); err != nil {
		t.Fatal(err)
	}
	if err := s.cfg.replaceData(dataNewName, true); err != nil {
		t.Fatal(err)
	}
	if path, there := s.Data.Rejected(); !there || path == s.cfg.path(dataOldName) {
		t.Errorf("rejected data was not kept in its own directory: %s", path)
	}
	if b, err := os.ReadFile(filepath.Join(s.cfg.path(dataOldName), "ibdata1")); err != nil || b[0] != 0x5a {
		t.Errorf("the first data are not kept: %v", err)
	}
	if err := s.Data.MarkVerified(); err != nil {
		t.Fatal(err)
	}
	if _, _, there := s.Data.Replaced(); there {
		t.Error("the old data are still there")
	}
}

// The test opens a data directory that lacks the marker file phxsql.json. If the file agent.secret
// exists, this package has run a server here before, so the data counts as damaged. Without
// agent.secret, the data belongs to someone else, and Open rejects it.
func TestDataDirWithoutMarkerFileCountsAsDamaged(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), ServerID: 7, Install: mysqltest.Engine(t)}
	data := filepath.Join(cfg.Dir, dataName)
	if err := os.MkdirAll(data, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "ibdata1"), nil, 0o640); err != nil {
		t.Fatal(err)
	}
	if s, err := Open(cfg); err == nil {
		s.Close()
		t.Fatal("foreign data was accepted")
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, secretName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if s.Data.Damaged() == nil || s.Data.Initialized() {
		t.Error("the damage was not detected")
	}
}

// If a node's data is known to differ from the master's data, a rebuild moves the differing data
// aside instead of deleting it. Later rebuilds do not delete that data either.
func TestDivergedDataIsKeptAcrossRebuilds(t *testing.T) {
	c := Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	data := Data{cfg: c}
	if err := errors.Join(os.Mkdir(c.path(dataName), 0o700), os.WriteFile(data.DifferencesFile(), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := errors.Join(os.Mkdir(c.path(dataCopyName), 0o700), c.replaceData(dataCopyName, false), data.MarkVerified()); err != nil {
			t.Fatal(err)
		}
		if kept, _ := filepath.Glob(c.path(dataOldName) + "*"); len(kept) != 1 {
			t.Fatalf("kept %v", kept)
		}
	}
	if kept, _ := filepath.Glob(filepath.Join(c.path(dataOldName)+".*", differencesName)); len(kept) != 1 {
		t.Errorf("the data that differed is in %v", kept)
	}
}
