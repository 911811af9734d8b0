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

// Balancers describes the regular callers of a member's /readyz.
type Balancers struct {
	// Interval is the time between the checks of the slowest one.
	Interval Seconds `json:"interval_seconds"`
	// Readmitting is set while they have yet to see that the member has returned. Other members wait before they leave.
	Readmitting bool `json:"readmitting,omitempty"`
}

// ReadinessQuery holds the query parameter of /readyz.
type ReadinessQuery struct {
	// Port is "rw", "ro", "split" or CombinedPorts. If it is empty, the check covers the whole node.
	Port string
}

// CombinedPorts is the ReadinessQuery.Port for a scheduler that has only one check for all ports. It covers the
// whole node, but tolerates a master that refuses clients while the node's read-only port works.
const CombinedPorts = "combined"

func (q *ReadinessQuery) params() []param { return []param{{"port", &q.Port}} }

func (q *ReadinessQuery) check() error {
	switch q.Port {
	case "", "rw", "ro", "split", CombinedPorts:
		return nil
	}
	return BadRequest("bad_request", "the port is unknown", "use port=rw, port=ro, port=split or port=combined")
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
