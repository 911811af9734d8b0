package api

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// OperationKind is the type of a planned operation.
type OperationKind string

// The kinds of planned operations.
const (
	OperationSwitchover       OperationKind = "switchover"
	OperationBeginMaintenance OperationKind = "begin_maintenance"
	OperationEndMaintenance   OperationKind = "end_maintenance"
	OperationRestart          OperationKind = "restart"
	OperationRollingRestart   OperationKind = "rolling_restart"
)

// Restarts reports whether operations of this kind restart members.
func (k OperationKind) Restarts() bool { return k == OperationRestart || k == OperationRollingRestart }

// OperationState says whether a planned operation has ended, and how.
type OperationState string

// The states of a planned operation. Only the first can change.
const (
	OperationRunning  OperationState = "running"
	OperationDone     OperationState = "done"
	OperationFailed   OperationState = "failed"
	OperationCanceled OperationState = "canceled"
)

// The limits of an OperationRequest.
const (
	// DefaultOperationTimeout is the default of OperationRequest.Timeout.
	DefaultOperationTimeout = 5 * time.Minute
	maxOperationMembers     = 64
	maxVersionLength        = 100
)

// OperationRequest asks the cluster to carry out a planned operation.
type OperationRequest struct {
	// Kind is switchover, begin_maintenance, end_maintenance, restart or rolling_restart.
	Kind OperationKind `json:"kind"`
	// Member is a name or ID. It is optional for a switchover, where it is the new master, and absent in a rolling restart.
	Member string `json:"member,omitempty"`
	// Only limits a rolling restart to these members.
	Only []paxos.NodeID `json:"only,omitempty"`
	// SkipVersion makes a rolling restart omit the members that run this release of PhxSQL.
	SkipVersion string `json:"skip_version,omitempty"`
	// DrainWait replaces the setting proxy.drain_wait.
	DrainWait *Seconds `json:"drain_wait_seconds,omitempty"`
	// EngineOnly restarts only mysqld. Patch does so where that is possible, and otherwise restarts the node.
	EngineOnly bool `json:"engine_only,omitempty"`
	Patch      bool `json:"patch,omitempty"`
	Interruption
	// AcceptOtherOwner lets end_maintenance release the holds of all owners.
	AcceptOtherOwner bool `json:"accept_other_owner,omitempty"`
	// MaxWait is how long a step is repeated while the work of clients prevents it.
	MaxWait Seconds `json:"max_wait_seconds,omitempty"`
	// Timeout limits each step, apart from MaxWait and a member's drain and shutdown. The default is five minutes.
	Timeout Seconds `json:"timeout_seconds,omitempty"`
	// By is the caller's self-reported identity, which becomes the owner of the operation.
	By string `json:"by,omitempty"`
}

func (r *OperationRequest) check() error {
	var err error
	switch r.Kind {
	case OperationSwitchover:
	case OperationBeginMaintenance, OperationEndMaintenance, OperationRestart:
		err = requireMember(r.Member)
	case OperationRollingRestart:
		if r.Member != "" {
			err = BadRequest("bad_request", "a rolling restart has no single member", "use the kind restart, or the field only")
		}
	default:
		err = BadRequest("bad_request", fmt.Sprintf("%q is not a kind of operation", r.Kind),
			"use switchover, begin_maintenance, end_maintenance, restart or rolling_restart")
	}
	return cmp.Or(err, r.checkOptions(), r.Check(), CheckDrainWait(r.DrainWait), checkBy(r.By))
}

func (r *OperationRequest) checkOptions() error {
	switch {
	case r.Timeout < 0 || r.MaxWait < 0:
		return BadRequest("bad_request", "the timeout or the wait is negative", "use a positive duration")
	case len(r.Only) > maxOperationMembers || len(r.SkipVersion) > maxVersionLength:
		return BadRequest("bad_request", "the list of members or the version is too long", "")
	case r.Kind != OperationRollingRestart && (len(r.Only) > 0 || r.SkipVersion != ""):
		return BadRequest("bad_request", "only a rolling restart selects members", "omit only and skip_version")
	case (r.EngineOnly || r.Patch) && (!r.Kind.Restarts() || r.NoInterrupt):
		return BadRequest("bad_request", "engine_only and patch apply only to a restart without no_interrupt", "omit one of the fields")
	}
	return nil
}

func (r *OperationRequest) logAttrs() []any {
	return []any{telemetry.KeyAction, string(r.Kind), telemetry.KeyName, r.Member, telemetry.KeyUser, r.By}
}

// PlannedOperation is the record of a switchover, the beginning or end of maintenance, or restarts. It is stored in the
// replicated log. Its times are those of the cluster's clock.
type PlannedOperation struct {
	// ID increases with each operation of the cluster.
	ID uint64 `json:"id"`
	OperationRequest
	// Target is the ID of Member, or 0.
	Target paxos.NodeID `json:"target,omitempty"`
	// Goal is the state that the operation is to reach, as a sentence.
	Goal string `json:"goal"`
	// State is running, done, failed or canceled.
	State     OperationState `json:"state"`
	Requested time.Time      `json:"requested"`
	// Deadline is when the operation fails unless it has completed its current step.
	Deadline time.Time `json:"deadline"`
	Ended    time.Time `json:"ended,omitzero"`
	// Failure says why the operation has failed or was canceled, and FailureStatus is the HTTP status of that error.
	Failure       *Problem `json:"failure,omitempty"`
	FailureStatus int      `json:"failure_status,omitempty"`
	// KeepsHold is set if the target stays in maintenance after the operation, until its owner ends that.
	KeepsHold bool `json:"keeps_hold,omitempty"`
	// Log describes the completed steps.
	Log []OperationEntry `json:"log,omitempty"`
	// Restarted lists the completed restarts.
	Restarted []RestartedMember `json:"restarted,omitempty"`
	// Master is the master when the operation reached its goal, or 0.
	Master paxos.NodeID `json:"master,omitempty"`
	// Progress is what the next leader needs to continue. Its fields can change between releases.
	Progress OperationProgress `json:"progress"`

	// The remaining fields are not stored, but derived from the responding node's status.

	// Waiting is what the operation waits for, and Obstacle the work of clients that is in its way.
	Waiting  string   `json:"waiting,omitempty"`
	Obstacle *Problem `json:"obstacle,omitempty"`
	// Holds lists the members that the operation keeps out of service.
	Holds []paxos.NodeID `json:"holds,omitempty"`
	// Overdue is set if no leader has ended the operation long after its deadline.
	Overdue bool `json:"overdue,omitempty"`
}

