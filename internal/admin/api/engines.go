package api

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// MemberEngine holds the MySQL release that a member runs now, and the release that it would run
// after a restart. Both are empty for a witness.
type MemberEngine struct {
	Member  paxos.NodeID `json:"member"`
	Running string       `json:"runs"`
	Next    string       `json:"next"`
	// NewBuild is set if Next is the running release in another build, such as one with updated libraries.
	NewBuild bool `json:"new_build,omitempty"`
	// Latest is the MySQL release that an upgrade to a later series would select. Older PhxSQL
	// releases omit this field.
	Latest string `json:"latest,omitempty"`
	// Problem is the reason why the releases are unknown.
	Problem string `json:"problem,omitempty"`
}

// SeriesRequest names a member and a MySQL release series, such as "9.7". AllowSeries uses this
// type for both its request and its response.
type SeriesRequest struct {
	Member paxos.NodeID `json:"member"`
	Series string       `json:"series"`
}

func (r *SeriesRequest) check() error {
	if r.Member == 0 || r.Series == "" || install.Series(r.Series) != r.Series {
		return BadRequest("bad_series", "a member ID and a series such as 9.7 are required", "")
	}
	return nil
}

func (r *SeriesRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, uint64(r.Member), telemetry.KeyVersion, r.Series}
}

// inventoryTimeout limits a request that reads the definition of every object.
const inventoryTimeout = 15 * time.Minute

// EngineQuery selects the MySQL release to check the cluster against.
type EngineQuery struct {
	// Release is a release such as 9.7.4. If it is empty, the master's release is used.
	Release string
}

func (q *EngineQuery) params() []param { return []param{{"release", &q.Release}} }

func (q *EngineQuery) check() error {
	if q.Release != "" && sqltext.ParseVersion(q.Release) <= 0 {
		return BadRequest("bad_release", "release is not a MySQL release such as 9.7.4", "")
	}
	return nil
}

// EngineReport lists what a MySQL release would get wrong or reject in the cluster.
type EngineReport struct {
	// Running is the master's release, and Release the one that was checked.
	Running  string          `json:"runs"`
	Release  string          `json:"release"`
	Findings []EngineFinding `json:"findings"`
	// Notes names the objects that are affected only for some statements or data. They do not prevent an upgrade.
	Notes []EngineFinding `json:"notes,omitempty"`
}

// EngineFinding is a known defect or incompatibility of MySQL, with what it affects.
type EngineFinding struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Remedy  string `json:"remedy"`
	// New is true if the master's release does not have it.
	New bool `json:"new"`
	// Affected names the objects, accounts or members.
	Affected []string `json:"affected"`
}

// TrialRequest asks a member to open all tables, resolve all views and load all stored programs.
type TrialRequest struct {
	Member paxos.NodeID `json:"member"`
	// Later, if true, makes the member do so on a temporary copy of its data, with the later series
	// that is installed on its machine. Otherwise it uses its running server.
	Later bool `json:"later,omitempty"`
}

func (r *TrialRequest) check() error {
	if r.Member == 0 {
		return BadRequest("no_member", "a member ID is required", "")
	}
	return nil
}

func (r *TrialRequest) logAttrs() []any { return []any{telemetry.KeyMember, uint64(r.Member)} }

// TrialResult is the outcome of a TrialRequest.
type TrialResult struct {
	// Unresolved holds the server's error for each object or account that it cannot use.
	Unresolved map[string]string `json:"unresolved"`
}

// WrongSeries returns the error for a new member whose MySQL series differs from the cluster's.
func WrongSeries(has, cluster string) *Error {
	return Refused(problem.WrongSeries, "the new node has MySQL "+has+", but the cluster runs "+cluster,
		"on its machine, run 'phxsql setup' with --series "+cluster+", or set engine.basedir to an installation of that series")
}

// EngineCheck is the result of 'phxsql engine check' for one MySQL build.
type EngineCheck struct {
	Release  string        `json:"release"`
	Basedir  string        `json:"basedir"`
	Outdated string        `json:"outdated,omitempty"`
	Probes   []EngineProbe `json:"probes"`
	// Cluster is absent if no cluster was checked.
	Cluster *EngineReport `json:"cluster,omitempty"`
}

// EngineProbe is a build's answer to the probe for a known defect.
type EngineProbe struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Verdict string `json:"verdict"`
	Answer  string `json:"answer"`
	Want    string `json:"want"`
}
