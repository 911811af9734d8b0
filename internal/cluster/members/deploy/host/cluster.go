package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/platform/retry"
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
	handle(s, h, Restart, func(ctx context.Context, c *api.Client, version string, streams link.Streams) (None, error) {
		_, err := rolling.Restart(ctx, c, rolling.Options{Timeout: restartTimeout, Out: streams.Progress, SkipVersion: version})
		return None{}, err
	})
}

// handle adds an operation that needs a client for the host's node.
func handle[Request, Result any](s *server, h link.Handlers, op link.Operation[Request, Result],
	run func(context.Context, *api.Client, Request, link.Streams) (Result, error)) {
	op.Handle(h, func(ctx context.Context, req Request, streams link.Streams) (res Result, err error) {
		c, err := s.Connect()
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
	c, err := s.Connect()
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
		return ok, nil
	})
	return last
}
