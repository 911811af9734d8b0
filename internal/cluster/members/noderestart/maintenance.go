package noderestart

import (
	"context"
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
	api.Interruption
}

// SetMaintenance begins or ends the maintenance of a member. It can be called on any member. Ending needs no leader.
func (r *Restarter) SetMaintenance(ctx context.Context, req api.MaintenanceRequest) (api.MaintenanceResult, error) {
	res := api.MaintenanceResult{Member: req.Member}
	id, err := r.o.Planned.Find(req.Member)
	if err != nil {
		return res, err
	}
	call := maintenanceRequest{restartRequest{id, req.DrainWait}, req.End, req.Interruption}
	if req.End {
		return res, callMaintenanceSelf.Call(ctx, r.o.Peers, id, call, nil)
	}
	if err := r.o.Peers.Require(peers.Capability{Name: "maintenance", Feature: peers.Maintenance}); err != nil {
		return res, err
	}
	if err := r.o.Planned.CheckInterruption(req.Interruption); err != nil {
		return res, err
	}
	return res, callMaintenance.CallLeader(ctx, r.o.Peers, call, nil)
}

func (r *Restarter) onMaintenance(ctx context.Context, _ paxos.NodeID, req maintenanceRequest) (peers.Nothing, error) {
	return peers.Nothing{}, r.admitAbsence(ctx, req.ID, func() error {
		ctx, cancel := context.WithTimeout(ctx, peers.AskLimit+peers.AnnouncedWithin) // other operations wait meanwhile
		defer cancel()
		if err := callMaintenanceSelf.Call(ctx, r.o.Peers, req.ID, req, nil); err != nil || req.ID == r.o.Self {
			return err
		}
		// The next operation must see that the member is leaving, and release 1.2 does not say so when it is polled.
		_, err := retry.Within(ctx, peers.AnnouncedWithin, 10*time.Millisecond, func() (bool, error) {
			an, _ := r.o.Peers.Alive(req.ID)
			return an.Leaving(), nil
		})
		return err
	})
}

func (r *Restarter) onMaintenanceSelf(_ context.Context, _ paxos.NodeID, req maintenanceRequest) (peers.Nothing, error) {
	return peers.Nothing{}, r.o.Departure.SetMaintenance(!req.End, req.DrainWait, req.Interruption)
}
