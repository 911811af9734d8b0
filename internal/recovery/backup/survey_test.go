package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// runSender starts a backup sender, lets it run for a minute of simulated time, and leaves it
// running until stop is called. The sender's mysqld is down, so each attempt at a full backup fails
// with errDown.
func runSender(t *testing.T, dataDir, target string, log *fakeLog, usedByOthers bool) (b *Backup, stop func()) {
	b = newSender(dataDir, target, log, usedByOthers)
	return b, run(t, b)
}

func newSender(dataDir, target string, log *fakeLog, usedByOthers bool) *Backup {
	return New(Options{
		Log: log, Server: downServer{filepath.Join(dataDir, "mysqld")}, Cluster: func() string { return "C" }, Elected: func() bool { return true },
		Config: func() config.Backup {
			return config.Backup{Target: target, PublicKey: config.NoKey, Keep: config.Duration(time.Hour), Interval: config.Duration(time.Hour)}
		},
		Chosen:        func() (paxos.Instance, time.Time, bool) { return log.end, time.Now(), true },
		CaughtUp:      func() (paxos.Instance, bool) { return log.end, true },
		ConfigThrough: log.Chosen,
		UsedByOthers:  func(string) bool { return usedByOthers }, Logger: slog.New(slog.DiscardHandler),
	})
}

// run starts a sender and lets it run for a minute.
func run(t *testing.T, b *Backup) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	go b.Run(ctx)
	time.Sleep(time.Minute)
	return func() { cancel(); synctest.Wait() }
}

// A requested full backup is still attempted after the settings change. Because mysqld is down,
// each attempt fails, and the reported failure shows that the request is still pending.
func TestBackupRequestSurvivesSettingsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		b := newSender(dir, backedUp(t, dir), &fakeLog{first: 1, end: 7, size: 10}, false)
		c := b.o.Config()
		var daily atomic.Int32
		b.o.Config = func() config.Backup {
			now := c
			now.KeepDaily = int(daily.Load())
			return now
		}
		defer run(t, b)()
		if reasons(b) != "" {
			t.Fatal(reasons(b))
		}
		daily.Store(4)
		b.RequestFullBackup()
		time.Sleep(time.Minute)
		if reasons(b) == "" {
			t.Error("the requested backup is not attempted")
		}
	})
}

// A sender attempts a full backup unless the newest one and the log after it have the sender's
// public key. The key changes only in the configuration, without a log entry.
func TestNewSenderReplacesBackupWithOldKey(t *testing.T) {
	other, _, err := archive.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		keys []string // the keys of successive senders; the backup has config.NoKey
		want bool
	}{
		"same key":                 {[]string{config.NoKey, config.NoKey}, false},
		"new key":                  {[]string{other}, true},
		"new key, second sender":   {[]string{other, other}, true},
		"log has another key only": {[]string{other, config.NoKey}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			target, problems := backedUp(t, dir), ""
			for n, key := range c.keys {
				b := newSender(dir, target, &fakeLog{first: 1, end: paxos.Instance(8 + n), size: 10}, false)
				settings := b.o.Config()
				settings.PublicKey = key
				b.o.Config = func() config.Backup { return settings }
				stop := run(t, b)
				problems = reasons(b)
				stop()
			}
			if attempted := strings.Contains(problems, errDown.Error()); attempted != c.want {
				t.Errorf("%s: problems %q", name, problems)
			}
		})
	}
}

// The part of the log that a returning sender has not read may extend the retention period.
func TestSenderDeletesNothingUntilItsSettingsAreCurrent(t *testing.T) {
	for name, c := range map[string]struct {
		leader paxos.Instance // the leader's last chosen instance; 0 if there is no leader
		kept   int
	}{"current": {9, 1}, "behind": {20, 2}, "no leader": {0, 2}} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			target := backedUp(t, dir)
			time.Sleep(time.Minute)
			putFullBackup(t, target)
			time.Sleep(2 * time.Hour)
			b := newSender(dir, target, &fakeLog{first: 1, end: 9, size: 10}, false)
			b.o.Chosen = func() (paxos.Instance, time.Time, bool) { return 0, time.Time{}, false } // as in a standby cluster
			b.o.CaughtUp = func() (paxos.Instance, bool) { return c.leader, c.leader != 0 }
			defer run(t, b)()
			if got := b.Status().FullBackups; got != c.kept {
				t.Errorf("%s: %d full backups are left, want %d", name, got, c.kept)
			}
		})
	}
}

