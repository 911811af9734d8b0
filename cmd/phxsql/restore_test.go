package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

func TestParseTimestampFormats(t *testing.T) {
	zurich, err := time.LoadLocation("Europe/Zurich")
	if err != nil {
		t.Skip("no time zones on this machine")
	}
	want := time.Date(2026, 12, 18, 9, 42, 7, 0, time.UTC)
	for _, text := range []string{
		"2026-12-18 10:42:07", " 2026-12-18T10:42:07 ", "2026-12-18 10:42:07 CET", "2026-12-18 09:42:07 UTC", "2026-12-18T09:42:07Z",
		"2026-12-18 04:42:07-05:00", "2026-12-18 10:42:07 +0100", "2026-12-18 10:42:07.000", want.In(zurich).Format(timestampLayout),
	} {
		if got, err := parseTimestamp(text, zurich); err != nil || !got.Equal(want) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	if got, err := parseTimestamp("2026-12-18 10:42", zurich); err != nil || !got.Equal(want.Add(-7*time.Second)) {
		t.Errorf("without seconds: %v, %v", got, err)
	}
	for _, bad := range []string{"", "yesterday", "10:42:07", "18.12.2026 10:42", "2026-12-18 10:42:07 PST", "2026-13-18 10:42:07"} {
		if got, err := parseTimestamp(bad, zurich); err == nil {
			t.Errorf("%q was accepted as %v", bad, got)
		}
	}
}

// Invalid command lines are rejected before anything is created.
func TestRestoreRejectsInvalidArguments(t *testing.T) {
	dir := t.TempDir()
	full := filepath.Join(dir, "full")
	if err := os.MkdirAll(filepath.Join(full, "x"), 0o755); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"restore":                                                                                               "exactly one point in time must be specified",
		"restore --latest --at 2026-12-18":                                                                      "exactly one point in time must be specified",
		"restore --at noon --from " + dir:                                                                       "not a valid time",
		"restore --before abc --from " + dir:                                                                    "not a single GTID",
		"restore --latest":                                                                                      "no backup target",
		"restore --latest --from " + dir:                                                                        "location of the restored node",
		"restore --latest --from " + dir + " --config x --dir " + full:                                          "mutually exclusive",
		"restore --latest --from " + dir + " --key-file /none":                                                  "read the key",
		"restore --latest --from " + dir + " --dir " + full:                                                     "not empty",
		"restore --latest --from " + dir + " --base-port 4306 --config x":                                       "the file sets the ports",
		"restore --latest --from " + dir + " --engine /none --config x":                                         "--engine requires --dir",
		"restore --latest --from " + dir + " --engine /none --dir " + dir + "/new":                              "open engine /none",
		"restore --latest --from " + dir + " --table shop.a":                                                    "--into, --host and --user",
		"restore --latest --from " + dir + " --table shop.a --into shop.b --host db1 --user ann":                "requires --dir",
		"restore --latest --from " + dir + " --table a --into shop.b --host db1 --user ann --dir " + dir:        "not a table name",
		"restore --latest --from " + dir + " --table shop.a --into a.b.c --host db1 --user ann --dir " + dir:    "not a table name",
		"restore --latest --from " + dir + " --table a.b --into a.c --host 127.0.0.1:1 --user ann --dir " + dir: "connect to the cluster",
		"backup list --from " + dir + "/none":                                                                   "open target",
		"backup key " + full:                                                                                    "already exists",
	} {
		var out, errs bytes.Buffer
		if code := run(t.Context(), strings.Fields(line), stdio{strings.NewReader(""), &out, &errs}); code == exitDone ||
			!strings.Contains(errs.String(), want) {
			t.Errorf("%s: exit %d: %s", line, code, errs.String())
		}
	}
}

