package operations

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var agingWeeks = flag.Int("aging-weeks", 2, "the number of weeks of churn in TestAging")

// aging is a cluster whose agents are never restarted, so that whatever they leak adds up.
type aging struct {
	*testing.T
	*rand.Rand
	ctx      context.Context
	cluster  *drill.Cluster
	admin    *sql.DB
	sessions []*oldSession
	requests atomic.Int64 // to the bucket
	serial   int
}

// A cluster's costs do not grow with its age, and sessions from its first day survive a failover on its last.
func TestAging(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	if *agingUUIDs > 0 || *agingAccounts > 0 {
		printCostsOfAge(t)
		return
	}
	a := startAging(t)
	a.week(2, false) // caches and pools fill, and each node has been the master
	young := a.settledFootprint()
	for week := range *agingWeeks {
		a.week(6, week%2 == 0)
	}
	a.requireNoGrowth(young)

	// Each change of master has renewed the sessions' records, so they now get a long term.
	a.runDynamicSQL()
	a.churnPrograms(120)
	a.useNames(20_000)
	a.crashMaster()
	a.checkSessions()
	fixture.RequireConverged(t, a.cluster)
}

func startAging(t *testing.T) *aging {
	a := &aging{T: t, Rand: rand.New(rand.NewPCG(testenv.Seed(t, 1), 0)), ctx: fixture.Timeout(t, time.Duration(5+*agingWeeks)*2*time.Minute)}
	bucket := s3test.StartMock(t, 0, func(string) bool {
		a.requests.Add(1)
		return false
	})
	a.cluster = fixture.Start(t, drill.Options{Split: true, Extra: fixture.LongLease + fixture.SmallLog, NodeEnv: func(int) []string {
		return []string{"AWS_ACCESS_KEY_ID=node", "AWS_SECRET_ACCESS_KEY=secret", "PHXSQL_BACKUP_VERIFY=0s", "GOGC=100"}
	}})
	a.admin = fixture.OpenAs(t, a.cluster.Nodes[0].RW, a.cluster.User, a.cluster.Password)
	a.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT AUTO_INCREMENT PRIMARY KEY, tenant INT)",
		"CREATE PROCEDURE shop.note() SET @noted = 1",
		"CREATE PROCEDURE shop.run(q TEXT) BEGIN SET @q = q; PREPARE s FROM @q; EXECUTE s; DEALLOCATE PREPARE s; END")
	fixture.EnableBackups(t, a.cluster, bucket.Target)
	fixture.MustRun(t, a.ctx, a.cluster, "config", "set", "backup.member", fmt.Sprint(backupMember))
	a.openSessions()
	return a
}

// week makes each node the master about the given number of times.
func (a *aging) week(terms int, crashes bool) {
	a.useNames(500)
	a.churnAccounts(10)
	a.churnPrograms(10)
	a.churnConnections(100)
	for range terms {
		for _, i := range a.Perm(len(a.cluster.Nodes)) {
			a.switchTo(a.cluster.Nodes[i])
		}
	}
	if crashes {
		a.crashMaster()
	}
	a.checkSessions()
	a.switchTo(a.cluster.Nodes[0])
	a.backUp()
}

func (a *aging) unique(prefix string) string {
	a.serial++
	return fmt.Sprint(prefix, a.serial)
}

func (a *aging) exec(statements ...string) {
	a.Helper()
	for _, text := range statements {
		if _, err := a.admin.ExecContext(a.ctx, text); err != nil {
			a.Fatalf("%.100s: %v", text, err)
		}
	}
}
