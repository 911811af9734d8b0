package virtualip

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hostaddr"
	"github.com/phxsql/phxsql/paxos"
)

var testAddress = netip.MustParseAddr("192.0.2.10")

// kernelDelay is how late the simulated kernel removes an address whose lifetime has expired.
const kernelDelay = 250 * time.Millisecond

// simulation is a cluster of Keepers on a simulated network, in simulated time.
type simulation struct {
	t       *testing.T
	members paxos.Members
	running sync.WaitGroup

	mu       sync.Mutex
	machines map[paxos.NodeID]*machine
	leader   paxos.NodeID
	foreign  bool // a machine outside the cluster has the address
	deaf     bool // probes get no response, so only the lease prevents two holders
	inUse    bool
	acquired int
}

// machine is the state of one member's machine. It is guarded by simulation.mu.
type machine struct {
	process    *process
	address    netip.Addr
	expires    time.Time // when the kernel removes the address
	unusable   error
	isolated   bool
	lag        map[paxos.NodeID]time.Duration // the additional delay of requests, by sender
	unrouted   bool
	health     Health
	oldRelease bool
	sessions   bool // clients are connected to the address
	notified   bool // the sessions were ended while the machine had the address
}

// process is one run of a node, and its Interface.
type process struct {
	s      *simulation
	id     paxos.NodeID
	keeper *Keeper
	cancel func()
	dead   bool
	frozen time.Time // the process does not run before this time
}

// simulate runs a test on a cluster whose members have the given roles. Member 1 is the leader.
func simulate(t *testing.T, roles []paxos.Role, test func(*simulation)) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, machines: map[paxos.NodeID]*machine{}, leader: 1, inUse: true}
		for i, role := range roles {
			id := paxos.NodeID(i + 1)
			s.members.List, s.machines[id] = append(s.members.List, paxos.Member{ID: id, Role: role}), &machine{address: testAddress}
		}
		for id := range s.machines {
			s.start(id)
		}
		defer s.running.Wait()
		for id := range s.machines {
			defer s.kill(id)
		}
		test(s)
	})
}

func voters(n int) []paxos.Role { return slices.Repeat([]paxos.Role{paxos.Voter}, n) }

func (s *simulation) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *simulation) start(id paxos.NodeID) {
	ctx, cancel := context.WithCancel(context.Background())
	p, m := &process{s: s, id: id, cancel: cancel}, s.machines[id]
	p.keeper = New(Options{
		Self: id, Boot: rand.Text(), Call: p.call, Logger: slog.New(slog.DiscardHandler),
		Address: func() (a netip.Addr) { p.run(func() { a = m.address }); return a },
		View: func() (v View) {
			p.run(func() {
				v = View{Members: s.members, Leader: s.leader, Lease: 900 * time.Millisecond, Routed: !m.unrouted, Health: m.health,
					Rank: func(paxos.NodeID) int { return 0 }, Reaches: func(paxos.NodeID) bool { return true }}
			})
			return v
		},
		Find:   func(netip.Addr) (_ Interface, err error) { p.run(func() { err = m.unusable }); return p, err },
		Listen: func(context.Context, netip.Addr) (func(), error) { return func() {}, nil },
		Disconnect: func(netip.Addr) {
			p.run(func() { m.sessions, m.notified = false, m.notified || (m.sessions && time.Now().Before(m.expires)) })
		},
		Acquired: func(netip.Addr, paxos.NodeID) { p.run(func() { s.acquired++ }) },
	})
	s.with(func() { m.process = p })
	s.running.Go(func() { p.keeper.Run(ctx) })
}

func (s *simulation) kill(id paxos.NodeID) {
	s.with(func() {
		s.machines[id].process.dead = true
		s.machines[id].process.cancel()
	})
}

func (s *simulation) freeze(id paxos.NodeID, d time.Duration) {
	s.with(func() { s.machines[id].process.frozen = time.Now().Add(d) })
}

// run calls f with the simulation locked, once the process is not frozen.
func (p *process) run(f func()) {
	var until time.Time
	p.s.with(func() { until = p.frozen })
	time.Sleep(time.Until(until))
	p.s.with(f)
}

func (p *process) call(ctx context.Context, to paxos.NodeID, r Request) (Response, error) {
	var target *process
	var lost, old bool
	var lag time.Duration
	p.run(func() {
		m := p.s.machines[to]
		target = m.process
		old = m.oldRelease
		lag = m.lag[p.id]
		lost = p.dead || target == nil || target.dead || m.isolated || p.s.machines[p.id].isolated
	})
	if old {
		return Response{}, errors.New("unknown method")
	}
	done := make(chan Response, 1)
	if !lost {
		p.s.running.Go(func() {
			time.Sleep(lag + time.Millisecond*time.Duration(1+r.Seq%7))
			res, _ := target.keeper.Vote(ctx, p.id, r)
			p.s.with(func() {
				if !target.dead { // a killed process cannot vote; its Keeper has shut down and released the lease, although the address remains
					done <- res
				}
			})
		})
	}
	select {
	case res := <-done:
		return res, nil
	case <-ctx.Done():
		return Response{}, ctx.Err()
	}
}

