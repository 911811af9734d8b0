package transport

import (
	"context"

	"github.com/phxsql/phxsql/paxos"
)

// CallOnce calls a method over a connection of its own, and discards the result. It dials only
// once, and neither accepts connections nor closes Options.Listener.
func CallOnce(ctx context.Context, opt Options, to Peer, method string, payload []byte) error {
	t, err := New(opt)
	if err != nil {
		return err
	}
	defer t.wg.Wait()
	defer t.cancel()
	p := newPeer(t, to, &stats{})
	t.peers.Store(&map[paxos.NodeID]*peer{to.ID: p})
	t.wg.Go(func() {
		_, err := p.connect(to.Addr)
		p.cancel(err)
	})
	_, err = t.Call(ctx, to.ID, method, payload)
	return err
}
