package backup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// pollInterval is the interval at which the node checks whether it is the backup sender. The
	// node reads the master's last chosen instance at the same interval.
	pollInterval = time.Second
	// idleUpdateInterval is how often archive.Progress is rewritten while nothing is committed. In a
	// bucket, quietUpdateInterval applies once nothing has been committed for quietAfter. Together
	// with backup.log_delay, it must stay below the limit of archive.CheckEnd.
	idleUpdateInterval  = 5 * time.Second
	quietUpdateInterval = 20 * time.Second
	quietAfter          = 30 * time.Second
	// minBackoff and maxBackoff bound the delay between retries after a failure.
	minBackoff = time.Second
	maxBackoff = 10 * time.Second
	// maxCopyBackoff is used instead of maxBackoff for full backups, because each attempt is
	// expensive.
	maxCopyBackoff = time.Minute
	// problemDelay is how long a failure must last before it is reported. The delay keeps a restart
	// of the backup target from being reported as a problem.
	problemDelay = 15 * time.Second
)

// Journal finds the log position that follows a server's executed GTID set; see journal.Journal.
type Journal interface {
	Locate(set *gtid.Set) (journal.Base, error)
}

// Server is the local mysqld.
type Server interface {
	Socket() string
	GTIDExecuted(ctx context.Context) (string, error)
	ExecutedSet(ctx context.Context) (*gtid.Set, error)
}

// Options are the dependencies of a Backup.
type Options struct {
	Log     journal.Log
	Journal Journal
	Server  Server
	Size    func() (int64, error) // size of the server's data in bytes
	Engine  func() string         // returns the server version
	// DataKeys returns the master keys of the server's completed clones; see archive.Manifest.Keyring.
	DataKeys func() keyring.Keys
	// Cluster returns the cluster ID, or "" if there is none yet.
	Cluster func() string
	Config  func() config.Backup
	// Members describes the cluster's members; see archive.Archive.Members. It may be nil.
	Members func() []string
	// ConfigThrough returns a log instance. Config reflects every change at or before that instance.
	ConfigThrough func() paxos.Instance
	Self          paxos.NodeID
	// Now returns the cluster's time, and whether a majority agrees on it; see peers.Peers.Now. If it
	// is nil, the local clock counts.
	Now func() (time.Time, bool)
	// CredentialsFile holds the access keys of a bucket; see archive.Options.
	CredentialsFile string
	// Transport is archive.Options.Transport.
	Transport http.RoundTripper
	// StagingDir is this node's directory for staging full backups and test restores. Its parent
	// directory must exist. If StagingDir is "", the data directory is used.
	StagingDir string
	// UsedByOthers reports whether another member has written backups to a target.
	UsedByOthers func(target string) bool
	// LocatedByOthers returns the stores in which other members know a target's backups to be. It
	// may be nil.
	LocatedByOthers func(target string) []string
	// Repaired returns a log instance. The local server has performed every row repair (see
	// archive.Repair) that a consistency check started at or before that instance.
	Repaired func() paxos.Instance
	// Settle, if set, is called before the data is cloned. It waits until no concurrent ALTER TABLE
	// (an ALTER that followers run at the same time as the master) is in progress. New ones cannot
	// start until the caller calls the returned function, which it may do more than once.
	Settle func(ctx context.Context) (end func(), err error)
	// Elected reports whether this node is the backup sender, the member that uploads the backups;
	// see Election.
	Elected func() bool
	// PassRequest asks the current sender for a full backup, or else for a test restore.
	PassRequest func(ctx context.Context, fullBackup bool) error
	// Space holds the node's reservations of disk space.
	Space *staging.Space
	// Clone copies the server's data into a directory; see rebuild.Rebuilder.CopyLocal.
	Clone func(ctx context.Context, dir string, progress func(bytes int64)) error
	// Chosen returns the last chosen instance that the master has reported, and the time of that
	// report. It returns false if no report is available.
	Chosen func() (paxos.Instance, time.Time, bool)
	// CaughtUp returns the log position that this node must reach to be current, or false if that is
	// unknown. Unlike Chosen, it also works in a standby cluster, which has no master.
	CaughtUp func() (paxos.Instance, bool)
	// Pace throttles the upload of a full backup; see rebuild.Rebuilder.BeginBackup.
	Pace func() (pace func(ctx context.Context, bytes int), done func())
	// TestRestores configures test restores. The zero value disables them.
	TestRestores TestRestores
	Logger       *slog.Logger
}

