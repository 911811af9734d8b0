package tracker

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// As in a real node, the components need time to find a fault after they have started or taken over.
const (
	serverFindsAfter = 50 * time.Second
	backupFindsAfter = 140 * time.Second // until then, the member says that it has not checked
)

// backupFault is the fault of the backup target. The member that writes the backups reports it as its own problem.
var backupFault = api.AlertProblem{Name: problem.BackupStopped}

// world is a cluster and its receiver, in steps of one second.
type world struct {
	t      *testing.T
	rand   *rand.Rand
	now    time.Time
	nodes  []*node
	cut    func(a, b *node) bool // the network's faults, or nil
	faults map[api.AlertProblem]time.Time

	master      *node // nil without a quorum
	former      *node
	epoch       uint64
	masterSince time.Time
	movedBy     map[uint64]string // who has ended each epoch
	position    paxos.Instance
	log         []events.Event

	webhook   Webhook
	receivers map[paxos.Instance]*belief
	answer    answer
	latency   int // the longest call, in seconds
	flights   []flight
	calls     int
	texts     []string // see describe
	onCall    func(*flight)
}

type node struct {
	id                    paxos.NodeID
	tracker               *Tracker // nil while the node is down
	boot                  string
	started               time.Time
	disk                  []byte
	maintenance, stopping bool
	heard                 map[paxos.NodeID]announcement
	webhook               Webhook
	log                   []events.Event
	unpublished           []events.Event
	amend                 func(*api.MemberStatus) // changes what the node says about itself, or is nil
	// knows has the last call by each process of which this node can have learned.
	knows map[string]int
}

type announcement struct {
	Peer
	member api.MemberStatus
	knows  map[string]int
}

// answer is how the receiver treats calls.
type answer int

const (
	accepts      answer = iota
	refuses             // the call has no effect
	losesReplies        // the call has its effect, but fails
	takesPart           // the call has a part of its effect, and fails
	stalls              // the call times out, and can have its effect afterward
)

type flight struct {
	Call
	from          *node
	tracker       *Tracker
	boot          string
	number        int
	began         time.Time
	arrives, ends time.Time
	result        *Result
}

// belief is what a receiver believes, both as an incident service and as a reader of the last message's list.
type belief struct {
	incidents map[api.AlertProblem]flight // with the call that has opened each
	list      map[api.AlertProblem]bool   // whether each is planned
	master    string
	events    []receiver.Event
}

func newWorld(t *testing.T, size int, seed uint64) *world {
	w := &world{
		t: t, rand: rand.New(rand.NewPCG(seed, 1)), now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC),
		faults: map[api.AlertProblem]time.Time{}, receivers: map[paxos.Instance]*belief{}, onCall: func(*flight) {},
	}
	for id := range size {
		w.nodes = append(w.nodes, &node{id: paxos.NodeID(id + 1), knows: map[string]int{}})
		w.start(w.nodes[id])
	}
	w.elect(w.nodes[0], events.CauseFirst)
	w.setURL()
	return w
}

func (n *node) name() string { return fmt.Sprint("db", n.id) }

func (w *world) setURL() {
	w.position++
	w.webhook.ID = w.position
	w.receivers[w.position] = &belief{incidents: map[api.AlertProblem]flight{}}
}

func (w *world) start(n *node) {
	if n.tracker != nil {
		return
	}
	var stored map[string]Record
	if n.disk != nil {
		if err := json.Unmarshal(n.disk, &stored); err != nil {
			w.t.Fatal(err)
		}
	}
	if n.boot != "" && !n.stopping && !n.maintenance {
		n.unpublished = append(n.unpublished, events.Event{Kind: events.NodeCrashed, Node: n.id, Cause: events.CauseAgentDied, At: w.now})
	}
	n.tracker, n.boot = New(stored), fmt.Sprint(w.rand.Uint64())
	n.started, n.stopping = w.now, false
	n.heard = map[paxos.NodeID]announcement{}
}

func (w *world) kill(n *node) {
	if n.tracker != nil {
		n.disk, _ = json.Marshal(n.tracker.Shared().Records)
		n.tracker = nil
	}
}

// stop is an orderly shutdown.
func (w *world) stop(n *node) {
	if n.tracker == nil {
		return
	}
	n.stopping = true
	if n == w.master {
		w.handOver(events.CauseStop)
	}
	w.pass(2 * time.Second)
	w.kill(n)
}

