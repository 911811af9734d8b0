package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/lab/outage"
)

// quietTime is how long the client must succeed, and all nodes report no problem, before a fault
// is injected. It is long enough for an attempt that hangs to fail.
const quietTime = attemptTimeout + nodeInterval

// environmentConnections is engine.max_connections in an environment drill.
const environmentConnections = 60

// EnvironmentPlan configures a drill that injects faults into the environment of a cluster.
type EnvironmentPlan struct {
	Seed    uint64
	Faults  int           // number of faults; periods without a fault are not counted
	For     time.Duration // if not 0, no fault begins after this time
	Kinds   []EnvironmentKind
	Out     string  // directory of the report
	Command string  // the command line that reproduces this drill
	Cluster Options // only Dir, Program and Logf are used
}

// environment is a cluster whose members have host names, certificates from an outside authority,
// and a virtual IP.
type environment struct {
	*Cluster
	virtualIP string
	authority *authority
	observer  *observer
}

// RunEnvironment runs an environment drill and writes its report. It requires root. An error means
// that the drill could not be run; violations are reported in the verdict. Canceling the context
// ends the drill after the current fault.
func RunEnvironment(ctx context.Context, p EnvironmentPlan) (*EnvironmentVerdict, error) {
	v := &EnvironmentVerdict{Seed: p.Seed, Command: p.Command, Began: time.Now()}
	if err := os.MkdirAll(p.Out, 0o755); err != nil {
		return v, fmt.Errorf("create report directory: %w", err)
	}
	c, err := New(Options{
		Dir: p.Cluster.Dir, Program: p.Cluster.Program, Logf: p.Cluster.Logf, Nodes: 3, Namespaces: true, HostNames: true,
		SkipTimeZones: true, BufferPool: SmallBufferPool, MaxConnections: environmentConnections,
	})
	if err != nil {
		return v, err
	}
	defer c.Close()
	e := &environment{Cluster: c, virtualIP: c.net.ClientAddr(virtualHost)}
	if err := e.start(ctx); err != nil {
		return v, err
	}
	defer e.observer.Stop()
	err = e.injectFaults(ctx, p, v)
	v.Took = time.Since(v.Began)
	return v, errors.Join(err, e.report(p.Out, v))
}

// Hosts of the client network that are not nodes.
const (
	virtualHost = 100
	absentHost  = 200
)

// start creates the cluster, and waits until the client succeeds at the virtual IP.
func (e *environment) start(ctx context.Context) (err error) {
	e.opt.Logf("starting %d nodes", len(e.Nodes))
	if e.authority, err = newAuthority(); err != nil {
		return err
	}
	for _, n := range e.Nodes {
		if err := e.authority.equip(n); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*startTimeout)
	defer cancel()
	if err := e.Start(ctx); err != nil {
		return fmt.Errorf("start cluster: %w", err)
	}
	if err := e.configure(ctx, "set", "proxy.virtual_ip", e.virtualIP); err != nil {
		return err
	}
	if e.observer, err = startObserver(ctx, e); err != nil {
		return err
	}
	if err := e.observer.awaitQuiet(ctx); err != nil {
		e.observer.Stop()
		return fmt.Errorf("start cluster: %w", err)
	}
	e.observer.take()
	return nil
}

// configure runs 'phxsql config' until it succeeds.
func (e *environment) configure(ctx context.Context, args ...string) error {
	return Eventually(ctx, func() error {
		_, err := e.Run(ctx, append([]string{"config"}, args...)...)
		return err
	})
}

// holder returns the node that has the virtual IP.
func (e *environment) holder(ctx context.Context) (holder *Node, err error) {
	err = Eventually(ctx, func() error {
		for _, holder = range e.Nodes {
			if found, err := e.net.HasAddress(holder.ID, e.virtualIP); found || err != nil {
				return err
			}
		}
		return errors.New("no node has the virtual IP")
	})
	return holder, err
}

func (e *environment) injectFaults(ctx context.Context, p EnvironmentPlan, v *EnvironmentVerdict) error {
	rng := rand.New(rand.NewPCG(p.Seed, 0xe7))
	var round []EnvironmentKind // the remaining kinds of the current round, in which each kind occurs once
	for v.Faults() < p.Faults && ctx.Err() == nil && (p.For == 0 || time.Since(v.Began) < p.For) {
		if len(round) == 0 {
			round = append(slices.Clone(p.Kinds), noFault)
			rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		}
		record := EnvironmentRecord{N: len(v.Records) + 1, Kind: round[0].Name}
		episode, err := e.episode(context.WithoutCancel(ctx), round[0], rand.New(rand.NewPCG(rng.Uint64(), 1)), &record)
		if err != nil {
			return fmt.Errorf("fault %d: %s: %w", record.N, record.Kind, err)
		}
		round = round[1:]
		v.Records = append(v.Records, record)
		e.opt.Logf("%s", record)
		if err := writeJSON(filepath.Join(p.Out, fmt.Sprintf("fault%d.json", record.N)), episode); err != nil {
			return err
		}
		if record.Unrecovered != "" {
			break
		}
	}
	return nil
}

// episode injects and repairs one fault, waits until the cluster has recovered, and checks the
// observations. It completes the record.
func (e *environment) episode(ctx context.Context, k EnvironmentKind, rng *rand.Rand, record *EnvironmentRecord) (outage.Episode, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*faultTimeout+healthyTimeout)
	defer cancel()
	s, err := e.newScene(ctx, rng)
	if err != nil {
		return outage.Episode{}, err
	}
	record.Master, record.Holder = s.master.ID, s.holder.ID
	fault := outage.Span{Begin: e.observer.now()}
	if err := errors.Join(s.play(ctx, k, record), s.repair(ctx)); err != nil {
		return outage.Episode{}, err
	}
	fault.End = e.observer.now()
	recovery, cancel := context.WithTimeout(ctx, healthyTimeout)
	defer cancel()
	if err := e.observer.awaitQuiet(recovery); err != nil {
		record.Unrecovered = err.Error()
	}
	episode := e.observer.take()
	if k.Name != noFault.Name {
		episode.Fault = &fault
		cause := outage.Cause{Span: outage.Span{Begin: fault.Begin, End: e.observer.now()}, Problem: regexp.MustCompile(k.cause)}
		episode.Causes = append(s.causes, cause)
	}
	record.Result = outage.Check(episode)
	return episode, nil
}

// report searches the nodes' logs for crashes and violated guarantees, and writes the report.
func (e *environment) report(dir string, v *EnvironmentVerdict) error {
	for _, n := range e.Nodes {
		found, err := findAlarms(n.LogFile, func(string, string) bool { return false })
		if err != nil {
			return err
		}
		for _, line := range found {
			v.Alarms = append(v.Alarms, fmt.Sprintf("node %d logged: %s", n.ID, line))
		}
		if err := copyFile(n.LogFile, filepath.Join(dir, filepath.Base(n.LogFile))); err != nil {
			return err
		}
	}
	return writeJSON(filepath.Join(dir, "verdict.json"), v)
}

func writeJSON(path string, value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}
