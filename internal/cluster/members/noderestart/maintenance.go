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

// maintenanceRequest places or releases holds on a member.
type maintenanceRequest struct {
	restartRequest
	End bool `json:"end,omitempty"`
	api.Interruption
	// Hold is the hold to place. With End, it names the operator; see api.EndedBy.
	Hold api.Hold `json:"hold,omitzero"`
	// Confirm refuses the request unless the member already has the hold.
	Confirm bool `json:"confirm,omitempty"`
	// Releases, if not empty, lists the holds that End releases. All makes it release every hold.
	Releases []api.Hold `json:"releases,omitempty"`
	All      bool       `json:"all,omitempty"`
}

// SetMaintenance begins or ends the maintenance of a member. It can be called on any member. Ending needs no leader.
func (r *Restarter) SetMaintenance(ctx context.Context, req api.MaintenanceRequest) (api.MaintenanceResult, error) {
	res := api.MaintenanceResult{Member: req.Member}
	id, err := r.o.Planned.Find(req.Member)
	if err != nil {
		return res, err
	}
	call := maintenanceRequest{
		restartRequest: restartRequest{id, req.DrainWait}, End: req.End, Interruption: req.Interruption,
		Hold: api.Hold{By: api.AuthorOf(ctx)}, All: req.AcceptOtherOwner,
	}
	if req.End {
		return res, callMaintenanceSelf.Call(ctx, r.o.Peers, id, call, nil)
	}
	return res, callMaintenance.CallLeader(ctx, r.o.Peers, call, nil)
}

// PlaceHold takes a member out of service, if the cluster can do without it. It works only on the leader.
func (r *Restarter) PlaceHold(ctx context.Context, id paxos.NodeID, h api.Hold, wait *api.Seconds, i api.Interruption) error {
	_, err := r.onMaintenance(ctx, r.o.Self, maintenanceRequest{restartRequest: restartRequest{id, wait}, Interruption: i, Hold: h})
	return err
}

// ConfirmHold checks that a member still has a hold, and that the cluster can still do without it. It works only on
// the leader.
func (r *Restarter) ConfirmHold(ctx context.Context, id paxos.NodeID, h api.Hold) error {
	_, err := r.onMaintenance(ctx, r.o.Self, maintenanceRequest{restartRequest: restartRequest{ID: id}, Hold: h, Confirm: true})
	return err
}

// ReleaseHolds releases exactly the given holds on a member.
func (r *Restarter) ReleaseHolds(ctx context.Context, id paxos.NodeID, holds []api.Hold) error {
	if len(holds) == 0 {
		return nil
	}
	return callMaintenanceSelf.Call(ctx, r.o.Peers, id, maintenanceRequest{End: true, Releases: holds}, nil)
}

func (r *Restarter) onMaintenance(ctx context.Context, _ paxos.NodeID, req maintenanceRequest) (peers.Nothing, error) {
	return peers.Nothing{}, r.admitAbsence(ctx, req.ID, func() error {
		ctx, cancel := context.WithTimeout(ctx, peers.AskLimit+peers.AnnouncedWithin) // other operations wait meanwhile
		defer cancel()
		if err := callMaintenanceSelf.Call(ctx, r.o.Peers, req.ID, req, nil); err != nil || req.ID == r.o.Self {
			return err
		}
		// The next operation must see that the member is leaving, also if it does not poll the members.
		_, err := retry.Within(ctx, peers.AnnouncedWithin, 10*time.Millisecond, func() (bool, error) {
			an, _ := r.o.Peers.Alive(req.ID)
			return an.Leaving(), nil
		})
		return err
	})
}

func (r *Restarter) onMaintenanceSelf(_ context.Context, _ paxos.NodeID, req maintenanceRequest) (none peers.Nothing, err error) {
	r.holding.Lock()
	defer r.holding.Unlock()
	switch {
	case req.Confirm && !slices.Contains(r.Holds(), req.Hold):
		return none, MaintenanceEnded(fmt.Sprint("member ", r.o.Self))
	case req.Confirm:
		return none, nil
	case !req.End:
		return none, r.place(hold{req.Hold, req.Interruption}, req.DrainWait)
	case req.All:
		req.Releases = r.Holds()
	case len(req.Releases) == 0:
		if req.Releases, err = api.EndedBy(r.Holds(), req.Hold.By); err != nil {
			return none, err
		}
	}
	return none, r.release(req.Releases)
}

// MaintenanceEnded returns the error of a request whose hold has been released meanwhile.
func MaintenanceEnded(member string) error {
	return api.Refused("canceled", "the maintenance of "+member+" was ended", "do not stop its machine")
}