// handOver ends the master's term for a cause that it reports itself, if another member can take over.
func (w *world) handOver(cause events.Cause) {
	old := w.master
	if old == nil || old.tracker == nil {
		return
	}
	for _, n := range slices.Concat(w.nodes[old.id:], w.nodes[:old.id-1]) {
		if w.hasQuorum(n) && !n.maintenance {
			old.unpublished = append(old.unpublished, events.Event{Kind: events.MasterEnded, Node: old.id, Epoch: w.epoch, Cause: cause, At: w.now})
			w.elect(n, events.CauseNamedSuccessor)
			return
		}
	}
}

func (w *world) elect(n *node, cause events.Cause) {
	w.epoch++
	e := events.Event{Kind: events.MasterStarted, Node: n.id, Epoch: w.epoch, Cause: cause, At: w.now, Took: time.Second, LastEpoch: w.epoch - 1}
	if w.former != nil {
		e.Peer = w.former.id
	}
	w.master, w.former = n, n
	w.masterSince = w.now
	w.publish(e)
}

func (w *world) publish(e events.Event) {
	w.position++
	e.ID, e.Instance = fmt.Sprint(w.position), w.position
	w.log = append(w.log, e)
}

func (w *world) crashServer(n *node) {
	if n == w.master {
		w.handOver(events.CauseServerDied)
	} else if n.tracker != nil {
		n.unpublished = append(n.unpublished, events.Event{Kind: events.Crashed, Node: n.id, At: w.now})
	}
}

func (w *world) reaches(a, b *node) bool {
	return a != nil && b != nil && a.tracker != nil && b.tracker != nil && (a == b || w.cut == nil || !w.cut(a, b))
}

func (w *world) hasQuorum(n *node) bool {
	reached := 0
	for _, other := range w.nodes {
		if w.reaches(n, other) {
			reached++
		}
	}
	return reached > len(w.nodes)/2
}

func (w *world) setFault(key api.AlertProblem, on bool) {
	_, already := w.faults[key]
	if !on {
		delete(w.faults, key)
	} else if !already {
		w.faults[key] = w.now
	}
}

// member returns what a node says about itself. The master writes the backups.
func (w *world) member(n *node) api.MemberStatus {
	m := api.MemberStatus{ID: n.id, Name: n.name(), Boot: n.boot, Alive: true, State: api.StateFollower, Engine: api.Engine{State: "running"}}
	if n.maintenance {
		m.Maintenance = &api.Maintenance{}
	}
	report := func(name string, fault api.AlertProblem) {
		if _, present := w.faults[fault]; present {
			m.Problems = append(m.Problems, api.Problem{Name: name})
		}
	}
	report(problem.DiskLow, api.AlertProblem{Name: problem.DiskLow, Member: n.name()})
	if !w.reaches(n, w.master) {
		return m
	}
	m.Master, m.Epoch = n == w.master, w.epoch
	m.Lease.Holder, m.Log.Chosen = w.master.id, w.position
	settled := min(w.now.Sub(n.started), w.now.Sub(w.masterSince))
	if settled >= serverFindsAfter {
		report(problem.ReplicationStopped, api.AlertProblem{Name: problem.ReplicationStopped, Member: n.name()})
	}
	if m.Master {
		m.Backup = &api.Backup{}
	}
	if m.Master && settled >= backupFindsAfter {
		report(problem.BackupStopped, backupFault)
	}
	if _, fails := w.faults[backupFault]; m.Master && fails && settled < backupFindsAfter {
		m.Unchecked = []string{problem.BackupStopped}
	}
	if n.amend != nil {
		n.amend(&m)
	}
	return m
}

func (w *world) observation(n *node) Observation {
	o := Observation{
		Now: w.now, Status: api.Status{Cluster: "C", Self: n.id, Time: w.now}, Peers: map[paxos.NodeID]Peer{},
		Webhooks: map[string]Webhook{"": n.webhook}, Events: func() []events.Event { return n.log }, BackupsOn: true,
		PlannedMove: func(epoch uint64) (string, bool) { return w.movedBy[epoch], w.movedBy[epoch] != "" },
	}
	if n.webhook.ID == 0 {
		o.Webhooks = nil
	}
	for _, other := range w.nodes {
		an, heard := n.heard[other.id]
		m := an.member
		if !heard {
			m = api.MemberStatus{ID: other.id, Name: other.name(), Heard: -1}
		}
		if !w.reaches(n, other) {
			m.Alive, m.Master = false, false
			m.Problems = append(slices.Clip(m.Problems), api.Problem{Name: problem.Unreachable})
		}
		o.Status.Members = append(o.Status.Members, m)
		o.Peers[other.id] = an.Peer
	}
	if !w.reaches(n, w.master) {
		o.Status.Problems = []api.Problem{{Name: problem.NoMaster}}
	}
	return o
}

