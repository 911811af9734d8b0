package api

import (
	"fmt"
	"net/http"
	"time"
)

// balancerRoutes are for load balancers, which send clients to the nodes that answer 200.
func (s *Server) balancerRoutes(route func(method, path string, h http.HandlerFunc)) {
	route("GET", "/primary", func(w http.ResponseWriter, r *http.Request) {
		m := s.self(r)
		// The port of whoever reads a server that the cluster follows leads there.
		suits(w, r, m, m.Master || m.Follow != nil && m.Follow.Connected && m.Follow.State == FollowRuns)
	})
	route("GET", "/replica", func(w http.ResponseWriter, r *http.Request) {
		limit, err := maxLag(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		m := s.self(r)
		suits(w, r, m, m.State == StateFollower && !m.Hangs() && (limit == 0 || fresh(m, limit)))
	})
}

func suits(w http.ResponseWriter, r *http.Request, m MemberStatus, ok bool) {
	code := http.StatusOK
	if !ok {
		code = http.StatusServiceUnavailable
	}
	writeJSON(w, r, code, Health{OK: ok, State: m.State})
}

// maxLag reads how old the rows of a follower may be; 0 is no limit.
func maxLag(r *http.Request) (time.Duration, error) {
	text := r.URL.Query().Get("max_lag")
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, BadRequest("bad_request", fmt.Sprintf("max_lag is %q", text), "use a duration with a unit, such as max_lag=5s")
	}
	return d, nil
}

// fresh reports that a follower's rows are no older than the limit. One that hears of no leader
// does not know what it lacks.
func fresh(m MemberStatus, limit time.Duration) bool {
	return m.Lease.Holder != 0 && time.Duration(m.LagSeconds) <= limit
}
