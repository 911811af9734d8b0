package api

import (
	"context"
	"net/http"
)

// ReadinessReporter is a node that can tell whether it is ready.
type ReadinessReporter interface {
	// NotReady returns "" if the node serves clients and another member may be restarted, and
	// otherwise the reason. Anyone may read it.
	NotReady(ctx context.Context) string
}

// Probe is the response of /livez and /readyz.
type Probe struct {
	OK     bool   `json:"ok"`
	Reason string `json:"reason,omitempty"`
}

// probeRoutes are for schedulers, such as Kubernetes.
func probeRoutes(node Node, route func(method, path string, h http.HandlerFunc)) {
	route("GET", "/livez", live)
	if n, ok := node.(ReadinessReporter); ok {
		route("GET", "/readyz", func(w http.ResponseWriter, r *http.Request) { writeProbe(w, r, n.NotReady(r.Context())) })
	}
}

// live does not depend on mysqld or on other members: a restart of the node would repair neither.
func live(w http.ResponseWriter, r *http.Request) { writeProbe(w, r, "") }

func writeProbe(w http.ResponseWriter, r *http.Request, reason string) {
	code := http.StatusOK
	if reason != "" {
		code = http.StatusServiceUnavailable
	}
	writeJSON(w, r, code, Probe{OK: reason == "", Reason: reason})
}
