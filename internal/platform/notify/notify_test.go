package notify

import "testing"

func ready(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestBroadcastWakesOnlyEarlierWaiters(t *testing.T) {
	var b Broadcast
	b.Send()
	first, second := b.Wait(), b.Wait()
	if ready(first) || !b.Waiting() {
		t.Fatal("a waiter was woken by an earlier Send")
	}
	b.Send()
	if !ready(first) || !ready(second) || b.Waiting() {
		t.Fatal("Send did not wake all waiters")
	}
	if ready(b.Wait()) {
		t.Fatal("a new waiter was woken")
	}
}

func TestWakeupMergesNotifications(t *testing.T) {
	w := NewWakeup()
	w.Send()
	w.Send()
	if first, second := ready(w), ready(w); !first || second {
		t.Fatalf("the first receive succeeded: %v, the second: %v", first, second)
	}
}

func TestSendDoesNotAllocate(t *testing.T) {
	var b Broadcast
	w := NewWakeup()
	if n := testing.AllocsPerRun(10, func() { b.Send(); w.Send() }); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}
