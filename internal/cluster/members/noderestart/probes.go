package noderestart

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/defects/scratch"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// Unresolved is the name of the finding that the later series cannot use objects that work today.
const Unresolved = "unresolved"

// Describe returns the check of a build without any results.
func Describe(in install.Install) api.EngineCheck {
	release := in.Version.Release()
	return api.EngineCheck{Release: release, Basedir: in.Basedir, Outdated: defects.Outdated(in.Version.Flavor, release), Probes: []api.EngineProbe{}}
}

// Probe runs the probes for known defects on a temporary server in dir, and then removes dir.
func Probe(ctx context.Context, in install.Install, dir string) ([]api.EngineProbe, error) {
	results, err := scratch.Probe(ctx, in, dir)
	var probes []api.EngineProbe
	for _, r := range results {
		probes = append(probes, api.EngineProbe{Name: r.Name, Summary: r.Summary, Verdict: string(r.Verdict), Answer: r.Answer, Want: r.Probe.Want})
	}
	return probes, errors.Join(err, os.RemoveAll(dir))
}

// IsUnexpected reports whether a probe has a wrong answer that is not known for its release.
func IsUnexpected(p api.EngineProbe) bool { return p.Verdict == string(scratch.Unexpected) }

// NewlyUnresolved lists the objects that resolve only before an upgrade between two releases.
func NewlyUnresolved(before, after api.TrialResult, from, to string) api.EngineFinding {
	f := api.EngineFinding{
		Name: Unresolved, Summary: "MySQL " + to + " cannot use objects or accounts that work with " + from,
		Remedy: "change or drop them", New: true,
	}
	for _, name := range slices.Sorted(maps.Keys(after.Unresolved)) {
		if _, already := before.Unresolved[name]; !already {
			f.Affected = append(f.Affected, name+": "+after.Unresolved[name])
		}
	}
	return f
}