// OperationProgress is the position of a running operation.
type OperationProgress struct {
	// Revision counts the changes of the record.
	Revision int `json:"revision"`
	// Step is the current step, Member the member that it concerns, and Began when it began.
	Step   string       `json:"step"`
	Member paxos.NodeID `json:"member,omitempty"`
	Began  time.Time    `json:"began"`
	// Epoch is that of the master that the operation has asked to hand over, or 0.
	Epoch uint64 `json:"epoch,omitempty"`
	// Remaining lists the members that have yet to restart, and Boots identifies their processes before the restart.
	Remaining []paxos.NodeID          `json:"remaining,omitempty"`
	Boots     map[paxos.NodeID]string `json:"boots,omitempty"`
	// EnginePID identifies the mysqld that is to restart. It is 0 if the whole node restarts.
	EnginePID int `json:"engine_pid,omitempty"`
	// HadMaster is false if the operation began without a master, as during an import.
	HadMaster bool `json:"had_master,omitempty"`
	// Releases lists the holds that the current step releases.
	Releases []Hold `json:"releases,omitempty"`
}

// OperationEntry describes a completed step, and what it has cost the clients.
type OperationEntry struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	Harm
	// Omitted is the number of further harmed sessions, for which the record has no room.
	Omitted int `json:"omitted,omitempty"`
}

// RestartedMember is a completed restart.
type RestartedMember struct {
	Node paxos.NodeID `json:"node"`
	Name string       `json:"name"`
	Took Seconds      `json:"took_seconds"`
}

// Running reports whether the operation has not ended.
func (o *PlannedOperation) Running() bool { return o.State == OperationRunning }

// Err returns the error of an operation that has failed or was canceled, and otherwise nil.
func (o *PlannedOperation) Err() error {
	if o.Failure == nil {
		return nil
	}
	return &Error{Status: o.FailureStatus, Problem: *o.Failure}
}

// Harm returns what all steps have cost the clients.
func (o *PlannedOperation) Harm() (all Harm) {
	for _, e := range o.Log {
		harm := e.ListedHarm()
		all.Harmed = append(all.Harmed, harm.Harmed...)
		all.Incomplete = append(all.Incomplete, harm.Incomplete...)
	}
	return all
}

// OmitsSessions reports whether Harm is incomplete because the record has no room.
func (o *PlannedOperation) OmitsSessions() bool {
	return slices.ContainsFunc(o.Log, func(e OperationEntry) bool { return e.Omitted > 0 })
}

// Owner returns By for a terminal.
func (o *PlannedOperation) Owner() string { return printable(o.By) }

// ListedHarm returns the step's Harm, with a note about omitted sessions.
func (e OperationEntry) ListedHarm() Harm {
	if e.Omitted > 0 {
		note := fmt.Sprintf("%d further sessions were interrupted; 'phxsql session interrupted' lists them", e.Omitted)
		e.Incomplete = append([]string{note}, e.Incomplete...)
	}
	return e.Harm
}

// OperationList holds the running operations and the latest finished ones, oldest first.
type OperationList struct {
	Operations []PlannedOperation `json:"operations"`
}

// OperationQuery selects one operation.
type OperationQuery struct{ ID uint64 }

func (q *OperationQuery) params() []param { return []param{{"id", &q.ID}} }

func (q *OperationQuery) check() error { return nil }

// CancelRequest ends a running operation.
type CancelRequest struct {
	ID uint64 `json:"id"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

func (r *CancelRequest) check() error { return checkBy(r.By) }

func (r *CancelRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.ID, telemetry.KeyUser, r.By}
}

// The routes for planned operations.
var (
	// StartOperation records an operation, and returns at once.
	StartOperation = post[OperationRequest, PlannedOperation]("/v1/operations", AccessOperator, commitTimeout,
		Route{Summary: "Start a switchover, maintenance or restarts", LogMessage: "operation requested"})
	// ListOperations returns the operations as far as the node knows them.
	ListOperations = resource[OperationList]("/v1/operations", AccessViewer, statusTimeout,
		Route{Summary: "The running and the latest finished operations", Console: true})
	// GetOperation returns one operation. It fails on a node that cannot reach a majority.
	GetOperation = get[OperationQuery, PlannedOperation]("/v1/operations/show", AccessViewer, statusTimeout,
		Route{Summary: "One operation, and what it waits for"})
	// CancelOperation ends a running operation. It undoes no completed step.
	CancelOperation = post[CancelRequest, PlannedOperation]("/v1/operations/cancel", AccessOperator, commitTimeout,
		Route{Summary: "Cancel a running operation", LogMessage: "cancellation of an operation requested", Console: true})
)
