package peers

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	month = 30 * 24 * time.Hour
	// down and earlierRelease stand for a member that announces nothing, or no time.
	down, earlierRelease = time.Duration(math.MinInt64), time.Duration(math.MaxInt64)
)

// clockGroup has three voters and two learners.
type clockGroup struct{}

func (clockGroup) Leader() host.View {
	return host.View{Members: paxos.Members{List: []paxos.Member{
		{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}, {ID: 3, Role: paxos.Witness}, {ID: 4, Role: paxos.Learner}, {ID: 5, Role: paxos.Learner},
	}}}
}

// runClocks lets members whose clocks have the given errors announce for a while. The first is p.
func runClocks(t *testing.T, p *Peers, seconds int, errors ...time.Duration) {
	for range seconds {
		_ = retry.Sleep(t.Context(), time.Second)
		for i, e := range errors[1:] {
			a := Announcement{Seq: uint64(time.Now().Unix())}
			if e != earlierRelease {
				a.Clock = time.Now().Add(e).Round(0)
			}
			if e != down {
				p.Put(paxos.NodeID(i+2), a, time.Now())
			}
		}
		p.compareClocks(time.Now().Add(errors[0]))
	}
}

func TestTimeIsThatOfTheMajority(t *testing.T) {
	for name, c := range map[string]struct {
		errors  []time.Duration
		agreed  bool
		problem string
	}{
		"all right":                {[]time.Duration{0, time.Second, -time.Second}, true, ""},
		"this node is ahead":       {[]time.Duration{month, 0, 0}, true, "problem clock_differs"},
		"this node is behind":      {[]time.Duration{-time.Minute, 0, 0}, true, "problem clock_differs"},
		"this node is reset":       {[]time.Duration{-60 * 12 * month, 0, 0}, true, "problem clock_differs"},
		"another node is ahead":    {[]time.Duration{0, month, 0}, true, ""},
		"one is down":              {[]time.Duration{0, down, 0}, true, ""},
		"one is down, one wrong":   {[]time.Duration{month, down, 0}, false, "problem clocks_disagree"},
		"all differ":               {[]time.Duration{month, -month, 0}, false, "problem clocks_disagree"},
		"alone":                    {[]time.Duration{month, down, down}, false, ""},
		"beside earlier releases":  {[]time.Duration{month, earlierRelease, earlierRelease}, false, ""},
		"learners have no vote":    {[]time.Duration{month, 0, 0, month, month}, true, "problem clock_differs"},
		"centuries ahead and back": {[]time.Duration{0, 200 * 12 * month, -200 * 12 * month}, false, "problem clocks_disagree"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Peers{Table: NewTable(), o: Options{Self: 1, Group: clockGroup{}}}
			reported := func() string { return describe(append(p.ClockProblems(), p.ClusterClockProblems()...), nil) }
			runClocks(t, p, 5, 0, 0, 0)
			runClocks(t, p, 2, c.errors...)
			if got := reported(); got != "" {
				t.Errorf("%s: %s is reported at once", name, got)
			}
			runClocks(t, p, 10, c.errors...)
			if now, agreed := p.Now(); agreed != c.agreed || !now.Equal(time.Now()) || reported() != c.problem {
				t.Errorf("%s: off by %v, agreed %v, reported %q", name, time.Until(now), agreed, reported())
			}
			b, _ := (&Announcement{Member: api.MemberStatus{ClockOffset: p.ClockOffset()}}).encode()
			if _, err := decodeAnnouncement(b); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			runClocks(t, p, 1, 0, 0, 0)
			if _, agreed := p.Now(); !agreed || reported() != "" {
				t.Errorf("%s: after the correction, agreed %v, reported %q", name, agreed, reported())
			}
		})
	}
}

type fixedStatus struct {
	Transport
	status transport.Status
}

func (f fixedStatus) Status() transport.Status { return f.status }

// A node whose clock is days behind rejects the others' certificates with the same TLS alert as a
// node with another secret.
func TestWrongClockIsNotReportedAsWrongSecret(t *testing.T) {
	for dialed, want := range map[string]string{"certificate_expired": "", "unreachable": "problem wrong_secret"} {
		p := &Peers{o: Options{Transport: fixedStatus{status: transport.Status{
			Peers:   []transport.PeerStatus{{ID: 2, Reason: dialed}},
			Refused: []transport.Refusal{{Last: time.Now(), Reason: "wrong_secret", Ambiguous: true}},
		}}}}
		if got := describe(p.Refused(), nil); got != want {
			t.Errorf("%s: reported %q", dialed, got)
		}
	}
}
