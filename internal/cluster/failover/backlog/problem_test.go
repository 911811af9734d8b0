package backlog

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestFollowerThatIsFarBehindReportsTheCause(t *testing.T) {
	m := api.MemberStatus{
		ID: 2, State: api.StateFollower, LagTransactions: 200, LagSeconds: api.Seconds(problemLag),
		Backlog: &api.Backlog{Cause: api.CauseLock, Lock: "a metadata lock on shop.secrets", Transactions: 200, Remaining: known(time.Minute)},
	}
	if p := Problems(m); p != nil || Promotion(m) != "" {
		t.Errorf("at the threshold: %v, %q", p, Promotion(m))
	}
	m.LagSeconds *= 2
	if p := Problems(m); len(p) != 1 || !strings.Contains(p[0].Reason, "20s behind") || !strings.Contains(p[0].Reason, m.Backlog.Lock) {
		t.Errorf("above the threshold: %v", p)
	}
	m.State = api.StatePromoting
	if text := Promotion(m); !strings.Contains(text, "left: 200") || !strings.Contains(text, "about 1m") || strings.Contains(text, "secrets") {
		t.Errorf("clients are told %q", text)
	}
}

// The fast beginning of a backlog must not hide that the applier has become slow.
func TestEstimateFollowsAnApplierThatSlowsDown(t *testing.T) {
	var e estimator
	var b *api.Backlog
	for now := range uint64(10) {
		done := min(now, 2)*5000 + now
		b = e.estimate(observation{at: time.Unix(int64(now), 0), executed: done, pending: 10_209 - done, scanned: true})
	}
	if b.Rate != 1 || b.Remaining != known(200*time.Second) {
		t.Errorf("the member %v", b)
	}
}
