package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// restartTimeout is how long each member may take to serve again after its restart.
const restartTimeout = 15 * time.Minute

// handleCluster adds the operations that call the admin API of the host's node.
func (s *server) handleCluster(h link.Handlers) {
	handle(s, h, Status, func(ctx context.Context, c *api.Client, _ None, _ link.Streams) (api.Status, error) {
		return c.Status(ctx)
	})
	handle(s, h, Init, s.init)
	handle(s, h, AwaitJoin, func(ctx context.Context, c *api.Client, n Setup, streams link.Streams) (None, error) {
		replaces := ""
		if n.Replace != 0 {
			replaces = fmt.Sprint(n.Replace)
		}
		return None{}, s.AwaitJoin(ctx, streams.Progress, c, n.ID, n.Role, replaces)
	})
	handle(s, h, CreateToken, func(ctx context.Context, c *api.Client, req api.TokenRequest, _ link.Streams) (api.TokenResult, error) {
		return api.CreateToken.Call(ctx, c, req)
	})
	handle(s, h, ListTokens, func(ctx context.Context, c *api.Client, _ None, _ link.Streams) (api.TokenList, error) {
		return api.ListTokens.Call(ctx, c)
	})
	handle(s, h, ChangeSettings, func(ctx context.Context, c *api.Client, set map[string]string, _ link.Streams) (None, error) {
		_, err := api.ChangeSettings.Call(ctx, c, api.SettingsRequest{Set: set, By: c.By})
		return None{}, err
	})
	handle(s, h, Restart, restart)
	handle(s, h, RemoveMember, removeMember)
}

// connect returns a client for the host's node, which acts in the operator's name.
func (s *server) connect() (*api.Client, error) {
	client, err := s.Connect()
	if err != nil {
		return nil, err
	}
	client.By = s.by
	if c, err := config.Load(config.PackagedFile); err == nil {
		at, _ := c.Advertised()       // the node could not have started
		client.AddFallbacks(at.Admin) // the node may not have restarted since listen.admin was changed
	}
	return client, nil
}

// Restarts selects the members to restart.
type Restarts struct {
	Members []paxos.NodeID
	// Patch restarts only mysqld where that is possible.
	Patch bool
	// Repair restarts the only member although the cluster is not healthy.
	Repair bool
}

// otherRestartWait exceeds the time for which a leader awaits a restarted member.
const otherRestartWait = 130 * time.Second

// restart begins when the leader awaits no earlier restart.
func restart(ctx context.Context, c *api.Client, r Restarts, streams link.Streams) (_ None, err error) {
	o := rolling.Options{Timeout: restartTimeout, Out: streams.Progress}
	report := sync.OnceFunc(func() { fmt.Fprintln(o.Out, "waiting for an earlier restart, for up to two minutes") })
	_, canceled := retry.Within(ctx, otherRestartWait, 5*time.Second, func() (bool, error) {
		var res rolling.Result
		if r.Repair {
			res, err = rolling.RestartMember(ctx, c, fmt.Sprint(r.Members[0]), o)
		} else {
			res, err = rolling.RestartSelected(ctx, c, r.Members, r.Patch, o)
		}
		if len(res.Restarted) > 0 || !refusedAs(err, "other_restart") {
			return true, nil
		}
		report()
		return false, nil
	})
	return None{}, cmp.Or(canceled, err)
}

func removeMember(ctx context.Context, c *api.Client, m api.MemberStatus, streams link.Streams) (None, error) {
	id := fmt.Sprint(m.ID)
	var notMoved error // a cluster can afford to remove a voter whose absence it cannot afford, such as one of two
	if m.Alive {
		_, notMoved = rolling.BeginMaintenance(ctx, c, id, rolling.Options{Timeout: restartTimeout, Out: io.Discard})
	}
	_, err := api.RemoveMember.Call(ctx, c, api.RemoveRequest{Member: id})
	if err == nil && notMoved != nil {
		fmt.Fprintf(streams.Progress, "the clients of %s were not moved first: %v\n", m.DisplayName(), notMoved)
	}
	return None{}, err
}

// handle adds an operation that needs a client for the host's node.
func handle[Request, Result any](s *server, h link.Handlers, op link.Operation[Request, Result],
	run func(context.Context, *api.Client, Request, link.Streams) (Result, error)) {
	op.Handle(h, func(ctx context.Context, req Request, streams link.Streams) (res Result, err error) {
		c, err := s.connect()
		if err != nil {
			return res, err
		}
		defer c.Close()
		return run(ctx, c, req, streams)
	})
}

// init waits for an interrupted request to end, because the node serves one at a time.
func (s *server) init(ctx context.Context, c *api.Client, req api.InitRequest, streams link.Streams) (res api.InitResult, err error) {
	_, _ = retry.Within(ctx, statusWait, pollInterval, func() (bool, error) {
		res, err = s.Init(ctx, streams.Progress, c, req)
		return !refusedAs(err, "busy"), nil
	})
	if refusedAs(err, "not_blank") {
		return api.InitResult{}, nil
	}
	return res, err
}

func refusedAs(err error, name string) bool {
	refusal, ok := errors.AsType[*api.Error](err)
	return ok && refusal.Name == name
}

// awaitMaster returns the node's status as soon as it shows a master, or else the last one. The
// result is nil if the node does not respond.
func (s *server) awaitMaster(ctx context.Context) (last *api.Status) {
	c, err := s.connect()
	if err != nil {
		return nil
	}
	defer c.Close()
	_, _ = retry.Within(ctx, statusWait, pollInterval, func() (bool, error) {
		st, err := c.Status(ctx)
		if err == nil {
			last = &st
		}
		_, ok := st.CurrentMaster()
		return ok || IsRemoved(&st), nil
	})
	return last
}

// IsRemoved reports whether the node that gave a status knows that it is no longer a member.
func IsRemoved(st *api.Status) bool {
	return slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.ID == st.Self && m.State == api.StateRemoved })
}
