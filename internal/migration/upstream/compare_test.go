package upstream

import (
	"testing"
	"time"
)

func TestOutdatedComparisonIsRestartedOnDemand(t *testing.T) {
	var c comparison
	var st State
	c.startPass()
	c.began, c.rows.Rows = c.began.Add(-time.Hour), 5
	if c.startPass(); c.rows.Rows != 5 || c.urgent() || c.outdated() {
		t.Fatal("a pass is restarted without a demand")
	}
	since := time.Now().Add(-time.Minute)
	if c.demand(since); !c.urgent() || !c.outdated() {
		t.Fatal("an earlier pass meets the demand")
	}
	if c.startPass(); c.rows.Rows != 0 || c.outdated() || c.coveredFrom(st).After(since) {
		t.Fatal("the pass is not restarted")
	}
	c.publish(true, nil)
	if c.demand(since); c.urgent() || !c.coveredFrom(st).After(since) {
		t.Fatal("a later pass does not meet the demand")
	}
}
