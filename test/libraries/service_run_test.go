package libraries

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The kinds of programs that are compared with a stock server.
const (
	kindService   = "service"
	kindExclusive = "exclusive"
	kindCursor    = "cursor"
	kindMigration = "migration"
)

// service is a program whose name is KIND/LIBRARY/SETTINGS/NAME.
type service struct {
	name                    string
	kind, library, settings string
	runner                  *runner
	database                *database
	reference
}

// startServices starts the runners of languages, and returns their selected programs.
func startServices(t *testing.T, account credentials, languages []language, selected func(name string) bool) (services []*service, databases []*database) {
	for _, l := range languages {
		d := readDatabase(t, l)
		databases = append(databases, d)
		r := startRunnerAs(t, account, l)
		for _, name := range r.programs {
			if isTransfer(name) || !selected(name) {
				continue
			}
			parts := strings.Split(name, "/")
			if len(parts) != 4 || !slices.Contains([]string{kindService, kindExclusive, kindCursor, kindMigration}, parts[0]) {
				t.Fatalf("%s is not of the form KIND/LIBRARY/SETTINGS/NAME", name)
			}
			services = append(services, &service{name: name, kind: parts[0], library: parts[1], settings: parts[2], runner: r, database: d})
		}
	}
	return services, databases
}

// serviceRun is one run of a service, with a tenant of its own.
type serviceRun struct {
	*service
	database *database // the service's, or a copy for an exclusive run
	tenant   int
	relay    *relay
	await    func() outcome
	told     outcome
	stored   state
}

// tenants creates runs with unique tenants.
type tenants struct {
	certificate tls.Certificate
	last        int
}

// newRun returns a run whose relay still lacks a target.
func (n *tenants) newRun(s *service) *serviceRun {
	n.last++
	x := &serviceRun{service: s, database: s.database, tenant: n.last, relay: &relay{certificate: n.certificate}}
	if s.kind == kindExclusive {
		own := *s.database
		own.name = fmt.Sprintf("exclusive_%d", x.tenant)
		x.database = &own
	}
	return x
}

func (x *serviceRun) start(t *testing.T, target string) {
	x.relay.target = target
	x.relay.listen(t)
	x.await = x.runner.start(t, x.name, x.relay, x.tenant)
}

func (x *serviceRun) finish() {
	x.told = x.await()
	x.relay.listener.Close()
}

// runCalmly runs the program without a pause.
func (x *serviceRun) runCalmly(t *testing.T, s store, target string) {
	runs := []*serviceRun{x}
	s.prepare(t, runs)
	x.start(t, target)
	x.finish()
	testenv.Eventually(t, "the end of the connections of "+x.name, x.relay.idle)
	s.collect(t, runs)
}

// awaitPause waits until the run has reached its pause.
func (x *serviceRun) awaitPause(t *testing.T) {
	paused := func() bool { return x.relay.count() >= x.relay.pauseAt }
	testenv.Eventually(t, fmt.Sprintf("command %d of %s", x.relay.pauseAt, x.name), func() bool {
		return paused() || (!x.runner.running(x.tenant) && x.relay.idle())
	})
	if !paused() {
		t.Fatalf("%s has ended before command %d: %v\nIt has sent:\n%s", x.name, x.relay.pauseAt, x.await(), numbered(x.relay.sent()))
	}
}

// numbered lists commands, each on its own line.
func numbered(commands []string) string {
	var list strings.Builder
	for i, command := range commands {
		fmt.Fprintf(&list, "%4d  %s\n", i+1, command)
	}
	return list.String()
}

// prepare creates the initial data of runs.
func (s store) prepare(t *testing.T, runs []*serviceRun) {
	for _, x := range runs {
		switch x.kind {
		case kindMigration:
			s.exec(t, "CREATE DATABASE "+migrationDatabase(x.tenant))
		case kindExclusive:
			s.create(t, x.database)
		}
	}
	for d, tenants := range tenantsByDatabase(runs) {
		s.seed(t, d, tenants)
	}
}

// collect reads what runs have stored, resolves the IDs in their results, and drops their own
// databases.
func (s store) collect(t *testing.T, runs []*serviceRun) {
	states := map[*database]map[int]state{}
	for d, tenants := range tenantsByDatabase(runs) {
		var err error
		states[d], err = s.readTenants(t.Context(), d, slices.Min(tenants), slices.Max(tenants))
		fixture.NoError(t, err)
	}
	for _, x := range runs {
		x.stored = states[x.database][x.tenant]
		x.told.detail = s.resolveIDs(t, x.database, x.tenant, x.told.detail)
		switch x.kind {
		case kindMigration:
			x.stored = s.readMigration(t, x.tenant)
			s.exec(t, "DROP DATABASE "+migrationDatabase(x.tenant))
		case kindExclusive:
			s.exec(t, "DROP DATABASE "+x.database.name)
		}
	}
}

// tenantsByDatabase returns the tenants of the runs that are not migrations.
func tenantsByDatabase(runs []*serviceRun) map[*database][]int {
	tenants := map[*database][]int{}
	for _, x := range runs {
		if x.kind != kindMigration {
			tenants[x.database] = append(tenants[x.database], x.tenant)
		}
	}
	return tenants
}
