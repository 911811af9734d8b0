package api

import (
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// RehearsalLease is how long a rehearsal continues without a renewal; see RehearsalQuery.Renew.
const RehearsalLease = 15 * time.Second

// RehearsalRequest starts a rehearsal. During an import, only For may be set.
type RehearsalRequest struct {
	// Member is the name or ID of the host. The default is a learner, or else a follower.
	Member string `json:"member,omitempty"`
	// Series or Basedir selects the candidate on the host's machine. The default is the installation that an
	// upgrade to a later series would select.
	Series  string `json:"series,omitempty"`
	Basedir string `json:"basedir,omitempty"`
	// BufferPool is the size of the candidate's buffer pool. The default depends on the host's memory.
	BufferPool int64 `json:"buffer_pool_bytes,omitempty"`
	// For is how long statements are sampled; 0 means until the rehearsal is stopped.
	For Seconds `json:"for_seconds,omitempty"`
}

func (r *RehearsalRequest) check() error {
	const smallestPool = 5 << 20
	switch {
	case install.Series(r.Series) != r.Series:
		return BadRequest("bad_series", "the series must have the form 9.7", "")
	case r.Basedir != "" && !filepath.IsAbs(r.Basedir):
		return BadRequest("bad_basedir", "the directory of the candidate must be an absolute path on the host's machine", "")
	case r.BufferPool != 0 && r.BufferPool < smallestPool:
		return BadRequest("bad_buffer_pool", "the buffer pool must have at least 5 MiB", "")
	case r.For < 0:
		return BadRequest("bad_duration", "the duration is negative", "")
	}
	return nil
}

// role requires AccessAdmin for a directory, because the host runs the program in it.
func (r *RehearsalRequest) role() Access {
	if r.Basedir != "" {
		return AccessAdmin
	}
	return AccessOperator
}

func (r *RehearsalRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, r.Member, telemetry.KeyVersion, r.Series, telemetry.KeyDir, r.Basedir}
}

// RehearsalStarted identifies a new rehearsal.
type RehearsalStarted struct {
	ID string `json:"id"`
	// Ticket is the value for RehearsalQuery.Renew.
	Ticket string `json:"ticket"`
}

// RehearsalQuery selects a rehearsal.
type RehearsalQuery struct {
	// ID is empty for the running rehearsal, or else the latest.
	ID string
	// Renew is a RehearsalStarted.Ticket. It lets that rehearsal continue for RehearsalLease.
	Renew string
	// Brief omits the report's statements.
	Brief bool
}

func (q *RehearsalQuery) params() []param {
	return []param{{"id", &q.ID}, {"renew", &q.Renew}, {"brief", &q.Brief}}
}

func (q *RehearsalQuery) check() error { return nil }

// RehearsalTarget names the rehearsal to stop.
type RehearsalTarget struct {
	// ID is empty for the running rehearsal.
	ID string `json:"id,omitempty"`
}

func (t *RehearsalTarget) check() error    { return nil }
func (t *RehearsalTarget) logAttrs() []any { return []any{telemetry.KeyName, t.ID} }

// RehearsalPhase is the step at which a rehearsal is.
type RehearsalPhase string

// The phases, in their order. An import has only the last two.
const (
	RehearsalChecking  RehearsalPhase = "checking"  // probes the candidate, and searches the schema
	RehearsalCopying   RehearsalPhase = "copying"   // clones the host's data
	RehearsalStarting  RehearsalPhase = "starting"  // starts the candidate, which upgrades the copy and catches up
	RehearsalComparing RehearsalPhase = "comparing" // samples statements, and runs them on both servers
	RehearsalEnded     RehearsalPhase = "ended"     // the candidate and its data are gone
)

// Rehearsal is the state and the outcome of a rehearsal.
type Rehearsal struct {
	ID    string         `json:"id"`
	Phase RehearsalPhase `json:"phase"`
	// Progress says how far the phase has come, if that is known.
	Progress string `json:"progress,omitempty"`
	// Verdict covers Check, Failure, Interrupted, Incomplete and Report.
	Verdict RehearsalVerdict `json:"verdict"`
	// Member runs the rehearsal, and Host is its name.
	Member paxos.NodeID `json:"member"`
	Host   string       `json:"host"`
	// Source is the address of the source server, if that is compared with the cluster during an import.
	Source string    `json:"source,omitempty"`
	Began  time.Time `json:"began"`
	Ended  time.Time `json:"ended,omitzero"`
	// Check is absent during an import.
	Check *EngineCheck `json:"check,omitempty"`
	// Failure says that the candidate has failed to start, has exited, or has stopped replicating.
	Failure rowdata.Message `json:"failure,omitempty"`
	// Interrupted says why the rehearsal has ended early, if the candidate is not at fault.
	Interrupted rowdata.Message `json:"interrupted,omitempty"`
	// Stalled says why the latest round has failed.
	Stalled rowdata.Message `json:"stalled,omitempty"`
	// Incomplete names the members whose clients were not sampled for some time.
	Incomplete []string        `json:"incomplete,omitempty"`
	Report     RehearsalReport `json:"report"`
}
