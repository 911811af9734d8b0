package operations

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// resource is something that a node uses. The slack covers pools and caches of a fixed size, and does not depend on
// the length of the drill.
type resource struct {
	name    string
	slack   float64
	measure func(*aging, *drill.Node) float64
}

var resources = []resource{
	{"other goroutines", 8, (*aging).countGoroutines},
	{"descriptors", 16, func(a *aging, n *drill.Node) float64 { return a.metric(n, "process_open_fds") }},
	// With GOGC=100, the goal of the next collection is twice the live heap.
	{"MiB of live heap", 16, func(a *aging, n *drill.Node) float64 { return a.metric(n, "go_memstats_next_gc_bytes") / 2 / (1 << 20) }},
	{"files", 10, (*aging).countFiles},
}

// footprint is what an idle cluster uses while its first node is the master.
type footprint struct {
	nodes  map[string]float64 // by node and resource
	backup backupCost
}

func (a *aging) metric(n *drill.Node, name string) float64 {
	return a.valueIn(fixture.Metrics(a.T, n), name)
}

func (a *aging) valueIn(metrics []byte, name string) float64 {
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(metrics)
	if found == nil {
		a.Fatalf("a node has no metric %s", name)
	}
	value, err := strconv.ParseFloat(string(found[1]), 64)
	fixture.NoError(a.T, err)
	return value
}

// varyingGoroutine matches the stacks of pooled connections, whose varying number would hide a leak, and those of the
// measurement itself. A leak of connections shows in the descriptors.
var varyingGoroutine = regexp.MustCompile(`mysqlConn\)\.startWatcher|net/http\.\(\*(persistConn|conn|connReader)\)|insight/diagnose\.`)

// countGoroutines reads the node's goroutine profile, which has a paragraph for each stack that begins with its count.
func (a *aging) countGoroutines(n *drill.Node) (count float64) {
	d, err := api.GetDiagnostics.Call(a.ctx, n.API(), api.DiagnosticsQuery{})
	fixture.NoError(a.T, err)
	at := slices.IndexFunc(d.Files, func(f api.DiagnosticFile) bool { return f.Name == "goroutines.txt" })
	if at < 0 {
		a.Fatalf("node %d has no goroutine profile: %v", n.ID, d.Missing)
	}
	_, stacks, _ := strings.Cut(string(d.Files[at].Content), "\n") // the first line has the total
	for stack := range strings.SplitSeq(strings.TrimSpace(stacks), "\n\n") {
		var goroutines float64
		_, err := fmt.Sscan(stack, &goroutines)
		fixture.NoError(a.T, err)
		if !varyingGoroutine.MatchString(stack) {
			count += goroutines
		}
	}
	return count
}

// countFiles omits what expires by the clock, which the drill cannot compress: the load history, and mysqld's binary logs.
func (a *aging) countFiles(n *drill.Node) (count float64) {
	fixture.NoError(a.T, filepath.WalkDir(n.Dir(), func(path string, _ fs.DirEntry, err error) error {
		if !expiringFile.MatchString(path) {
			count++
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}))
	return count
}

var expiringFile = regexp.MustCompile(`/activity/[^/]+$|/mysqld/data/binlog\.\d+$`)

// lower takes one more sample of each resource, and keeps the least, because work in progress also uses resources.
func (a *aging) lower(f *footprint, sampled func(key string, r resource)) {
	for _, n := range a.cluster.Nodes {
		for _, r := range resources {
			key, value := fmt.Sprintf("node %d, %s", n.ID, r.name), r.measure(a, n)
			if least, ok := f.nodes[key]; !ok || value < least {
				f.nodes[key] = value
			}
			sampled(key, r)
		}
	}
}

// settledFootprint follows a week. Its backup is the second after the last change of the sender. The first one coincides with
// the sender's start, and also uploads the log objects that other senders have written since the last checkpoint.
func (a *aging) settledFootprint() footprint {
	f := footprint{nodes: map[string]float64{}, backup: a.backUp()}
	began := time.Now()
	testenv.Eventually(a.T, "two seconds of samples", func() bool {
		a.lower(&f, func(string, resource) {})
		return time.Since(began) >= 2*time.Second
	})
	return f
}

// requireNoGrowth waits until the cluster uses no more than when it was young. What has leaked never goes away.
func (a *aging) requireNoGrowth(young footprint) {
	old := a.settledFootprint()
	ctx := fixture.Timeout(a.T, time.Minute)
	err := drill.Eventually(ctx, func() (grown error) {
		a.lower(&old, func(key string, r resource) {
			if old.nodes[key] > young.nodes[key]+r.slack {
				grown = errors.Join(grown, fmt.Errorf("%s: %.0f at the start, %.0f at the end", key, young.nodes[key], old.nodes[key]))
			}
		})
		return grown
	})
	a.lower(&old, func(key string, _ resource) { a.Logf("%-26s %5.0f -> %5.0f", key, young.nodes[key], old.nodes[key]) })
	if err != nil {
		a.Error(err)
	}
	a.requireSameRequests(young.backup, old.backup)
}

// requireSameRequests allows for the archive's periodic work, which coincides with a backup.
func (a *aging) requireSameRequests(young, old backupCost) {
	const slack, perSecond = 10, 1
	a.Logf("%-26s %5d -> %5d", "requests of a backup", young.requests, old.requests)
	if old.requests > young.requests+slack+int64(perSecond*old.took.Seconds()) {
		a.Errorf("a backup took %d requests at the start, and takes %d at the end, in %v", young.requests, old.requests, old.took)
	}
}
