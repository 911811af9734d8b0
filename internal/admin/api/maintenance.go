package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Service says whether a member serves clients, or how far it has left for a shutdown, a restart or maintenance.
type Service string

// The states of service, in the order in which a leaving member passes them.
const (
	ServiceServing     Service = "serving"
	ServiceHandingOver Service = "handing_over"
	ServiceWithdrawn   Service = "withdrawn"
	ServiceDraining    Service = "draining"
	ServiceDrained     Service = "drained"
)

// Withdrawn reports whether the member wants no new clients.
func (s Service) Withdrawn() bool {
	return s == ServiceWithdrawn || s == ServiceDraining || s == ServiceDrained
}

// Describe returns the rest of a sentence that begins with the member.
func (s Service) Describe() string {
	switch s {
	case ServiceHandingOver:
		return "is handing over the master role"
	case ServiceWithdrawn:
		return "reports that it is not ready, but still accepts connections"
	case ServiceDraining:
		return "refuses new connections, and is closing the open ones"
	case ServiceDrained:
		return "has no clients"
	}
	return "serves clients"
}

// Leaving reports whether the member is stopping, restarting or in maintenance.
func (m MemberStatus) Leaving() bool {
	return m.Maintenance != nil || m.Service == ServiceHandingOver || m.Service.Withdrawn()
}

// Maintenance describes a member that an operator has taken out of service.
type Maintenance struct {
	Since time.Time `json:"since"`
	// Interrupted is the number of sessions that were still in a transaction or statement when their time was over.
	Interrupted int `json:"interrupted,omitempty"`
	// Obstacle is why the member is still the master, or still serves clients.
	Obstacle string `json:"obstacle,omitempty"`
	// Refusal is the same obstacle, with its name and hint.
	Refusal *Problem `json:"refusal,omitempty"`
	// Holds lists the owners of the maintenance.
	Holds []Hold `json:"holds,omitempty"`
}

// MaintenanceRequest begins or ends the maintenance of a member.
type MaintenanceRequest struct {
	Member string `json:"member"` // name or id
	// End brings the member back.
	End bool `json:"end,omitempty"`
	// DrainWait replaces the setting proxy.drain_wait.
	DrainWait *Seconds `json:"drain_wait_seconds,omitempty"`
	// HarmedWithin, if positive, asks for the sessions that were harmed in this period before the request.
	HarmedWithin Seconds `json:"harmed_within_seconds,omitempty"`
	Interruption
	// AcceptOtherOwner makes End release the holds of all owners.
	AcceptOtherOwner bool `json:"accept_other_owner,omitempty"`
}

// MaintenanceResult confirms that the member has recorded the request. Its status shows the progress.
type MaintenanceResult struct {
	Member string `json:"member"`
	Harm
}

func (r *MaintenanceRequest) check() error {
	if err := requireMember(r.Member); err != nil {
		return err
	}
	return cmp.Or(r.Check(), CheckDrainWait(r.DrainWait))
}

func (r *MaintenanceRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.Member, "end", r.End}
}

// CheckDrainWait returns an error if a wait is not nil, and is outside the range of proxy.drain_wait.
func CheckDrainWait(wait *Seconds) error {
	if wait != nil && (*wait < 0 || time.Duration(*wait) > 24*time.Hour) {
		return BadRequest("bad_request", fmt.Sprintf("the wait for connections is %v", time.Duration(*wait)), "use a duration between 0s and 24h")
	}
	return nil
}
