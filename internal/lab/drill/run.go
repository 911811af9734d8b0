package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// The limits of a drill.
const (
	startTimeout   = 2 * time.Minute
	serveTimeout   = 60 * time.Second  // time limit for the first commit after a repair, or after a fault that leaves a majority running
	healthyTimeout = 120 * time.Second // time limit for all nodes to become healthy after a repair
	checkTimeout   = 4 * time.Minute
	DefaultFaults  = 20 // number of faults if neither a count nor a duration is given
)

// historyFile is the name of the file, in the report directory, that records all client operations.
const historyFile = "history.jsonl"

// Plan configures a drill.
type Plan struct {
	Seed   uint64
	Faults int           // number of faults to inject; 0 means that faults are injected until Plan.For has elapsed
	For    time.Duration // duration of the drill, or 0 for no limit; a fault in progress is always completed
	Each   int           // if nonzero, each kind of fault is injected exactly this many times, without overlap
	Loads  []LoadKind
	Kinds  []Kind
	Rate   int   // total operations per second; 0: unlimited
	Large  int64 // size of the largest transactions in bytes; 0 means DefaultLarge
	// Restores is the number of points in time to restore from backups after the drill. If it is 0,
	// the drill makes no backups.
	Restores int
	// Out is the directory of the report.
	Out string
	// Command is the command line that reproduces this drill.
	Command string
	Cluster Options
}

// FaultRecord describes one injected fault. Times are nanoseconds since the drill began.
type FaultRecord struct {
	N          int           `json:"n"`
	Kind       string        `json:"kind"`
	Family     string        `json:"family"`
	Outage     bool          `json:"outage,omitempty"` // the cluster may be unavailable until the fault is repaired
	Text       string        `json:"text"`
	Master     int           `json:"master"`             // the master before the fault; 0 if there was none
	Follower   int           `json:"follower,omitempty"` // the affected node, if it is a single follower and no other fault overlaps
	Overlap    Overlap       `json:"overlap,omitempty"`
	InjectedAt int64         `json:"broken"`
	RepairedAt int64         `json:"mended"`
	HealthyAt  int64         `json:"well"`  // when all nodes were healthy again; 0 if the next fault began before they recovered
	Pause      time.Duration `json:"pause"` // longest time without a commit
	Refused    string        `json:"refused,omitempty"`
}

// Verdict is the result of a drill.
type Verdict struct {
	OK bool `json:"ok"`
	// Interrupted is set if the drill ended early. The completed part was still checked.
	Interrupted bool          `json:"interrupted,omitempty"`
	Seed        uint64        `json:"seed"`
	Command     string        `json:"command"`
	Began       time.Time     `json:"began"`
	Took        time.Duration `json:"took"`
	Nodes       int           `json:"nodes"`
	Partitions  bool          `json:"networks"` // partitions were possible
	Faults      []FaultRecord `json:"faults"`
	Findings    []Finding     `json:"findings"`
	Failovers   []Failover    `json:"failovers"`
	Split       SplitResult   `json:"split,omitzero"`
	// Changes are the state transitions of the nodes.
	Changes []Change `json:"changes"`
	// Violations lists the violations that belong to no workload, such as a cluster that did not
	// recover or members that differ.
	Violations []string `json:"broken,omitempty"`
	// Evidence lists the client statements that may have caused a violation.
	Evidence []string `json:"evidence,omitempty"`
}

// run is the state of a running drill.
type run struct {
	plan    Plan
	c       *Cluster
	rec     *Recorder
	loads   []Load
	watch   *watch
	verdict *Verdict
	start   time.Time
	end     int64 // end of the report's timeline
	// interrupt is closed when the drill is to end early.
	interrupt <-chan struct{}
}

// Run runs a drill and writes its report. An error means that the drill could not be run or
// checked; violated guarantees are reported in the Verdict instead. The cluster's directory is
// kept.
//
// Canceling the context interrupts the drill: no further fault starts, the cluster is repaired and
// must become healthy, and the completed part is checked.
func Run(ctx context.Context, p Plan) (*Verdict, error) {
	if p.Each > 0 {
		p.Faults, p.For = p.Each*len(p.Kinds), 0
	}
	if p.Faults == 0 && p.For == 0 {
		p.Faults = DefaultFaults
	}
	p.Cluster.BufferPool, p.Cluster.Split = cmp.Or(p.Cluster.BufferPool, SmallBufferPool), true
	if p.Cluster.Logf == nil {
		p.Cluster.Logf = func(string, ...any) {}
	}
	for _, k := range p.Kinds {
		if k.Prepare != nil {
			k.Prepare(&p.Cluster)
		}
	}
	if err := os.MkdirAll(p.Out, 0o755); err != nil {
		return &Verdict{}, fmt.Errorf("create report directory: %w", err)
	}
	r := &run{plan: p, verdict: &Verdict{Seed: p.Seed, Command: p.Command, Began: time.Now(), Nodes: p.Cluster.Nodes, Partitions: p.Cluster.Namespaces}}
	err := r.do(ctx)
	r.verdict.Evidence = evidence(r.loads, r.verdict)
	r.verdict.Took = time.Since(r.verdict.Began)
	if r.end > 0 { // the drill ran, so report it even if some checks could not be completed
		err = errors.Join(err, r.report())
	}
	return r.verdict, err
}

