package replication

import (
	"cmp"
	"flag"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/failoverdiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	followerFailovers = flag.Int("follower-failovers", 0, "run this many failovers in TestFollowersMatchMaster, with consecutive seeds")
	followerProgram   = flag.String("follower-program", "", "run TestFollowersMatchMaster on this phxsql binary")
	followerScenes    = flag.String("follower-scenes", "", "run only these scenes of TestFollowersMatchMaster, such as join,fulltext")
	followerLease     = flag.Duration("follower-lease", 900*time.Millisecond, "the lease in TestFollowersMatchMaster")
	followerKeep      = flag.Bool("follower-keep", false, "keep the data of every failed round of TestFollowersMatchMaster, not only its logs")
)

// followerSeeds are the seeds of the rounds that 'make test' runs. Together they cover every kind
// of generated workload (failoverdiff.Scene), and a failover during the repair of a damaged
// follower.
var followerSeeds = []uint64{20, 21, 22, 27}

// TestFollowersMatchMaster takes the master out of service under generated concurrent workloads.
// The new master must have every acknowledged write, and return the same query results as the old
// master. All members must then have the same data without a repair. Each seed is one round; after
// a failed round, the next round gets a new cluster.
func TestFollowersMatchMaster(t *testing.T) {
	fixture.Parallel(t)
	extra := fmt.Sprintf("[consensus]\nlease = %q\n", *followerLease)
	shared := fixture.Share(t, drill.Options{Program: *followerProgram, Extra: extra})
	totals, began := &followerTotals{}, time.Now()
	var members *followerCluster
	for seed := range followerRounds(t, totals) {
		plan := failoverdiff.NewPlan(seed)
		if *followerScenes != "" {
			plan.Only(strings.Split(*followerScenes, ","))
			if len(plan.Scenes) == 0 {
				continue
			}
		}
		shared.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T, c *drill.Cluster) {
			if members == nil {
				members = newFollowerCluster(t, c)
			}
			totals.rounds++
			runFollowerRound(t, members, plan, totals)
		})
		if shared.LastFailed() {
			totals.failed = append(totals.failed, seed)
			if members != nil && !*followerKeep {
				removeData(members.Cluster)
			}
			members = nil
		}
	}
	t.Log(&totals.clients)
	if *followerScenes == "" { // the limits assume the usual mix of scenes
		totals.clients.Exceptions.Report(t)
	}
	if totals.clients.SyntaxErrors > 0 || totals.clients.Acknowledged <= totals.clients.Refused {
		t.Error("the generated statements are invalid, or most of them are refused")
	}
	t.Logf("summary: %d rounds in %v; %d failovers, %d of them during a repair; %d of %d with keyless tables above the time budget; %d rounds failed %v",
		totals.rounds, time.Since(began).Round(time.Second), totals.failovers, totals.repairs, totals.slow, totals.keyless, len(totals.failed), totals.failed)
}

// followerRounds yields the seed of each round. By default, it yields the fixed followerSeeds. If a
// number of failovers is requested, it yields consecutive seeds until that many failovers have
// occurred. A round does not count as a failover if the same node is master again afterward.
func followerRounds(t *testing.T, totals *followerTotals) iter.Seq[uint64] {
	want := cmp.Or(*followerFailovers, fixture.Size(0, 40))
	if want == 0 {
		return slices.Values(followerSeeds)
	}
	first := testenv.Seed(t, 1)
	return func(yield func(uint64) bool) {
		const seedsPerFailover = 20 // limits the number of seeds, in case rounds stop producing failovers
		for i := 0; totals.rounds-totals.reelected < want; i++ {
			if i == want*seedsPerFailover {
				t.Errorf("%d seeds gave only %d failovers", i, totals.failovers)
				return
			}
			if !yield(first + uint64(i)) {
				return
			}
		}
	}
}

type followerTotals struct {
	clients                      failoverdiff.Tally
	rounds, failovers, reelected int
	repairs, keyless, slow       int // numbers of failovers with a repair, with keyless tables, and over the time budget
	failed                       []uint64
}

// removeData frees the space of a stopped cluster, but leaves its logs.
func removeData(c *drill.Cluster) {
	for _, n := range c.Nodes {
		for _, part := range []string{drill.LogPart, drill.DataPart + "/data", drill.DataPart + "/data.old"} {
			os.RemoveAll(filepath.Join(n.Dir(), part))
		}
	}
}
