package incident

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// callLastCrash asks a member about its server's last crash.
var callLastCrash = peers.Declare[crashRequest, crashAnswer]("last_crash")

// askTimeout limits how long an interrupted statement waits for a member's answer.
const askTimeout = 300 * time.Millisecond

type crashRequest struct {
	// AwaitRule delays the answer until any rule against the cause is in effect.
	AwaitRule bool `json:"await_rule,omitempty"`
}

type crashAnswer struct {
	Crashed bool          `json:"crashed"`
	Age     time.Duration `json:"age_ns"`
	// Causes are the connections that were running the statement that has caused the crash.
	Causes []uint32 `json:"causes,omitempty"`
}

func (x *Examiner) onLastCrash(ctx context.Context, _ paxos.NodeID, req crashRequest) (crashAnswer, error) {
	f := x.lastCrash()
	if f == nil {
		return crashAnswer{}, nil
	}
	if req.AwaitRule {
		select {
		case <-f.decided:
		case <-ctx.Done():
		}
	}
	return crashAnswer{Crashed: true, Age: time.Since(f.At), Causes: f.connections}, nil
}

// ExplainLoss implements proxy.Options.ExplainLoss. For the cause of a crash, it returns only when any rule is in
// effect, because the application may send the statement again as soon as it gets the error.
func (x *Examiner) ExplainLoss(c proxy.ServerConnection) proxy.Loss {
	member := x.o.Self
	if c.Addr != "" {
		member, _ = x.o.Peers.MemberAt(c.Addr)
	}
	if member == 0 || !x.o.Peers.Reaches(member) {
		return x.explainLostMember(member, c)
	}
	answer := x.asking.Get(member, func() crashAnswer { return x.askLastCrash(member, crashRequest{}, askTimeout) })
	switch {
	case !x.o.Peers.Reaches(member):
		return x.explainLostMember(member, c)
	case !answer.Crashed || answer.Age > time.Since(c.Opened):
		return proxy.LossUnknown
	case !slices.Contains(answer.Causes, c.ID):
		return proxy.LossOfServer
	}
	x.askLastCrash(member, crashRequest{AwaitRule: true}, ruleWait)
	return proxy.LossByCommand
}

// explainLostMember is ExplainLoss for a member that can no longer be asked.
func (x *Examiner) explainLostMember(member paxos.NodeID, c proxy.ServerConnection) proxy.Loss {
	w := x.warningOf(member)
	if w == nil || w.at.Before(c.Opened) || !slices.Contains(w.Connections, c.ID) {
		return proxy.LossOfServer
	}
	select {
	case <-w.decided:
	case <-time.After(ruleWait):
	}
	return proxy.LossByCommand
}

// askLastCrash reports no crash if the member is slow.
func (x *Examiner) askLastCrash(member paxos.NodeID, req crashRequest, limit time.Duration) (answer crashAnswer) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if callLastCrash.Call(ctx, x.o.Peers, member, req, &answer) != nil {
		return crashAnswer{}
	}
	return answer
}
