package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/failover/warmup"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// callCachedPages is the peer call that asks the master which pages are in its buffer pool.
var callCachedPages = peers.Declare[warmup.Request, warmup.Chunk]("cached-pages")

func newWarmer(a *Agent) *warmup.Warmer {
	w := warmup.New(warmup.Options{
		Pool: a.db.BufferPool(), Running: a.db.Running, Logger: a.component("warmup"),
		Candidate: func() bool {
			self, _ := a.group.Leader().Members.Find(a.cfg.Node.ID)
			master := a.peers.Master()
			return self.Role == paxos.Voter && master != 0 && master != self.ID
		},
		AskMaster: func(ctx context.Context, req warmup.Request) (chunk warmup.Chunk, err error) {
			err = callCachedPages.AskMaster(ctx, a.peers, req, &chunk)
			return chunk, err
		},
	})
	callCachedPages.Handle(a.peers, func(_ context.Context, _ paxos.NodeID, req warmup.Request) (warmup.Chunk, error) {
		return w.Answer(req), nil
	})
	return w
}
