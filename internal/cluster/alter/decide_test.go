package alter

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestAlterStateMachineKeepsInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		flag := func(name string) bool { return rapid.Bool().Draw(t, name) }
		span := func(name string) time.Duration {
			return rapid.SampledFrom([]time.Duration{0, time.Millisecond, 3 * time.Second, time.Minute, time.Hour}).Draw(t, name)
		}
		v := view{
			commutes: flag("commutes"), preparing: flag("preparing"), chosen: flag("chosen"), inOrder: flag("inOrder"), released: flag("released"),
			waiting: span("waiting"), blocked: span("blocked"), silent: span("silent"),
		}
		worked := span("worked")
		v.running = worked + max(v.waiting, v.blocked)
		step, err := next(v)
		idle := err == nil && step == keepWaiting && !v.released
		switch {
		case step == release && (!v.chosen || !v.inOrder):
			t.Fatal("released before its turn")
		case step == passPreparation && (!v.preparing || v.waiting == 0):
			t.Fatal("granted a lock that can be the last one")
		case v.chosen && v.inOrder && !v.released && step != release:
			t.Fatal("not released in its turn")
		case idle && v.blocked > blockLimit && !v.commutes:
			t.Fatal("deadlocked with replication")
		case idle && v.blocked > blockLimit+v.running-v.blocked:
			t.Fatal("blocks replication for longer than it has worked")
		case idle && !v.chosen && v.silent > silenceLimit:
			t.Fatal("waits for a master that is gone")
		case err != nil && v.blocked == 0 && v.silent == 0:
			t.Fatalf("gave up without need: %v", err)
		}
	})
}
