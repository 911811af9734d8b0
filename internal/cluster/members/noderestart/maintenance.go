package noderestart

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls for maintenance.
var (
	callMaintenance     = peers.Declare[maintenanceRequest, peers.Nothing]("member_maintenance") // sent to the leader, which checks the quorum
	callMaintenanceSelf = peers.Declare[maintenanceRequest, peers.Nothing]("maintenance_self")
)

type maintenanceRequest struct {
	restartRequest
	End bool `json:"end,omitempty"`
}

// SetMaintenance begins or ends the maintenance of a member. It can be called on any member. Ending needs no leader.
func (r *Restarter) SetMaintenance(ctx context.Context, req api.MaintenanceRequest) (api.MaintenanceResult, error) {
	res := api.MaintenanceResult{Member: req.Member}
	id, err := r.o.Find(req.Member)
	if err != nil {
		return res, err
	}
	call := maintenanceRequest{restartRequest{id, req.DrainWait}, req.End}
	if req.End {
		return res, callMaintenanceSelf.Call(ctx, r.o.Peers, id, call, nil)
	}
	if err := r.o.Peers.Require(peers.Capability{Name: "maintenance", Has: hasService, IfDown: peers.IgnoreDown}); err != nil {
		return res, err
	}
	return res, callMaintenance.CallLeader(ctx, r.o.Peers, call, nil)
}

func hasService(an peers.Announcement) bool { return an.Member.Service != "" }

func (r *Restarter) onMaintenance(ctx context.Context, _ paxos.NodeID, req maintenanceRequest) (peers.Nothing, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.checkAbsence(ctx, req.ID); err != nil {
		return peers.Nothing{}, err
	}
	if req.ID == r.o.Self && r.o.Paused() { // the member would otherwise leave when the pause ends, unattended
		return peers.Nothing{}, api.RefusedByPause("no_target")
	}
	if req.ID == r.o.Self && !slices.ContainsFunc(r.o.Group.Leader().Members.List, r.canTakeOver) {
		return peers.Nothing{}, api.Refused("no_target", fmt.Sprintf("no other member can take over from member %d", req.ID),
			"see the problems in 'phxsql status'")
	}
	if err := callMaintenanceSelf.Call(ctx, r.o.Peers, req.ID, req, nil); err != nil {
		return peers.Nothing{}, err
	}
	// The next request must see this member as absent.
	_, err := retry.Within(ctx, peers.AnnouncedWithin, 10*time.Millisecond, func() (bool, error) { return r.o.Leaving(req.ID), nil })
	return peers.Nothing{}, err
}

func (r *Restarter) canTakeOver(m paxos.Member) bool {
	an, alive := r.o.Peers.Alive(m.ID)
	return alive && m.ID != r.o.Self && m.Role == paxos.Voter && an.Member.State == api.StateFollower && !an.Member.Leaving()
}

func (r *Restarter) onMaintenanceSelf(_ context.Context, _ paxos.NodeID, req maintenanceRequest) (peers.Nothing, error) {
	return peers.Nothing{}, r.o.SetMaintenance(!req.End, req.DrainWait)
}
