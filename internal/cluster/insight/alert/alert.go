// Package alert calls an operator's heartbeat URL while the cluster is healthy, and tells webhooks of its problems and
// events. Package tracker decides what to send, and package receiver delivers it.
//
// Sending needs no quorum, and nothing waits for it. The URLs are stored in the log, encrypted with the cluster secret,
// and appear in no response, error or log message.
package alert

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/tracker"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	watchInterval     = time.Second
	heartbeatInterval = time.Minute
	heartbeatRetry    = 10 * time.Second
	// replayWait limits the wait for the settings at the start. Until then, they can lack a webhook that is set.
	replayWait = time.Minute
)

// Options connects a Notifier to the other components.
type Options struct {
	Dir    string // the data directory
	URLs   *URLs
	Status func(context.Context) (api.Status, error)
	// Peer returns another member's last announcement, however old.
	Peer        func(paxos.NodeID) peers.Announcement
	AnnounceNow func()
	// Events returns the cluster's history, oldest first.
	Events func() []events.Event
	// Replayed reports whether the settings include all of the log that this node had at its start.
	Replayed func() bool
	// HandsOver reports whether this node is stopping or carries out a switchover.
	HandsOver func() bool
	// PlannedMove returns who has asked the master of an epoch to hand over, if anyone has.
	PlannedMove func(epoch uint64) (by string, ok bool)
	BackupsOn   func() bool
	Logger      *slog.Logger
}

// Notifier is one member's part in sending alerts. It is safe for concurrent use.
type Notifier struct {
	o                Options
	store            store
	heartbeatFailure atomic.Pointer[string]
	published        atomic.Pointer[published]

	mu      sync.Mutex // never held during I/O
	tracker *tracker.Tracker
}

// published is the tracker's state for other goroutines.
type published struct {
	shared   json.RawMessage
	records  map[string]tracker.Record
	sends    bool
	failures map[string]string
}

// NewNotifier returns a Notifier that is not running yet.
func NewNotifier(o Options) *Notifier {
	n := &Notifier{o: o, store: store{path: filepath.Join(o.Dir, fileName), logger: o.Logger, wake: notify.NewWakeup()}}
	n.tracker = tracker.New(n.store.load())
	n.publish()
	return n
}

// Announced returns the value of peers.Announcement.Alerts.
func (n *Notifier) Announced() json.RawMessage { return n.published.Load().shared }

// Notices reports the URLs whose last call by this node has failed.
func (n *Notifier) Notices() (list []api.Problem) {
	if failure := n.heartbeatFailure.Load(); failure != nil {
		list = append(list, notDelivered(heartbeat, *failure))
	}
	failures := n.published.Load().failures
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		list = append(list, notDelivered(webhook(name), failures[name]))
	}
	return list
}

func notDelivered(t target, failure string) api.Problem {
	command := "phxsql alert set " + t.kind
	if t.name != "" {
		command += " --name " + t.name
	}
	return api.Problem{
		Name: problem.AlertNotDelivered, Reason: "the last call of the " + t.String() + " URL has failed: " + failure,
		Hint: "check the receiver with 'phxsql alert test', or replace the URL with '" + command + "'",
	}
}

// Run sends alerts until ctx ends. Each call has its own goroutine, so that a slow receiver delays no other.
func (n *Notifier) Run(ctx context.Context) {
	_, _ = retry.Within(ctx, replayWait, watchInterval/10, func() (bool, error) { return n.o.Replayed(), nil })
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { n.store.run(ctx) })
	wg.Go(func() { n.runHeartbeat(ctx) })
	wg.Go(func() {
		for range retry.Every(ctx, watchInterval) {
			n.o.URLs.maintain(ctx)
		}
	})
	for range retry.Every(ctx, watchInterval) {
		now, _ := n.o.URLs.Settings()
		o := n.observe(ctx, now)
		var calls []tracker.Call
		n.change(func(t *tracker.Tracker) { calls = t.Observe(o) })
		for _, call := range calls {
			call.Notification.Cluster = clusterName(now, o.Status)
			wg.Go(func() { n.deliver(ctx, now, call) })
		}
	}
}

