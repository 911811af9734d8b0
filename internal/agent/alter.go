package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/alter"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
)

// newAlterFollower builds the component that starts a long ALTER TABLE on this follower while the
// master is still executing the same statement, so that the statement causes less replication lag.
func newAlterFollower(ctx context.Context, a *Agent) (*alter.Follower, error) {
	return alter.NewFollower(ctx, alter.Options{
		Dir: a.cfg.Node.DataDir, Server: a.db.Server, Executed: a.db.ExecutedSet, Logged: a.journal.Executed, ServerUUID: a.db.ServerUUID,
		Source: source.Options{
			User: sourceUser, ServerID: sourceServerID, ServerUUID: deriveUUID(a.secret, "alter"), ServerVersion: a.release,
		},
		Engine: a.release, Logger: a.component("alter"),
	})
}

// newAlterAnnouncer builds the component with which the master tells the followers about a long
// ALTER TABLE that it is executing, so that they can start the statement early.
func newAlterAnnouncer(a *Agent) *alter.Announcer {
	return &alter.Announcer{
		Server: a.db.Alters, Refuses: a.inputs.Refuses, Engine: a.release,
		Active: func() bool {
			s := a.loop.Last()
			return s != nil && s.View.Lead.Self && s.View.Engine.Writable && s.View.Engine.State == decide.EngineRunning &&
				a.settings.Now().Replication.ConcurrentAlter && len(a.group.Leader().Members.List) > 1
		},
		Place:  func(ctx context.Context, text []byte) error { return a.events.AppendNotice(ctx, entry.Alter, text) },
		Logger: a.component("alter"),
	}
}