// Backup uploads backups while this node is the elected sender. It is safe for concurrent use.
type Backup struct {
	o        Options
	requests *pendingRequests
	flush    flushRequest
	// keyCache holds the encryption keys of the objects that this process has uploaded.
	// keyCacheScope identifies the backup target, public key and cluster for which the cache is
	// valid. Only Run uses these fields.
	keyCache      *archive.KeyCache
	keyCacheScope string
	timeline      string // the name of the archive that keyCache belongs to

	bucketRequests archive.RequestCounter

	loadUsed sync.Once
	used     atomic.Pointer[Location] // see Used

	surveying *semaphore.Weighted // held while an inventory is taken; guards session.hadBackup and session.listed
	staging   sync.Mutex          // held while this member has a copy on its disk

	mu          sync.Mutex
	status      *api.Backup // nil if this node is not the sender
	failing     map[string]failure
	passed      map[string]bool // the tasks that have succeeded since this member became the sender; see Unchecked
	accessKnown bool            // an AccessCheck of the current target has been complete
	setback     setback
	loss        failure   // see noticeLoss
	checked     string    // the target that an AccessCheck has tried
	advanced    time.Time // when the archiving of the log last completed a step
	// probed is the store of the located target probedTarget; see openShared.
	probed       archive.Store
	probedTarget string
}

// failure is the latest error of a task, and the time when the task began to fail.
type failure struct {
	since time.Time
	err   error
	times int // the failures that may be this member's own fault
}

// New returns the Backup of a node.
func New(o Options) *Backup {
	if o.Settle == nil {
		o.Settle = func(context.Context) (func(), error) { return func() {}, nil }
	}
	if o.LocatedByOthers == nil {
		o.LocatedByOthers = func(string) []string { return nil }
	}
	if o.Members == nil {
		o.Members = func() []string { return nil }
	}
	if o.Space == nil {
		o.Space = &staging.Space{}
	}
	if o.Now == nil {
		o.Now = func() (time.Time, bool) { return time.Now(), true }
	}
	return &Backup{
		o: o, surveying: semaphore.NewWeighted(1), requests: newPendingRequests(), flush: flushRequest{wake: notify.NewWakeup()},
		failing: map[string]failure{}, passed: map[string]bool{},
	}
}

// now returns the time for stamps and schedules, which need no agreement because they delete nothing.
func (b *Backup) now() time.Time {
	now, _ := b.o.Now()
	return now
}

// Run uploads backups whenever this node is the sender, until ctx is canceled.
func (b *Backup) Run(ctx context.Context) {
	for _, dir := range []string{b.cloneDir(), b.testRestoreDir(), filepath.Join(b.serverDir(), cloneName), filepath.Join(b.dataDir(), TestRestoreName)} {
		_ = os.RemoveAll(dir) // remove what a crash may have left; on error, the next full backup or test restore tries again
	}
	if member := b.o.TestRestores.Config; member != nil {
		_ = datadir.RemoveTree(restore.TestRestoreKeyDir(member()))
	}
	var previous config.Backup
	for range retry.Every(ctx, pollInterval) {
		c, cluster := b.o.Config(), b.o.Cluster()
		b.trackTarget(previous.Target, c.Target)
		if c != previous {
			b.forgetSetback()
		}
		previous = c
		if c.Target != "" && cluster != "" && b.o.Elected() {
			b.passRequests(ctx, b.serve(ctx, c, cluster))
		} else if b.requests.get().copy { // only the loss of the sender role cancels a pending request; a change of the settings does not
			b.o.Logger.Warn("requested full backup canceled: this member no longer sends backups")
			b.requests.remove(requestSet{copy: true})
		}
	}
}

