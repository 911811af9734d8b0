package api

import (
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// MemberEngine holds the MySQL release that a member runs now, and the release that it would run
// after a restart. Both are empty for a witness.
type MemberEngine struct {
	Member  paxos.NodeID `json:"member"`
	Running string       `json:"runs"`
	Next    string       `json:"next"`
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

// WrongSeries returns the error for a new member whose MySQL series differs from the cluster's.
func WrongSeries(has, cluster string) *Error {
	return Refused("wrong_series", "the new node has MySQL "+has+", but the cluster runs "+cluster,
		"on its machine, run 'phxsql setup' with --series "+cluster+", or set engine.basedir to an installation of that series")
}
