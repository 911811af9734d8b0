package flowcontrol

import (
	"testing"
	"testing/synctest"
)

// When valve.shut returns, no value is in flight. No new value is admitted until the valve opens
// again.
func TestProposalsAreBlockedWhileCommitsArePaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v valve
		v.enter()
		shut := make(chan error, 1)
		go func() { shut <- v.shut(t.Context()) }()
		synctest.Wait()
		entered := make(chan bool)
		go func() { v.enter(); close(entered) }()
		synctest.Wait()
		select {
		case <-entered:
			t.Fatal("a value was admitted")
		case <-shut:
			t.Fatal("shut returned with a value in flight")
		default:
		}
		v.leave()
		if err := <-shut; err != nil {
			t.Fatal(err)
		}
		v.open()
		<-entered
		v.leave()
	})
}