// serve uploads backups until this node is no longer the sender or the backup settings change. If a failure
// has cost it the role, it returns the requests that it has not served.
func (b *Backup) serve(ctx context.Context, c config.Backup, cluster string) requestSet {
	b.forgetSetback()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b.updateStatus(func(s *api.Backup) { *s = api.Backup{Target: c.Target, Unexamined: true} })
	defer b.stopSending()
	var wg sync.WaitGroup
	wg.Go(func() {
		b.repeat(ctx, "target", maxBackoff, func(ctx context.Context) error {
			s, err := b.open(c, cluster) // for a bucket, this call fails until the credentials are available
			b.recordResult("target", err)
			if err == nil {
				err = s.run(ctx)
				b.updateStatus(func(s *api.Backup) { *s = api.Backup{Target: c.Target, Unexamined: true} })
			}
			return err
		})
	})
	_ = retry.Until(ctx, pollInterval, func() bool { return b.o.Config() != c || !b.o.Elected() })
	var failure error
	if ctx.Err() == nil && b.o.Config() == c {
		failure = b.recordSetback()
	}
	cancel()
	wg.Wait()
	if failure == nil {
		return requestSet{}
	}
	b.o.Logger.Warn("backups left to another member", telemetry.KeyError, failure)
	return b.requests.get()
}

// passRequests repeats an operator's requests to the next sender.
func (b *Backup) passRequests(ctx context.Context, left requestSet) {
	ctx, cancel := context.WithTimeout(ctx, announceDelay)
	defer cancel()
	pass := func(fullBackup bool) bool {
		return retry.Until(ctx, pollInterval, func() bool { return b.o.PassRequest(ctx, fullBackup) == nil }) == nil
	}
	if left.copy && pass(true) {
		b.requests.remove(requestSet{copy: true})
	}
	if left.testRestore && !pass(false) {
		b.o.Logger.Warn("requested test restore canceled: this member no longer sends backups")
	}
}

// open creates a session for a backup target, without accessing the target.
func (b *Backup) open(c config.Backup, cluster string) (*session, error) {
	to, err := archive.ParseRecipients(c.PublicKey)
	if err != nil {
		return nil, err
	}
	options := b.storeOptions(c.Target)
	options.RetryFor, options.OnRetry = archive.RetryTransfer, func(err error) { b.recordResult("store", err) }
	location := b.Locate(c.Target)
	store, err := archive.Open(location, options)
	if err != nil {
		return nil, err
	}
	if location != config.LocateTarget(c.Target) {
		b.o.Logger.Warn("backups stay in their store, although this node's AWS variables differ", telemetry.KeyName, location,
			telemetry.KeyHint, "to move the backups, add the options endpoint and region to backup.target")
	}
	if scope := c.Target + " " + c.PublicKey + " " + cluster; b.keyCacheScope != scope {
		// The backup target, the public key or the cluster has changed, so request a new full
		// backup. For example, the secret key of a new key pair cannot decrypt the existing
		// backups.
		if b.keyCacheScope != "" {
			b.requests.add(requestSet{copy: true})
		}
		b.keyCache, b.keyCacheScope = archive.NewKeyCache(), scope
	}
	return &session{b: b, config: c, location: location, store: store, timeline: archive.Timeline{Cluster: cluster}, to: to}, nil
}

