// Package rolling is the client's side of planned operations. It starts switchovers, maintenance and restarts through
// the admin API, and follows their progress; package operations carries them out. It also upgrades MySQL.
package rolling

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// Result lists the restarts that have completed, even if a later restart has failed.
type Result struct {
	Restarted []api.RestartedMember `json:"restarted"`
	Master    paxos.NodeID          `json:"master"`
	Took      api.Seconds           `json:"took_seconds"`
	api.Harm
}

// Options are the settings of an operation; see api.OperationRequest.
type Options struct {
	Timeout time.Duration // maximum time for each restarted node to return to service
	Out     io.Writer     // receives a line for each completed step
	// DrainWait, if not nil, replaces the setting proxy.drain_wait.
	DrainWait *api.Seconds
	// EngineOnly restarts only mysqld.
	EngineOnly bool
	// SkipVersion, if set, omits the members that run this release of PhxSQL.
	SkipVersion string
	api.Interruption
	// AcceptOtherOwner ends a maintenance whoever has begun it.
	AcceptOtherOwner bool
	// MaxWait is how long a step is repeated while the work of clients prevents it.
	MaxWait time.Duration
}

func (o Options) request(c *api.Client, kind api.OperationKind, member string) api.OperationRequest {
	return api.OperationRequest{
		Kind: kind, Member: member, SkipVersion: o.SkipVersion, DrainWait: o.DrainWait, EngineOnly: o.EngineOnly, Interruption: o.Interruption,
		AcceptOtherOwner: o.AcceptOtherOwner, MaxWait: api.Seconds(max(o.MaxWait, 0)), Timeout: api.Seconds(o.Timeout), By: c.By,
	}
}

// Restart restarts all members in turn, the master last. It refuses to begin if a restart would
// upgrade any member to a later MySQL series.
func Restart(ctx context.Context, c *api.Client, o Options) (Result, error) {
	return RestartSelected(ctx, c, nil, false, o)
}

// RestartOutdated is like Restart for the members that do not run the given version of PhxSQL. It
// fails if one of them has come back with another version.
func RestartOutdated(ctx context.Context, c *api.Client, version string, o Options) (Result, error) {
	if err := checkRemoved(ctx, c); err != nil {
		return Result{}, err
	}
	o.SkipVersion = version
	res, err := Restart(ctx, c, o)
	if err != nil {
		return res, err
	}
	var outdated error
	_, err = retry.Within(ctx, operations.StatusDelay, pollInterval, func() (bool, error) {
		outdated = checkVersions(ctx, c, version)
		return outdated == nil, nil
	})
	return res, cmp.Or(outdated, err)
}

func checkVersions(ctx context.Context, c *api.Client, version string) error {
	st, err := c.Status(ctx)
	if err != nil {
		return fmt.Errorf("check the members' versions: %w", err)
	}
	for _, m := range st.Members {
		if m.Version != version {
			return hint.Add(fmt.Errorf("%s runs PhxSQL %s instead of %s", m.DisplayName(), cmp.Or(m.Version, "of an unknown version"), version),
				"install this version on its machine, and repeat the command")
		}
	}
	return nil
}

// RestartSelected is like Restart for some of the members. With patch, it restarts only their mysqld
// where that is possible, as an Upgrade does.
func RestartSelected(ctx context.Context, c *api.Client, members []paxos.NodeID, patch bool, o Options) (Result, error) {
	req := o.request(c, api.OperationRollingRestart, "")
	req.Only, req.Patch = members, patch
	return restartResult(run(ctx, c, req, o.Out))
}

// RestartMember restarts the member with the given ID, name or host name. Unlike Restart, it accepts
// an unhealthy cluster, because a restart can be the remedy. The leader refuses a restart that would
// cost the quorum.
func RestartMember(ctx context.Context, c *api.Client, who string, o Options) (Result, error) {
	return restartResult(run(ctx, c, o.request(c, api.OperationRestart, who), o.Out))
}

func restartResult(op api.PlannedOperation, err error) (Result, error) {
	return Result{Restarted: op.Restarted, Master: op.Master, Took: took(op), Harm: op.Harm()}, err
}

// took returns the duration of an operation that has ended, and otherwise 0.
func took(op api.PlannedOperation) api.Seconds {
	if op.Ended.IsZero() {
		return 0
	}
	return api.Seconds(op.Ended.Sub(op.Requested))
}