func TestParseTable(t *testing.T) {
	for text, want := range map[string]table.Name{
		"shop.orders": {Schema: "shop", Name: "orders"}, "`a.b`.`c``d`": {Schema: "a.b", Name: "c`d"}, "größen.`x y`": {Schema: "größen", Name: "x y"},
		"orders": {}, "a.b.c": {}, ".b": {}, "a.": {}, "`a.b": {}, "``.b": {},
	} {
		if got, err := parseTable("--table", text); got != want || (err == nil) != (want != table.Name{}) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

// The configuration that --dir creates is valid, and a second run reuses it.
func TestRestoreCreatesNodeConfig(t *testing.T) {
	o := restoreOptions{dir: filepath.Join(t.TempDir(), "shop"), basePort: 4306}
	for range 2 {
		path, err := o.node()
		if err != nil {
			t.Fatal(err)
		}
		c, err := o.loadConfig(path)
		if err != nil || c.Node.DataDir != filepath.Join(o.dir, "data") || !identity.HasSecret(c.Cluster.SecretFile) || c.Listen.Admin != "127.0.0.1:4309" {
			t.Errorf("%+v, %v", c.Node, err)
		}
	}
	o.basePort++
	if _, err := o.loadConfig(filepath.Join(o.dir, "node.toml")); err == nil {
		t.Error("a different --base-port is ignored")
	}
}

func TestRestoreUsesAndRecordsBasedirOfLocalNode(t *testing.T) {
	in, err := install.Find(t.Context(), install.Options{})
	if err != nil {
		t.Skip(err)
	}
	t.Setenv(install.EnvBasedir, "")
	local := restoreOptions{dir: t.TempDir(), basedir: in.Basedir}
	path, err := local.node()
	if err := errors.Join(err, recordDir(path, "engine.basedir", local.basedir)); err != nil {
		t.Fatal(err)
	}
	t.Setenv(config.FileVariable, path)
	o := restoreOptions{dir: t.TempDir(), series: in.Version.Series()}
	if _, err := o.engine(t.Context(), new(config.Default()), o.series, stdio{err: io.Discard}); err != nil || o.basedir != in.Basedir {
		t.Errorf("got %q, %v; want %s", o.basedir, err, in.Basedir)
	}
	if dir := nodeBasedir(t.Context(), "99.9"); dir != "" {
		t.Errorf("%s is chosen for another series", dir)
	}
}

func TestFailedRestoreLeavesNoConfiguration(t *testing.T) {
	dir := t.TempDir()
	var out bytes.Buffer
	args := []string{"restore", "--latest", "--from", t.TempDir(), "--dir", dir, "--series", "1.0"}
	if code := run(t.Context(), args, stdio{strings.NewReader(""), &out, &out}); code == exitDone {
		t.Fatalf("the restore succeeded: %s", &out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v, after: %s", left, err, &out)
	}
}

// 'backup check' must identify a damaged backup, and exit with an error.
func TestBackupCheckDetectsDamagedBackup(t *testing.T) {
	target := t.TempDir()
	store, err := archive.Open(target, archive.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := archive.Register(t.Context(), store, "SHOP"); err != nil {
		t.Fatal(err)
	}
	s, err := archive.Of(store, "SHOP").PutLog(t.Context(), []paxos.Entry{{Instance: 7, Kind: paxos.Noop}}, time.Unix(9, 0), archive.Recipients{})
	if err != nil {
		t.Fatal(err)
	}
	check := func() (int, string) {
		var out bytes.Buffer
		code := run(t.Context(), []string{"backup", "check", "--from", target}, stdio{strings.NewReader(""), &out, &out})
		return code, out.String()
	}
	if code, out := check(); code == exitDone || !strings.Contains(out, "no full backup") {
		t.Errorf("without a full backup: exit %d: %s", code, out)
	}
	a := archive.Of(store, "SHOP")
	_, err = a.PutFullBackup(t.Context(), archive.FullBackup{Next: 7, Through: 7, Newest: s.Newest},
		archive.Manifest{}, archive.Recipients{}, func(io.Writer) error { return nil })
	if err = errors.Join(err, a.PutCurrent(t.Context(), archive.Progress{End: 7})); err != nil {
		t.Fatal(err)
	}
	if code, out := check(); code != exitDone || out != "cluster SHOP: all backups are intact\n" {
		t.Errorf("exit %d: %s", code, out)
	}
	files, err := filepath.Glob(filepath.Join(target, "SHOP", "log", "*"))
	if err != nil || len(files) != 1 || os.Truncate(files[0], s.Size-1) != nil {
		t.Fatal(files, err)
	}
	if code, out := check(); code == exitDone || !strings.Contains(out, "positions 7 to 7") || !strings.Contains(out, "cannot be restored") {
		t.Errorf("exit %d: %s", code, out)
	}
}

func TestBackupListTextOutput(t *testing.T) {
	at := func(h int) time.Time { return time.Date(2026, 12, 18, h, 0, 0, 1, time.UTC) }
	var out bytes.Buffer
	renderBackups(&out, api.BackupList{Target: "/mnt/backup", Clusters: []api.BackupCluster{
		{Cluster: "A", Self: true, FullBackups: 3, CopyBytes: 5 << 30, LogBytes: 1 << 20, Trial: &api.BackupTrial{At: at(4), LastSuccess: at(2),
			Defect: "it is damaged"}, Ranges: []api.BackupRange{{From: at(1), To: at(2)}, {From: at(3), To: at(4)},
			{From: at(5).Add(time.Millisecond), To: at(5).Add(time.Second / 2)}}},
		{Cluster: "B"},
	}}, time.UTC)
	want := `backups in /mnt/backup

cluster A (this one), full backups: 3 (5.0 GiB), log: 1.0 MiB
  restorable to any moment from 2026-12-18 01:00:01 UTC to 2026-12-18 02:00:00 UTC
  restorable to any moment from 2026-12-18 03:00:01 UTC to 2026-12-18 04:00:00 UTC
  restorable to any moment from 2026-12-18 05:00:00.001000 UTC to 2026-12-18 05:00:00.500000 UTC
  the test restore at 2026-12-18 04:00:00 UTC failed: it is damaged; the last successful test restore ended at 2026-12-18 02:00:00 UTC

cluster B, full backups: 0 (0 B), log: 0 B
  nothing can be restored yet: the first full backup is not complete
`
	if got := out.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestBackupSummaryLineInStatus(t *testing.T) {
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	for want, b := range map[string]api.Backup{
		"backups: the log is not archived in /b yet; there is no full backup yet": {},
		"backups: the contents of /b are not known yet":                           {Unexamined: true},
		"backups: the log is archived up to 2.0s ago in /b; a full backup is in progress, 1.0 GiB of 4.0 GiB": {At: now.Add(-2 * time.Second),
			FullBackupProgress: &api.FullBackupProgress{Bytes: 1 << 30, Total: 4 << 30}},
		"backups: the log is archived up to 2.0s ago in /b; the latest full backup is 3h00m old; no test restore has run yet": {
			At:          now.Add(-2 * time.Second),
			FullBackups: 1, LastFullBackup: now.Add(-3 * time.Hour),
		},
		"backups: the log is archived up to 2.0s ago in /b; the latest full backup is 3h00m old; the test restore 2h00m ago succeeded, and all rows matched": {
			At: now.Add(-2 * time.Second), FullBackups: 1, LastFullBackup: now.Add(-3 * time.Hour),
			Trial: &api.BackupTrial{At: now.Add(-2 * time.Hour), LastSuccess: now.Add(-2 * time.Hour)},
		},
	} {
		b.Target = "/b"
		st := api.Status{Time: now, Members: []api.MemberStatus{{Backup: &b}}}
		if got := backupLine(st, b); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