func (r *run) do(ctx context.Context) (err error) {
	r.logf("starting %d nodes", r.plan.Cluster.Nodes)
	if r.c, err = New(r.plan.Cluster); err != nil {
		return err
	}
	defer r.c.Close()
	begin, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := r.c.Start(begin); err != nil {
		return fmt.Errorf("start cluster: %w", err)
	}
	if r.rec, err = NewRecorder(filepath.Join(r.plan.Out, historyFile)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.rec.Close()) }()
	r.c.awaitCommit = func(ctx context.Context) error { return r.waitAck(ctx, serveTimeout) }
	r.start = time.Now()
	r.interrupt = ctx.Done()
	ctx = context.WithoutCancel(ctx)
	r.watch = startWatch(ctx, r.c, r.rec.Now)
	defer r.watch.Stop()
	defer func() { stopLoads(r.loads) }()
	if err := r.startWorkloads(ctx, r.c); err != nil {
		return err
	}
	if r.plan.Restores > 0 {
		return r.drillWithBackups(ctx)
	}
	return r.drill(ctx)
}

// drill injects the faults and checks the workloads.
func (r *run) drill(ctx context.Context) error {
	recovered := r.injectFaults(ctx)
	r.end = r.rec.Now()
	r.verdict.Interrupted = r.interrupted()
	if err := r.checkAlarms(); err != nil || !recovered {
		r.saveDiagnostics(ctx)
		return err
	}
	return r.check(ctx)
}

// startWorkloads starts the workloads on a target and waits for the first commit. The caller must
// stop the workloads, even if an error is returned.
func (r *run) startWorkloads(ctx context.Context, on Target) (err error) {
	r.loads, err = startLoads(ctx, r.plan.Loads, Env{
		Target: on, Rec: r.rec, Dir: r.plan.Out, Pace: newPacer(r.plan.Rate), Large: r.plan.Large, Seed: r.plan.Seed,
		Sessions:   r.plan.Cluster.PooledSessions,
		StaleReads: slices.ContainsFunc(r.plan.Kinds, func(k Kind) bool { return k.ViolatedAssumption != "" }),
	})
	if err != nil {
		return err
	}
	if err := r.waitAck(ctx, serveTimeout); err != nil {
		return fmt.Errorf("start workloads: %w", err)
	}
	return nil
}

// interrupted reports whether the drill has been told to end early.
func (r *run) interrupted() bool {
	select {
	case <-r.interrupt:
		return true
	default:
		return false
	}
}

// saveDiagnostics saves the status and the goroutine stacks of a cluster that did not recover.
func (r *run) saveDiagnostics(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if text, err := r.c.Run(ctx, "status", "-o", "json"); err == nil {
		_ = os.WriteFile(filepath.Join(r.plan.Out, "status.json"), []byte(text), 0o644) // an error is ignored, because the report does not require this file
	}
	if f, err := os.Create(filepath.Join(r.plan.Out, "drill-goroutines.txt")); err == nil {
		_ = pprof.Lookup("goroutine").WriteTo(f, 2) // shows where the clients are blocked
		_ = f.Close()
	}
	for _, n := range r.c.Nodes {
		if err := n.DumpStacks(); err != nil {
			r.logf("node %d: %v", n.ID, err)
			continue
		}
		select {
		case <-n.agent.Exited():
		case <-ctx.Done():
		}
	}
}

func (r *run) logf(format string, args ...any) { r.plan.Cluster.Logf(format, args...) }

// violation records a violated guarantee.
func (r *run) violation(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.verdict.Violations = append(r.verdict.Violations, text)
	r.logf("VIOLATION: %s", text)
}

// injectFaults injects faults until the plan is complete or the drill is interrupted. It returns
// false if the cluster does not recover.
func (r *run) injectFaults(ctx context.Context) bool {
	var s faultSource = NewSchedule(r.plan.Seed, r.plan.Kinds)
	if r.plan.Each > 0 {
		s = &eachKind{Schedule: NewSchedule(r.plan.Seed, r.plan.Kinds)}
	}
	for n := 0; !r.done(n); {
		var episode []Planned
		for {
			p := s.Next()
			if n++; r.done(n) {
				p.Overlap = NoOverlap
			}
			episode = append(episode, p)
			if p.Overlap == NoOverlap {
				break
			}
		}
		if !r.episode(ctx, episode) {
			return false
		}
	}
	return true
}