// observe returns what this node knows. If no URL is set, that is only the time.
func (n *Notifier) observe(ctx context.Context, now *journal.Settings) tracker.Observation {
	o := tracker.Observation{Now: time.Now(), Peers: map[paxos.NodeID]tracker.Peer{}, Webhooks: map[string]tracker.Webhook{}}
	set := targets(now)
	if len(set) == 0 {
		return o
	}
	o.Status, _ = n.o.Status(ctx) // an empty status has no sender
	o.Events, o.BackupsOn = sync.OnceValue(n.o.Events), n.o.BackupsOn()
	o.PlannedMove = n.o.PlannedMove
	for _, m := range o.Status.Members {
		o.Peers[m.ID] = peerOf(n.o.Peer(m.ID))
	}
	o.Peers[o.Status.Self] = tracker.Peer{SwitchingOver: n.o.HandsOver()}
	for _, t := range set {
		if t.kind != api.AlertWebhook {
			continue
		}
		w := tracker.Webhook{ID: t.options(now).ID}
		if r, err := n.o.URLs.receiver(now, t); err == nil { // otherwise, its calls fail with this error
			w.Refresh = r.Refresh()
		}
		o.Webhooks[t.name] = w
	}
	return o
}

func peerOf(an peers.Announcement) tracker.Peer {
	p := tracker.Peer{Stopping: an.WillLeave, SwitchingOver: an.SwitchingOver}
	if an.Alerts != nil && json.Unmarshal(an.Alerts, &p.Shared) != nil {
		p.Shared = tracker.Shared{}
	}
	return p
}

// change calls a function with the tracker, and publishes the result.
func (n *Notifier) change(f func(*tracker.Tracker)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n.tracker)
	n.publish()
}

func (n *Notifier) publish() {
	shared := n.tracker.Shared()
	p := &published{records: shared.Records, sends: n.tracker.Sends(), failures: n.tracker.Failures()}
	if shared.Candidate != 0 || len(shared.Records) > 0 {
		p.shared, _ = json.Marshal(shared) // our own types cannot fail
	}
	n.published.Store(p)
	n.store.put(shared.Records)
}

func (n *Notifier) deliver(ctx context.Context, now *journal.Settings, call tracker.Call) {
	n.o.AnnounceNow()
	n.store.await(ctx)
	var res tracker.Result
	err := n.o.URLs.call(ctx, now, webhook(call.Name), call.Notification)
	if err != nil {
		res.Failure = err.Error()
	}
	if refusal, ok := errors.AsType[*receiver.Error](err); ok {
		res.RetryAfter, res.Unanswered = refusal.RetryAfter, refusal.Unanswered
	}
	var beginsToFail bool
	n.change(func(t *tracker.Tracker) { beginsToFail = t.Finish(call, res, time.Now()) })
	n.o.AnnounceNow()
	if beginsToFail {
		n.logFailure(ctx, webhook(call.Name), err)
	}
}

func (n *Notifier) logFailure(ctx context.Context, t target, err error) {
	if ctx.Err() == nil {
		n.o.Logger.Warn("alert not delivered", telemetry.KeyName, t.String(), telemetry.KeyError, err)
	}
}

func (n *Notifier) runHeartbeat(ctx context.Context) {
	var version paxos.Instance
	var next time.Time
	for range retry.Every(ctx, watchInterval) {
		now, _ := n.o.URLs.Settings()
		sends := n.published.Load().sends
		if at := heartbeat.key().ChangedAt(now); at != version || !sends {
			version, next = at, time.Time{}
			n.heartbeatFailure.Store(nil)
		}
		if version == 0 || !sends || time.Now().Before(next) {
			continue
		}
		if st, err := n.o.Status(ctx); err != nil || !st.Healthy() {
			continue
		}
		err := n.o.URLs.call(ctx, now, heartbeat, receiver.Notification{})
		if err == nil {
			next = time.Now().Add(heartbeatInterval)
			n.heartbeatFailure.Store(nil)
			continue
		}
		next = time.Now().Add(heartbeatRetry)
		if n.heartbeatFailure.Swap(new(err.Error())) == nil {
			n.logFailure(ctx, heartbeat, err)
		}
	}
}
