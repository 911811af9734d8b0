package libraries

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	recipePages    = "../../docs/recipes"
	maxConnections = 10 // of a recipe's service
)

var lockingItemOne = regexp.MustCompile(`^UPDATE .* = 1$`)

// recipe describes a page that builds an order service with a framework.
type recipe struct {
	name, language string
	database       string
	port           string // of the service on the page
	server         string // a text that only the commands that start the service contain
	slowMigration  slowMigration
	broken         []answer // the answers after a connection has broken or timed out
}

// slowMigration is a migration that the test adds. It takes longer than the timeout of the application's connections.
type slowMigration struct {
	before     string // a text of the commands before which the file is written
	file, text string
	applied    string // a query that returns 1 after the migration
}

var recipes = []recipe{
	{
		name: "spring-boot", language: "java", database: "shop", port: "8080", server: "java -jar",
		slowMigration: slowMigration{
			before: "mvn ", file: "src/main/resources/db/migration/V2__slow.sql", text: "DO SLEEP(35);\n",
			applied: "SELECT success FROM shop.flyway_schema_history WHERE version = '2'",
		},
		broken: []answer{unavailable(0)}, // Connector/J's own errors have no number
	},
	{
		name: "django", language: "python", database: "store", port: "8000", server: "bin/gunicorn",
		slowMigration: slowMigration{
			before: "manage.py migrate", file: "orders/migrations/0002_slow.py", text: slowDjangoMigration,
			applied: "SELECT COUNT(*) FROM store.django_migrations WHERE name = '0002_slow'",
		},
		broken: []answer{unavailable(2006), unavailable(2013)},
	},
}

const slowDjangoMigration = `from django.db import migrations

class Migration(migrations.Migration):
    dependencies = [("orders", "0001_initial")]
    operations = [migrations.RunSQL("DO SLEEP(35)")]
`

// unavailable returns the answer of a service to an error that its recipe calls transient.
func unavailable(code int) answer {
	return answer{http.StatusServiceUnavailable, "error " + strconv.Itoa(code)}
}

var rolledBack = unavailable(1213)

// recipeRun has the services of all selected recipes, which share a cluster and its faults.
type recipeRun struct {
	cluster   *drill.Cluster
	projects  []*project
	customers []*customer
}

// TestRecipesRunAsPrinted follows the recipes for frameworks, and checks their sections "What the application sees".
func TestRecipesRunAsPrinted(t *testing.T) {
	if *programPattern == "" {
		testenv.RunBy(t, "test-libraries")
	}
	selected := slices.DeleteFunc(slices.Clone(recipes), func(r recipe) bool {
		return !matches(t, languagePattern, r.language) || !matches(t, programPattern, "recipe/"+r.name)
	})
	if len(selected) == 0 {
		t.Skip(testenv.OtherSuite + "the flags select no recipe")
	}
	r := &recipeRun{cluster: fixture.Start(t, drill.Options{Split: true, Extra: fixture.LongLease})}
	for _, recipe := range selected {
		r.projects = append(r.projects, newProject(t, r.cluster, recipe))
	}
	if !r.eachProject(t, "install", install) {
		return
	}
	for _, p := range r.projects {
		fixture.AwaitServing(t, r.cluster)
		p.followUntil(t, "Sending reads to followers")
		r.customers = append(r.customers, newCustomers(t, p)...)
	}

	r.eachProject(t, "timeout", exceedTimeout)
	t.Run("switchover", r.switchOver)
	t.Run("failover", r.failOver)
	t.Run("maintenance", r.maintainNode)
	t.Run("lost node", r.loseNode)
	if r.eachProject(t, "restart", func(t *testing.T, p *project) { p.followUntil(t, "") }) {
		t.Run("splitting", r.splitReads)
	}
}

// eachProject runs a step for all projects at once, and reports whether it has passed for all of them.
func (r *recipeRun) eachProject(t *testing.T, name string, step func(*testing.T, *project)) bool {
	passed := make([]bool, len(r.projects))
	var steps sync.WaitGroup
	for i, p := range r.projects {
		steps.Go(func() {
			passed[i] = t.Run(name+" "+p.name, func(t *testing.T) { step(t, p) })
		})
	}
	steps.Wait()
	return !slices.Contains(passed, false)
}

func install(t *testing.T, p *project) {
	p.followUntil(t, "7. Try it")
	master := fixture.Master(t, p.cluster, fixture.Timeout(t, time.Minute))
	fixture.NoError(t, fixture.CheckValue(p.cluster, master, p.slowMigration.applied, "1"))
}

// exceedTimeout leaves an order waiting. Without the recipe's timeout, the order would get error 1205 after 50 s.
func exceedTimeout(t *testing.T, p *project) { breakWaitingOrder(t, p, "late", func() {}) }

