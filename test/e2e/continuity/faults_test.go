package continuity

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// fault is a way to change the master. Cluster.Heal undoes it.
type fault struct {
	name   string
	weight int
	inject func(*scene) error
}

// scene is one injection of a fault.
type scene struct {
	*run
	ctx              context.Context
	fault            string
	master, follower *drill.Node
	began            time.Time
	lost             int       // the node whose clients are not expected to continue, or 0
	second           time.Time // when the new master has failed too
}

// The first three faults need no network namespaces, and make up the sample.
var faults = []fault{
	{"kill-mysqld", 4, func(s *scene) error { return s.master.KillServer() }},
	{"kill-node", 4, func(s *scene) error { return s.lose(s.master).KillAll() }},
	{"switchover", 3, (*scene).switchOver},
	{"pause-master", 3, func(s *scene) error { return s.lose(s.master).Pause() }},
	{"partition-master", 3, func(s *scene) error { return s.lose(s.master).Isolate() }},
	{"pause-client-node", 2, (*scene).pauseClientNode},
	{"cut-client-node", 1, (*scene).cutClientNode},
	{"second-kill", 2, func(s *scene) error { return s.failTwice((*drill.Node).ServerPID, syscall.SIGKILL) }},
	{"second-pause", 2, func(s *scene) error {
		return s.failTwice(func(n *drill.Node) (int, error) { return n.PID(), nil }, syscall.SIGSTOP)
	}},
}

func (s *scene) lose(n *drill.Node) *drill.Node {
	s.lost = n.ID
	return n
}

func (s *scene) pauseUpTo(d time.Duration) { pause(s.ctx, time.Duration(s.random.Int64N(int64(d)))) }

// switchOver repeats a request that is refused, for example because the follower lags.
func (s *scene) switchOver() error {
	return drill.Eventually(s.ctx, func() error {
		if s.MasterBesides(s.ctx, s.master) == nil {
			return nil
		}
		_, err := api.Switchover.Call(s.ctx, s.API(), api.SwitchoverRequest{To: fmt.Sprint(s.follower.ID)})
		return err
	})
}

// pauseClientNode lets a node miss a failover. It resumes during the recovery phase, or shortly afterward.
func (s *scene) pauseClientNode() error {
	if err := s.lose(s.follower).Pause(); err != nil {
		return err
	}
	s.pauseUpTo(300 * time.Millisecond)
	_, err := s.nextMaster(s.master.KillServer)
	s.pauseUpTo(2 * time.Second)
	return errors.Join(err, s.follower.Resume())
}

// cutClientNode makes the master give a node's locks to rivals, unnoticed by that node. The node is back in time
// for the next master's recovery phase.
func (s *scene) cutClientNode() error {
	abandoned := fixture.WatchLog(s.master, "transactions of an unreachable member rolled back")
	if err := errors.Join(s.lose(s.follower).Isolate(), s.follower.CutForwarding(s.master)); err != nil {
		return err
	}
	err := drill.Eventually(s.ctx, func() error {
		if len(s.phasesSince(s.began)) > 0 { // a busy machine has cost the master its lease
			return nil
		}
		return abandoned()
	})
	routed := fixture.WatchLog(s.follower, "leader changed")
	return errors.Join(err, s.follower.Rejoin(), drill.Eventually(s.ctx, routed), s.master.KillServer())
}

// failTwice sends a signal to a process of the new master, just after its recovery phase has begun.
func (s *scene) failTwice(process func(*drill.Node) (int, error), signal syscall.Signal) (err error) {
	pids := map[*drill.Node]int{}
	for _, n := range s.Nodes { // finding a process can take longer than the phase
		if pids[n], err = process(n); err != nil {
			return err
		}
	}
	next, err := s.nextMaster(s.master.KillServer)
	if err != nil || next == s.master {
		return err
	}
	s.pauseUpTo(100 * time.Millisecond)
	if signal == syscall.SIGSTOP {
		s.lose(next)
		defer syscall.Kill(pids[next], syscall.SIGCONT)
	}
	_, err = s.nextMaster(func() error {
		s.second = time.Now()
		return syscall.Kill(pids[next], signal)
	})
	return err
}

// nextMaster calls a function, and returns as soon as a node begins to serve as the master.
func (s *scene) nextMaster(cause func() error) (*drill.Node, error) {
	logs := map[*drill.Node]*os.File{}
	for _, n := range s.Nodes {
		log, err := os.Open(n.LogFile)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		if _, err := log.Seek(0, io.SeekEnd); err != nil {
			return nil, err
		}
		logs[n] = log
	}
	if err := cause(); err != nil {
		return nil, err
	}
	for ; s.ctx.Err() == nil; pause(s.ctx, 5*time.Millisecond) {
		for n, log := range logs {
			for lines := bufio.NewScanner(log); lines.Scan(); {
				if strings.Contains(lines.Text(), "gate opened") {
					return n, nil
				}
			}
		}
	}
	return nil, errors.New("no node has become the master")
}
