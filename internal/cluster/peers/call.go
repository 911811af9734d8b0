package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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

// AskLimit is how long AskOthers waits for a response.
const AskLimit = 5 * time.Second

// disconnectedTimeout is how long AskOthers waits for a node that is not connected. A dead node
// would otherwise delay operator commands for the whole AskLimit.
const disconnectedTimeout = time.Second

// AskOthers calls a method on all other nodes concurrently. It returns the responses that arrived
// in time, and the errors of the other calls.
func AskOthers[Res any](ctx context.Context, p *Peers, method string, req any) (got []Res, failed []error) {
	ctx, cancel := context.WithTimeout(ctx, AskLimit)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, m := range p.o.Known() {
		if m.ID == p.o.Self {
			continue
		}
		wg.Go(func() {
			ctx := ctx
			if !p.Reaches(m.ID) {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, disconnectedTimeout)
				defer cancel()
			}
			var res Res
			err := p.Call(ctx, m.ID, method, req, &res)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, err)
				return
			}
			got = append(got, res)
		})
	}
	wg.Wait()
	return got, failed
}

// EachAlive calls f concurrently for each other node that is connected and alive, and waits for the
// calls to return.
func (p *Peers) EachAlive(f func(paxos.NodeID)) {
	var wg sync.WaitGroup
	for _, m := range p.o.Known() {
		if _, alive := p.Alive(m.ID); alive && m.ID != p.o.Self && p.Reaches(m.ID) {
			wg.Go(func() { f(m.ID) })
		}
	}
	wg.Wait()
}