func (p *process) setExpiry(at time.Time) error {
	p.s.with(func() {
		if !p.dead {
			p.s.machines[p.id].expires = at
		}
		if h := p.s.holders(); len(h) > 1 {
			p.s.t.Errorf("members %v have the address at once", h)
		}
	})
	return nil
}

func (p *process) Add(d time.Duration) error { return p.setExpiry(time.Now().Add(d + kernelDelay)) }
func (p *process) Remove() error             { return p.setExpiry(time.Time{}) }
func (p *process) Announce() error           { return nil }
func (p *process) InUse() (is bool)          { p.run(func() { is = p.s.inUse }); return is }

func (p *process) Probe() (owner net.HardwareAddr, err error) {
	time.Sleep(120 * time.Millisecond)
	p.run(func() {
		if p.s.foreign || (!p.s.deaf && slices.ContainsFunc(p.s.holders(), func(id paxos.NodeID) bool { return id != p.id })) {
			owner = net.HardwareAddr{2, 0, 0, 0, 0, 1}
		}
	})
	return owner, nil
}

// holders returns the machines that have the address. The caller holds mu.
func (s *simulation) holders() (ids []paxos.NodeID) {
	for id, m := range s.machines {
		if time.Now().Before(m.expires) {
			ids = append(ids, id)
		}
	}
	return ids
}

// expect waits, and checks which members then have the address.
func (s *simulation) expect(after time.Duration, want ...paxos.NodeID) {
	s.t.Helper()
	time.Sleep(after)
	var got []paxos.NodeID
	s.with(func() { got = s.holders() })
	if !slices.Equal(got, want) {
		s.t.Fatalf("after %v, the holders are %v, want %v", after, got, want)
	}
}

// expectProblems checks the names of a member's problems. A notice is in parentheses.
func (s *simulation) expectProblems(id paxos.NodeID, want string) {
	s.t.Helper()
	k := s.machines[id].process.keeper
	problems, notices := k.Problems()
	var names []string
	for _, p := range append(problems, k.ClusterProblems()...) {
		names = append(names, p.Name)
	}
	for _, n := range notices {
		names = append(names, "("+n.Name+")")
	}
	if got := strings.ReplaceAll(strings.Join(names, " "), "virtual_ip_", ""); got != want {
		s.t.Fatalf("member %d reports %q, want %q", id, got, want)
	}
}

func TestVirtualIPMovesWithinTwoSeconds(t *testing.T) {
	for name, fault := range map[string]func(*simulation, paxos.NodeID){
		"kill":      (*simulation).kill,
		"freeze":    func(s *simulation, id paxos.NodeID) { s.freeze(id, 5*time.Second) },
		"partition": func(s *simulation, id paxos.NodeID) { s.with(func() { s.machines[id].isolated = true }) },
	} {
		for _, n := range []paxos.NodeID{3, 5} {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				for phase := time.Duration(0); phase < renewEvery; phase += 50 * time.Millisecond {
					simulate(t, voters(int(n)), func(s *simulation) {
						s.expect(3*time.Second+phase, n)
						fault(s, n)
						s.expect(1600*time.Millisecond, n-1)
						s.with(func() { s.machines[n].isolated = false })
						s.expect(10*time.Second, n-1)
						if st := s.machines[1].process.keeper.Status(); st.Holder != n-1 || s.acquired != 2 {
							s.t.Errorf("status %+v after %d acquisitions", st, s.acquired)
						}
					})
				}
			})
		}
	}
}

// The holder fails after its last lease renewal has reached the voters at different times. The
// voters' grants therefore expire at different times, and one voter still refuses the successor's
// first request. The successor must retry promptly, instead of waiting for the failed members to
// respond.
func TestVirtualIPMovesPromptlyDespiteStaggeredLeaseExpiry(t *testing.T) {
	for _, n := range []paxos.NodeID{3, 5} {
		for lag := 20 * time.Millisecond; lag <= renewEvery; lag += 10 * time.Millisecond {
			simulate(t, voters(int(n)), func(s *simulation) {
				s.expect(3*time.Second, n)
				s.with(func() { s.machines[1].lag = map[paxos.NodeID]time.Duration{n: lag} })
				s.expect(2*time.Second, n)
				s.with(func() { s.machines[n].isolated, s.machines[2].isolated = true, n == 5 })
				s.expect(2*time.Second, n-1)
			})
		}
	}
}

// A failover does not move the virtual IP, even if the member that holds the address becomes the
// leader. That member passes the address to a follower only once no client uses it.
func TestVirtualIPStaysInPlaceDuringFailover(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		s.expect(3*time.Second, 3)
		s.kill(1)
		s.with(func() {
			s.leader = 0
			s.machines[2].unrouted = true
			s.machines[3].unrouted = true
		})
		s.expect(time.Minute, 3)
		s.with(func() {
			s.leader = 3
			s.machines[2].unrouted = false
			s.machines[3].unrouted = false
		})
		s.start(1)
		s.expect(time.Minute, 3)
		s.with(func() {
			s.inUse = false
			if s.acquired != 1 {
				s.t.Errorf("the address was acquired %d times", s.acquired)
			}
		})
		s.expect(2*idleLimit+time.Second, 2)
		s.expect(time.Minute, 2)
	})
}

