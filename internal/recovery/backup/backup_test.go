package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// downServer is a Server whose calls all fail.
type downServer struct{ dir string }

var errDown = errors.New("the server is down")

func (d downServer) Socket() string                                 { return filepath.Join(d.dir, "mysqld.sock") }
func (d downServer) GTIDExecuted(context.Context) (string, error)   { return "", errDown }
func (d downServer) ExecutedSet(context.Context) (*gtid.Set, error) { return nil, errDown }
func problemTexts(b *Backup) (list []string, hints string) {
	for _, p := range b.Problems() {
		list, hints = append(list, p.Reason), hints+p.Hint
	}
	return list, hints
}

// An unavailable target is reported as a problem with a hint. When the target is available again,
// the problem clears and the log is archived, even though mysqld is down.
func TestArchivingResumesWhenTargetIsAvailableAgain(t *testing.T) {
	target := filepath.Join(t.TempDir(), "mnt")
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		log := &fakeLog{first: 1, end: 7, size: 10}
		b, stop := runSender(t, dir, target, log, false)
		defer stop()
		if list, hints := problemTexts(b); len(list) != 1 || !strings.Contains(list[0], "open target") || !strings.Contains(hints, "mount") {
			t.Errorf("without the folder: %q, %s", list, hints)
		}
		if err := os.Mkdir(target, 0o750); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * maxCopyBackoff)
		if list, _ := problemTexts(b); len(list) != 1 || !strings.Contains(list[0], errDown.Error()) {
			t.Errorf("with the folder, without the server: %q", list)
		}
		s := b.Status()
		if s == nil || s.Through != log.end || !s.At.IsZero() {
			t.Errorf("the status is %+v", s)
		}
		if err := checkArchivedLog(t.Context(), archive.Of(open(t, target), "C"), log); err != nil {
			t.Error(err)
		}
	})
}

func open(t *testing.T, target string) archive.Store {
	t.Helper()
	s, err := archive.Open(target, archive.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Directories that a crash left behind during a full backup or a test restore are removed at
// startup.
func TestRunRemovesLeftoverDirectories(t *testing.T) {
	data := t.TempDir()
	b := New(Options{Server: downServer{filepath.Join(data, "mysqld")}})
	for _, dir := range []string{b.cloneDir(), b.testRestoreDir()} {
		if err := os.MkdirAll(filepath.Join(dir, "shop"), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	b.Run(ctx)
	for _, dir := range []string{b.cloneDir(), b.testRestoreDir()} {
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) || !strings.HasPrefix(dir, data) {
			t.Errorf("%s is left: %v", dir, err)
		}
	}
}

// A change of backup.public_key must request a new full backup, because the new secret key cannot
// decrypt the existing backups.
func TestChangingKeyTriggersFullBackup(t *testing.T) {
	b := New(Options{Server: downServer{filepath.Join(t.TempDir(), "mysqld")}})
	c := config.Backup{Target: t.TempDir()}
	for n, wantCopy := range []bool{false, false, true} {
		c.PublicKey = config.NoKey
		if n == 2 {
			public, _, err := archive.NewKey()
			if err != nil {
				t.Fatal(err)
			}
			c.PublicKey = public
		}
		if _, err := b.open(c, "SHOP"); err != nil {
			t.Fatal(err)
		}
		if got := b.requests.get(); got.copy != wantCopy {
			t.Errorf("call %d: %+v", n+1, got)
		}
	}
}

// A request for a full backup and a request for a test restore are added and removed independently.
func TestRequestsForBackupAndTestRestoreAreIndependent(t *testing.T) {
	w := newPendingRequests()
	w.add(requestSet{testRestore: true})
	w.add(requestSet{copy: true})
	if err := w.await(t.Context(), time.Hour); err != nil {
		t.Fatal(err)
	}
	w.remove(requestSet{testRestore: true})
	if got := w.get(); got != (requestSet{copy: true}) {
		t.Errorf("pending: %+v", got)
	}
}
