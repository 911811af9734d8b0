package planned

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// callPreviewDrain asks a member what its drain would do.
var callPreviewDrain = peers.Declare[peers.Nothing, api.SwitchoverPreview]("drain_preview")

// PreviewDrain returns what the drain of a member would do, and changes nothing. It can be called on any member.
func (c *Coordinator) PreviewDrain(ctx context.Context, q api.DrainQuery) (res api.SwitchoverPreview, err error) {
	id, err := c.Find(q.Member)
	if err != nil {
		return res, err
	}
	err = callPreviewDrain.Call(ctx, c.o.Peers, id, peers.Nothing{}, &res)
	return res, err
}

func (c *Coordinator) onPreviewDrain(ctx context.Context, from paxos.NodeID, _ peers.Nothing) (api.SwitchoverPreview, error) {
	master := c.o.Peers.Master()
	if master != c.o.Self {
		res, err := c.o.PreviewDeparture(ctx)
		res.Master, res.Target = master, master
		return res, err
	}
	var own api.SwitchoverPreview
	var ownErr error
	var both sync.WaitGroup
	both.Go(func() { own, ownErr = c.o.PreviewDeparture(ctx) })
	res, err := c.onPreview(ctx, from, 0)
	both.Wait()
	for _, s := range own.Harmed { // the drain closes what the switchover leaves of a session
		res.Harmed = slices.DeleteFunc(res.Harmed, func(x api.HarmedSession) bool { return x.Via == s.Via && x.Client == s.Client })
	}
	res.Harmed = append(res.Harmed, own.Harmed...)
	return res, cmp.Or(err, ownErr)
}