func TestVirtualIPMovesIfHolderCannotServeClients(t *testing.T) {
	simulate(t, voters(5), func(s *simulation) {
		s.expect(3*time.Second, 5)
		s.with(func() { s.machines[5].unrouted, s.machines[4].unrouted = true, true })
		s.expect(unroutedLimit+time.Second, 3)
		s.with(func() { s.machines[3].unusable = errors.New("interface eth0 is down") })
		s.expect(time.Second, 2)
		s.expectProblems(3, "unusable")
		s.machines[2].process.keeper.Leave()
		s.expect(200*time.Millisecond, 1)
	})
}

func TestNodeClosesSessionsAfterLosingVirtualIP(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		expectSessions := func(id paxos.NodeID, open, notified bool) {
			s.t.Helper()
			var got machine
			s.with(func() { got = *s.machines[id] })
			if got.sessions != open || got.notified != notified {
				s.t.Fatalf("member %d: sessions are open: %v, clients were notified: %v", id, got.sessions, got.notified)
			}
		}
		s.with(func() { s.machines[1].unusable = hostaddr.ErrNoNetwork })
		s.expect(3*time.Second, 3)
		s.with(func() {
			s.machines[3].sessions = true
			s.machines[1].isolated = true
			s.machines[2].isolated = true
		})
		s.expect(3 * time.Second)
		expectSessions(3, true, false) // the sessions stay open, because this member may get the address back
		s.with(func() {
			s.machines[1].isolated = false
			s.machines[2].isolated = false
			s.machines[3].isolated = true
		})
		s.expect(5*time.Second, 2)
		s.with(func() { s.machines[3].isolated = false })
		s.expect(2*time.Second, 2)
		expectSessions(3, false, false)

		s.with(func() {
			s.machines[2].sessions = true
			for _, m := range s.machines {
				m.address = netip.Addr{}
			}
		})
		s.expect(time.Second)
		expectSessions(2, false, true)
	})
}

// The vote of a witness counts toward the quorum for the virtual IP. The vote of a learner does
// not, although a learner can hold the address.
func TestWitnessCountsTowardQuorumForVirtualIP(t *testing.T) {
	simulate(t, []paxos.Role{paxos.Voter, paxos.Voter, paxos.Witness, paxos.Learner}, func(s *simulation) {
		s.expect(3*time.Second, 2)
		s.kill(2)
		s.expect(2*time.Second, 4)
		s.kill(3)
		s.expect(5 * time.Second)
		s.expectProblems(4, "unassigned")
	})
}

func TestAddressConflictsAndMisconfigurationAreReported(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		s.with(func() { s.foreign, s.machines[1].unusable = true, hostaddr.ErrNoNetwork })
		s.expect(6 * time.Second)
		s.expectProblems(3, "conflict unassigned")
		s.expectProblems(1, "unusable unassigned")
		s.with(func() { s.foreign = false })
		s.expect(2*time.Second, 3)
		s.expectProblems(3, "")
		s.expectProblems(1, "(unusable)")

		s.with(func() { s.foreign, s.machines[1].address = true, netip.Addr{} })
		s.expect(announceEvery+time.Second, 3)
		s.expectProblems(3, "conflict")
		s.expectProblems(1, "differs")

		s.with(func() {
			s.foreign = false
			s.machines[2].oldRelease = true
			s.machines[2].address = netip.Addr{}
		})
		s.expect(6 * time.Second)
		s.expectProblems(3, "unassigned")
	})
}

// This test disables the network probe that detects a duplicate address. The lease alone must keep
// two machines from having the address at the same time.
func TestLeaseAlonePreventsDuplicateVirtualIP(t *testing.T) {
	for seed := range uint64(20) {
		n, chance := 3+2*int(seed%2), mathrand.New(mathrand.NewPCG(seed, 0))
		simulate(t, voters(n), func(s *simulation) {
			s.with(func() { s.deaf = true })
			for range 60 {
				id := paxos.NodeID(1 + chance.IntN(n))
				switch chance.IntN(3) {
				case 0:
					s.kill(id)
					s.start(id)
				case 1:
					s.with(func() { s.machines[id].isolated = !s.machines[id].isolated && chance.IntN(2) == 0 })
				case 2:
					s.with(func() { s.machines[id].unrouted, s.leader = chance.IntN(2) == 0, id })
				}
				time.Sleep(time.Duration(chance.IntN(2000)) * time.Millisecond)
			}
			s.with(func() {
				for _, m := range s.machines {
					m.isolated, m.unrouted = false, false
				}
			})
			time.Sleep(10 * time.Second)
			s.with(func() {
				if len(s.holders()) != 1 {
					s.t.Errorf("seed %d: the holders are %v after the faults", seed, s.holders())
				}
			})
		})
	}
}
