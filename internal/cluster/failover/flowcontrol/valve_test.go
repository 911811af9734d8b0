package flowcontrol

import (
	"testing"
	"testing/synctest"
)

// Pausing commits (valve.shut) waits until all earlier proposals to the log have completed. New
// proposals are blocked until commits resume.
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
