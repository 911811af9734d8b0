package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// usedTargetName is the name of a file in the data directory that records which backup target is
// known to hold backups. Without this record, an unmounted target would be mistaken for a new one,
// because both appear as an empty directory. Every member has the file, so that an unmounted target
// is also detected after a restart or a change of the backup sender.
const usedTargetName = "backup-target"

func (b *Backup) usedTargetFile() string { return filepath.Join(b.dataDir(), usedTargetName) }

func (b *Backup) dataDir() string { return filepath.Dir(filepath.Dir(b.o.Server.Socket())) }

// locationName is the name of a file beside usedTargetName that holds its Location, if that differs
// from the target. Earlier releases ignore AWS's variables, so they rightly have no such file.
const locationName = "backup-location.json"

// Location says where the backups of a target are.
type Location struct {
	// Target is the value of backup.target.
	Target string `json:"target"`
	// Store is the result of config.LocateTarget on the member that first wrote to the target.
	Store string `json:"store"`
}

// Used returns the target that is known to hold backups, or the zero value.
func (b *Backup) Used() Location {
	b.loadUsed.Do(func() {
		target, _ := os.ReadFile(b.usedTargetFile())
		l, _, err := datadir.Load[Location](filepath.Join(b.dataDir(), locationName))
		if err != nil {
			b.o.Logger.Warn("backup location not read", telemetry.KeyError, err)
			l = Location{}
		} else if l.Target != string(target) {
			l = Location{string(target), string(target)}
		}
		b.used.Store(&l)
	})
	return *b.used.Load()
}

// Locate returns the store of a target. AWS's variables select it only for a target without backups,
// so that neither a change of the variables nor a member with other variables moves the backups.
func (b *Backup) Locate(target string) string {
	if used := b.Used(); used.Target == target {
		return used.Store
	}
	if stores := b.o.LocatedByOthers(target); len(stores) > 0 {
		return stores[0]
	}
	return config.LocateTarget(target)
}

// setUsed records the target that holds backups; the zero value means none.
func (b *Backup) setUsed(l Location) {
	if b.Used() == l {
		return
	}
	b.used.Store(&l)
	path := filepath.Join(b.dataDir(), locationName)
	var err error
	if l.Store == l.Target {
		err = datadir.Remove(path)
	} else {
		err = datadir.Save(path, l)
	}
	if err == nil {
		err = datadir.WriteFile(b.usedTargetFile(), []byte(l.Target))
	}
	if err != nil {
		b.o.Logger.Warn("backup target not recorded", telemetry.KeyError, err)
	}
}

// trackTarget keeps this member's record of the backup target in use (see usedTargetName) up to
// date. Its arguments are the previous and the current value of backup.target. It records the
// current target if another member has written backups there, and clears the record when
// backup.target stops naming the recorded target. A previous value of "" is not treated as a
// change, because the setting is temporarily empty while a node replays its log.
func (b *Backup) trackTarget(previous, target string) {
	switch {
	case target != "" && b.o.UsedByOthers(target):
		b.setUsed(Location{target, b.Locate(target)})
	case previous != target && previous != "" && b.Used().Target == previous:
		b.setUsed(Location{})
	}
}

// storeOptions returns the store options for interactive requests, where a user is waiting.
func (b *Backup) storeOptions(target string) archive.Options {
	return archive.Options{
		CredentialsFile: b.o.CredentialsFile, Located: true, RetryFor: archive.RetryInteractive, Now: b.o.Now,
		Requests: &b.bucketRequests, Transport: b.o.Transport,
		InUse: func() bool { return b.Used().Target == target },
	}
}

// BucketRequests returns the number of requests that this node has sent to buckets, by kind.
func (b *Backup) BucketRequests() map[string]uint64 { return b.bucketRequests.Counts() }

// isBucket reports whether a target is a bucket, whose requests cost money.
func isBucket(target string) bool {
	t, err := config.ParseTarget(target)
	return err == nil && t.Bucket != nil
}

func (s *session) isBucket() bool { return isBucket(s.location) }

// OpenOnce returns the store of a target, which does not repeat failed requests.
func (b *Backup) OpenOnce(target string) (archive.Store, error) {
	return archive.Open(b.Locate(target), archive.Options{CredentialsFile: b.o.CredentialsFile, Located: true, Requests: &b.bucketRequests})
}

// claimTarget selects the timeline to write to, and prepares its archive for writing.
func (s *session) claimTarget(ctx context.Context) error {
	if s.archive == nil {
		if err := s.enterTimeline(ctx); err != nil {
			return err
		}
	}
	if err := s.archive.PrepareWrites(ctx, s.store, fmt.Sprintf("%s-%d", s.timeline.Cluster, s.b.o.Self)); err != nil {
		return err
	}
	s.b.setUsed(Location{s.config.Target, s.location})
	return s.confirmKey(ctx)
}
