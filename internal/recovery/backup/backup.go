package backup

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"sync"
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
	currentEvery = time.Minute
	// firstWait and longestWait are the pauses after a target has failed.
	firstWait   = time.Second
	longestWait = time.Minute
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
	Keys    archive.AccessKeys // of an object store; see ReadAccessKeys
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
	return &Backup{o: o, wishes: newWishes(), failing: map[string]trouble{}}
}

// Run works until ctx ends.
func (b *Backup) Run(ctx context.Context) {
	for _, dir := range []string{b.cloneDir(), b.trialDir()} {
		_ = os.RemoveAll(dir) // a crash may have left it; the next copy or trial removes it, too
	}
	for range ticks.Every(ctx, lookEvery) {
		if c, cluster := b.o.Config(), b.o.Cluster(); c.Target != "" && cluster != "" && b.o.Elected() {
			b.serve(ctx, c, cluster)
		}
	}
}

// serve sends backups while this node has the task and the target is the same.
func (b *Backup) serve(ctx context.Context, c config.Backup, cluster string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b.set(func(s *api.Backup) { *s = api.Backup{Target: c.Target} })
	defer b.rest()
	s, err := b.open(c, cluster)
	if err != nil {
		b.note("target", err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	if err == nil {
		b.o.Logger.Info("backups begin", telemetry.KeyTo, c.Target)
		wg.Go(func() { b.repeat(ctx, "log", s.followLog) })
		wg.Go(func() { b.repeat(ctx, "copy", s.makeCopies) })
	}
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
	store, err := archive.Open(c.Target, b.o.Keys)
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
	a := archive.Of(store, cluster)
	a.Remember(b.memory)
	return &session{b: b, config: c, store: store, archive: a, to: to}, nil
}

// repeat has work done again, with growing pauses, until ctx ends.
func (b *Backup) repeat(ctx context.Context, what string, work func(context.Context) error) {
	backoff := retry.Backoff{Min: firstWait, Max: longestWait}
	for ctx.Err() == nil {
		began := time.Now()
		err := work(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > longestWait {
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
	b.wishes.fulfilled(wish{copy: true, trial: true})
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

var problems = []problem{
	{"target", "backup_stopped", 0, "retried automatically; the cluster goes on, but what is committed meanwhile is in no backup"},
	{"log", "backup_stopped", troubleAfter, "retried automatically; the cluster goes on, but what is committed meanwhile is in no backup"},
	{"copy", "backup_stopped", troubleAfter, "retried automatically; moments can be restored from older copies as long as they are kept"},
	{"restore", "backup_not_restorable", 0, trialHint},
	{"trial", "backup_not_tried", 15 * time.Minute, "retried automatically; backup.verify says how often backups are restored on trial"},
}

// Problems tells what keeps the backups from going on.
func (b *Backup) Problems() []api.Problem {
	b.mu.Lock()
	defer b.mu.Unlock()
	var ps []api.Problem
	for _, p := range problems {
		t, failing := b.failing[p.what]
		if !failing || time.Since(t.since) < p.after {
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

// Now has a copy made at once. It reports whether this node has the task.
func (b *Backup) Now() bool { return b.wish(wish{copy: true}) }

// Verify has the newest backup restored aside at once. It refuses what this node cannot do now.
func (b *Backup) Verify() (bool, error) {
	if t := b.o.Trials; t.Follows != nil && !t.Follows() {
		return false, api.Refused("no_follower", "only a follower restores backups on trial, and none can now", "see the members in phxsql status; or restore on another machine: phxsql restore")
	}
	size, err := b.o.Size()
	if err == nil {
		err = b.checkRoom(size)
	}
	if err != nil {
		return false, api.Refused("no_room", err.Error(), api.HintOf(err))
	}
	return b.wish(wish{trial: true}), nil
}

func (b *Backup) wish(w wish) bool {
	if b.Status() == nil {
		return false
	}
	b.wishes.add(w)
	return true
}
