package readers

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// readerKeys is the prefix of the settings keys of registered readers. The reader's name follows it.
const readerKeys journal.Prefix[string] = "reader."

const (
	pollInterval = 2 * time.Second
	// saveEvery is how often changed positions are written to disk.
	saveEvery = 20 * time.Second
	fileName  = "readers.json"
	toolsFile = "reader-tools.json"
	// knownAfter is how long a node waits after its start before it reports readers as lost. A
	// reader is lost if the log entries that it needs next have been trimmed. The wait gives the
	// node time to learn the readers' positions from all other members.
	knownAfter = time.Minute
	// maxKept limits the number of registered readers, and separately that of allowed readers.
	maxKept = 64
)

var (
	callKeep   = peers.Declare[api.ReaderRequest, api.KeptReader]("reader_keep")   // asks the leader to register a reader
	callForget = peers.Declare[api.ReaderRequest, api.KeptReader]("reader_forget") // asks the leader to unregister a reader
)

// Options configures a Registry.
type Options struct {
	Self    paxos.NodeID
	Dir     string // the node's data directory
	Journal *journal.Journal
	First   func() paxos.Instance // returns the first instance of the local log
	Binlog  func() journal.Binlog // returns what all members can serve together
	Members func() []paxos.Member
	Live    func() []binlogserver.Reader // returns the readers connected to this node
	Peers   *peers.Peers
	Change  journal.ChangeFunc
	// Master reports whether this node is the master. Only the master reports readers whose
	// position has been trimmed from the log.
	Master func() bool
	Record func(events.Event)
	Logger *slog.Logger
}

// Registry tracks the registered readers. It is safe for concurrent use.
type Registry struct {
	o     Options
	began time.Time

	mu          sync.Mutex
	positions   positions
	tools       tools
	connections map[connection]int64
	lost        map[string]bool
	saved       time.Time
	savedTools  tools
	changed     bool
}

// New returns a tracker that starts from the reader positions that this node last stored, and
// registers the peer calls.
func New(o Options) *Registry {
	k := &Registry{o: o, began: time.Now(), positions: positions{}, tools: tools{}, connections: map[connection]int64{}, lost: map[string]bool{}}
	stored, _, err := datadir.Load[positions](filepath.Join(o.Dir, fileName))
	if err != nil {
		o.Logger.Warn("reader positions not known: the log is retained until they are", telemetry.KeyError, err)
	}
	maps.Copy(k.positions, stored)
	seen, _, err := datadir.Load[[]peers.Tool](filepath.Join(o.Dir, toolsFile))
	if err != nil {
		o.Logger.Warn("positions of CDC tools not known until another member announces them", telemetry.KeyError, err)
	}
	k.tools.merge(seen)
	callKeep.Handle(o.Peers, k.onKeep)
	callForget.Handle(o.Peers, k.onForget)
	return k
}

// Run tracks the readers' positions until ctx is canceled.
func (k *Registry) Run(ctx context.Context) {
	for now := range retry.Every(ctx, pollInterval) {
		k.poll(now)
		if err := k.save(now); err != nil {
			k.o.Logger.Warn("reader positions not recorded", telemetry.KeyError, err)
		}
	}
	if err := k.save(time.Now().Add(saveEvery)); err != nil {
		k.o.Logger.Warn("reader positions not recorded", telemetry.KeyError, err)
	}
}

// poll updates the positions from the registrations, the other members' announcements and the
// readers that are connected to this node.
func (k *Registry) poll(now time.Time) {
	live, first := k.o.Live(), k.firstAnywhere(now)
	k.mu.Lock()
	defer k.mu.Unlock()
	before := maps.Clone(k.positions)
	k.refresh(now)
	k.tools.observe(now, live)
	k.positions.observe(k.o.Self, now, live, k.connections)
	maps.DeleteFunc(k.connections, func(c connection, _ int64) bool {
		return !slices.ContainsFunc(live, func(r binlogserver.Reader) bool { return r.Connection == c.id && r.Since.Equal(c.since) })
	})
	k.changed = k.changed || !maps.Equal(before, k.positions) || !maps.Equal(k.savedTools, k.tools)
	k.detectLost(first, now.Sub(k.began) > knownAfter)
}

