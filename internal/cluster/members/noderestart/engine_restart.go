package noderestart

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// callRestartEngine tells a member to restart only its mysqld. The member keeps its vote, so the leader is not asked.
var callRestartEngine = peers.Declare[peers.Nothing, peers.Nothing]("restart_engine")

// nodeOptions matches the options of mysqld that the node itself reads when it starts.
var nodeOptions = regexp.MustCompile(`^(ssl|tls|session_track_|event_scheduler$|require_secure_transport$)`)

// changedNodeOption returns one of the nodeOptions that differs between two sets of options, or "".
func changedNodeOption(before, after map[string]string) string {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after))) {
		old, had := before[name]
		value, has := after[name]
		if (had != has || old != value) && nodeOptions.MatchString(sqltext.CanonicalOption(name)) {
			return name
		}
	}
	return ""
}

// onRestartEngine checks the installation and the options that are now on disk, and schedules a restart of mysqld
// with them.
func (r *Restarter) onRestartEngine(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (none peers.Nothing, err error) {
	const wholeNode = "restart the whole node, without --engine-only"
	if r.o.Runs() == "" {
		return none, api.Refused("no_engine", "this node runs no mysqld", wholeNode)
	}
	if err := r.checkSelf(ctx); err != nil {
		return none, err
	}
	file, err := r.o.Config()
	if err != nil {
		return none, wouldFail(err)
	}
	in, err := file.FindEngine(ctx)
	if err != nil {
		return none, wouldFail(err)
	}
	if runs := r.o.Server.Install().Version; in.Version.Series() != runs.Series() || in.Version.Flavor != runs.Flavor {
		return none, api.Refused(api.NeedsNodeRestart, in.Version.String()+" is not a patch release of "+runs.String(), wholeNode)
	}
	if name := changedNodeOption(r.o.StartOptions, file.Engine.Options); name != "" {
		return none, api.Refused(api.NeedsNodeRestart, "the option "+name+" has changed, which the node itself uses", wholeNode)
	}
	if err := r.ServerWith(file, in).Validate(ctx); err != nil {
		return none, wouldFail(err)
	}
	if err := r.o.RestartEngine(in, file.Engine.Options); err != nil {
		return none, err
	}
	r.rememberInstall(in)
	return none, nil
}
