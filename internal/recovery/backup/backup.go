package backup

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/ticks"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// lookEvery is how often it is looked whether this node has the task, and what the master
	// has chosen meanwhile.
	lookEvery = time.Second
	// gatherFor is how long the log is gathered for one object: a commit is in the target that
	// much later, and what the store takes.
	gatherFor = time.Second
	// currentEvery is how often the target is told that nothing was committed.
	currentEvery = 5 * time.Second
	// firstWait and longestWait are the pauses after a target has failed.
	firstWait   = time.Second
	longestWait = 10 * time.Second
	// longestCopyWait replaces longestWait for full backups, whose attempts are expensive.
	longestCopyWait = time.Minute
	// troubleAfter is for how long a target may fail before it is a problem: one that was
	// restarted is none.
	troubleAfter = 15 * time.Second
)

// Journal knows where the log goes on for a server; see journal.Journal.
type Journal interface {
	Locate(set *gtid.Set) (journal.Base, error)
}

// Server is the local mysqld.
type Server interface {
	Socket() string
	Session(ctx context.Context) (session *sql.Conn, end func(), err error)
	GTIDExecuted(ctx context.Context) (string, error)
}

// Options are what a Backup needs.
type Options struct {
	Log     journal.Log
	Journal Journal
	Server  Server
	Size    func() (int64, error) // of the server's data, in bytes
	Engine  string                // release of the server
	// Cluster is the identity of the cluster; empty while there is none.
	Cluster func() string
	Config  func() config.Backup
	Self    paxos.NodeID
	// CredentialsFile is described at archive.Options.
	CredentialsFile string
	// StagingDir is this node's directory for full backups and trials; empty is the data directory.
	// Its parent must exist.
	StagingDir string
	// UsedByOthers reports whether another member has written backups to a target.
	UsedByOthers func(target string) bool
	// Repaired returns the instance through which the local server has performed all row repairs.
	Repaired func() paxos.Instance
	// Settle waits until no concurrent ALTER TABLE is running, and prevents one until end is called,
	// which may be done repeatedly. It may be nil.
	Settle func(ctx context.Context) (end func(), err error)
	// Elected says that this node has the task.
	Elected func() bool
	// Chosen is what the master had chosen at a time; false: nobody says it now.
	Chosen func() (paxos.Instance, time.Time, bool)
	// Pace paces the sending of a copy; see rebuild.Rebuilder.BeginBackup.
	Pace func() (pace func(ctx context.Context, bytes int), done func())
	// Trials restores backups on trial. The zero Trials does not.
	Trials Trials
	Logger *slog.Logger
}

// Backup sends backups when this node has the task. It is safe for concurrent use.
type Backup struct {
	o      Options
	wishes *wishes
	// memory opens what this process has sent to the place remembered: a target, the key that it
	// is encrypted for, and a cluster. They belong to Run.
	memory     *archive.Memory
	remembered string
	timeline   string       // the name of the archive that memory belongs to
	usedTarget atomic.Value // a string; see usedTargetName

	mu      sync.Mutex
	status  *api.Backup // nil: this node does not have the task
	failing map[string]trouble
}

// trouble is what goes wrong, and since when.
type trouble struct {
	since time.Time
	err   error
}

// New returns the backups of a node.
func New(o Options) *Backup {
	if o.Settle == nil {
		o.Settle = func(context.Context) (func(), error) { return func() {}, nil }
	}
	return &Backup{o: o, wishes: newWishes(), failing: map[string]trouble{}}
}

// Run works until ctx ends.
func (b *Backup) Run(ctx context.Context) {
	for _, dir := range []string{b.cloneDir(), b.trialDir(), filepath.Join(b.serverDir(), cloneName), filepath.Join(b.dataDir(), trialName)} {
		_ = os.RemoveAll(dir) // a crash may have left it; the next copy or trial removes it, too
	}
	b.loadUsedTarget()
	previous := ""
	for range ticks.Every(ctx, lookEvery) {
		c, cluster := b.o.Config(), b.o.Cluster()
		b.trackTarget(previous, c.Target)
		if previous = c.Target; c.Target != "" && cluster != "" && b.o.Elected() {
			b.serve(ctx, c, cluster)
		} else if b.wishes.present().copy { // a request outlives a change of the settings, but not of the sender
			b.o.Logger.Warn("requested full backup canceled: this member no longer sends backups")
			b.wishes.fulfilled(wish{copy: true})
		}
	}
}

