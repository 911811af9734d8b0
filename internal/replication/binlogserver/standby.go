package binlogserver

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// StandbyEvent is what a standby cluster tells its primary; see package standbys.
type StandbyEvent string

// The events.
const (
	StandbyReplicates StandbyEvent = "replicates"
	StandbyPromoted   StandbyEvent = "promoted"
	StandbyLeaves     StandbyEvent = "leaves"
)

// maxClusterID limits the length of StandbyReport.Cluster.
const maxClusterID = 64

// StandbyReport is a message from a standby cluster to its primary.
type StandbyReport struct {
	Cluster string       `json:"cluster"` // the ID of the standby
	Event   StandbyEvent `json:"event"`
}

// Statement returns the statement that sends the report. It can stop the primary's writes, and so
// requires RELOAD, like FLUSH TABLES WITH READ LOCK, in addition to REPLICATION SLAVE.
func (r StandbyReport) Statement() string {
	return "DO @@GLOBAL.phxsql_standby, " + sqltext.Text(r.Cluster) + ", " + sqltext.Text(string(r.Event))
}

// standby executes StandbyReport.Statement, given its tokens after the variable.
func (s *Server) standby(ctx context.Context, x Session, args sqltext.Tokens) error {
	if err := mayRead(x); err != nil {
		return err
	}
	if err := queryOf(x).needs("RELOAD", "FLUSH_TABLES"); err != nil { // a cluster stores RELOAD as its equivalents
		return err
	}
	var r StandbyReport
	if len(args) == 4 && args[1].Kind == sqltext.String && args[3].Kind == sqltext.String {
		r = StandbyReport{Cluster: args[1].Value(), Event: StandbyEvent(args[3].Value())}
	}
	if r.Cluster == "" || len(r.Cluster) > maxClusterID || !slices.Contains([]StandbyEvent{StandbyReplicates, StandbyPromoted, StandbyLeaves}, r.Event) {
		return refusal(wire.CodeSyntax, stateDenied, "phxsql: the report of the standby is malformed")
	}
	if err := s.o.Standby(ctx, r); err != nil {
		return refusal(wire.CodeUnknown, stateGeneral, "phxsql: %v", err)
	}
	return writeOK(x)
}
