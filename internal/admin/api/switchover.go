package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// The names of the refusals that protect the work of clients.
const (
	LongOperationName  = "long_operation"
	WouldInterruptName = "would_interrupt"
)

// Interruption says what a planned operation may cost the clients. By default, it is refused during a LongOperation,
// and interrupts other work that does not finish in time.
type Interruption struct {
	// NoInterrupt refuses the operation instead of interrupting any session.
	NoInterrupt bool `json:"no_interrupt,omitempty"`
	// AcceptLongOperation interrupts large writes, DDL and scheduled events, without waiting for them.
	AcceptLongOperation bool `json:"accept_long_operation,omitempty"`
}

// Check returns an error if the choices contradict each other.
func (i Interruption) Check() error {
	if i.NoInterrupt && i.AcceptLongOperation {
		return BadRequest("bad_request", "the request both forbids and accepts interruptions", "omit --no-interrupt or --accept")
	}
	return nil
}

// SwitchoverRequest asks for a new master.
type SwitchoverRequest struct {
	// To is the name or ID of the new master. If it is empty, the cluster chooses.
	To string `json:"to"`
	Interruption
}

func (r *SwitchoverRequest) check() error { return r.Check() }

func (r *SwitchoverRequest) logAttrs() []any { return []any{telemetry.KeyTo, r.To} }

// SwitchoverResult describes a completed switchover.
type SwitchoverResult struct {
	// Took is the time from the request until the new master served clients.
	Took Seconds `json:"took_seconds"`
	Harm
}

// SwitchoverQuery asks what a switchover would do.
type SwitchoverQuery struct {
	// To is as in SwitchoverRequest.
	To string
}

func (q *SwitchoverQuery) params() []param { return []param{{"to", &q.To}} }

func (q *SwitchoverQuery) check() error { return nil }

// SwitchoverPreview is what a switchover or a drain would do now. Its Harm omits the sessions of LongOperations.
type SwitchoverPreview struct {
	Master paxos.NodeID `json:"master"`
	// Target equals Master if the master would stay.
	Target paxos.NodeID `json:"target"`
	// LongOperations lists the work that the switchover would wait for.
	LongOperations []LongOperation `json:"long_operations,omitempty"`
	// Unverified describes a comparison of the target's rows that it would wait for.
	Unverified string `json:"unverified,omitempty"`
	Harm
}

// DrainQuery asks what the drain of a member would do.
type DrainQuery struct {
	// Member is a name or ID.
	Member string
}

func (q *DrainQuery) params() []param { return []param{{"member", &q.Member}} }

func (q *DrainQuery) check() error { return requireMember(q.Member) }

// LongOperation is a large write, its rollback, DDL, or a run of a scheduled event on the master.
type LongOperation struct {
	// ID is the session's connection ID on the master.
	ID uint32 `json:"id"`
	// Via is the member that the client is connected to.
	Via    paxos.NodeID `json:"via"`
	Client string       `json:"client"`
	User   string       `json:"user"`
	// Work is as in HarmedSession.
	Work   string `json:"work,omitempty"`
	Reason string `json:"reason"`
}

// String returns one line for a terminal.
func (o LongOperation) String() string {
	if o.Work != "" {
		return HarmedSession{Via: o.Via, Work: o.Work, Reason: o.Reason}.String()
	}
	return printable(fmt.Sprintf("session %d of %s from %s through member %d: %s", o.ID, o.User, o.Client, o.Via, o.Reason))
}

// EventWork begins the Work of a scheduled event.
const EventWork = "scheduled event"

// IsEvent reports whether the operation is a run of a scheduled event.
func (o LongOperation) IsEvent() bool { return strings.HasPrefix(o.Work, EventWork) }

// IsOf reports whether the operation is the work of the given session.
func (o LongOperation) IsOf(s HarmedSession) bool {
	return o.Via == s.Via && o.Client == s.Client && o.Work == s.Work
}

// RefuseLongOperations returns the refusal of a switchover or a drain during the given operations, or nil if there are none.
func RefuseLongOperations(list []LongOperation) error {
	if len(list) == 0 {
		return nil
	}
	what := "a large write or DDL"
	if list[0].Work != "" {
		what = "a long operation"
	}
	return Refused(LongOperationName, what+" has not finished: "+firstFew(list),
		"nothing was interrupted; wait longer with --max-wait, or end that work with --accept "+LongOperationName+
			" (if the command lacks these options, run 'phxsql switchover' first)")
}

// Refusal returns the error of an operation that must not cause the foreseen harm, or nil if there is certainly none.
func (r Harm) Refusal() error {
	const hint = "nothing was interrupted; wait longer with --max-wait, or omit --no-interrupt"
	switch lost := slices.DeleteFunc(slices.Clone(r.Harmed), func(s HarmedSession) bool { return s.Resumes }); {
	case len(lost) > 0:
		slices.SortStableFunc(lost, func(x, y HarmedSession) int { return y.certainty() - x.certainty() })
		return Refused(WouldInterruptName, "a session could be interrupted: "+firstFew(lost), hint)
	case len(r.Incomplete) > 0:
		return Refused(WouldInterruptName, "not all sessions could be checked: "+strings.Join(r.Incomplete, "; "), hint)
	}
	return nil
}

// AddTo returns the error of a failed operation, with the sessions that the operation has harmed.
func (r Harm) AddTo(err error) error {
	if err == nil || len(r.Harmed) == 0 {
		return err
	}
	e := *ToError(err)
	e.Reason += "; interrupted meanwhile: " + firstFew(r.Harmed)
	return &e
}

// firstFew describes a list within one line.
func firstFew[T fmt.Stringer](list []T) string {
	const named = 3
	var parts []string
	for _, x := range list[:min(len(list), named)] {
		parts = append(parts, x.String())
	}
	if len(list) > named {
		parts = append(parts, fmt.Sprintf("and %d more", len(list)-named))
	}
	return strings.Join(parts, "; ")
}
