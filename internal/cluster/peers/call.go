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

// Call invokes a method on the given node, which may be this node. Payloads are JSON because they
// are small and infrequent. If the node refuses the request, Call returns the *api.Error that the
// node responded with.
func (p *Peers) Call(ctx context.Context, to paxos.NodeID, method string, req, res any) error {
	payload, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("encode call %s: %w", method, err)
	}
	var b []byte
	if to == p.o.Self {
		b, err = p.calls[method](ctx, to, payload)
	} else {
		b, err = p.o.Transport.Call(ctx, to, method, payload)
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
		return fmt.Errorf("decode response of %s: %w", method, err)
	}
	return nil
}

// Handle registers the handler of a method. It must be called before the transport starts.
func Handle[Req, Res any](p *Peers, method string, f func(ctx context.Context, from paxos.NodeID, req Req) (Res, error)) {
	h := func(ctx context.Context, from paxos.NodeID, payload []byte) ([]byte, error) {
		var req Req
		if err := json.Unmarshal(payload, &req); err != nil {
			return nil, fmt.Errorf("decode %s: %w", method, err)
		}
		res, err := f(ctx, from, req)
		if named, ok := errors.AsType[*api.Error](err); ok {
			return json.Marshal(refusal{Refused: named, Status: named.Status})
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(res)
	}
	p.calls[method] = h
	p.o.Transport.Handle(method, h)
}

// Reply is one node's response to a call, or the reason why there is none.
type Reply[Res any] struct {
	Node  paxos.NodeID
	Value Res
	Err   error
}

// CallEach calls a method on the given nodes concurrently, and returns their replies in the same order.
func CallEach[Res any](ctx context.Context, p *Peers, nodes []paxos.NodeID, method string, req any) []Reply[Res] {
	return gather(nodes, func(id paxos.NodeID, res *Res) error { return p.Call(ctx, id, method, req, res) })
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

// AskAll calls a method on all nodes concurrently, including this node. It returns the responses that
// arrived in time, and describes the missing ones.
func AskAll[Res any](ctx context.Context, p *Peers, method string, req any) (got []Res, incomplete []string) {
	return Split(ask[Res](ctx, p, p.Nodes(), method, req))
}

// AskOthers calls a method on all other nodes concurrently. It returns the responses that arrived
// in time, and the errors of the other calls.
func AskOthers[Res any](ctx context.Context, p *Peers, method string, req any) (got []Res, failed []error) {
	for _, r := range ask[Res](ctx, p, p.others(), method, req) {
		if r.Err != nil {
			failed = append(failed, r.Err)
		} else {
			got = append(got, r.Value)
		}
	}
	return got, failed
}

// AskEach is like AskAll, for the given nodes. It returns their replies in the same order.
func AskEach[Res any](ctx context.Context, p *Peers, nodes []paxos.NodeID, method string, req any) []Reply[Res] {
	return ask[Res](ctx, p, nodes, method, req)
}

// Nodes returns the nodes that AskAll calls.
func (p *Peers) Nodes() []paxos.NodeID { return append(p.others(), p.o.Self) }

// ask is like CallEach, but limits the duration of each call.
func ask[Res any](ctx context.Context, p *Peers, nodes []paxos.NodeID, method string, req any) []Reply[Res] {
	return gather(nodes, func(id paxos.NodeID, res *Res) error {
		limit := AskLimit
		if !p.Reaches(id) {
			limit = disconnectedTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return p.Call(ctx, id, method, req, res)
	})
}

// others returns the known nodes except this node.
func (p *Peers) others() []paxos.NodeID {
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
	for _, id := range p.others() {
		if _, alive := p.Alive(id); alive && p.Reaches(id) {
			wg.Go(func() { f(id) })
		}
	}
	wg.Wait()
}
