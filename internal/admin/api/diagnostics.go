package api

import (
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// MaxProfile limits DiagnosticsQuery.Profile.
const MaxProfile = 30 * time.Second

// GetDiagnostics returns a node's own part of the archive that 'phxsql diagnose' writes. It needs
// neither a quorum nor mysqld. It requires AccessOperator, because a profile costs CPU time and the
// files describe the machine.
var GetDiagnostics = get[DiagnosticsQuery, Diagnostics]("/v1/diagnostics", AccessOperator, MaxProfile+15*time.Second,
	Route{Summary: "The node's configuration, mysqld's error log and profiles, without secrets or row data"})

// DiagnosticsQuery selects what GetDiagnostics collects.
type DiagnosticsQuery struct {
	// Profile is the duration of the CPU profile; 0 omits it.
	Profile time.Duration
}

func (q *DiagnosticsQuery) params() []param { return []param{{"profile", &q.Profile}} }

func (q *DiagnosticsQuery) check() error {
	if q.Profile > MaxProfile {
		return BadRequest("bad_request", fmt.Sprintf("profile is %v, but the limit is %v", q.Profile, MaxProfile), "")
	}
	return nil
}

// Diagnostics holds the files that a node has collected.
type Diagnostics struct {
	Node    paxos.NodeID     `json:"node"`
	Version string           `json:"version"`
	Files   []DiagnosticFile `json:"files"`
	Missing []MissingFile    `json:"missing,omitempty"`
}

// DiagnosticFile is one file. In JSON, its content is encoded in base64.
type DiagnosticFile struct {
	Name    string `json:"name"`
	Content []byte `json:"content"`
}

// MissingFile is a file that could not be collected.
type MissingFile struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// IsUnresponsive reports whether a node has received a request, but has not responded in time.
func IsUnresponsive(err error) bool { return errors.Is(err, errNoResponse) }