// detectLost marks a reader as lost if all members have trimmed the log entries that the reader
// needs next. The master records an event for a newly lost reader, but not for a reader that is
// already lost at this node's first check.
//
// The parameter first is the oldest log position that any member has. The parameter known is true
// once this node has had time to receive all members' announcements. The caller holds mu.
func (k *Registry) detectLost(first paxos.Instance, known bool) {
	maps.DeleteFunc(k.lost, func(name string, _ bool) bool { _, ok := k.positions[name]; return !ok })
	if !known {
		return
	}
	for name, r := range k.positions {
		was, judged := k.lost[name]
		k.lost[name] = r.Through != 0 && r.Through+1 < first
		if k.lost[name] && judged && !was && k.o.Master() {
			k.o.Record(events.Event{Kind: events.ReaderLost, Reason: lostText(name, r)})
		}
	}
}

func lostText(name string, r api.KeptReader) string {
	return fmt.Sprintf("the log reached its limit and was trimmed past the position of reader %s, %s:%d", name, r.File, r.Position)
}

// refresh updates the reader positions from the registrations in the log and from the other
// members' announcements. The caller holds mu.
func (k *Registry) refresh(now time.Time) {
	s, _ := k.o.Journal.Settings()
	k.positions.setRegistered(registered(s))
	for _, m := range k.o.Members() {
		if an, _, ok := k.o.Peers.Get(m.ID, now); ok && m.ID != k.o.Self {
			k.positions.merge(an.Readers)
			k.tools.merge(an.Tools)
		}
	}
}

// registered returns the registered readers, with the instance at which each was registered.
func registered(s *journal.Settings) map[string]paxos.Instance {
	names := map[string]paxos.Instance{}
	for name := range readerKeys.All(s) {
		if !isAllowance(name) {
			names[name] = readerKeys.Key(name).ChangedAt(s)
		}
	}
	return names
}

// IsRegistered reports whether the log is retained for a reader with the given name.
func (k *Registry) IsRegistered(name string) bool {
	s, _ := k.o.Journal.Settings()
	return readerKeys.Key(name).IsSet(s)
}

// firstAnywhere returns the oldest log position that any member still stores. Members that are down
// count too, because they may come back.
func (k *Registry) firstAnywhere(now time.Time) paxos.Instance {
	return slices.MinFunc(k.memberLogs(now), func(a, b memberLog) int { return cmp.Compare(a.first, b.first) }).first
}

// save writes the positions to disk if a periodic write is due. It does not hold the lock while it
// writes, so that a stalled disk blocks no other caller.
func (k *Registry) save(now time.Time) error {
	k.mu.Lock()
	due := k.changed && now.Sub(k.saved) >= saveEvery
	current, seen := maps.Clone(k.positions), slices.Collect(maps.Values(k.tools))
	if due {
		k.savedTools = maps.Clone(k.tools)
		k.saved, k.changed = now, false
	}
	k.mu.Unlock()
	if !due {
		return nil
	}
	err := datadir.Save(filepath.Join(k.o.Dir, fileName), current)
	if err == nil && len(seen) > 0 {
		err = datadir.Save(filepath.Join(k.o.Dir, toolsFile), seen)
	}
	if err != nil {
		k.mu.Lock()
		k.changed = true // try again when the next write is due
		k.mu.Unlock()
	}
	return err
}

// Known returns the reader positions that this node knows, for its announcements.
func (k *Registry) Known() []api.KeptReader {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.SortedFunc(maps.Values(k.positions), func(a, b api.KeptReader) int { return cmp.Compare(a.Name, b.Name) })
}

// Needs returns, for each registered reader, the log position through which the log may be trimmed.
// That position lies before the last position sent to the reader, by the number of bytes in the
// parameter margin. The margin is needed because a reader saves its position only occasionally.
// After a restart, the reader may ask for entries that it has already received. Readers whose
// position has already been trimmed are omitted.
func (k *Registry) Needs(margin uint64) map[string]paxos.Instance {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, _ := k.o.Journal.Settings()
	k.positions.setRegistered(registered(s)) // a new registration takes effect immediately
	needs := map[string]paxos.Instance{}
	for name, r := range k.positions {
		if !k.lost[name] {
			needs[name] = journal.Before(k.o.Journal, r.Through, margin)
		}
	}
	return needs
}

