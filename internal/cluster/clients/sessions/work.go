package sessions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// The preview, the wait and the report of a switchover or a drain all take the master's work from listWork. Each
// node's proxy adds what only it knows about its own clients; see proxy.Proxy.Foresee.

// callLongOperations asks the master for the result of Clients.LongOperations.
var callLongOperations = peers.Declare[peers.Nothing, []api.LongOperation]("client_long_operations")

// Tasks gives access to the work that a master does without a client.
type Tasks struct {
	// PostponeEvents is eventscheduler.Scheduler.Postpone.
	PostponeEvents func(context.Context, time.Duration)
	// Check returns the progress of this node's consistency check, or nil.
	Check func() *api.AuditProgress
}

func (c *Clients) handleWork() {
	callLongOperations.Handle(c.peers, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) ([]api.LongOperation, error) {
		return c.LongOperations(ctx)
	})
}

// work is what a change of master would end on the local server.
type work struct {
	awaited []api.LongOperation
	// unawaited holds the work that is no client's, and that a switchover interrupts by default.
	unawaited []api.HarmedSession
}

func (c *Clients) listWork(ctx context.Context) (w work, err error) {
	if p := c.tasks.Check(); p != nil {
		reason := fmt.Sprintf("[check] it has compared %d rows; the next master resumes it if audit.enabled is set", p.Rows)
		w.unawaited = append(w.unawaited, api.HarmedSession{Via: c.self, Work: "consistency check", Resumes: true, Reason: reason})
	}
	operations, err := c.db.Sessions.LongOperations(ctx)
	if len(operations) == 0 {
		return w, err
	}
	clients := c.proxy.Clients()
	for _, o := range operations {
		described := api.LongOperation{ID: o.Connection, Via: c.self, Client: o.Host, User: o.User, Work: nameOfWork(o), Reason: describeOperation(o)}
		if described.Work != "" {
			described.Client = ""
		}
		if i := slices.IndexFunc(clients, func(x proxy.Client) bool { return x.Connection == o.Connection }); i >= 0 {
			if clients[i].Port != portRW || o.Origin != sqladmin.OfClient { // it writes only temporary tables, or is just logging in
				continue
			}
			described.Via, described.Client = paxos.NodeID(clients[i].Via), clients[i].Addr.String()
		}
		if o.Blocked {
			w.unawaited = append(w.unawaited, harmOf(described))
		} else {
			w.awaited = append(w.awaited, described)
		}
	}
	return w, err
}

const conversionWork = "conversion to encryption"

func nameOfWork(o sqladmin.LongOperation) string {
	switch {
	case o.Origin == sqladmin.OfAgent:
		return conversionWork
	case o.Origin == sqladmin.OfEvent && o.Event == "":
		return fmt.Sprintf("%s (session %d)", api.EventWork, o.Connection)
	case o.Origin == sqladmin.OfEvent:
		return fmt.Sprintf("%s %s (session %d)", api.EventWork, o.Event, o.Connection)
	}
	return ""
}

func describeOperation(o sqladmin.LongOperation) string {
	what := cmp.Or(o.Verb, "its transaction")
	switch {
	case o.RollsBack:
		return fmt.Sprintf("%s is being rolled back, with %d rows to go", what, o.Rows)
	case o.Rows > 0:
		return fmt.Sprintf("%s has changed %d rows in %d s", what, o.Rows, o.Seconds)
	case o.Blocked:
		return fmt.Sprintf("%s has been waiting for a lock for %d s", what, o.Seconds)
	}
	return fmt.Sprintf("%s has been running for %d s", cmp.Or(o.Verb, "it"), o.Seconds)
}

// LongOperations returns the work on the local server that a switchover must wait for.
func (c *Clients) LongOperations(ctx context.Context) ([]api.LongOperation, error) {
	w, err := c.listWork(ctx)
	return w.awaited, err
}

// OwnLongOperations returns the long operations whose clients are connected to this node. There are none without a
// master.
func (c *Clients) OwnLongOperations(ctx context.Context) (list []api.LongOperation, err error) {
	if !c.proxy.IsWorking() || c.peers.Master() == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	if err := callLongOperations.AskMaster(ctx, c.peers, peers.Nothing{}, &list); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list, func(o api.LongOperation) bool { return o.Via != c.self || o.Work != "" }), nil
}

// endedPrefix begins the reason of a long operation that is ended.
const endedPrefix = "[" + api.LongOperationName + "] "

func harmOf(o api.LongOperation) api.HarmedSession {
	outlook := "; it may run again on the new master"
	if o.Work != "" {
		outlook = "; the next master does not continue it"
	}
	return api.HarmedSession{Via: o.Via, Client: o.Client, User: o.User, Work: o.Work, Reason: endedPrefix + o.Reason + outlook}
}

// NoteInterrupted records the work that a change of master is about to end as harmed. A client's own node does not,
// if it can repeat the statement. The cluster's own work already ends when the clients begin to wait, and the rest with
// the last call.
func (c *Clients) NoteInterrupted(ctx context.Context, last bool) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	w, _ := c.listWork(ctx) // the switchover goes on in any case
	for _, o := range w.awaited {
		if last || o.Work == conversionWork {
			c.keepHarm(harmOf(o))
		}
	}
	for _, h := range w.unawaited {
		if last || h.Resumes {
			c.keepHarm(h)
		}
	}
}

// withoutRepeatedNotes omits what the old master has recorded about a session, if the session's own node has an entry too.
func withoutRepeatedNotes(all []api.HarmedSession) []api.HarmedSession {
	isNote := func(s api.HarmedSession) bool {
		return strings.HasPrefix(s.Reason, endedPrefix) || s.Reason == proxy.WhyResultCut
	}
	return slices.DeleteFunc(slices.Clone(all), func(note api.HarmedSession) bool {
		return isNote(note) && slices.ContainsFunc(all, func(s api.HarmedSession) bool { return s.Via == note.Via && s.Client == note.Client && !isNote(s) })
	})
}
