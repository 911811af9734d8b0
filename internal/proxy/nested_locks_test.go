package proxy

import (
	"slices"
	"testing"
)

// A client renews its lock by acquiring it again.
func TestDeeplyNestedLockSurvivesFailover(t *testing.T) {
	n := startClaimingNodes(t)
	conn, _ := n.connect(2, slices.Repeat([]string{"SELECT GET_LOCK('leader', 0)"}, 1000)...)
	n.failOver()
	if got := n.ask(conn, "SELECT RELEASE_ALL_LOCKS()"); got != "1000" {
		t.Errorf("got %s", got)
	}
}
