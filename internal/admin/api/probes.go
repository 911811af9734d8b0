package api

import "time"

// Probe is the response of /livez and /readyz.
type Probe struct {
	OK     bool   `json:"ok"`
	Reason string `json:"reason,omitempty"`
}

// Health is the response of /healthz, /primary and /replica.
type Health struct {
	OK    bool  `json:"ok"`
	State State `json:"state"`
}

// ReplicaQuery holds the query parameter of the /replica health check.
type ReplicaQuery struct {
	// MaxLag is the highest replication lag that the caller accepts; nil is no limit.
	MaxLag *time.Duration
}

func (q *ReplicaQuery) params() []param { return []param{{"max_lag", &q.MaxLag}} }

func (q *ReplicaQuery) check() error {
	if q.MaxLag != nil && *q.MaxLag == 0 {
		return BadRequest("bad_request", "max_lag is 0", "use a positive duration, such as max_lag=5s")
	}
	return nil
}
