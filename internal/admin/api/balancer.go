package api

import (
	"fmt"
	"net/http"
	"time"
)

// balancerRoutes registers the health checks for load balancers, which send clients to the nodes
// that respond with 200.
func (s *Server) balancerRoutes(route func(method, path string, h http.HandlerFunc)) {
	route("GET", "/primary", func(w http.ResponseWriter, r *http.Request) {
		m := s.self(r)
		// The node that replicates from a source server also qualifies: its read-write port
		// forwards to the source.
		writeHealth(w, r, m, m.Master || m.Follow != nil && m.Follow.Connected && m.Follow.State == FollowRuns)
	})
	route("GET", "/replica", func(w http.ResponseWriter, r *http.Request) {
		limit, err := maxLag(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		m := s.self(r)
		writeHealth(w, r, m, m.State == StateFollower && !m.Hangs() && (limit == 0 || withinLag(m, limit)))
	})
}

func writeHealth(w http.ResponseWriter, r *http.Request, m MemberStatus, ok bool) {
	code := http.StatusOK
	if !ok {
		code = http.StatusServiceUnavailable
	}
	writeJSON(w, r, code, Health{OK: ok, State: m.State})
}

// maxLag parses the maximum replication lag that the request accepts; 0 is no limit.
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

// withinLag reports whether a follower's replication lag is within the limit. A follower that knows
// no leader cannot determine its lag.
func withinLag(m MemberStatus, limit time.Duration) bool {
	return m.Lease.Holder != 0 && time.Duration(m.LagSeconds) <= limit
}