// repeat calls the function work until ctx is canceled. After each failure, it records the error
// and waits with exponential backoff.
func (b *Backup) repeat(ctx context.Context, what string, longest time.Duration, work func(context.Context) error) {
	backoff := retry.Backoff{Min: minBackoff, Max: longest}
	for ctx.Err() == nil {
		began := time.Now()
		err := work(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > longest {
			backoff.Reset()
		}
		wait := backoff.Next()
		b.recordResult(what, err)
		b.o.Logger.Warn("backup interrupted", telemetry.KeyAction, what, telemetry.KeyError, err, telemetry.KeyWait, wait)
		_ = retry.Sleep(ctx, wait)
	}
}

// recordResult records that a task has failed. If err is nil, it clears the task's failure instead.
func (b *Backup) recordResult(what string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		delete(b.failing, what)
		b.passed[what] = true
		return
	}
	t, failed := b.failing[what]
	if !failed {
		t.since = time.Now()
	}
	t.err = err
	t.times++
	b.failing[what] = t
	for task, f := range b.failing {
		if o := obstacleOf(task); !o.checked && o.obstacle < obstacleOf(what).obstacle { // this failure explains the lesser one
			f.times = 0
			b.failing[task] = f
		}
	}
}

// updateStatus changes the status.
func (b *Backup) updateStatus(change func(*api.Backup)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := api.Backup{}
	if b.status != nil {
		s = *b.status
	}
	change(&s)
	b.status = &s
}

// stopSending clears the sender's state when this node is no longer the sender.
func (b *Backup) stopSending() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status = nil
	b.advanced = time.Time{}
	clear(b.passed)
	maps.DeleteFunc(b.failing, func(task string, _ failure) bool { return !obstacleOf(task).checked })
	b.requests.remove(requestSet{testRestore: true})
}

// Status returns the backup status, or nil if this node is not the sender.
func (b *Backup) Status() *api.Backup {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status
}

// problemKind defines how the failure of a task is reported: the problem's name, how long the failure
// must last before it is reported, and a hint if the general remedy does not fit.
type problemKind struct {
	task, name string
	after      time.Duration
	hint       string
}

// problems lists the reportable failures in order of precedence. If several failures have the same
// problem name, only the first is reported.
var problems = []problemKind{
	{"target", problem.BackupStopped, 0, ""},
	{"log", problem.BackupStopped, problemDelay, ""},
	{"store", problem.BackupStopped, problemDelay, ""},
	{"access", problem.BackupStopped, problemDelay, ""},
	{"survey", problem.BackupStopped, problemDelay, ""},
	{"copy", problem.BackupStopped, problemDelay, "retried automatically; older full backups remain usable until they expire"},
	{"restore", problem.BackupNotRestorable, 0, ""},
	{"archive", problem.BackupNotRestorable, 0, "a new full backup starts automatically"},
	{"timelines", problem.BackupAmbiguous, 0, ""},
	{"trial", problem.BackupNotTried, 15 * time.Minute, ""},
}

// Notices returns the current notices about backups.
func (b *Backup) Notices() []api.Problem {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append(b.obstacleNotices(), b.expiryNotices()...)
}

// Problems returns the current backup problems.
func (b *Backup) Problems() []api.Problem {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t, failing := b.failing["access"]; failing && b.status == nil && time.Since(t.since) >= problemDelay {
		return append(b.lossProblems(), accessProblem(t.err))
	}
	ps := b.lossProblems()
	for _, p := range problems {
		t, failing := b.failing[p.task]
		if !failing || time.Since(t.since) < p.after || (len(ps) > 0 && ps[len(ps)-1].Name == p.name) {
			continue
		}
		next := cmp.Or(hint.Of(t.err), p.hint)
		ps = append(ps, api.Problem{Name: p.name, Reason: fmt.Sprintf("since %s: %v", t.since.UTC().Format("2006-01-02 15:04:05 UTC"), t.err), Hint: next})
	}
	return ps
}

// RequestFullBackup requests a full backup. It returns false if this node is not the backup sender.
func (b *Backup) RequestFullBackup() bool {
	if b.Status() == nil {
		return false
	}
	b.requests.add(requestSet{copy: true})
	return true
}
