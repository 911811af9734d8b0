package datadir

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func place(dir, logDir string) error { return PlaceLog(dir, logDir, func() {}) }

// votedIn returns a data directory whose log is in logDir and holds a promise.
func votedIn(t *testing.T, logDir string) string {
	dir := t.TempDir()
	must(t, Claim(dir, 7), place(dir, logDir))
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: LogDir(dir), SegmentSize: 8 << 10, Inline: true})
	must(t, err)
	_, err = log.Append(wal.Record{Group: 1, Kind: wal.KindState, Key: 1, Payload: []byte("a promise")})
	must(t, err)
	_, err = log.Sync()
	must(t, err, log.Close())
	return dir
}

// expectLogs checks that a data directory has its promise, and how many logs each directory holds.
func expectLogs(t *testing.T, dir string, counts map[string]int) {
	t.Helper()
	if blank, err := Blank(dir); blank || err != nil || has(dir, spareName) {
		t.Fatalf("blank %v, spare %v, error %v", blank, has(dir, spareName), err)
	}
	for logDir, want := range counts {
		if logs, err := os.ReadDir(logDir); err != nil || len(logs) != want {
			t.Fatalf("%s holds %v, want %d logs: %v", logDir, logs, want, err)
		}
	}
}

func TestLogFollowsItsSetting(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	dir := votedIn(t, "")
	for _, to := range []string{a, a, b, "", "", b} {
		must(t, place(dir, to))
		counts := map[string]int{a: 0, b: 0}
		if to != "" {
			counts[to] = 1
		}
		expectLogs(t, dir, counts)
	}
	if err := place(dir, filepath.Join(a, "absent")); err == nil {
		t.Error("the log was moved to a missing directory")
	}
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: LogDir(dir), SegmentSize: 8 << 10, Inline: true})
	must(t, err)
	defer log.Close()
	if err := place(dir, a); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("a log in use: %v", err)
	}
	expectLogs(t, dir, map[string]int{a: 0, b: 1})
}

func TestInterruptedMoveKeepsLog(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	for _, from := range []string{"", a} {
		for done := range 4 {
			dir := votedIn(t, from)
			for _, step := range []func() error{
				func() error { return makeSpare(dir, b) },
				func() error { return copyLog(LogDir(dir), filepath.Join(dir, spareName)) },
				func() error { return renameSynced(dir, spareName, logName, unix.RENAME_EXCHANGE) },
			}[:done] {
				must(t, step())
			}
			must(t, place(dir, b))
			expectLogs(t, dir, map[string]int{a: 0, b: 1})
			must(t, RemoveLog(dir))
		}
	}
}

func TestUnavailableLogIsNotFresh(t *testing.T) {
	for name, lose := range map[string]func(external string) error{
		"unmounted": func(string) error { return nil },
		"recreated": func(external string) error { return os.Mkdir(external, 0o700) },
	} {
		disk, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "log")
		dir := votedIn(t, disk)
		external := externalLog(LogDir(dir))
		must(t, os.Rename(external, elsewhere), lose(external))
		_, settled := Settle(dir)
		_, blank := Blank(dir)
		for n, err := range []error{settled, blank, Claim(dir, 7), Claim(dir, 8), place(dir, disk), place(dir, ""), place(dir, t.TempDir())} {
			if err == nil || !strings.Contains(err.Error(), "is missing") {
				t.Errorf("%s: operation %d: %v", name, n, err)
			}
		}
		must(t, os.RemoveAll(external), os.Rename(elsewhere, external), place(dir, disk))
		expectLogs(t, dir, map[string]int{disk: 1})
	}
}

func TestCopiedDataDirectoryLeavesOriginalLogAlone(t *testing.T) {
	disk := t.TempDir()
	dir := votedIn(t, disk)
	moved, copied := filepath.Join(t.TempDir(), "moved"), filepath.Join(t.TempDir(), "copied")
	must(t, os.Rename(dir, moved), place(moved, disk), exec.Command("cp", "-a", moved, copied).Run())
	if err := place(copied, ""); err == nil || !strings.Contains(err.Error(), "belongs to "+moved) {
		t.Errorf("the copy: %v", err)
	}
	must(t, RemoveLog(copied))
	expectLogs(t, moved, map[string]int{disk: 1})
	must(t, exec.Command("cp", "-aL", LogDir(moved), LogDir(copied)).Run(), place(copied, disk))
	expectLogs(t, copied, map[string]int{disk: 2})
}

func TestExternalLogIsDeletedWithFormerData(t *testing.T) {
	disk := t.TempDir()
	dir := votedIn(t, disk)
	must(t, Discard(dir))
	for range 2 { // the second round abandons a join
		_, err := Settle(dir)
		must(t, err)
		expectLogs(t, filepath.Join(dir, formerName), map[string]int{disk: 1})
		must(t, Claim(dir, 107), WriteFile(filepath.Join(dir, JoinFileName), nil), place(dir, disk), Discard(dir))
	}
	must(t, RemoveFormer(dir))
	if logs, _ := os.ReadDir(disk); len(logs) != 1 || CheckLog(dir) != nil {
		t.Errorf("logs: %v", logs)
	}
}

func TestOperatorsLinkIsKept(t *testing.T) {
	dir, own := votedIn(t, ""), filepath.Join(t.TempDir(), "log")
	must(t, os.Rename(LogDir(dir), own), os.Symlink(own, LogDir(dir)), place(dir, ""))
	if target, _ := os.Readlink(LogDir(dir)); target != own {
		t.Errorf("the log is at %q", target)
	}
}
