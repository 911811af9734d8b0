package replicator

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCutOverRestartsOutdatedRowComparison(t *testing.T) {
	var c comparison
	var st State
	c.startPass()
	c.began, c.rows.Rows = c.began.Add(-time.Hour), 5
	c.startPass()
	if c.rows.Rows != 5 || c.urgent() || c.outdated() {
		t.Fatal("a pass is restarted without a demand")
	}
	since := time.Now().Add(-time.Minute)
	c.demand(since)
	if !c.urgent() || !c.outdated() {
		t.Fatal("an earlier pass meets the demand")
	}
	c.startPass()
	if c.rows.Rows != 0 || c.outdated() || c.coveredFrom(st).After(since) {
		t.Fatal("the pass is not restarted")
	}
	c.publish(true, nil)
	c.demand(since)
	if c.urgent() || !c.coveredFrom(st).After(since) {
		t.Fatal("a later pass does not meet the demand")
	}
}

func TestBackoffIsShortenedWhileCutOverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c comparison
		waited := func() time.Duration {
			began := time.Now()
			c.backOff(t.Context(), maxAlignBackoff)
			return time.Since(began)
		}
		time.AfterFunc(20*time.Second, func() { c.demand(time.Now()) })
		if d := waited(); d < 20*time.Second || d > 21*time.Second {
			t.Errorf("a request after 20s ends the delay after %v", d)
		}
		if d := waited(); d < awaitedAlignBackoff || d > awaitedAlignBackoff+time.Second {
			t.Errorf("the delay during a request is %v", d)
		}
		time.Sleep(readyTimeout)
		if waited() < maxAlignBackoff {
			t.Error("the delay stays short after the operator has given up")
		}
	})
}
