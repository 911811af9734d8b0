package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// refusal is the RPC encoding of an api.Error, including its name and hint.
type refusal struct {
	Refused *api.Error `json:"refused,omitempty"`
	Status  int        `json:"status,omitempty"`
}

// Nothing is an empty request or response.
type Nothing struct{}

// Call invokes the method on the given node, which may be this node. Payloads are JSON because they
// are small and infrequent. If the node refuses the request, Call returns the *api.Error that the
// node responded with. The response is discarded if res is nil.
func (m Method[Req, Res]) Call(ctx context.Context, p *Peers, to paxos.NodeID, req Req, res *Res) error {
	if err := p.Require(m.since, "this request"); err != nil {
		return err
	}
	payload, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("encode call %s: %w", m.name, err)
	}
	var b []byte
	if to == p.o.Self {
		b, err = p.calls[m.name](ctx, to, payload)
	} else {
		b, err = p.o.Transport.Call(ctx, to, m.name, requestForPrevious(m.name, payload))
	}
	if err != nil {
		return err
	}
	var ref refusal
	if json.Unmarshal(b, &ref) == nil && ref.Refused != nil {
		ref.Refused.Status = ref.Status
		return ref.Refused
	}
	if res == nil {
		return nil
	}
	if err := json.Unmarshal(b, res); err != nil {
		return fmt.Errorf("decode response of %s: %w", m.name, err)
	}
	return nil
}

// Handle registers the handler of the method. It must be called before the transport starts.
func (m Method[Req, Res]) Handle(p *Peers, f func(ctx context.Context, from paxos.NodeID, req Req) (Res, error)) {
	h := func(ctx context.Context, from paxos.NodeID, payload []byte) ([]byte, error) {
		var req Req
		if err := json.Unmarshal(payload, &req); err != nil {
			return nil, fmt.Errorf("decode %s: %w", m.name, err)
		}
		res, err := f(ctx, from, req)
		if named, ok := errors.AsType[*api.Error](err); ok {
			return json.Marshal(refusal{Refused: named, Status: named.Status})
		}
		if err != nil {
			return nil, err
		}
		if payload, err = json.Marshal(res); err != nil {
			return nil, fmt.Errorf("encode response of %s: %w", m.name, err)
		}
		return responseForPrevious(m.name, payload), nil
	}
	p.calls[m.name] = h
	p.o.Transport.Handle(m.name, h)
	if name := previousNames[m.name]; name != "" {
		p.o.Transport.Handle(name, h)
	}
}

// Reply is one node's response to a call, or the reason why there is none.
type Reply[Res any] struct {
	Node  paxos.NodeID
	Value Res
	Err   error
}

// CallEach calls the method on the given nodes concurrently, and returns their replies in the same order.
func (m Method[Req, Res]) CallEach(ctx context.Context, p *Peers, nodes []paxos.NodeID, req Req) []Reply[Res] {
	return gather(nodes, func(id paxos.NodeID, res *Res) error { return m.Call(ctx, p, id, req, res) })
}

func gather[Res any](nodes []paxos.NodeID, call func(paxos.NodeID, *Res) error) []Reply[Res] {
	replies := make([]Reply[Res], len(nodes))
	var wg sync.WaitGroup
	for i, id := range nodes {
		r := &replies[i]
		wg.Go(func() { r.Node, r.Err = id, call(id, &r.Value) })
	}
	wg.Wait()
	return replies
}

// Split returns the values of the successful replies, and describes each of the others in one line.
func Split[Res any](replies []Reply[Res]) (got []Res, incomplete []string) {
	for _, r := range replies {
		if r.Err != nil {
			incomplete = append(incomplete, api.OneLine(fmt.Sprintf("member %d: %v", r.Node, r.Err)))
		} else {
			got = append(got, r.Value)
		}
	}
	return got, incomplete
}

// AskLimit is how long AskAll and AskOthers wait for a response.
const AskLimit = 5 * time.Second

// disconnectedTimeout is how long AskAll and AskOthers wait for a node that is not connected. A
// dead node would otherwise delay operator commands for the whole AskLimit.
const disconnectedTimeout = time.Second

// AskAll calls the method on all nodes concurrently, including this node. It returns the responses that
// arrived in time, and describes the missing ones.
func (m Method[Req, Res]) AskAll(ctx context.Context, p *Peers, req Req) (got []Res, incomplete []string) {
	return Split(m.AskEach(ctx, p, p.Nodes(), req))
}

// AskOthers calls the method on all other nodes concurrently. It returns the responses that arrived
// in time, and the errors of the other calls.
func (m Method[Req, Res]) AskOthers(ctx context.Context, p *Peers, req Req) (got []Res, failed []error) {
	for _, r := range m.AskEach(ctx, p, p.Others(), req) {
		if r.Err != nil {
			failed = append(failed, r.Err)
		} else {
			got = append(got, r.Value)
		}
	}
	return got, failed
}

// Nodes returns the nodes that AskAll calls.
func (p *Peers) Nodes() []paxos.NodeID { return append(p.Others(), p.o.Self) }

// AskEach is like CallEach, but limits the duration of each call as AskAll does.
func (m Method[Req, Res]) AskEach(ctx context.Context, p *Peers, nodes []paxos.NodeID, req Req) []Reply[Res] {
	return gather(nodes, func(id paxos.NodeID, res *Res) error {
		limit := AskLimit
		if !p.Reaches(id) {
			limit = disconnectedTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return m.Call(ctx, p, id, req, res)
	})
}

// Others returns the known nodes except this node.
func (p *Peers) Others() []paxos.NodeID {
	return slices.DeleteFunc(IDs(p.o.Known()), func(id paxos.NodeID) bool { return id == p.o.Self })
}

// IDs returns the IDs of the given members.
func IDs(members []paxos.Member) []paxos.NodeID {
	ids := make([]paxos.NodeID, len(members))
	for i, m := range members {
		ids[i] = m.ID
	}
	return ids
}

// EachAlive calls f concurrently for each other node that is connected and alive, and waits for the
// calls to return.
func (p *Peers) EachAlive(f func(paxos.NodeID)) {
	var wg sync.WaitGroup
	for _, id := range p.Others() {
		if _, alive := p.Alive(id); alive && p.Reaches(id) {
			wg.Go(func() { f(id) })
		}
	}
	wg.Wait()
}