// breakWaitingOrder makes an order of item 1 wait for a lock during a fault. The order must fail, and a repetition must store it.
func breakWaitingOrder(t *testing.T, p *project, id string, fault func()) {
	holder, err := fixture.OpenAs(t, p.cluster.Nodes[0].RW, p.cluster.User, p.cluster.Password).BeginTx(t.Context(), nil)
	fixture.NoError(t, err)
	_, err = holder.ExecContext(t.Context(), "UPDATE "+p.database+".items SET sold = sold + 1 WHERE id = 1")
	fixture.NoError(t, err)
	waiting := make(chan answer, 1)
	go func() { waiting <- p.place(t.Context(), 1, id) }()
	fault()
	if got := <-waiting; !slices.Contains(p.broken, got) {
		t.Errorf("%s: the waiting order gets %v, want one of %v", p.name, got, p.broken)
	}
	_ = holder.Rollback() // fails if the fault has ended this session too
	got := p.place(t.Context(), 1, id)
	for range maxConnections { // HikariCP hands out each recently used connection to a lost node once more
		if slices.Contains(p.broken, got) {
			got = p.place(t.Context(), 1, id)
		}
	}
	if got != stored {
		t.Errorf("%s: the repeated order gets %v, want %v", p.name, got, stored)
	}
}

// through sends orders through an event. Requests may fail only with the answers that allowed returns.
func (r *recipeRun) through(t *testing.T, allowed func(*project) []answer, event func()) {
	orderDuring(t, r.customers, event)
	for _, c := range r.customers {
		c.checkRows(t)
		t.Logf("%s: item %d has %d orders; failed requests: %v", c.name, c.item, c.orders.Load(), c.failures)
		if slices.ContainsFunc(c.failures, func(a answer) bool { return !slices.Contains(allowed(c.project), a) }) {
			t.Errorf("%s: requests have failed with other answers than %v", c.name, allowed(c.project))
		}
		c.failures = nil
	}
}

func noFailure(*project) []answer { return nil }

func (r *recipeRun) changeMaster(t *testing.T, how change) {
	how.replace(t, r.cluster, fixture.Master(t, r.cluster, fixture.Timeout(t, time.Minute)))
}

func (r *recipeRun) switchOver(t *testing.T) {
	fixture.AwaitServing(t, r.cluster)
	r.through(t, noFailure, func() { r.changeMaster(t, change{}) })
}

// failOver allows error 1213, because a transaction is not replayed if a busy machine has made it slow.
func (r *recipeRun) failOver(t *testing.T) {
	fixture.AwaitServing(t, r.cluster)
	r.through(t, func(*project) []answer { return []answer{rolledBack} }, func() { r.changeMaster(t, change{kill: true}) })
}

func (r *recipeRun) maintainNode(t *testing.T) {
	fixture.AwaitServing(t, r.cluster)
	r.through(t, noFailure, func() {
		member := strconv.Itoa(r.nodeInUse(t).ID)
		t.Log(fixture.MustRun(t, fixture.Timeout(t, 5*time.Minute), r.cluster, "maintenance", "begin", member))
		fixture.MustRun(t, fixture.Timeout(t, 5*time.Minute), r.cluster, "maintenance", "end", member)
	})
}

// loseNode kills the node of a waiting order, for each service. The last node stays down, so the services later start
// with a host that refuses connections.
func (r *recipeRun) loseNode(t *testing.T) {
	allowed := func(p *project) []answer { return append([]answer{rolledBack}, p.broken...) } // the node may be the master
	for _, p := range r.projects {
		fixture.NoError(t, r.cluster.Heal())
		fixture.AwaitServing(t, r.cluster)
		r.through(t, allowed, func() {
			breakWaitingOrder(t, p, "interrupted", func() { fixture.NoError(t, nodeOfWaitingOrder(t, p).KillAll()) })
		})
	}
}

func nodeOfWaitingOrder(t *testing.T, p *project) (node *drill.Node) {
	testenv.Eventually(t, "a waiting order of "+p.name, func() bool {
		for _, s := range listSessions(t, p.cluster) {
			if s.User == p.database+"_web" && lockingItemOne.MatchString(string(s.Statement)) {
				node = p.cluster.Nodes[s.Via-1]
			}
		}
		return node != nil
	})
	return node
}

// nodeInUse returns a node to which every service is connected. The services choose their nodes again each minute.
func (r *recipeRun) nodeInUse(t *testing.T) (found *drill.Node) {
	fixture.NoError(t, drill.Eventually(fixture.Timeout(t, 10*time.Minute), func() error {
		candidates := slices.Clone(r.cluster.Nodes)
		for _, p := range r.projects {
			sessions := sessionsByNode(t, r.cluster, p.database+"_web")
			candidates = slices.DeleteFunc(candidates, func(n *drill.Node) bool { return sessions[n.ID] == 0 })
		}
		if len(candidates) == 0 {
			return errors.New("the services have no node in common")
		}
		found = candidates[0]
		return nil
	}))
	return found
}

// splitReads waits until a follower has counted orders for each service. The customers check that each count is current.
func (r *recipeRun) splitReads(t *testing.T) {
	r.through(t, noFailure, func() {
		master := fixture.Master(t, r.cluster, fixture.Timeout(t, time.Minute))
		follower := r.cluster.Nodes[slices.IndexFunc(r.cluster.Nodes, func(n *drill.Node) bool { return n != master && n.Running() })]
		for _, p := range r.projects {
			query := fmt.Sprintf(`SELECT COUNT(*) > 0 FROM performance_schema.events_statements_summary_by_digest
				WHERE schema_name = '%s' AND digest_text LIKE 'SELECT COUNT%%orders%%' AND last_seen > NOW(6) - INTERVAL 1 SECOND`, p.database)
			testenv.EventuallyNil(t, "a query of "+p.name+" on a follower", func() error { return fixture.CheckValue(r.cluster, follower, query, "1") })
		}
	})
}
