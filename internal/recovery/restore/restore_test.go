package restore

import (
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const server = "0f0e0d0c-0b0a-0908-0706-050403020100"

var noon = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

// sampleArchive has full backups through instances 10, 20 and 30, taken at 12:10, 12:20 and 12:30,
// and the log through instance 25.
func sampleArchive(t *testing.T) archive.Store {
	t.Helper()
	store, err := archive.Open(t.TempDir(), archive.Options{})
	if err != nil {
		t.Fatal(err)
	}
	a, ctx := archive.Of(store, "SHOP"), t.Context()
	if err := archive.Register(ctx, store, "SHOP"); err != nil {
		t.Fatal(err)
	}
	var entries []paxos.Entry
	for i := paxos.Instance(1); i <= 25; i++ {
		entries = append(entries, paxos.Entry{Instance: i, Kind: paxos.Noop})
	}
	if _, err := a.PutLog(ctx, entries, noon.Add(25*time.Minute), archive.Recipients{}); err != nil {
		t.Fatal(err)
	}
	for _, through := range []paxos.Instance{10, 20, 30} {
		set, err := gtid.ParseSet(server + ":1-" + map[paxos.Instance]string{10: "10", 20: "20", 30: "30"}[through])
		if err != nil {
			t.Fatal(err)
		}
		base, err := rebuild.EncodeBase(journal.Base{Next: through - 2, Executed: set})
		if err != nil {
			t.Fatal(err)
		}
		c := archive.FullBackup{Through: through, Next: through - 2, Newest: noon.Add(time.Duration(through) * time.Minute)}
		m := archive.Manifest{Base: base, Executed: set.String()}
		if _, err := a.PutFullBackup(ctx, c, m, archive.Recipients{}, func(w io.Writer) error { _, err := w.Write([]byte("x")); return err }); err != nil {
			t.Fatal(err)
		}
	}
	return store
}

// A restore starts from the newest full backup that meets two conditions: the backup contains
// nothing after the requested point in time, and the archived log continues from the backup without
// a gap.
func TestNewestBackupBeforeRecoveryTargetIsChosen(t *testing.T) {
	store := sampleArchive(t)
	before := func(text string) archive.RecoveryTarget {
		set, err := gtid.ParseSet(server + ":" + text)
		if err != nil {
			t.Fatal(err)
		}
		for g := range set.All() {
			return archive.RecoveryTarget{Before: g}
		}
		panic("no transaction")
	}
	for _, c := range []struct {
		moment archive.RecoveryTarget
		want   paxos.Instance // 0 means that the restore is refused
	}{
		{archive.RecoveryTarget{}, 0}, // instances 26 to 30 are missing
		{archive.RecoveryTarget{At: noon.Add(21 * time.Minute)}, 20},
		{archive.RecoveryTarget{At: noon.Add(20 * time.Minute)}, 20},
		{archive.RecoveryTarget{At: noon.Add(19 * time.Minute)}, 10},
		{archive.RecoveryTarget{At: noon.Add(9 * time.Minute)}, 0},
		{before("21"), 20}, {before("20"), 10}, {before("11"), 10}, {before("10"), 0},
	} {
		got, err := openRestorer(t, store, c.moment).choose(t.Context(), func(baseBackup) error { return nil })
		if (err != nil) != (c.want == 0) || got.Through != c.want {
			t.Errorf("%v: got the backup through %d, %v, want %d", c.moment, got.Through, err, c.want)
		}
	}
}

func openRestorer(t *testing.T, store archive.Store, m archive.RecoveryTarget) *restorer {
	t.Helper()
	r := &restorer{o: Options{Store: store, Moment: m, Logger: slog.New(slog.DiscardHandler)}}
	if err := r.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// A restore falls back to an older backup only if the newer backup itself is defective.
func TestRestoreFallsBackOnlyIfNewerBackupIsDefective(t *testing.T) {
	r := openRestorer(t, sampleArchive(t), archive.RecoveryTarget{At: noon.Add(21 * time.Minute)})
	for failure, fallsBack := range map[error]bool{archive.ErrDamaged: true, archive.ErrNotFound: true, archive.ErrWrongKey: true, os.ErrPermission: false} {
		got, err := r.choose(t.Context(), func(b baseBackup) error { return map[paxos.Instance]error{20: failure}[b.Through] })
		if (err == nil && got.Through == 10) != fallsBack {
			t.Errorf("%v: the backup through %d, %v", failure, got.Through, err)
		}
		if _, err := r.choose(t.Context(), func(baseBackup) error { return failure }); err != failure {
			t.Errorf("all backups fail with %v: got %v", failure, err)
		}
	}
}

func TestRestoreRejectsUnknownOrAmbiguousCluster(t *testing.T) {
	store, ctx := sampleArchive(t), t.Context()
	if _, err := chooseCluster(ctx, store, "OTHER", archive.RecoveryTarget{}); err == nil {
		t.Error("a nonexistent cluster was found")
	}
	if err := archive.Register(ctx, store, "BLOG"); err != nil {
		t.Fatal(err)
	}
	if _, err := chooseCluster(ctx, store, "", archive.RecoveryTarget{}); err == nil || !strings.Contains(err.Error(), "BLOG, SHOP") {
		t.Errorf("one of two was chosen: %v", err)
	}
	if a, err := chooseCluster(ctx, store, "SHOP", archive.RecoveryTarget{}); err != nil || a.Cluster != "SHOP" {
		t.Error(err)
	}
}

// A node's data is never modified. The data of an interrupted restore is discarded.
func TestRestoreRefusesDirectoryWithNodeData(t *testing.T) {
	cfg := config.Default()
	cfg.Node.ID, cfg.Node.DataDir = 1, filepath.Join(t.TempDir(), "data")
	r := &restorer{o: Options{Config: cfg, Logger: slog.New(slog.DiscardHandler), Install: install.Install{Server: "mysqld"}}}
	if err := datadir.Claim(cfg.Node.DataDir, 1); err != nil {
		t.Fatal(err)
	}
	row := filepath.Join(cfg.Node.DataDir, "mysqld", "data", "row")
	if err := os.MkdirAll(row, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := r.prepare(t.Context(), baseBackup{}); err == nil {
		t.Error("a directory with a node's data was accepted")
	}
	if _, err := os.Stat(row); err != nil {
		t.Error(err)
	}
	if err := datadir.BeginRestore(cfg.Node.DataDir); err != nil {
		t.Fatal(err)
	}
	if err := r.prepare(t.Context(), baseBackup{}); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(row); err == nil {
		t.Error("the files of the interrupted restore remain")
	}
	r.o.Config.Node.DataDir = filepath.Join(t.TempDir(), strings.Repeat("x", 100))
	if err := r.prepare(t.Context(), baseBackup{}); err == nil || !strings.Contains(err.Error(), "shorter path") {
		t.Errorf("a directory whose socket path is too long: %v", err)
	}
}

// An unsuitable MySQL series is refused before the download begins.
func TestIncompatibleMySQLSeriesIsRefused(t *testing.T) {
	for _, c := range []struct {
		backup                  string
		upgrade, temporary, fit bool
	}{
		{backup: "9.7.9", fit: true},
		{backup: "", fit: true},
		{backup: "8.4.3"},
		{backup: "8.4.3", upgrade: true, fit: true},
		{backup: "8.4.3", temporary: true, fit: true},
		{backup: "8.0.33", upgrade: true},
		{backup: "9.8.0", upgrade: true},
		{backup: "10.0.1", temporary: true},
	} {
		r := &restorer{o: Options{Install: install.Install{Version: install.Version{Major: 9, Minor: 7}}, Upgrade: c.upgrade}, temporary: c.temporary}
		if err := r.checkEngine(c.backup); (err == nil) != c.fit {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRestoreUsesSeriesOfBackup(t *testing.T) {
	installed := map[string]install.Version{"8.4": {Major: 8, Minor: 4}, "9.7": {Major: 9, Minor: 7}}
	r := &restorer{o: Options{FindInstall: func(_ context.Context, series string) (install.Install, error) {
		return install.Install{Version: installed[series]}, nil
	}}}
	for series := range installed {
		if err := r.chooseEngine(t.Context(), series+".3"); err != nil || r.o.Install.Version.Series() != series {
			t.Errorf("%s: got %v, %v", series, r.o.Install.Version, err)
		}
	}
}

func TestRestoreUsesInitializationOptionsOfBackup(t *testing.T) {
	cfg := config.Default()
	cfg.Node.ID, cfg.Node.DataDir = 1, t.TempDir()
	r := &restorer{temporary: true, o: Options{Config: cfg, Logger: slog.New(slog.DiscardHandler), Install: install.Install{Server: "mysqld"}}}
	r.inventory = openRestorer(t, sampleArchive(t), archive.RecoveryTarget{}).inventory
	recorded := &journal.Settings{Values: map[string]journal.Setting{
		string(settings.CommonKey): {Value: `{"lower_case_table_names":"1","innodb_page_size":"8192"}`},
	}}
	for s, want := range map[*journal.Settings]string{nil: ",", {}: ",", recorded: "1,8192"} {
		if err := r.prepare(t.Context(), baseBackup{base: journal.Base{Next: 1, Executed: &gtid.Set{}, Settings: s}}); err != nil {
			t.Fatal(err)
		}
		if got := r.server.Options["lower_case_table_names"] + "," + r.server.Options["innodb_page_size"]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
