package recovery

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var historyCount = flag.Int("histories", 0, "the `number` of histories in TestOperatorHistories")

const (
	// sampleHistory is the seed of the history that runs by default.
	sampleHistory = 38
	// historyLength is the number of operations in a history.
	historyLength = 4
)

// TestOperatorHistories runs generated sequences of an operator's commands under a writing application.
// Backups must go on, and each point in time that was listed must stay restorable, with the keys that the
// operator had then. The histories share a cluster, but not their databases, keys and targets.
func TestOperatorHistories(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	count := fixture.Size(1, 10)
	if *historyCount > 0 {
		count = *historyCount
	}
	shared := fixture.Share(t, drill.Options{Extra: nativeForeignKeys, NodeEnv: func(id int) []string {
		return []string{fmt.Sprint("AWS_ACCESS_KEY_ID=", id), "AWS_SECRET_ACCESS_KEY=secret", "PHXSQL_BACKUP_VERIFY=0s"}
	}})
	first := testenv.Seed(t, sampleHistory)
	for n := range uint64(count) {
		shared.Run(fmt.Sprint(first+n), func(t *testing.T, c *drill.Cluster) { newHistory(t, c, first+n).run() })
	}
}

// history is one generated sequence of operations, and the model of what can be restored after it.
type history struct {
	*round
	app     *shop
	dir     string      // the operator's files
	keys    []backupKey // all keys so far; the last one is in use
	targets []*backupTarget
	target  *backupTarget        // the one in use
	cutOff  atomic.Int64         // the ID of the member that buckets refuse, or 0
	copies  map[string]shopState // the databases that were restored into the cluster
}

func newHistory(t *testing.T, c *drill.Cluster, seed uint64) *history {
	l := &liveCluster{Cluster: c, ctx: fixture.Timeout(t, 10*time.Minute)}
	return &history{
		round: &round{T: t, liveCluster: l, seed: seed, random: rand.New(rand.NewPCG(seed, 0))},
		app:   &shop{}, dir: fixture.TempDir(t), copies: map[string]shopState{},
	}
}

// operation is something that an operator does, or that happens to the cluster.
type operation struct {
	name   string
	weight int
	run    func(*history)
}

var operations = []operation{
	{"change the key", 6, (*history).changeKey},
	{"change the target", 3, (*history).changeTarget},
	{"cut the sender off the target", 1, (*history).cutOffSender},
	{"replace a member", 1, (*history).replaceMember},
	{"restart the sender", 2, (*history).restartSender},
	{"kill the master", 2, (*history).killMaster},
	{"switch over to the sender", 2, (*history).switchOver},
	{"rotate the secret", 1, (*history).rotateSecret},
	{"expire backups", 2, (*history).expire},
	{"undo a mistake", 2, (*history).flashback},
	{"restore into the cluster", 1, (*history).restoreBeside},
	{"test the backup", 1, (*history).testRestore},
}

func planHistory(seed uint64) (plan []operation) {
	var weighted []operation
	for _, o := range operations {
		weighted = append(weighted, slices.Repeat([]operation{o}, o.weight)...)
	}
	random := rand.New(rand.NewPCG(seed, 1))
	for range historyLength {
		plan = append(plan, weighted[random.IntN(len(weighted))])
	}
	return plan
}

func (h *history) run() {
	h.connect(h.Nodes[0])
	h.createShop()
	stop := h.app.start(h.T, h.ctx)
	h.target = h.newTarget(h.random.IntN(targetKinds))
	h.command("config", "set", "backup.public_key", h.newKey(), "backup.target", h.target.location)
	h.awaitBackups()
	for _, o := range planHistory(h.seed) {
		began := time.Now()
		h.Log("operation:", o.name)
		o.run(h)
		if h.random.IntN(2) == 0 { // otherwise the next operation interrupts what this one has started
			h.awaitBackups()
		}
		h.observe()
		h.Log("took", time.Since(began).Round(time.Second/10))
	}
	h.awaitBackupWithCurrentKey()
	h.awaitBackups()
	stop()
	h.command("config", "unset", "backup.target")
	h.restoreSamples(h.checkListings())
	h.checkCopiesAreIndependent()
	for name := range h.copies {
		h.exec("DROP DATABASE " + name)
	}
	h.exec("DROP DATABASE shop", "DROP DATABASE login")
}

// connect moves the operator and the application to a node.
func (h *history) connect(n *drill.Node) {
	h.db = fixture.OpenAs(h.T, n.RW, h.User, h.Password)
	h.app.db.Store(fixture.OpenAs(h.T, n.RW, h.User, h.Password))
}

func (h *history) command(args ...string) string {
	h.Helper()
	return fixture.MustRun(h.T, h.ctx, h.Cluster, args...)
}

// await waits until a check passes, and otherwise ends the history with the cluster's status.
func (h *history) await(what string, check func() error) {
	h.Helper()
	if err := drill.Eventually(fixture.Timeout(h, 2*time.Minute), check); err != nil {
		status, _ := h.Cluster.Run(h.Context(), "status")
		h.Fatalf("%s: %v\n%s", what, err, status)
	}
}

// privateFile returns the path of a new file with the given content.
func privateFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	fixture.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// pick returns a random element. It draws one number, so that the length does not affect later choices.
func pick[T any](h *history, list []T) T { return list[int(h.random.Float64()*float64(len(list)))] }
