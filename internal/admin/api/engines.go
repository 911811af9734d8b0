package api

import (
	"context"
	"net/http"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// EngineKeeper is a node that knows the members' MySQL releases.
type EngineKeeper interface {
	Engines(ctx context.Context) ([]MemberEngine, error)
	// AllowSeries lets a member's next start upgrade its data to a later series.
	AllowSeries(ctx context.Context, req SeriesRequest) (SeriesRequest, error)
}

// MemberEngine tells which release of MySQL a member runs, and which it would run after a restart.
// Both are empty for a witness.
type MemberEngine struct {
	Member paxos.NodeID `json:"member"`
	Runs   string       `json:"runs"`
	Next   string       `json:"next"`
	// Latest is the release that an upgrade to a later series would select. Older releases omit it.
	Latest string `json:"latest,omitempty"`
	// Problem is the reason why the releases are unknown.
	Problem string `json:"problem,omitempty"`
}

// SeriesRequest names a member and a MySQL series, such as "9.7". It is also the response.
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

const (
	enginesPath = "/v1/members/engines"
	seriesPath  = "/v1/members/series"
)

func (s *Server) engineRoutes(route func(method, path string, h http.HandlerFunc)) {
	k, ok := s.o.Node.(EngineKeeper)
	if !ok {
		return
	}
	route("GET", enginesPath, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
		defer cancel()
		all, err := k.Engines(ctx)
		for i := range all {
			all[i].Problem = joinLines(all[i].Problem)
		}
		s.respond(w, r, all, err)
	})
	route("POST", seriesPath, post(s, "upgrade to a later series requested", switchTimeout, k.AllowSeries))
}

// Engines returns the members' MySQL releases.
func Engines(ctx context.Context, c *Client) ([]MemberEngine, error) {
	var all []MemberEngine
	err := c.do(ctx, "GET", enginesPath, nil, nil, &all)
	return all, err
}

// AllowSeries lets a member's next start upgrade its data to a later series.
func AllowSeries(ctx context.Context, c *Client, req SeriesRequest) error {
	return c.do(ctx, "POST", seriesPath, nil, req, &SeriesRequest{})
}

// WrongSeries refuses a new member that has another MySQL series than the cluster.
func WrongSeries(has, cluster string) *Error {
	return Refused("wrong_series", "the new node has MySQL "+has+", but the cluster runs "+cluster,
		"on its machine, run 'phxsql setup' with --series "+cluster+", or set engine.basedir to an installation of that series")
}