// backedUp returns a target with the log through instance 7 and a full backup.
func backedUp(t *testing.T, dataDir string) string {
	target := t.TempDir()
	_, stop := runSender(t, dataDir, target, &fakeLog{first: 1, end: 7, size: 10}, false)
	stop()
	putFullBackup(t, target)
	return target
}

func putFullBackup(t *testing.T, target string) {
	c, err := archive.Of(open(t, target), "C").PutFullBackup(t.Context(), archive.FullBackup{Next: 1, Through: 7, Newest: time.Now()},
		archive.Manifest{}, archive.Recipients{}, func(io.Writer) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	stampBackup(t, target, c.ID, time.Now()) // the file system does not have the test's clock
}

// stampBackup sets the completion time of the full backups whose IDs match a pattern.
func stampBackup(t *testing.T, target, id string, at time.Time) {
	manifests, _ := filepath.Glob(filepath.Join(target, "C", "copies", "0*-"+id))
	for _, path := range manifests {
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSenderDeletesOnlyByTheTimeOfTheMajority(t *testing.T) {
	for name, c := range map[string]struct {
		behind time.Duration // how far the cluster's time is behind the sender's clock
		agreed bool
		kept   int
	}{"expired": {0, true, 1}, "the sender is ahead": {2 * time.Hour, true, 2}, "no agreement": {0, false, 2}} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			target := backedUp(t, dir)
			_ = retry.Sleep(t.Context(), time.Minute)
			putFullBackup(t, target)
			_ = retry.Sleep(t.Context(), 2*time.Hour)
			b := newSender(dir, target, &fakeLog{first: 1, end: 9, size: 10}, false)
			var log strings.Builder
			b.o.Logger = slog.New(slog.NewTextHandler(&log, nil))
			b.o.Now = func() (time.Time, bool) { return time.Now().Add(-c.behind), c.agreed }
			stop := run(t, b)
			kept := b.Status().FullBackups
			stop()
			if logged := strings.Count(log.String(), "full backup deleted"); kept != c.kept || logged != 2-kept {
				t.Errorf("%s: %d full backups are left, and %d deletions are logged", name, kept, logged)
			}
		})
	}
}

func TestBackupFromTheFutureDoesNotSuspendTheSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		target := backedUp(t, dir)
		stampBackup(t, target, "*", time.Now().AddDate(0, 1, 0))
		b, stop := runSender(t, dir, target, &fakeLog{first: 1, end: 7, size: 10}, false)
		defer stop()
		if !strings.Contains(reasons(b), errDown.Error()) {
			t.Errorf("no full backup is attempted: %q", reasons(b))
		}
	})
}

func reasons(b *Backup) string {
	list, _ := problemTexts(b)
	return strings.Join(list, "; ")
}

func TestNothingIsWrittenToUnmountedTarget(t *testing.T) {
	for _, newMember := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			target := backedUp(t, dir)
			if err := errors.Join(os.RemoveAll(target), os.Mkdir(target, 0o750)); err != nil {
				t.Fatal(err)
			}
			if newMember {
				dir = t.TempDir()
			}
			b, stop := runSender(t, dir, target, &fakeLog{first: 1, end: 9, size: 10}, newMember)
			defer stop()
			if written, _ := os.ReadDir(target); len(written) > 0 || !strings.Contains(reasons(b), "not mounted") {
				t.Errorf("new member %v: wrote %v, problems %q", newMember, written, reasons(b))
			}
		})
	}
}

func TestStatusReportsLostLogAndBackups(t *testing.T) {
	for name, c := range map[string]struct {
		first   paxos.Instance // first instance of the sender's log
		deleted string
		problem string
	}{
		"intact":           {1, "nothing", ""},
		"log is refilled":  {1, "log", ""},
		"log is lost":      {8, "log", "lacks positions 1 to 7"},
		"log was trimmed":  {10, "nothing", "lacks positions 8 to 9"},
		"data is lost":     {1, "data", "part 1 is missing"},
		"manifest is lost": {1, "copies", "no full backup"},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			target := backedUp(t, dir)
			b, stop := runSender(t, dir, target, &fakeLog{first: c.first, end: 12, size: 10}, false)
			defer stop()
			synctest.Wait()
			if err := os.RemoveAll(filepath.Join(target, "C", c.deleted)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Minute)
			st := b.Status()
			problems := reasons(b)
			healthy := c.problem == ""
			current, replacing := time.Since(st.At) < surveyInterval, strings.Contains(problems, errDown.Error())
			if current != healthy || replacing == healthy || (st.Unrestorable == "") != healthy || !strings.Contains(problems, c.problem) {
				t.Errorf("%s: status %+v, problems %q", name, st, problems)
			}
		})
	}
}