// List returns the registered readers for display.
func (k *Registry) List() []api.KeptReader {
	now, files := time.Now(), k.o.Binlog().Files
	k.mu.Lock()
	k.refresh(now)
	lost := maps.Clone(k.lost)
	k.mu.Unlock()
	list := k.Known()
	for i := range list {
		r := &list[i]
		r.Connected, r.Lost = now.Sub(r.Seen) < activeFor, lost[r.Name]
		if r.File != "" {
			r.Behind = binlogserver.Behind(files, r.File, r.Position)
		}
	}
	return list
}

// Problems reports the readers whose position has been trimmed from the log, or could soon be
// lost. Only the master reports them.
func (k *Registry) Problems() []api.Problem {
	if !k.o.Master() {
		return nil
	}
	logs := k.memberLogs(time.Now())
	k.mu.Lock()
	defer k.mu.Unlock()
	var list []api.Problem
	for _, name := range slices.Sorted(maps.Keys(k.positions)) {
		if p, found := risk(k.positions[name], logs); found {
			list = append(list, p)
		}
		if k.lost[name] {
			list = append(list, api.Problem{
				Name: problem.ReaderLost, Reason: lostText(name, k.positions[name]),
				Hint: fmt.Sprintf("the reader must take a new snapshot and continue from there; run 'phxsql reader forget %s' if it will not return", name),
			})
		}
	}
	return list
}

// Keep registers a reader, so that the log is retained for it. It can be called on any member.
func (k *Registry) Keep(ctx context.Context, req api.ReaderRequest) (res api.KeptReader, err error) {
	return res, callKeep.CallLeader(ctx, k.o.Peers, req, &res)
}

// Forget removes a reader's registration, its last position and the effect of Allow. It can be called on any member.
func (k *Registry) Forget(ctx context.Context, req api.ReaderRequest) (res api.KeptReader, err error) {
	return res, callForget.CallLeader(ctx, k.o.Peers, req, &res)
}

func (k *Registry) onKeep(ctx context.Context, _ paxos.NodeID, req api.ReaderRequest) (api.KeptReader, error) {
	_, err := k.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if readerKeys.Key(req.Name).IsSet(now) {
			return entry.Change{}, nil
		}
		if isAllowance(req.Name) && len(allowed(now)) >= maxKept {
			return entry.Change{}, api.Refused("too_many_readers",
				fmt.Sprintf("%d readers are already allowed", maxKept), "remove one with 'phxsql reader forget NAME'")
		}
		if !isAllowance(req.Name) && len(registered(now)) >= maxKept {
			return entry.Change{}, api.Refused("too_many_readers",
				fmt.Sprintf("the log is already retained for %d readers", maxKept), "remove one with 'phxsql reader forget NAME'")
		}
		return readerKeys.Key(req.Name).Change(req.By, "kept")
	})
	return k.lookup(req.Name), err
}

func (k *Registry) onForget(ctx context.Context, _ paxos.NodeID, req api.ReaderRequest) (api.KeptReader, error) {
	was := k.lookup(req.Name)
	k.mu.Lock()
	wasSeen := k.tools.forget(req.Name, time.Now())
	k.mu.Unlock()
	_, err := k.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: req.By}
		readerKeys.Key(req.Name).Unset(&c, now)
		allowedKeys.Key(req.Name).Unset(&c, now)
		if len(c.Unset) == 0 && !wasSeen {
			return entry.Change{}, api.NotFound("unknown_reader",
				fmt.Sprintf("the cluster knows no reader named %s", req.Name), "'phxsql reader list' lists the registered readers")
		}
		return c, nil
	})
	k.poll(time.Now())
	return was, err
}

// lookup returns the current state of a reader.
func (k *Registry) lookup(name string) api.KeptReader {
	k.poll(time.Now())
	for _, r := range k.List() {
		if r.Name == name {
			return r
		}
	}
	return api.KeptReader{Name: name}
}