func (w *world) pass(d time.Duration) {
	for range d / time.Second {
		w.now = w.now.Add(time.Second)
		w.replicate()
		w.announce()
		for _, n := range w.nodes {
			if n.tracker != nil {
				w.observe(n)
			}
		}
		w.flights = slices.DeleteFunc(w.flights, w.advance)
	}
}

func (w *world) replicate() {
	if !w.hasQuorum(w.master) {
		w.master = nil
		if i := slices.IndexFunc(w.nodes, w.hasQuorum); i >= 0 {
			w.elect(w.nodes[i], events.CauseSilent)
		}
	}
	for _, n := range w.nodes {
		if w.reaches(n, w.master) {
			for _, e := range n.unpublished {
				w.publish(e)
			}
			n.unpublished = nil
			n.log, n.webhook = w.log, w.webhook
		}
	}
}

func (w *world) announce() {
	for _, from := range w.nodes {
		if from.tracker == nil {
			continue
		}
		an := announcement{Peer{Shared: from.tracker.Shared(), Stopping: from.stopping}, w.member(from), from.knows}
		for _, to := range w.nodes {
			if w.reaches(from, to) {
				to.heard[from.id] = an
			}
		}
	}
}

func (w *world) observe(n *node) {
	for _, an := range n.heard {
		for boot, number := range an.knows {
			if number > n.knows[boot] && an.Shared.Records[""].Webhook == n.webhook.ID {
				n.learn(boot, number)
			}
		}
	}
	for _, call := range n.tracker.Observe(w.observation(n)) {
		w.calls++
		n.learn(n.boot, w.calls)
		took := w.rand.IntN(w.latency + 1)
		f := flight{
			Call: call, from: n, tracker: n.tracker, boot: n.boot, number: w.calls, began: w.now, result: &Result{},
			arrives: w.now.Add(time.Duration(w.rand.IntN(took+1)) * time.Second), ends: w.now.Add(time.Duration(took) * time.Second),
		}
		if w.answer == stalls {
			f.arrives, f.ends = w.now.Add(time.Duration(w.rand.IntN(30))*time.Second), w.now.Add(10*time.Second)
			*f.result = Result{Failure: "no response", Unanswered: true}
		}
		w.onCall(&f)
		w.flights = append(w.flights, f)
	}
}

func (n *node) learn(boot string, number int) {
	n.knows = maps.Clone(n.knows)
	n.knows[boot] = number
}

// advance delivers and finishes a call when it is time, and reports whether the call is over. A request can arrive
// after its sender has ended.
func (w *world) advance(f flight) bool {
	if f.arrives.Equal(w.now) {
		w.deliver(f)
	}
	if f.ends.Equal(w.now) && f.from.tracker == f.tracker {
		f.tracker.Finish(f.Call, *f.result, w.now)
	}
	return !w.now.Before(f.arrives) && !w.now.Before(f.ends)
}

func keyOf(p receiver.Problem) api.AlertProblem {
	return api.AlertProblem{Name: p.Name, Member: p.Member}
}

func (w *world) deliver(f flight) {
	if w.answer != accepts {
		f.result.Failure = "failed"
	}
	if w.answer == refuses {
		return
	}
	b, n := w.receivers[f.Webhook.ID], f.Notification
	takes := func() bool { return w.answer != takesPart || w.rand.IntN(2) == 0 }
	for _, p := range n.Began {
		if takes() {
			b.incidents[keyOf(p)] = f
		}
	}
	for _, p := range n.Resolved {
		if takes() {
			delete(b.incidents, keyOf(p))
		}
	}
	b.list, b.master = map[api.AlertProblem]bool{}, n.Master
	for _, p := range slices.Concat(n.Began, n.Open) {
		b.list[keyOf(p)] = p.Planned
	}
	b.events = append(b.events, n.Events...)
	w.texts = append(w.texts, describe(n))
}
