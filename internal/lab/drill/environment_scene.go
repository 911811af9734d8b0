package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/lab/outage"
)

// A fault of the environment lasts long enough for an outage to exceed outage.Limit, although the
// client's last attempts can wait until the repair and then succeed.
const (
	minEnvironmentHold = outage.Limit + attemptTimeout + 3*time.Second
	maxEnvironmentHold = minEnvironmentHold + 2*time.Second
)

// restartTime is how long after a kill, a start or a switchover the lack of a master explains an
// outage. After that, the status must name the fault of the environment.
const restartTime = 15 * time.Second

// restartCause matches the problems of a cluster whose nodes are starting or changing their roles.
var restartCause = regexp.MustCompile(`^(no_master|no_leader|cut_off):`)

// scene is the state of one fault of the environment.
type scene struct {
	*environment
	rng            *rand.Rand
	master, holder *Node // before the fault
	// restarted, if not nil, injects the fault into a node again after the node has restarted.
	restarted func(*Node) error
	undo      []func(context.Context) error // the repairs that Cluster.Heal does not make
	causes    []outage.Cause                // the causes of an outage in addition to EnvironmentKind.cause
}

func (e *environment) newScene(ctx context.Context, rng *rand.Rand) (s *scene, err error) {
	s = &scene{environment: e, rng: rng}
	if s.master, err = e.Master(ctx); err != nil {
		return nil, err
	}
	s.holder, err = e.holder(ctx)
	return s, err
}

// play injects a fault, adds an incident to one fault in four, and keeps both active.
func (s *scene) play(ctx context.Context, k EnvironmentKind, record *EnvironmentRecord) (err error) {
	hold := timeBetween(s.rng, minEnvironmentHold, maxEnvironmentHold)
	combined := s.rng.IntN(4) == 0 && k.Name != noFault.Name
	incident := incidents[s.rng.IntN(len(incidents))]
	if record.Text, err = k.inject(ctx, s); err != nil {
		return err
	}
	if combined {
		record.Incident = incident.name
		wait(ctx, timeBetween(s.rng, 0, 3*time.Second))
		began := s.observer.now()
		if err := incident.cause(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", incident.name, err)
		}
		s.noteRestart(began)
		hold += restartTime - outage.Limit
	}
	wait(ctx, hold)
	return nil
}

// noteRestart records that nodes have been restarting or changing their roles since the given time.
func (s *scene) noteRestart(began time.Duration) {
	s.causes = append(s.causes, outage.Cause{Span: outage.Span{Begin: began, End: s.observer.now() + restartTime}, Problem: restartCause})
}

// repair ends the fault, and starts the nodes that are down.
func (s *scene) repair(ctx context.Context) error {
	if slices.ContainsFunc(s.Nodes, func(n *Node) bool { return !n.Running() }) {
		s.noteRestart(s.observer.now())
	}
	errs := []error{s.Heal()}
	for _, undo := range slices.Backward(s.undo) {
		errs = append(errs, undo(ctx))
	}
	return errors.Join(errs...)
}

// restart kills nodes and starts them again, as a power failure does.
func (s *scene) restart(nodes ...*Node) error {
	if err := Nodes(nodes).each((*Node).KillAll); err != nil {
		return err
	}
	return Nodes(nodes).each(func(n *Node) error {
		if err := n.Start(); err != nil || s.restarted == nil {
			return err
		}
		return s.restarted(n)
	})
}

// incidents are the restarts and failovers that can occur during a fault of the environment.
var incidents = []struct {
	name  string
	cause func(context.Context, *scene) error
}{
	{"the master is lost", func(_ context.Context, s *scene) error { return s.master.KillAll() }},
	{"the master restarts", func(_ context.Context, s *scene) error { return s.restart(s.master) }},
	{"the holder restarts", func(_ context.Context, s *scene) error { return s.restart(s.holder) }},
	{"all nodes restart", func(_ context.Context, s *scene) error { return s.restart(s.Nodes...) }},
	{"a switchover is requested", func(ctx context.Context, s *scene) error {
		ctx, cancel := context.WithTimeout(ctx, restartTime)
		defer cancel()
		_ = Switchover.Inject(ctx, s.Cluster, s.master) // the fault may prevent it
		return nil
	}},
}

// victims selects the holder, the master or all nodes, and describes the choice.
func (s *scene) victims() (Nodes, string) {
	if s.rng.IntN(3) == 0 {
		return s.Nodes, "all nodes"
	}
	n, text := s.victim()
	return Nodes{n}, text
}

// victim selects the holder or the master, and describes the choice.
func (s *scene) victim() (*Node, string) {
	if s.rng.IntN(2) == 0 {
		return s.master, "the master"
	}
	return s.holder, "the holder"
}
