package rolling

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// PutBack returns an upgraded member to the master's MySQL series, and waits until it has rebuilt its data.
func PutBack(ctx context.Context, c *api.Client, who string, o Options) error {
	r := restarter{Options: o, client: c, hadMaster: true}
	st, m, err := r.findRunning(ctx, who)
	if err != nil {
		return err
	}
	master, ok := st.CurrentMaster()
	switch {
	case !ok:
		return api.Refused(problem.NoMaster, "the cluster has no master", "see the problems in 'phxsql status'")
	case !install.NewerSeries(m.Engine.Version, master.Engine.Version):
		return api.Refused("cannot_put_back", m.DisplayName()+" does not run a later MySQL series than the master",
			"'phxsql status' shows the versions; see 'Downgrading' in docs/operate/upgrading.md")
	}
	for _, other := range st.Members {
		c.AddFallbacks(other.AdminAddr)
	}
	series := install.Series(master.Engine.Version)
	fmt.Fprintf(o.Out, "putting %s back on MySQL %s; it rebuilds its data, and 'phxsql status' shows the progress\n", m.DisplayName(), series)
	if err := r.restartEarlier(ctx, m, &seriesChange{from: master.Engine.Version}); err != nil {
		return err
	}
	fmt.Fprintf(o.Out, "%s serves with MySQL %s again\n", m.DisplayName(), series)
	return nil
}

// stoppedProblems are those of a member that has stopped following the master.
var stoppedProblems = []string{problem.Rebuilding, problem.Diverged, problem.ReplicationStopped, problem.EngineCrashed}

// putBackHint returns the remedy for a member that has stopped on a later series than the master's, and has no donor
// of that series. For any other member, it returns "".
func putBackHint(st api.Status, m api.MemberStatus) string {
	master, hasMaster := st.CurrentMaster()
	_, stopped := firstProblem(m, stoppedProblems...)
	series := install.Series(m.Engine.Version)
	isDonor := func(other api.MemberStatus) bool {
		return other.ID != m.ID && other.Alive && other.State == api.StateFollower && install.Series(other.Engine.Version) == series
	}
	if !hasMaster || !stopped || !install.NewerSeries(m.Engine.Version, master.Engine.Version) || slices.ContainsFunc(st.Members, isDonor) {
		return ""
	}
	return fmt.Sprintf("it runs MySQL %s, and has no member of that series to clone: run 'phxsql engine upgrade --put-back %s'",
		series, display.ShellWord(m.DisplayName()))
}

// AdvisePutBack replaces the hints that promise an automatic repair, for the members that need PutBack.
func AdvisePutBack(st api.Status) {
	for i, m := range st.Members {
		advice := putBackHint(st, m)
		if advice == "" {
			continue
		}
		problems := slices.Clone(m.Problems) // an announcement shares them
		for j, p := range problems {
			if slices.Contains(stoppedProblems, p.Name) || p.Name == problem.RowsDiffer || p.Name == problem.StepFailing {
				problems[j].Hint = advice
			}
		}
		st.Members[i].Problems = problems
	}
}