func (r *run) done(n int) bool {
	return r.interrupted() || (r.plan.Faults > 0 && n >= r.plan.Faults) || (r.plan.For > 0 && time.Since(r.start) >= r.plan.For)
}

// waitAck waits until a write that begins after this call is acknowledged.
func (r *run) waitAck(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.rec.WaitAck(r.rec.Now(), func() error {
		wait(ctx, pollInterval)
		if ctx.Err() != nil {
			return fmt.Errorf("no write was acknowledged for %v", limit)
		}
		return nil
	})
}

// report collects the logs and writes the report.
func (r *run) report() error {
	v := r.verdict
	v.Changes = r.watch.Changes()
	for _, n := range r.c.Nodes {
		fs, err := readFailovers(n.ID, n.LogFile)
		if err != nil {
			return err
		}
		v.Failovers = append(v.Failovers, fs...)
		if err := copyFile(n.LogFile, filepath.Join(r.plan.Out, filepath.Base(n.LogFile))); err != nil {
			return err
		}
		// Look for mysqld's error log in two places. It is normally in the data directory. If the
		// data directory was on a simulated disk, closeDisks has saved a copy next to that
		// directory.
		for _, path := range []string{filepath.Join(n.DataDir, DataPart, "error.log"), n.DataDir + ".mysqld.log"} {
			if err := copyFile(path, filepath.Join(r.plan.Out, fmt.Sprintf("node%d.mysqld.log", n.ID))); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	sort.Slice(v.Failovers, func(i, j int) bool { return v.Failovers[i].Open.Before(v.Failovers[j].Open) })
	addFirstCommits(v.Failovers, r.rec.begun, r.rec.Acks())
	return r.writeReport()
}

// writeReport writes the verdict as JSON and as HTML.
func (r *run) writeReport() error {
	v := r.verdict
	if err := writeJSON(filepath.Join(r.plan.Out, "verdict.json"), v); err != nil {
		return err
	}
	return writePage(filepath.Join(r.plan.Out, "report.html"), v, r.rec.Acks(), r.end)
}

func copyFile(from, to string) error {
	b, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, b, 0o644)
	}
	if err != nil {
		return fmt.Errorf("copy log: %w", err)
	}
	return nil
}

// Violated reports whether any guarantee was violated. A verdict can be neither violated nor OK,
// which means that some checks could not be completed.
func (v *Verdict) Violated() bool {
	for _, f := range v.Findings {
		if len(f.Violations) > 0 {
			return true
		}
	}
	return len(v.Violations) > 0
}

// String summarizes the verdict in a few lines.
func (v *Verdict) String() string {
	var b strings.Builder
	if rs := results(v.Faults); len(rs) > 0 {
		b.WriteString(Summary(rs))
	}
	for _, f := range v.Findings {
		b.WriteString(f.String())
	}
	if v.Split.Reads > 0 {
		fmt.Fprintln(&b, v.Split)
	}
	for _, t := range v.Violations {
		fmt.Fprintf(&b, "VIOLATION: %s\n", display.Clip(t, maxPrinted))
	}
	for i, t := range v.Evidence {
		if i == 0 {
			b.WriteString("statements that may have caused it; client*.sql in the report has all of them:\n")
		}
		fmt.Fprintf(&b, "  %s\n", display.Clip(t, maxPrinted))
	}
	word := "all guarantees held"
	switch {
	case v.Violated():
		word = "a guarantee was VIOLATED"
	case !v.OK:
		word = "some checks could not be completed"
	}
	fmt.Fprintf(&b, "%d faults in %v: %s\n", len(v.Faults), v.Took.Round(time.Second), word)
	return b.String()
}

// String summarizes the result of a workload.
func (f Finding) String() string {
	var b strings.Builder
	word := "passed"
	if len(f.Violations) > 0 {
		word = "FAILED"
	}
	fmt.Fprintf(&b, "%-13s %-7s %s\n", f.Load, word, f.Summary)
	for _, w := range f.Violations {
		fmt.Fprintf(&b, "  violation: %s\n", display.Clip(w, maxPrinted))
	}
	for _, n := range f.Notes {
		fmt.Fprintf(&b, "  note: %s\n", n)
	}
	return b.String()
}

// maxPrinted limits, in bytes, a text that is printed on the terminal. The report has the full text.
const maxPrinted = 2000