// serve sends backups while this node has the task and the target is the same.
func (b *Backup) serve(ctx context.Context, c config.Backup, cluster string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b.set(func(s *api.Backup) { *s = api.Backup{Target: c.Target} })
	defer b.rest()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		b.repeat(ctx, "target", longestWait, func(ctx context.Context) error {
			s, err := b.open(c, cluster) // fails until a bucket's credentials exist
			if b.note("target", err); err == nil {
				err = s.run(ctx)
				b.set(func(s *api.Backup) { *s = api.Backup{Target: c.Target} })
			}
			return err
		})
	})
	t := time.NewTicker(lookEvery)
	defer t.Stop()
	for ctx.Err() == nil && b.o.Config() == c && b.o.Elected() {
		select {
		case <-ctx.Done():
		case <-t.C:
		}
	}
	cancel()
}

// open prepares for a target. It asks nobody.
func (b *Backup) open(c config.Backup, cluster string) (*session, error) {
	to, err := archive.ParseRecipients(c.PublicKey)
	if err != nil {
		return nil, err
	}
	options := b.storeOptions(c.Target)
	options.RetryFor, options.OnRetry = archive.RetryTransfer, func(err error) { b.note("store", err) }
	store, err := archive.Open(c.Target, options)
	if err != nil {
		return nil, err
	}
	if place := c.Target + " " + c.PublicKey + " " + cluster; b.remembered != place {
		// With another key, what is there already is of no use to those who have the new one only.
		if b.remembered != "" {
			b.wishes.add(wish{copy: true})
		}
		b.memory, b.remembered = archive.NewMemory(), place
	}
	return &session{b: b, config: c, store: store, timeline: archive.Timeline{Cluster: cluster}, to: to}, nil
}

// repeat has work done again, with growing pauses, until ctx ends.
func (b *Backup) repeat(ctx context.Context, what string, longest time.Duration, work func(context.Context) error) {
	backoff := retry.Backoff{Min: firstWait, Max: longest}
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
		b.note(what, err)
		b.o.Logger.Warn("backup interrupted", telemetry.KeyAction, what, telemetry.KeyError, err, telemetry.KeyWait, wait)
		_ = retry.Sleep(ctx, wait)
	}
}

// note takes in whether a part of the work goes well.
func (b *Backup) note(what string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		delete(b.failing, what)
		return
	}
	t, failed := b.failing[what]
	if !failed {
		t.since = time.Now()
	}
	t.err = err
	b.failing[what] = t
}

// set changes the status.
func (b *Backup) set(change func(*api.Backup)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := api.Backup{}
	if b.status != nil {
		s = *b.status
	}
	change(&s)
	b.status = &s
}

// rest says that this node does not have the task any more.
func (b *Backup) rest() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status = nil
	clear(b.failing)
	b.wishes.fulfilled(wish{trial: true})
}

// Status tells what this node sends; nil if it does not have the task.
func (b *Backup) Status() *api.Backup {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status
}

// problem is how a kind of trouble is told: what it is called, for how long it may last before, and
// what becomes of it.
type problem struct {
	what, name string
	after      time.Duration
	next       string
}

const stoppedHint = "retried automatically; the cluster keeps running, but new commits are not backed up"

// problems is in order of precedence: only the first of each name is reported.
var problems = []problem{
	{"target", api.ProblemBackupStopped, 0, stoppedHint},
	{"log", api.ProblemBackupStopped, troubleAfter, stoppedHint},
	{"store", api.ProblemBackupStopped, troubleAfter, stoppedHint},
	{"survey", api.ProblemBackupStopped, troubleAfter, stoppedHint},
	{"copy", api.ProblemBackupStopped, troubleAfter, "retried automatically; older full backups remain usable until they expire"},
	{"restore", "backup_not_restorable", 0, trialHint},
	{"archive", "backup_not_restorable", 0, "a new full backup starts automatically"},
	{"timelines", "backup_ambiguous", 0, "see \"Timelines\" in docs/operating/backup.md"},
	{"trial", "backup_not_tried", 15 * time.Minute, "retried automatically; backup.verify sets the interval of trial restores"},
}

// Problems tells what keeps the backups from going on.
func (b *Backup) Problems() []api.Problem {
	b.mu.Lock()
	defer b.mu.Unlock()
	var ps []api.Problem
	for _, p := range problems {
		t, failing := b.failing[p.what]
		if !failing || time.Since(t.since) < p.after || len(ps) > 0 && ps[len(ps)-1].Name == p.name {
			continue
		}
		next := p.next
		if h := api.HintOf(t.err); h != "" {
			next = h + "; " + next
		}
		ps = append(ps, api.Problem{Name: p.name, Reason: fmt.Sprintf("since %s: %v", t.since.UTC().Format("2006-01-02 15:04:05 UTC"), t.err), Hint: next})
	}
	return ps
}

// Now requests a full backup. It reports whether this node sends the backups.
func (b *Backup) Now() bool {
	if b.Status() == nil {
		return false
	}
	b.wishes.add(wish{copy: true})
	return true
}
