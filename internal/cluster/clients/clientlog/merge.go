package clientlog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// Reader returns the handler of the route that reads a log of the whole cluster.
func (l *Logs) Reader(name Name) func(context.Context, api.ClientLogQuery, func(api.ClientRecord) error) error {
	return func(ctx context.Context, q api.ClientLogQuery, send func(api.ClientRecord) error) error {
		if name != Slow && (q.Slowest || q.Group || q.Digest != "") {
			return api.BadRequest("bad_request", "slowest, group and digest apply only to the slow query log", "")
		}
		m := merger{nodes: l.peers.Nodes(), ask: l.ask}
		return m.read(ctx, request{Log: name, Query: q}, send)
	}
}

func (l *Logs) ask(ctx context.Context, nodes []paxos.NodeID, req request) []peers.Reply[page] {
	return callRead.AskEach(ctx, l.peers, nodes, req)
}

// merger reads the logs of several members. It holds one page of each.
type merger struct {
	nodes []paxos.NodeID // a member that fails is removed
	ask   func(context.Context, []paxos.NodeID, request) []peers.Reply[page]

	gaps    []api.ClientRecord
	dropped map[paxos.NodeID]uint64
}

// source is the unread part of a member's log.
type source struct {
	node paxos.NodeID
	page page
}

// read sends the matching records in the requested order. They are followed by a record of the kind
// api.RecordIncomplete for each reason why records may be missing.
func (m *merger) read(ctx context.Context, req request, send func(api.ClientRecord) error) error {
	selected := newSelection(req.Query, send)
	if selected.needsAll() {
		req.Query.Limit = 0
	}
	m.gaps, m.dropped = nil, map[paxos.NodeID]uint64{}
	if err := m.merge(ctx, req, selected.add); err != nil {
		return err
	}
	for _, node := range slices.Sorted(maps.Keys(m.dropped)) {
		m.gap(node, fmt.Sprintf("dropped records: %d", m.dropped[node]))
	}
	for _, r := range append(selected.rest(), m.gaps...) {
		if err := send(r); err != nil {
			return err
		}
	}
	return nil
}

func (m *merger) merge(ctx context.Context, req request, emit func(api.ClientRecord) error) error {
	var sources []source
	for _, reply := range m.ask(ctx, slices.Clone(m.nodes), req) {
		sources = append(sources, m.accept(reply))
	}
	for {
		var first *page
		for i := range sources {
			s := &sources[i]
			for len(s.page.Records) == 0 && s.page.Next != nil {
				req.At = s.page.Next
				*s = m.accept(m.ask(ctx, []paxos.NodeID{s.node}, req)[0])
			}
			if len(s.page.Records) > 0 && (first == nil || s.page.Records[0].Time.Before(first.Records[0].Time)) {
				first = &s.page
			}
		}
		if first == nil {
			return ctx.Err()
		}
		r := first.Records[0]
		first.Records = first.Records[1:]
		if r.Event == api.RecordLeftOut {
			m.dropped[r.Node] += r.Count
		} else if err := emit(r); err != nil {
			return err
		}
	}
}

func (m *merger) accept(reply peers.Reply[page]) source {
	if reply.Err != nil {
		m.gap(reply.Node, "its log cannot be read: "+reply.Err.Error())
		m.nodes = slices.DeleteFunc(m.nodes, func(id paxos.NodeID) bool { return id == reply.Node })
		return source{node: reply.Node}
	}
	for _, reason := range reply.Value.Gaps {
		m.gap(reply.Node, reason)
	}
	// Sessions that end at the same moment can reach the file in either order.
	slices.SortStableFunc(reply.Value.Records, func(a, b api.ClientRecord) int { return a.Time.Compare(b.Time) })
	return source{node: reply.Node, page: reply.Value}
}

func (m *merger) gap(node paxos.NodeID, reason string) {
	reason = api.OneLine(fmt.Sprintf("member %d: %s", node, reason))
	m.gaps = append(m.gaps, api.ClientRecord{Time: time.Now().UTC(), Event: api.RecordIncomplete, Node: node, Reason: reason})
}
